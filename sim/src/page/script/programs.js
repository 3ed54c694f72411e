// The user's programs: what they did, their anomalies, and their output. These times are in seconds.

const programs = run.programs ?? [];
const printingPrograms = programs.filter((program) => program.output.length);
const OPEN_ANOMALIES_MAX = 3;

const outputList = new List(
  byId("lines"),
  ([at, line]) => [timeCell(at * 1e6), make("td", "what", make("code", "", line))],
  ([at]) => goToTime(at * 1e6),
);

function listOutput({ name, output, omitted }) {
  byId("printer").value = name;
  byId("omitted").textContent = omitted ? `${counted(omitted)} earlier lines are left out.` : "";
  outputList.show(output);
}

// Goes to the program's first line from this time on, or else to its last one.
function goToOutput(program, time) {
  listOutput(program);
  outputList.goTo(program.output.find(([at]) => at >= time) ?? program.output.at(-1));
}

function programRow(program) {
  const figures = program.figures.flatMap(([text, isHarm], n) => [n ? ", " : "", make("span", isHarm && "bad", text)]);
  const notes = program.not_judged.map((text) => `Not judged: ${text}`);
  if (program.note) notes.push(`Note: ${program.note}`);
  const [end, ...counts] = program.end.split("; ");
  const ending = make("td", "text", make("span", program.failed && "bad", end), make("small", "", counts.join("; ")));
  if (program.failed && program.output.length) ending.append(button("Last output", () => goToOutput(program, Infinity)));
  return make("tr", "",
    make("td", "text", make("b", "", program.name), make("small", "", make("code", "", program.command ?? ""))),
    make("td", "text", ...figures, ...notes.map((text) => make("small", "", text))),
    make("td", "name", program.outage >= 0.1 ? `${program.outage.toFixed(1)} s` : "none seen"),
    ending);
}

// The steps of an anomaly, with the first error that its program has printed since the fault.
function stepsOf({ steps, program }) {
  const from = (steps.find((step) => step.who === "fault") ?? steps[0])?.seconds;
  const isError = ([at, line]) => at >= from && at <= steps.at(-1).seconds && /^(?!\s).*(error|exception|fatal|panic)/i.test(line);
  const error = printingPrograms.find(({ name }) => name === program)?.output.find(isError);
  const printed = error ? [{ seconds: error[0], who: program, text: `prints: ${error[1].slice(0, 200)}`, isPrinted: true }] : [];
  return [...steps, ...printed].sort((one, other) => one.seconds - other.seconds);
}

function stepRow({ seconds: at, who, text, operation, isPrinted }) {
  const program = printingPrograms.find(({ name }) => name === who);
  const links = [button("diagram", () => operation ? goToOperation(operation) : goToTime(at * 1e6))];
  if (program) links.push(button("output", () => goToOutput(program, at)));
  return make("tr", isPrinted && "soft",
    timeCell(at * 1e6),
    make("td", "name", who),
    make("td", "what", make(operation ? "code" : "span", "", text)),
    make("td", "name", ...links));
}

// The first card is open, and so are the first few that tell of another kind of anomaly.
function anomalyCards() {
  const explained = new Set();
  return run.anomalies.map((anomaly) => {
    const isNews = anomaly.kind === "anomaly" && explained.size < OPEN_ANOMALIES_MAX && !explained.has(anomaly.measure);
    const isOpen = !explained.size || isNews;
    const isFailure = run.failures.some((failure) => failure.text === anomaly.title);
    explained.add(anomaly.measure);
    return findingCard({
      title: make("summary", isFailure && "bad", anomaly.title),
      className: anomaly.kind,
      rows: stepsOf(anomaly).map(stepRow),
      conclusion: make("p", "", ...withCodeSpans(anomaly.conclusion)),
      isOpen,
    });
  });
}

function setUpPrograms() {
  if (!programs.length) return;
  byId("programs").hidden = false;
  byId("programs").querySelector("tbody").append(...programs.map(programRow));
  byId("anomalies").append(...anomalyCards());
  if (!printingPrograms.length) return;
  const choice = byId("printer");
  choice.append(...printingPrograms.map(({ name }) => new Option(name, name)));
  choice.addEventListener("change", () => listOutput(printingPrograms[choice.selectedIndex]));
  byId("output").hidden = false;
  listOutput(printingPrograms.find((program) => program.failed) ?? printingPrograms[0]);
}
