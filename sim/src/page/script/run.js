// The data of the run. Times are in microseconds. Operations and messages are stored by column, and known by their index.

const run = JSON.parse(byId("data").textContent);
const { operations, messages } = run;
const operationCount = operations.from.length;

// What became of an operation. Each name is also a colour, and later ones are drawn over earlier ones.
const OUTCOMES = {
  acknowledged: { label: "acknowledged" },
  stale: {
    label: "stale read",
    meaning: "The read returned an old value: a newer write of the key had been acknowledged before the read began.",
  },
  refused: { label: "refused", meaning: "The command was not executed: every node that the client asked refused it." },
  unknown: {
    label: "outcome unknown",
    meaning: "The client got no reply. The command may have been executed at any later time, or never.",
  },
  lost: { label: "lost", meaning: "The write was acknowledged, but is missing at the end of the run." },
  resurrected: {
    label: "resurrected",
    meaning: "The write is present at the end of the run although it was refused, or more often than it was sent.",
  },
  violating: {
    label: "violation",
    meaning: "The request was granted although the limit was reached, although another client held the lock, "
      + "or with a token that another holder had, too.",
  },
  doubled: { label: "twice", meaning: "The write was applied twice, or the job was delivered twice." },
};

// The clients saw the first outcomes, in the order of `OutcomeCode`. The checkers found the others.
const outcomes = operations.outcome.map((code) => ["acknowledged", "refused", "unknown", "unknown"][code]);
for (const finding of ["stale", "lost", "resurrected", "violating", "doubled"]) {
  for (const number of operations[finding] ?? []) {
    if (number <= operationCount) outcomes[number - 1] = finding;
  }
}

const word = (column, index) => operations.words[operations[column][index]];
const commandOf = (index) => `${word("action", index)} ${word("key", index)}`;
const startOf = (index) => operations.from[index];
const endOf = (index) => operations.took[index] < 0
  ? Math.max(startOf(index), run.stopped)
  : startOf(index) + operations.took[index];
const operationsByStart = [...outcomes.keys()].sort((one, other) => startOf(one) - startOf(other));

const arrivalOf = (message) => messages.sent[message] + messages.took[message];
const routeOf = (message) => [messages.from[message], messages.to[message]].map((node) => run.nodes[node].name);

// The page shows the run until its clients have stopped. Afterwards the testbed reads the data, and ends all processes.
const runBegin = Math.min(0, ...run.faults.map((fault) => fault.from), startOf(operationsByStart[0]) ?? 0);
const runEnd = Math.max(run.stopped, startOf(operationsByStart.at(-1)) ?? 0, run.peak_lag_at ?? 0, 1000);
const margin = (runEnd - runBegin) * 0.015;
const wholeRun = { from: runBegin - margin, to: runEnd + margin };

const nodeNumbers = new Map(run.nodes.map((node, number) => [node.name, number]));
const nodesAmong = (machines) => machines.map((name) => nodeNumbers.get(name)).filter((node) => node !== undefined);

const faults = run.faults.map((fault) => ({ ...fault, nodes: nodesAmong(fault.machines), to: fault.until ?? runEnd }));
const orders = run.orders.map(([at, machines, text]) => ({ at, nodes: nodesAmong(machines), text }));

// A band is a period in which a node was in one state. `before` is the kind of the band that precedes it.
const bands = run.nodes
  .flatMap(({ states }, node) => states.map(([from, until, kind, text], n) => (
    { node, from, to: Math.min(until, runEnd), kind, text, before: states[n - 1]?.[2] }
  )))
  .filter((band) => band.from < runEnd && band.to > wholeRun.from)
  .sort((one, other) => one.from - other.from);

// What programs have printed, each line with the lane of its program.
const printedLines = run.clients.flatMap((client, lane) => run.remarks
  .filter(([, source, text]) => client.prints && source === client.name && text.startsWith("out "))
  .map(([at, , text]) => ({ at, lane, text: text.slice("out ".length) })));
