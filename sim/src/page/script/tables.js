// The tables of events and of operations.

// Notes that only repeat what a fault, an order or a band tells.
const REPEATING_NOTE = /^(begin |(cut|heal|link) to |disk fault |(heal all|crash|killed|pause)$)/;

const timeCell = (micros) => make("td", "time", seconds(micros));

function cellInColour(className, text, shade) {
  const cell = make("td", className, text);
  if (shade) cell.style.color = `var(--${shade})`;
  return cell;
}

function eventsOfFaults() {
  return faults.flatMap(({ from, until, text }, index) => {
    const selection = { kind: "fault", index };
    const end = until !== null && until > from ? [{ at: until, source: "healed", shade: "good", text, selection }] : [];
    return [{ at: from, source: "fault", shade: "fault", text, selection }, ...end];
  });
}

// A node's changes of role and its stops are taken from its band, so that the table and the diagram cannot differ.
function eventsOfBands() {
  return bands.flatMap(({ node, from, kind, before, text }, index) => {
    const changesRole = before && (kind === "primary") !== (before === "primary");
    const event = { at: from, source: run.nodes[node].name, shade: "accent", text, selection: { kind: "band", index } };
    return changesRole || kind === "off" || kind === "paused" ? [event] : [];
  });
}

function eventsOfNotes() {
  // Of the testbed's own machines, only the orders matter.
  const isOfTestbed = (source, text) => source === "observer"
    || !nodeNumbers.has(source) && (text.startsWith("start ") || text === "exit" && !programs.some(({ name }) => name === source));
  return run.remarks
    .filter(([, source, text]) => !REPEATING_NOTE.test(text) && !isOfTestbed(source, text))
    .map(([at, source, text]) => (
      { at, source: source === "*" ? "world" : source, text: text.replace(/^(log X|log . \w+|out) /, "") }
    ));
}

function setUpEvents() {
  const cellsOf = ({ at, source, shade, text }) => [timeCell(at), cellInColour("name", source, shade), make("td", "what", text)];
  const open = ({ at, selection }) => {
    goToTime(at);
    if (!selection) return;
    select(selection);
    scrollToDiagram();
  };
  const events = [...eventsOfFaults(), ...eventsOfBands(), ...eventsOfNotes()].filter(({ at }) => at >= wholeRun.from);
  new List(byId("events"), cellsOf, open).show(events.sort((one, other) => one.at - other.at));
}

function cellsOfOperation(index) {
  const outcome = outcomes[index];
  // What a checker has found does not show in the reply.
  const finding = ["acknowledged", "refused", "unknown"].includes(outcome) ? "" : ` (${OUTCOMES[outcome].label})`;
  return [
    make("td", "name", index + 1),
    timeCell(startOf(index)),
    make("td", "name", word("client", index)),
    make("td", "text", commandOf(index)),
    make("td", "name", word("node", index)),
    cellInColour("text", word("answer", index) + finding, outcome !== "acknowledged" && outcome),
  ];
}

function setUpOperations() {
  // The period stays, since the table would change with it.
  const list = new List(byId("operations"), cellsOfOperation, (index) => {
    select({ kind: "op", index });
    scrollToDiagram();
  });
  viewListeners.push(() => {
    const visible = visibleOperations();
    byId("count").textContent = `${counted(visible.length)} of ${counted(operationCount)}`;
    list.show(visible);
    list.mark((index) => isSelected("op", index));
  });
}
