// What the reader has chosen to see: the period, the filter and the selection. All else is drawn from this.

const view = {
  ...wholeRun,
  // `evidence` is the number of the failure whose operations alone are shown, counted from 1.
  filter: { key: "", client: "", node: "", evidence: "" },
  // The names of the outcomes and layers that are switched off.
  hidden: new Set(),
  // `{ kind, index }`, with a kind of `SELECTABLE`.
  selection: null,
  // The operations that pass the filter, by their start.
  passing: operationsByStart,
};

const PERIOD_MIN = 200;
const viewListeners = [];
let isUpdateDue = false;

// Tells the listeners once before the next frame, however often the view has changed.
function viewChanged() {
  if (isUpdateDue) return;
  isUpdateDue = true;
  requestAnimationFrame(() => {
    isUpdateDue = false;
    viewListeners.forEach((listener) => listener());
  });
}

const periodLength = () => view.to - view.from;
const isInPeriod = (from, to = from) => to >= view.from && from <= view.to;
const visibleOperations = () => view.passing.filter((index) => isInPeriod(startOf(index), endOf(index)));
const isSelected = (kind, index) => view.selection?.kind === kind && view.selection.index === index;

function showPeriod(from, to) {
  const length = Math.max(PERIOD_MIN, Math.min(wholeRun.to - wholeRun.from, to - from));
  view.from = Math.max(wholeRun.from, Math.min(wholeRun.to - length, from));
  view.to = view.from + length;
  viewChanged();
}

const showWholeRun = () => showPeriod(wholeRun.from, wholeRun.to);
const pan = (micros) => showPeriod(view.from + micros, view.to + micros);
const centreOn = (at, length) => showPeriod(at - length / 2, at + length / 2);
const zoomAround = (at, factor) => showPeriod(at - (at - view.from) * factor, at + (view.to - at) * factor);

// A pattern matches a whole key, or a whole argument of a program's command. `*` stands for any text.
function keyMatcher(pattern) {
  const pieces = pattern.split("*").map((piece) => piece.replace(/[\\^$.+?()[\]{}|]/g, "\\$&"));
  const expression = new RegExp(`(^| )${pieces.join(".*")}( |$)`);
  return (key) => !pattern || expression.test(key);
}

function applyFilter() {
  const { key, client, node, evidence } = view.filter;
  const matchesKey = keyMatcher(key.trim());
  const proof = new Set(run.failures[evidence - 1]?.proof);
  view.passing = operationsByStart.filter((index) => !view.hidden.has(outcomes[index])
    && (!client || word("client", index) === client)
    && (!node || word("node", index) === node)
    && (!evidence || proof.has(index + 1))
    && matchesKey(word("key", index)));
  viewChanged();
}

function clearFilter() {
  for (const name of Object.keys(view.filter)) view.filter[name] = "";
  for (const outcome of Object.keys(OUTCOMES)) view.hidden.delete(outcome);
  applyFilter();
}
