// Where things are in the diagram, in pixels: time runs to the right, and each node and client has a lane.

const AXIS_HEIGHT = 24;
// The parts of a node's lane, from its top. A folded lane has no room for labels.
const WIDE_LANE = { height: 50, bandTop: 6, bandHeight: 18, faultTop: 26, orderTop: 31, labelMiddle: 39 };
const FOLDED_LANE = { height: 14, bandTop: 1, bandHeight: 12, faultTop: 10, orderTop: 3 };
const UNFOLDED_NODES_MAX = 9;

const clientNumbers = new Map(run.clients.map((client, number) => [client.name, number]));
const clientHeight = run.clients.length <= 40 ? 15 : Math.max(1.5, Math.min(9, 420 / run.clients.length));
const shards = [...new Set(run.nodes.map((node) => node.shard))];
const foldedShards = new Set(run.nodes.length > UNFOLDED_NODES_MAX ? shards : []);

// The gutter at the left has the names of the lanes.
const layout = { width: 0, height: 0, gutter: 0, nodeLanes: [], clientsTop: 0 };

// The nodes of a shard are beside each other.
function arrangeLanes() {
  let top = AXIS_HEIGHT;
  for (const shard of shards) {
    const isFolded = foldedShards.has(shard);
    const parts = isFolded ? FOLDED_LANE : WIDE_LANE;
    const last = run.nodes.findLastIndex((node) => node.shard === shard);
    run.nodes.forEach((node, number) => {
      if (node.shard !== shard) return;
      layout.nodeLanes[number] = { ...parts, top, isFolded, endsShard: number === last };
      top += parts.height;
    });
    if (isFolded) top += 7;
  }
  layout.clientsTop = top + 14;
  layout.height = layout.clientsTop + run.clients.length * clientHeight + 16;
  layout.width = Math.max(240, byId("drawing").clientWidth);
  const longestName = Math.max(4, ...[...run.nodes, ...run.clients].map((lane) => lane.name.length));
  layout.gutter = Math.round(Math.min(12 + 7.5 * longestName, 140, layout.width / 4));
}

// Folds these shards, or unfolds them if all are folded.
function toggleFolding(chosen) {
  const areFolded = chosen.every((shard) => foldedShards.has(shard));
  chosen.forEach((shard) => areFolded ? foldedShards.delete(shard) : foldedShards.add(shard));
  viewChanged();
}

const plotWidth = () => layout.width - layout.gutter;
const xOf = (at, period = view) => layout.gutter + (at - period.from) / (period.to - period.from) * plotWidth();
const timeAt = (x, period = view) => period.from + (x - layout.gutter) / plotWidth() * (period.to - period.from);
const clampedX = (at) => Math.max(layout.gutter, Math.min(layout.width, xOf(at)));

function yOfNode(node) {
  const { top, bandTop, bandHeight } = layout.nodeLanes[node];
  return top + bandTop + bandHeight / 2;
}

const yOfClient = (lane) => layout.clientsTop + (lane + 0.5) * clientHeight;
const laneOfOperation = (index) => clientNumbers.get(word("client", index)) ?? 0;
const nodeAt = (y) => layout.nodeLanes.findIndex(({ top, height }) => y >= top && y < top + height);
