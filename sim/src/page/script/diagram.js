// Draws the space-time diagram.

// In these states a node does not serve, or nobody knows what it does.
const HATCHED = ["off", "paused", "starting"];
const MACHINE_FAULTS = ["clock-drift", "clock-jump", "cpu-stall", "crash", "disk", "flip-bit", "pause", "power-loss"];
// The widths of the label of an order, in pixels.
const ORDER_LABEL_MIN = 60;
const ORDER_LABEL_MAX = 240;
const REQUESTS_DRAWN_MAX = 900;
const MESSAGES_DRAWN_MAX = 12_000;

// The times between which the reader is dragging to zoom in.
let draggedPeriod = null;

function drawDiagram() {
  const pen = new Pen(byId("picture"), layout.height);
  shadeFaults(pen);
  for (const [at, text] of ticks()) {
    const left = xOf(at) - pen.widthOf(text) / 2;
    if (left >= 0 && left + pen.widthOf(text) <= layout.width) pen.label("soft", text, left, 10);
  }
  drawNames(pen);
  pen.within(layout.gutter, 0, plotWidth(), layout.height, () => {
    drawOperations(pen);
    if (!view.hidden.has("messages")) drawMessages(pen);
    drawPrintedLines(pen);
    drawEndOfFaults(pen);
    drawBands(pen);
    if (!view.hidden.has("rounds")) drawAttempts(pen);
    drawOrders(pen);
    drawFaults(pen);
    if (view.selection) SELECTABLE[view.selection.kind].highlight(pen, view.selection.index);
    if (draggedPeriod) drawDraggedPeriod(pen);
  });
}

// A fault of a machine shades that machine's lane. One of the network shades all lanes.
function shadeFaults(pen) {
  const isOfMachine = (fault) => MACHINE_FAULTS.includes(fault.kind);
  drawBackground(pen, 20, faults.filter((fault) => !isOfMachine(fault)));
  for (const { from, to, nodes } of faults.filter(isOfMachine)) {
    for (const { top, height } of nodes.map((node) => layout.nodeLanes[node])) {
      pen.box("shade", clampedX(from), top, clampedX(to) - clampedX(from), height);
    }
  }
}

function drawNames(pen) {
  const room = layout.gutter - 8;
  layout.nodeLanes.forEach(({ top, height, isFolded, endsShard }, node) => {
    if (!isFolded || endsShard) pen.box("line", 0, top + height + (isFolded ? 3 : -1), layout.width, 1);
    pen.label("ink", run.nodes[node].name, 2, yOfNode(node), room);
  });
  run.clients.forEach(({ name, group }, lane) => {
    if (clientHeight >= LABEL_HEIGHT) pen.label("soft", name, 2, yOfClient(lane), room);
    else if (group !== run.clients[lane - 1]?.group) pen.label("soft", `${group} …`, 2, yOfClient(lane) + 4, room);
  });
}

function boxOfBand({ node, from, to }) {
  const { top, bandTop, bandHeight } = layout.nodeLanes[node];
  return [clampedX(from), top + bandTop, Math.max(1, clampedX(to) - clampedX(from)), bandHeight];
}

function drawBands(pen) {
  for (const band of bands.filter(({ from, to }) => isInPeriod(from, to))) {
    const box = boxOfBand(band);
    const [left, top, width, height] = box;
    const isHatched = HATCHED.includes(band.kind);
    pen.box(band.kind, ...box, isHatched ? 0.35 : 1);
    if (isHatched) {
      pen.within(...box, () => pen.lines(band.kind, (path) => {
        for (let x = left - height; x < left + width; x += 7) {
          path.moveTo(x, top + height);
          path.lineTo(x + height, top);
        }
      }));
    }
    if (!layout.nodeLanes[band.node].isFolded) {
      pen.label(isHatched ? "ink" : "card", band.text, left + 6, yOfNode(band.node) + 0.5, width - 10);
    }
  }
}

// Orders that are too close for a label each share one, which ends before the next order.
function drawOrders(pen) {
  layout.nodeLanes.forEach(({ top, orderTop, labelMiddle, isFolded }, node) => {
    const labels = [];
    for (const { at, text } of orders.filter((order) => order.nodes.includes(node) && isInPeriod(order.at))) {
      const previous = labels.at(-1);
      const x = xOf(at);
      pen.marker(isFolded ? "card" : "accent", x, top + orderTop);
      if (x - previous?.last < ORDER_LABEL_MIN) Object.assign(previous, { last: x, text: `${previous.text}, ${text}` });
      else labels.push({ first: x, last: x, text });
    }
    if (isFolded) return;
    labels.forEach(({ last, text }, n) => {
      const room = (labels[n + 1]?.first ?? Infinity) - last - 12;
      pen.label("accent", text, last + 6, top + labelMiddle, Math.min(room, ORDER_LABEL_MAX));
    });
  });
}

function boxOfFault({ from, to }, node) {
  const { top, faultTop } = layout.nodeLanes[node];
  return [clampedX(from), top + faultTop, Math.max(3, clampedX(to) - clampedX(from)), 3];
}

function drawFaults(pen) {
  for (const fault of faults.filter(({ from, to }) => isInPeriod(from, to))) {
    for (const node of fault.nodes) {
      const { top, labelMiddle, isFolded } = layout.nodeLanes[node];
      const box = boxOfFault(fault, node);
      const [left, , width] = box;
      pen.box("fault", ...box, 0.75);
      if (!isFolded) pen.label("fault", fault.kind, left + 1, top + labelMiddle, width - 4);
    }
  }
}

function drawEndOfFaults(pen) {
  if (!faults.length || !isInPeriod(run.healed)) return;
  const x = xOf(run.healed);
  const text = "all faults end";
  pen.lines("soft", (path) => {
    path.moveTo(x, 20);
    path.lineTo(x, layout.height);
  }, { dashes: [3, 4] });
  const fitsRight = x + 5 + pen.widthOf(text) <= layout.width;
  pen.label("soft", text, fitsRight ? x + 5 : x - 5 - pen.widthOf(text), layout.height - 7);
}

function traceMessage(path, message) {
  path.moveTo(xOf(messages.sent[message]), yOfNode(messages.from[message]));
  path.lineTo(xOf(arrivalOf(message)), yOfNode(messages.to[message]));
}

const visibleMessages = () => [...messages.sent.keys()].filter((index) => isInPeriod(messages.sent[index], arrivalOf(index)));

// The more messages there are, the fainter is each.
function drawMessages(pen) {
  const visible = visibleMessages();
  const stride = Math.max(1, Math.floor(visible.length / MESSAGES_DRAWN_MAX));
  const opacity = Math.max(0.025, Math.min(0.7, plotWidth() / 5 / visible.length));
  pen.lines("message", (path) => {
    for (let n = 0; n < visible.length; n += stride) traceMessage(path, visible[n]);
  }, { opacity });
}

// The way of an operation's request to its node, and of the reply.
function traceRequest(path, index) {
  const node = nodeNumbers.get(word("node", index));
  if (node === undefined) return;
  const start = startOf(index);
  const clientY = yOfClient(laneOfOperation(index));
  const nodeY = yOfNode(node);
  path.moveTo(xOf(start), clientY);
  if (operations.arrived[index] < 0) {
    // A request that never arrived ends on its way.
    path.lineTo(xOf(start) + 5, clientY + (nodeY - clientY) / 4);
    return;
  }
  path.lineTo(xOf(start + operations.arrived[index]), nodeY);
  if (operations.left[index] >= operations.arrived[index] && outcomes[index] !== "unknown") {
    path.moveTo(xOf(start + operations.left[index]), nodeY);
    path.lineTo(xOf(endOf(index)), clientY);
  }
}

function boxOfOperation(index) {
  const left = clampedX(startOf(index));
  const width = Math.max(outcomes[index] === "acknowledged" ? 1.4 : 2.2, clampedX(endOf(index)) - left);
  const height = Math.max(1, clientHeight - 4);
  return [left, yOfClient(laneOfOperation(index)) - height / 2, width, height];
}

function drawOperations(pen) {
  const visible = visibleOperations();
  if (!view.hidden.has("requests") && visible.length < REQUESTS_DRAWN_MAX) {
    const opacity = Math.max(0.15, Math.min(0.5, 60 / visible.length));
    pen.lines("request", (path) => visible.forEach((index) => traceRequest(path, index)), { opacity });
  }
  const byOutcome = Object.groupBy(visible, (index) => outcomes[index]);
  for (const outcome of Object.keys(OUTCOMES)) {
    for (const index of byOutcome[outcome] ?? []) {
      pen.box(outcome, ...boxOfOperation(index), outcome === "acknowledged" ? 0.8 : 1);
    }
  }
}

const boxOfLine = ({ at, lane }) => [xOf(at) - 1, yOfClient(lane) - clientHeight / 2 + 1, 2, Math.max(1, clientHeight - 2)];

// Each line has a mark, and its text where there is room before the next one.
function drawPrintedLines(pen) {
  printedLines.forEach((line, index) => {
    if (!isInPeriod(line.at)) return;
    const next = printedLines[index + 1];
    const room = (next?.lane === line.lane ? clampedX(next.at) : layout.width) - xOf(line.at) - 8;
    pen.box("ink", ...boxOfLine(line));
    if (clientHeight >= LABEL_HEIGHT && room > 40) pen.label("ink", line.text, xOf(line.at) + 4, yOfClient(line.lane), room);
  });
}

function drawDraggedPeriod(pen) {
  const [left, right] = draggedPeriod.map(clampedX);
  pen.box("accent", left, 20, right - left, layout.height - 20, 0.15);
  pen.frame("accent", left, 21, right - left, layout.height - 22);
}
