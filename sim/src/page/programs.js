"use strict";
// The user's programs, their anomalies and their output. `show` moves the diagram to a time, or to an operation.
const showPrograms = (run, make, show) => {
  const programs = run.programs ?? [], part = (selector) => document.querySelector(selector);
  if (!programs.length) return;
  const holding = (tag, kind, ...children) => { const made = make(tag, undefined, kind); made.append(...children); return made; };
  const time = (seconds) => make("td", seconds.toFixed(3) + " s", "time");
  const withCode = (text) => text.split("`").map((piece, n) => n % 2 ? make("code", piece) : piece);
  const link = (label, act) => { const button = make("button", label); button.type = "button"; button.addEventListener("click", act); return button; };

  // ---- Output ----

  const printing = programs.filter((program) => program.output.length), choice = part("#output select");
  const listOutput = (program) => {
    choice.value = program.name;
    part("#output .hint").textContent = "Click a line to show its time in the diagram." + (program.omitted ? ` ${program.omitted} earlier lines are left out.` : "");
    part("#output tbody").replaceChildren(...program.output.map(([at, line]) => {
      const row = holding("tr", "", time(at), holding("td", "what", make("code", line)));
      row.dataset.go = at; row.addEventListener("click", () => show(at * 1e6));
      return row;
    }));
  };
  const showOutput = (program, seconds) => {
    listOutput(program);
    const row = [...part("#output tbody").rows].at(program.output.findIndex(([at]) => at >= seconds));
    row.className = "chosen"; row.scrollIntoView({ block: "center" });
  };
  choice.append(...printing.map((program) => new Option(program.name)));
  choice.addEventListener("change", () => listOutput(printing[choice.selectedIndex]));
  part("#output").hidden = !printing.length;
  if (printing.length) listOutput(printing.find((program) => program.failed) ?? printing[0]);

  // ---- Programs ----

  part("#programs").hidden = false;
  part("#anomalies").after(part("#story"));
  for (const program of programs) {
    const figures = program.figures.flatMap(([text, isHarm], n) => [n ? ", " : "", make("span", text, isHarm && "harm")]);
    const notes = [...program.not_judged.map((text) => "Not judged: " + text), ...program.note ? ["Note: " + program.note] : []];
    const [end, ...counts] = program.end.split("; ");
    const last = program.failed && program.output.length ? [link("Last output", () => showOutput(program, Infinity))] : [];
    part("#programs tbody").append(holding("tr", "",
      holding("td", "", make("b", program.name), make("code", program.command ?? "")),
      holding("td", "", ...figures, ...notes.map((text) => make("small", text))),
      make("td", program.outage >= .1 ? program.outage.toFixed(1) + " s" : "none seen", "who"),
      holding("td", "", make("span", end, program.failed && "harm"), make("small", counts.join("; ")), ...last)));
  }

  // ---- Anomalies ----

  const explained = new Set();
  for (const anomaly of run.anomalies) {
    const own = printing.find((program) => program.name === anomaly.program), steps = [...anomaly.steps];
    const from = (steps.find((step) => step.who === "fault") ?? steps[0])?.seconds, until = steps.at(-1)?.seconds;
    const error = own?.output.find(([at, line]) => at >= from && at <= until && /^\S/.test(line) && /error|exception|fatal|panic/i.test(line));
    if (error) steps.push({ seconds: error[0], who: own.name, text: "prints: " + error[1].slice(0, 200), isPrinted: true });
    const rows = steps.sort((one, other) => one.seconds - other.seconds).map((step) => {
      const program = printing.find((program) => program.name === step.who);
      const links = [link("diagram", () => show(step.seconds * 1e6, step.operation)), ...program ? [link("output", () => showOutput(program, step.seconds))] : []];
      return holding("tr", step.isPrinted && "printed", time(step.seconds), make("td", step.who, "who"),
        holding("td", "what", make(step.operation ? "code" : "span", step.text)), holding("td", "who", ...links));
    });
    const isFailure = run.failures.some((failure) => failure.text === anomaly.title);
    const table = holding("div", "scroll tall", holding("table", "", holding("tbody", "", ...rows)));
    const card = holding("details", "card finding " + anomaly.kind, make("summary", anomaly.title, isFailure && "harm"), table, holding("p", "", ...withCode(anomaly.conclusion)));
    card.open = !explained.size || anomaly.kind === "anomaly" && explained.size < 3 && !explained.has(anomaly.measure);
    explained.add(anomaly.measure);
    part("#anomalies").append(card);
  }
};
