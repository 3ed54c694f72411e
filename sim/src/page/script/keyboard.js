// The keys of the page, and groups of controls that are one stop for the Tab key.

const KEYS = {
  ArrowLeft: () => pan(-0.15 * periodLength()),
  ArrowRight: () => pan(0.15 * periodLength()),
  "+": () => zoom(0.5),
  "=": () => zoom(0.5),
  "-": () => zoom(2),
  0: showWholeRun,
  n: () => walk(view.selection?.kind ?? "op", 1),
  p: () => walk(view.selection?.kind ?? "op", -1),
  d: () => byId("details").focus(),
  s: () => toggleFolding(view.selection?.kind === "band" ? [run.nodes[bands[view.selection.index].node].shard] : shards),
  Escape: () => select(null),
  "?": () => byId("help").showModal(),
  ...Object.fromEntries(Object.entries(SELECTABLE).map(([kind, { key }]) => [key, () => walk(kind, 1)])),
};

const hasModifier = (event) => event.ctrlKey || event.metaKey || event.altKey;

// Makes the elements that match `selector` one stop for the Tab key. The arrow keys, Home and End move among them.
// Returns a function to call when the elements have changed.
function makeOneTabStop(group, selector) {
  const members = () => [...group.querySelectorAll(selector)].filter((member) => !member.hidden);
  const update = () => {
    const all = members();
    const stop = all.find((one) => one === document.activeElement) ?? all.find((one) => one.matches("[tabindex='0']"));
    for (const member of all) member.tabIndex = member === (stop ?? all[0]) ? 0 : -1;
  };
  group.addEventListener("focusin", update);
  group.addEventListener("keydown", (event) => {
    const all = members();
    const at = all.indexOf(event.target);
    // In a table, the arrows to the left and right go on moving the diagram.
    const sideways = event.target.matches("tr") ? {} : { ArrowLeft: at - 1, ArrowRight: at + 1 };
    const next = { ArrowUp: at - 1, ArrowDown: at + 1, Home: 0, End: all.length - 1, ...sideways }[event.key];
    if (at < 0 || next === undefined || hasModifier(event)) return;
    event.preventDefault();
    all[next]?.focus();
  });
  update();
  return update;
}

function setUpKeys() {
  document.addEventListener("keydown", (event) => {
    const isTaken = event.defaultPrevented || event.target.closest("input[type=search], select, dialog");
    const isScrolling = event.key.startsWith("Arrow") && event.target.matches(".wide, pre");
    if (isTaken || isScrolling || hasModifier(event) || !Object.hasOwn(KEYS, event.key)) return;
    event.preventDefault();
    KEYS[event.key]();
  });
}
