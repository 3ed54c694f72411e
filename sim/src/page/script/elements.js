// Makes elements, and writes numbers as text. Texts of a run only ever become text nodes.

const byId = (id) => document.getElementById(id);

function make(tag, className, ...children) {
  const element = document.createElement(tag);
  if (className) element.className = className;
  element.append(...children);
  return element;
}

function button(label, act) {
  const element = make("button", "", label);
  element.type = "button";
  element.addEventListener("click", act);
  return element;
}

// `colour` is a name of the style sheet.
function dot(colour) {
  const element = make("i", "dot");
  element.style.background = `var(--${colour})`;
  return element;
}

const tableOf = (rows) => make("div", "wide", make("table", "", make("tbody", "", ...rows)));
const withCodeSpans = (text) => text.split("`").map((piece, n) => n % 2 ? make("code", "", piece) : piece);

const counted = (number) => number.toLocaleString("en");
const seconds = (micros, digits = 3) => `${(micros / 1e6).toFixed(digits)} s`;

// A length of time, written as the measures are, so that equal values read the same.
function duration(micros) {
  if (micros > 0 && micros < 1e4) return `${(micros / 1000).toFixed(3)} ms`;
  return seconds(Math.round(micros / 1000) * 1000);
}

function size(bytes) {
  if (bytes < 10 * 1024) return `${Math.round(bytes)} bytes`;
  return bytes < 2 ** 20 ? `${(bytes / 1024).toFixed(1)} KiB` : `${(bytes / 2 ** 20).toFixed(1)} MiB`;
}
