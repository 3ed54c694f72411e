// Requests across shards: the rounds that a proxy drives, and the steps that the shards take in them.

// What a node has done at each moment. Those of the proxy end in `-round`.
const MOMENTS = {
  "hold-round": "has all replies of round 1, hold",
  "prepare-round": "has all replies of round 2, prepare",
  "decide-round": "has the reply of round 3, decide",
  "finish-round": "has all replies of round 4, finish",
  held: "holds its keys",
  broken: "breaks its hold",
  read: "runs its reads",
  stored: "stores its part",
  decided: "runs its part, and records the decision",
  finished: "runs its stored part",
  dropped: "drops its part",
  forgotten: "forgets the decision",
};
// The round in which the proxy asks for each step.
const ROUND_OF_STEP = {
  held: "hold-round",
  read: "prepare-round",
  stored: "prepare-round",
  decided: "decide-round",
  finished: "finish-round",
};
// With more attempts in the period, their lines would hide everything else.
const ATTEMPTS_DRAWN_MAX = 40;

const endsRound = (event) => event.name.endsWith("-round");

function fateOf(events) {
  const has = (name) => events.some((event) => event.name === name);
  if (has("decided")) return has("decide-round") ? "decided" : "decided, but the proxy has not heard of it";
  return has("read") && !has("stored") && !has("broken") ? "has read" : "not decided";
}

// An attempt is one try of a request. It lasts until its last step, apart from the forgetting, which comes much later.
const attempts = (run.attempts ?? []).map(([id, rows]) => {
  const events = rows.map(([at, node, name]) => ({ at, node: nodeNumbers.get(node), name }));
  const last = events.findLast((event) => event.name !== "forgotten") ?? events[0];
  return { id, events, from: events[0].at, to: last.at, fate: fateOf(events) };
});

function drawnAttempts() {
  const visible = view.hidden.has("rounds") ? [] : attempts.filter(({ from, to }) => isInPeriod(from, to));
  return visible.length <= ATTEMPTS_DRAWN_MAX ? visible : [];
}

function drawAttempts(pen) {
  for (const attempt of drawnAttempts()) drawAttempt(pen, attempt, "round", 1.2);
}

// A line leads from the end of the previous round to each step, and on to the end of the step's own round. A step without
// a line to its right is one whose reply the proxy never got.
function drawAttempt(pen, { events }, shade, width) {
  const place = ({ at, node }) => [xOf(at), yOfNode(node)];
  pen.lines(shade, (path) => events.forEach((step, n) => {
    if (!ROUND_OF_STEP[step.name]) return;
    const before = events.slice(0, n).findLast(endsRound);
    const after = events.slice(n).find((event) => event.name === ROUND_OF_STEP[step.name]);
    path.moveTo(...place(before ?? step));
    path.lineTo(...place(step));
    if (after) path.lineTo(...place(after));
  }), { width });
  for (const event of events.filter(({ at }) => isInPeriod(at))) {
    const [x, y] = place(event);
    const { top, labelMiddle, isFolded } = layout.nodeLanes[event.node];
    pen.box(shade, x - 2, y - 5, 4, 10);
    if (!isFolded) pen.label(shade, event.name.replace("-round", " ✓"), x + 3, top + labelMiddle);
  }
}

// The attempt with a mark near `x` in the lane of this node, as a selection.
function nearestAttempt(x, node) {
  const distanceOf = (index) => Math.min(
    ...attempts[index].events.filter((event) => event.node === node).map(({ at }) => Math.abs(xOf(at) - x)),
  );
  return nearest("attempt", drawnAttempts().map((attempt) => attempts.indexOf(attempt)), distanceOf);
}
