// The mouse and the finger in the diagram: what lies under them, and clicks, drags and the wheel.

// How far a pointer may be from a thing, or move during a click, in pixels.
const REACH = 5;

function placeOf(event) {
  const { left, top } = event.currentTarget.getBoundingClientRect();
  return [event.clientX - left, event.clientY - top];
}

// The nearest of these things within reach, as a selection. Of equally near ones it is the last.
function nearest(kind, indexes, distanceOf) {
  let found = null;
  let least = REACH;
  for (const index of indexes) {
    const distance = distanceOf(index);
    if (distance <= least) [found, least] = [{ kind, index }, distance];
  }
  return found;
}

// The nearest of the things of a kind that are in one lane.
function nearestInLane(kind, x, isInLane) {
  return nearest(kind, SELECTABLE[kind].shown().filter(isInLane), (index) => {
    const [from, to] = SELECTABLE[kind].period(index);
    return Math.max(xOf(from) - x, x - xOf(to), 0);
  });
}

function nearestMessage(x, y) {
  return nearest("message", view.hidden.has("messages") ? [] : visibleMessages(), (index) => {
    const fromY = yOfNode(messages.from[index]);
    const share = (y - fromY) / (yOfNode(messages.to[index]) - fromY);
    return share >= 0 && share <= 1 ? Math.abs(x - xOf(messages.sent[index] + share * messages.took[index])) : Infinity;
  });
}

function thingAt(x, y) {
  if (x < layout.gutter) return null;
  if (y >= layout.clientsTop) {
    const lane = Math.floor((y - layout.clientsTop) / clientHeight);
    // The text of a line follows its mark.
    const line = printedLines.findLastIndex((printed) => printed.lane === lane && xOf(printed.at) <= x + REACH);
    return line >= 0 ? { kind: "line", index: line } : nearestInLane("op", x, (index) => laneOfOperation(index) === lane);
  }
  const node = nodeAt(y);
  if (node < 0) return nearestMessage(x, y);
  const { top, bandTop, bandHeight, faultTop } = layout.nodeLanes[node];
  const isOnBand = y >= top + bandTop && y <= top + bandTop + bandHeight;
  const marked = y >= top + faultTop
    && (nearestInLane("order", x, (index) => orders[index].nodes.includes(node))
      ?? nearestInLane("fault", x, (index) => faults[index].nodes.includes(node)));
  return marked || isOnBand && nearestAttempt(x, node) || (isOnBand ? nearestInLane("band", x, (index) => bands[index].node === node) : nearestMessage(x, y));
}

function showTip(x, y) {
  const thing = thingAt(x, y);
  const tip = byId("tip");
  tip.hidden = !thing;
  byId("picture").classList.toggle("pointing", Boolean(thing) || x < layout.gutter && nodeAt(y) >= 0);
  if (!thing) return;
  tip.textContent = SELECTABLE[thing.kind].summary(thing.index);
  tip.style.left = `${Math.max(0, Math.min(x + 14, layout.width - tip.offsetWidth))}px`;
  tip.style.top = `${byId("picture").offsetTop + y + 18}px`;
}

function clickAt(x, y) {
  if (x < layout.gutter && nodeAt(y) >= 0) toggleFolding([run.nodes[nodeAt(y)].shard]);
  else select(thingAt(x, y));
}

// A drag moves through time. With Shift it marks a period to zoom in on.
function setUpDragging(picture) {
  let drag = null;
  const endDrag = () => {
    drag = draggedPeriod = null;
    viewChanged();
  };
  picture.addEventListener("pointerdown", (event) => {
    if (event.button !== 0) return;
    const [x] = placeOf(event);
    drag = { x, at: timeAt(x), isZoom: event.shiftKey, hasMoved: false };
    picture.setPointerCapture(event.pointerId);
  });
  picture.addEventListener("pointermove", (event) => {
    const [x, y] = placeOf(event);
    if (!drag) return showTip(x, y);
    drag.hasMoved ||= Math.abs(x - drag.x) > REACH;
    if (!drag.hasMoved) return;
    byId("tip").hidden = true;
    if (drag.isZoom) draggedPeriod = [Math.min(drag.at, timeAt(x)), Math.max(drag.at, timeAt(x))];
    else pan(drag.at - timeAt(x));
    viewChanged();
  });
  picture.addEventListener("pointerup", (event) => {
    if (draggedPeriod) showPeriod(...draggedPeriod);
    else if (drag && !drag.hasMoved) clickAt(...placeOf(event));
    endDrag();
  });
  // The browser cancels a swipe that it takes for scrolling.
  picture.addEventListener("pointercancel", endDrag);
  picture.addEventListener("pointerleave", () => { byId("tip").hidden = true; });
}

function setUpPointer() {
  setUpDragging(byId("picture"));
  byId("drawing").addEventListener("wheel", (event) => {
    if (event.ctrlKey || event.metaKey) zoomAround(timeAt(placeOf(event)[0]), event.deltaY > 0 ? 1.25 : 0.8);
    else if (Math.abs(event.deltaX) > Math.abs(event.deltaY)) pan(event.deltaX / plotWidth() * periodLength());
    else return;
    event.preventDefault();
  }, { passive: false });
  const sweep = (event) => {
    centreOn(timeAt(placeOf(event)[0], wholeRun), Math.min(periodLength(), (wholeRun.to - wholeRun.from) / 3));
  };
  byId("overview").addEventListener("click", sweep);
  byId("overview").addEventListener("pointermove", (event) => {
    if (event.buttons === 1 && Math.abs(event.movementX) > Math.abs(event.movementY)) sweep(event);
  });
}
