'use strict';
// Keeps the errors of the plugin away from the user's code.
//
// The plugin runs within the user's calls. An error of its own would fail a correct test there, or be swallowed and change
// the path that is recorded. So it is caught and reported to the session, which then does not judge the run.

const path = require('path');

let listener = () => {};

/** `report` gets the description of each error from now on. */
function onPluginError(report) {
  listener = report;
}

function notePluginError(error) {
  const ownLine = String(error?.stack)
    .split('\n')
    .find((line) => line.includes(__dirname + path.sep));
  const place = /(squall_\w+\.cjs:\d+)/.exec(ownLine)?.[1];
  listener(place ? `${error} at ${place}` : String(error));
}

/** Makes methods return `fallback` in place of throwing. They must not be ones that call the user's code. */
function contain({ prototype }, names, fallback = undefined) {
  for (const name of names) {
    const method = prototype[name];
    prototype[name] = function (...parameters) {
      try {
        return method.apply(this, parameters);
      } catch (error) {
        notePluginError(error);
        return fallback;
      }
    };
  }
}

/**
 * Calls `observe` with a stand-in for the user's function `body`. If that throws anything but the error of `body`, the
 * caller gets what it would have got without the plugin. In any case, `body` runs once.
 */
function containAround(body, parameters, observe) {
  let outcome;
  const standIn = (...given) => {
    try {
      outcome = { value: body(...given) };
    } catch (error) {
      outcome = { hasThrown: true, error };
      throw error;
    }
    return outcome.value;
  };
  try {
    return observe(standIn);
  } catch (error) {
    if (!outcome?.hasThrown || !Object.is(error, outcome.error)) notePluginError(error);
    if (outcome?.hasThrown) throw outcome.error;
    return outcome ? outcome.value : body(...parameters);
  }
}

module.exports = { contain, containAround, notePluginError, onPluginError };
