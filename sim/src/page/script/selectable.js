// The kinds of things in the diagram that can be selected. The things of a kind are known by their index, and a kind has:
//
// - `count`, and `key`, the letter that walks through them;
// - `shown()`: those that the filter lets through;
// - `period(index)` and `y(index)`: where one is;
// - `highlight(pen, index)`: draws it as selected;
// - `summary(index)`: a line about it;
// - `details(index)`: its title, a tag with a colour, rows of facts, and perhaps a note.

const outline = (pen, [x, y, width, height]) => pen.frame("ink", x - 2, y - 2, width + 4, height + 4);
const yOfFirst = (nodes) => nodes.length ? yOfNode(nodes[0]) : AXIS_HEIGHT;

const SELECTABLE = {
  op: {
    count: operationCount,
    key: "o",
    shown: () => view.passing,
    period: (index) => [startOf(index), endOf(index)],
    y: (index) => yOfClient(laneOfOperation(index)),
    highlight(pen, index) {
      if (!isInPeriod(startOf(index), endOf(index))) return;
      pen.lines("ink", (path) => traceRequest(path, index), { width: 1.5 });
      outline(pen, boxOfOperation(index));
    },
    summary: (index) => `#${index + 1} ${commandOf(index)}: ${word("answer", index)}`,
    details: (index) => ({
      title: `Operation #${index + 1}`,
      tag: [outcomes[index], OUTCOMES[outcomes[index]].label],
      rows: [
        ["what", commandOf(index)],
        ["client", word("client", index)],
        ["node", word("node", index)],
        ["began", seconds(startOf(index), 6)],
        ["took", operations.took[index] < 0 ? "no reply" : duration(operations.took[index])],
        ["reply", word("answer", index)],
        ...relatedOperations(index),
      ],
      note: operations.stuck.includes(index + 1)
        ? "No order of the operations on this key explains this reply."
        : OUTCOMES[outcomes[index]].meaning,
    }),
  },

  message: {
    count: messages.sent.length,
    key: "m",
    shown: () => view.hidden.has("messages") ? [] : [...messages.sent.keys()],
    period: (index) => [messages.sent[index], arrivalOf(index)],
    y: (index) => yOfNode(messages.to[index]),
    highlight: (pen, index) => pen.lines("ink", (path) => traceMessage(path, index), { width: 2.5 }),
    summary: (index) => `${routeOf(index).join(" → ")}, ${size(messages.bytes[index])}, ${duration(messages.took[index])}`,
    details: (index) => ({
      title: "Message",
      tag: ["message", routeOf(index).join(" → ")],
      rows: [
        ["sent", seconds(messages.sent[index], 6)],
        ["took", duration(messages.took[index])],
        ["size", size(messages.bytes[index])],
        ["connection", `#${messages.connection[index]}`],
      ],
    }),
  },

  attempt: {
    count: attempts.length,
    key: "t",
    shown: () => view.hidden.has("rounds") ? [] : [...attempts.keys()],
    period: (index) => [attempts[index].from, attempts[index].to],
    y: (index) => yOfNode(attempts[index].events[0].node),
    highlight: (pen, index) => drawAttempt(pen, attempts[index], "ink", 2),
    summary: (index) => `${attempts[index].id}: ${attempts[index].fate}`,
    details: (index) => ({
      title: "Request across shards",
      tag: ["round", attempts[index].fate],
      rows: [
        ["attempt", attempts[index].id],
        ...attempts[index].events.map(({ at, node, name }) => [seconds(at, 6), `${run.nodes[node].name} ${MOMENTS[name]}`]),
      ],
    }),
  },

  band: {
    count: bands.length,
    key: "b",
    shown: () => [...bands.keys()],
    period: (index) => [bands[index].from, bands[index].to],
    y: (index) => yOfNode(bands[index].node),
    highlight(pen, index) {
      if (isInPeriod(...this.period(index))) outline(pen, boxOfBand(bands[index]));
    },
    summary: (index) => `${run.nodes[bands[index].node].name}: ${bands[index].text}`,
    details(index) {
      const { node, kind, text, from, to } = bands[index];
      return {
        title: `Node ${run.nodes[node].name}`,
        tag: [kind, text],
        rows: [["from", seconds(from)], ["until", seconds(to)]],
        note: run.sampling,
      };
    },
  },

  fault: {
    count: faults.length,
    key: "f",
    shown: () => [...faults.keys()],
    period: (index) => [faults[index].from, faults[index].to],
    y: (index) => yOfFirst(faults[index].nodes),
    highlight(pen, index) {
      if (isInPeriod(...this.period(index))) faults[index].nodes.forEach((node) => outline(pen, boxOfFault(faults[index], node)));
    },
    summary: (index) => `${faults[index].kind}: ${faults[index].text}`,
    details(index) {
      const { kind, text, from, until } = faults[index];
      const end = until === from ? [] : [["until", until === null ? "the end" : seconds(until)]];
      return { title: "Fault", tag: ["fault", kind], rows: [["what", text], ["began", seconds(from)], ...end] };
    },
  },

  order: {
    count: orders.length,
    key: "r",
    shown: () => [...orders.keys()],
    period: (index) => [orders[index].at, orders[index].at],
    y: (index) => yOfFirst(orders[index].nodes),
    highlight(pen, index) {
      for (const { top, orderTop } of orders[index].nodes.map((node) => layout.nodeLanes[node])) {
        outline(pen, [xOf(orders[index].at) - 4, top + orderTop, 8, 7]);
      }
    },
    summary: (index) => `${seconds(orders[index].at)}: ${orders[index].text}`,
    details: (index) => ({ title: "Order", rows: [["what", orders[index].text], ["done", seconds(orders[index].at)]] }),
  },

  line: {
    count: printedLines.length,
    key: "l",
    shown: () => [...printedLines.keys()],
    period: (index) => [printedLines[index].at, printedLines[index].at],
    y: (index) => yOfClient(printedLines[index].lane),
    highlight: (pen, index) => outline(pen, boxOfLine(printedLines[index])),
    summary: (index) => `${seconds(printedLines[index].at)}: ${printedLines[index].text}`,
    details(index) {
      const { lane, at, text } = printedLines[index];
      return { title: `Output of ${run.clients[lane].name}`, rows: [["at", seconds(at)], ["line", text]] };
    },
  },
};

// A value or a job is known by the operation that wrote it. These rows lead there, and to all that took the same job.
function relatedOperations(index) {
  const source = /^the (?:value|element) of #(\d+)$/.exec(word("answer", index))?.[1];
  const answer = operations.words.indexOf(`the element of #${source ?? index + 1}`);
  const takers = operationsByStart.filter((other) => operations.answer[other] === answer);
  const rows = [];
  if (source <= operationCount) rows.push(["written by", linkToOperation(Number(source))]);
  if (takers.length) rows.push(["taken by", make("span", "row", ...takers.map((taker) => linkToOperation(taker + 1)))]);
  return rows;
}
