// Keeps the view in the page's address, as in `#op=12&key=register:1`, so that a link, a reload and Back all show it again.

// Safari refuses more than a few changes of the address a second, so the page waits until the view is at rest.
const ADDRESS_DELAY_MS = 100;
let addressTimer;

function addressOfView() {
  const fields = Object.entries(view.filter).filter(([, value]) => value);
  if (view.selection) fields.unshift([view.selection.kind, view.selection.index + 1]);
  if (view.hidden.size) fields.push(["hide", [...view.hidden].join()]);
  // A selection without a period would be zoomed in on.
  if (view.selection || periodLength() < wholeRun.to - wholeRun.from - 1) {
    fields.push(["from", (view.from / 1e6).toFixed(6)], ["to", (view.to / 1e6).toFixed(6)]);
  }
  const escaped = (value) => encodeURIComponent(value).replace(/%3A|%2C/g, decodeURIComponent);
  return fields.map(([name, value]) => `${name}=${escaped(value)}`).join("&");
}

function writeAddress() {
  clearTimeout(addressTimer);
  addressTimer = setTimeout(() => {
    const address = new URL(location.href);
    address.hash = addressOfView();
    history.replaceState(null, "", address);
  }, ADDRESS_DELAY_MS);
}

// Whatever the address names that this run does not have is ignored.
function readAddress() {
  const fields = new URLSearchParams(location.hash.slice(1));
  const among = (name, values) => values.includes(fields.get(name)) ? fields.get(name) : "";
  view.filter = {
    key: fields.get("key") ?? "",
    client: among("client", run.clients.map((client) => client.name)),
    node: among("node", run.nodes.map((node) => node.name)),
    evidence: among("evidence", run.failures.map((_, n) => String(n + 1))),
  };
  view.hidden = new Set(fields.get("hide")?.split(","));
  applyFilter();

  const kind = Object.keys(SELECTABLE).find((name) => fields.has(name));
  const index = Number(fields.get(kind)) - 1;
  const exists = kind && Number.isInteger(index) && index >= 0 && index < SELECTABLE[kind].count;
  select(exists ? { kind, index } : null);

  const [from, to] = ["from", "to"].map((name) => parseFloat(fields.get(name)) * 1e6);
  if (from < to && Number.isFinite(to - from)) {
    showPeriod(from, to);
  } else {
    showWholeRun();
    if (exists) moveToSelection();
  }
}

function setUpAddress() {
  readAddress();
  addEventListener("hashchange", readAddress);
  viewListeners.push(writeAddress);
}
