// Selects something in the diagram, shows its details, and brings it into view.

// The length of the period that is shown around something that the reader has gone to.
const CLOSE_UP = 3e6;

// Where the focus was before it went into the details.
let focusBeforeDetails = null;

function select(selection) {
  const panel = byId("details");
  const hadFocus = panel.contains(document.activeElement);
  view.selection = selection;
  panel.hidden = !selection;
  panel.replaceChildren(...selection ? detailsOf(selection) : []);
  if (hadFocus && selection) panel.focus();
  if (hadFocus && !selection) (focusBeforeDetails?.isConnected ? focusBeforeDetails : byId("picture")).focus();
  viewChanged();
}

function detailsOf({ kind, index }) {
  const { title, tag, rows, note } = SELECTABLE[kind].details(index);
  const facts = rows.flatMap(([name, value]) => [make("dt", "", name), make("dd", "", value)]);
  return [
    make("header", "", make("h3", "", title), button("Close", () => select(null))),
    tag && make("p", "legend", make("span", "", dot(tag[0]), tag[1])),
    make("dl", "", ...facts),
    note && make("p", "soft", note),
  ].filter(Boolean);
}

const selectedPeriod = () => SELECTABLE[view.selection.kind].period(view.selection.index);

// Changes the period, unless it already shows the beginning of the selection closely.
function moveToSelection() {
  const [from] = selectedPeriod();
  if (!isInPeriod(from) || periodLength() > CLOSE_UP + 1) centreOn(from, Math.min(periodLength(), CLOSE_UP));
}

// Zooms around the selection if that is in the period, so that it stays there.
function zoom(factor) {
  const anchor = view.selection && selectedPeriod().find((at) => isInPeriod(at));
  const middle = (view.from + view.to) / 2;
  if (anchor === null || anchor === undefined) zoomAround(middle, factor);
  else centreOn(anchor, periodLength() * factor);
}

// Scrolls the page until the diagram is in the window, and the selection too where the diagram is taller than that.
function scrollToDiagram() {
  // The controls come into view as well if there is room, since they tell what the filter leaves out.
  for (const id of ["diagram", "drawing"]) {
    const { top, bottom } = byId("picture").getBoundingClientRect();
    if (top < 0 || bottom > innerHeight) byId(id).scrollIntoView();
  }
  if (!view.selection) return;
  const y = byId("picture").getBoundingClientRect().top + SELECTABLE[view.selection.kind].y(view.selection.index);
  // In a narrow window, the details cover the lower part.
  const panel = byId("details").getBoundingClientRect();
  const visibleUntil = panel.width > innerWidth / 2 ? panel.top : innerHeight;
  if (y > visibleUntil - 30) scrollBy(0, y - visibleUntil / 2);
}

function goTo(selection) {
  select(selection);
  moveToSelection();
  scrollToDiagram();
}

function goToTime(at) {
  select(null);
  centreOn(at, Math.min(periodLength(), CLOSE_UP));
  scrollToDiagram();
}

// Operations are numbered from 1.
const goToOperation = (number) => goTo({ kind: "op", index: number - 1 });
const linkToOperation = (number) => button(`#${number}`, () => goToOperation(number));

// Goes to the next (1) or previous (-1) thing of a kind. A walk begins with the first one in the period.
function walk(kind, direction) {
  const { shown, period } = SELECTABLE[kind];
  const compare = (one, other) => period(one)[0] - period(other)[0] || one - other;
  const all = shown().toSorted(compare);
  let index;
  if (view.selection?.kind !== kind) index = all.find((one) => period(one)[1] >= view.from) ?? all.at(-1);
  else if (direction > 0) index = all.find((one) => compare(one, view.selection.index) > 0);
  else index = all.findLast((one) => compare(one, view.selection.index) < 0);
  if (index !== undefined) goTo({ kind, index });
}

function setUpSelection() {
  byId("details").addEventListener("focusin", ({ currentTarget, relatedTarget }) => {
    if (relatedTarget && !currentTarget.contains(relatedTarget)) focusBeforeDetails = relatedTarget;
  });
}
