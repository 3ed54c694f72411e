// The failures of the run and the anomalies of its transactions, each with links to its operations.

const EVIDENCE_LINKS_MAX = 8;

// A card that opens to a table of steps, and a conclusion.
function findingCard({ title, className, rows, conclusion, isOpen }) {
  const card = make("details", `card finding ${className}`, title, tableOf(rows), conclusion);
  card.open = isOpen;
  makeOneTabStop(card, "button");
  return card;
}

function showEvidence(failure) {
  clearFilter();
  view.filter.evidence = String(run.failures.indexOf(failure) + 1);
  applyFilter();
  select(null);
  showWholeRun();
  scrollToDiagram();
}

function failureCard(failure) {
  const card = make("div", "failure", make("strong", "", failure.text));
  const proof = [...new Set(failure.proof)].filter((number) => number <= operationCount);
  if (!proof.length) return card;
  const links = proof.slice(0, EVIDENCE_LINKS_MAX).map(linkToOperation);
  if (proof.length > 1) links.push(button(`Show all ${counted(proof.length)}`, () => showEvidence(failure)));
  card.append(make("div", "row soft", "Evidence:", ...links));
  makeOneTabStop(card, "button");
  return card;
}

function transactionCard({ title, transactions, reasons }, position) {
  const rows = transactions.map((transaction) => make("tr", "",
    make("td", "name", linkToOperation(transaction.operation)),
    timeCell(transaction.seconds * 1e6),
    make("td", "name", `${transaction.client} at ${transaction.node}`),
    make("td", "what", transaction.text)));
  const conclusion = make("ol", "", ...reasons.map((reason) => make("li", "", reason)));
  return findingCard({ title: make("summary", "", title), className: "anomaly", rows, conclusion, isOpen: position === 0 });
}

function setUpFindings() {
  // An anomaly of a program has a card of its own.
  const unexplained = run.failures.filter(({ text }) => !run.anomalies?.some(({ title }) => title === text));
  byId("failures").append(...unexplained.map(failureCard));
  byId("transactions").append(...run.transactions?.examples.map(transactionCard) ?? []);
}
