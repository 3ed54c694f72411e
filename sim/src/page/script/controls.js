// The controls above the diagram, and its legend. A control changes the view, and then shows what the view says.

const SUGGESTED_KEYS_MAX = 500;

// A button that switches an outcome or a layer of the diagram on and off.
function toggleFor(name, shade, label) {
  const toggle = button(label, () => {
    if (!view.hidden.delete(name)) view.hidden.add(name);
    applyFilter();
  });
  toggle.className = "chip";
  toggle.prepend(dot(shade));
  viewListeners.push(() => { toggle.ariaPressed = String(!view.hidden.has(name)); });
  return toggle;
}

function setUpToggles() {
  const byOutcome = Object.groupBy(outcomes, (outcome) => outcome);
  for (const [name, { label }] of Object.entries(OUTCOMES).filter(([outcome]) => byOutcome[outcome])) {
    byId("toggles").append(toggleFor(name, name, `${label} ${counted(byOutcome[name].length)}`));
  }
  byId("toggles").append(toggleFor("messages", "message", "messages"), toggleFor("requests", "request", "requests"));
  if (attempts.length) byId("toggles").append(toggleFor("rounds", "round", "rounds across shards"));
  makeOneTabStop(byId("toggles"), "button");
}

function setUpFields() {
  const options = (lanes) => lanes.map(({ name }) => new Option(name, name));
  const proven = run.failures.flatMap(({ text, proof }, n) => proof.length ? [new Option(text, n + 1)] : []);
  const keys = new Set(operations.key.map((key) => operations.words[key].split(" ")[0]));
  byId("client").append(...options(run.clients));
  byId("node").append(...options(run.nodes));
  byId("evidence").append(...proven);
  byId("evidence").parentElement.hidden = !proven.length;
  byId("known-keys").append(...[...keys].slice(0, SUGGESTED_KEYS_MAX).sort().map((key) => new Option(key)));
  for (const name of Object.keys(view.filter)) {
    const field = byId(name);
    field.addEventListener("input", () => {
      view.filter[name] = field.value;
      applyFilter();
    });
    viewListeners.push(() => {
      if (field.value !== view.filter[name]) field.value = view.filter[name];
    });
  }
}

function setUpControls() {
  setUpToggles();
  setUpFields();
  for (const control of byId("zoom").children) control.addEventListener("click", KEYS[control.dataset.key]);
  makeOneTabStop(byId("zoom"), "button");
  const entries = run.legend.filter(([kind]) => bands.some((band) => band.kind === kind));
  if (faults.length) entries.push(["fault", "fault"]);
  byId("legend").append(...entries.map(([shade, label]) => make("span", "", dot(shade), label)));
}
