// Draws on a canvas, with the colours of the style sheet. Also draws what all canvases share: the grid and the faults.

const FONT = '12px system-ui, -apple-system, "Segoe UI", "DejaVu Sans", sans-serif';
const LABEL_HEIGHT = 12;
const LABEL_GAP = 4;

class Pen {
  #labels = [];

  // Clears the canvas, and gives it the diagram's width.
  constructor(canvas, height) {
    canvas.style.height = `${height}px`;
    canvas.width = Math.round(layout.width * devicePixelRatio);
    canvas.height = Math.round(height * devicePixelRatio);
    this.height = height;
    this.context = canvas.getContext("2d");
    this.context.scale(devicePixelRatio, devicePixelRatio);
    this.context.font = FONT;
    this.context.textBaseline = "middle";
  }

  box(name, x, y, width, height, opacity = 1) {
    Object.assign(this.context, { fillStyle: colour(name), globalAlpha: opacity });
    this.context.fillRect(x, y, width, height);
  }

  // `trace` adds the lines to the context's path.
  lines(name, trace, { width = 1, opacity = 1, dashes = [] } = {}) {
    Object.assign(this.context, { strokeStyle: colour(name), lineWidth: width, globalAlpha: opacity });
    this.context.setLineDash(dashes);
    this.context.beginPath();
    trace(this.context);
    this.context.stroke();
  }

  frame(name, x, y, width, height) {
    this.lines(name, (path) => path.rect(x, y, width, height), { width: 2 });
  }

  // A triangle that points up at (x, y).
  marker(name, x, y) {
    Object.assign(this.context, { fillStyle: colour(name), globalAlpha: 1 });
    this.context.fill(new Path2D(`M${x} ${y}l-4 7h8z`));
  }

  within(x, y, width, height, draw) {
    this.context.save();
    this.context.beginPath();
    this.context.rect(x, y, width, height);
    this.context.clip();
    draw();
    this.context.restore();
  }

  widthOf(text) {
    return this.context.measureText(text).width;
  }

  // Writes as much of the text as fits into `room` and before the next label. Labels never cover each other.
  label(name, text, x, y, room = Infinity) {
    const inRow = this.#labels.filter((other) => Math.abs(other.y - y) < LABEL_HEIGHT && other.right + LABEL_GAP > x);
    const free = Math.min(room, layout.width - x, ...inRow.map((other) => other.x - LABEL_GAP - x));
    const shown = this.#shortened(text, free);
    if (!shown) return;
    this.#labels.push({ x, y, right: x + this.widthOf(shown) });
    Object.assign(this.context, { fillStyle: colour(name), globalAlpha: 1 });
    this.context.fillText(shown, x, y);
  }

  #shortened(text, room) {
    const whole = this.widthOf(text);
    if (whole <= room) return text;
    for (let length = Math.ceil(text.length * room / whole); length >= 3; length--) {
      const shown = `${text.slice(0, length)}…`;
      if (this.widthOf(shown) <= room) return shown;
    }
    return "";
  }
}

// The round times in the period, each with its label.
function ticks() {
  const wish = periodLength() / Math.max(3, plotWidth() / 110);
  const power = 10 ** Math.floor(Math.log10(wish));
  const step = power * ([1, 2, 5].find((factor) => factor * power >= wish) ?? 10);
  const digits = Math.max(0, 6 - Math.floor(Math.log10(step) + 1e-9));
  const found = [];
  for (let at = Math.ceil(view.from / step) * step; at <= view.to; at += step) found.push([at, seconds(at + 0, digits)]);
  return found;
}

// Draws the grid from `top` down, and shades the times of these faults. Faults at the same time shade it once.
function drawBackground(pen, top, shading = faults) {
  for (const [at] of ticks()) pen.box("grid", Math.round(xOf(at)), top, 1, pen.height - top);
  let shadedUntil = layout.gutter;
  for (const fault of shading.toSorted((one, other) => one.from - other.from)) {
    const left = Math.max(shadedUntil, clampedX(fault.from));
    shadedUntil = Math.max(left, clampedX(fault.to));
    pen.box("shade", left, top, shadedUntil - left, pen.height - top);
  }
}
