// Draws the overview above the diagram, and the charts below it. A chart's caption says what its scale is.

const OVERVIEW_HEIGHT = 46;
const CHART_HEIGHT = 72;
const CURVE_COLOURS = ["in-step", "apart", "unknown", "syncing", "primary"];
const NAMED_CURVES_MAX = CURVE_COLOURS.length;
const QUANTILES = [[0.5, "p50", "primary"], [0.99, "p99", "apart"]];

// `draw` returns the scale in words. `legend` has a colour and a name in each entry.
const CHARTS = [
  { id: "throughput", title: "Operations a second", isShown: operationCount > 0, draw: drawThroughput, legend: [] },
  {
    id: "latency",
    title: "Latency",
    isShown: operationCount > 0,
    draw: drawLatency,
    legend: QUANTILES.map(([, name, shade]) => [shade, name]),
  },
  chartOfCurves("lag", "Lag behind the primary", 1000,
    (peak) => `${run.lag_is_sampled ? "lower bounds from samples, " : ""}up to ${duration(peak)}`),
  chartOfCurves("cpu", "CPU busy", 1, (peak) => `up to ${Math.round(peak * 100)} %, on a scale up to 100 %`),
  chartOfCurves("queues", "Operations that wait", 1, (peak) => `up to ${Math.round(peak)}`),
  chartOfCurves("buffers", "Backlog and buffers", 1024, (peak) => `in samples, up to ${size(peak)}`),
].filter((chart) => chart.isShown);

const yOfShare = (share) => CHART_HEIGHT - 3 - share * (CHART_HEIGHT - 6);

// The operations that pass the filter, by when they began. Bins of less than 0.1 s would show single ones as peaks.
function binsOf({ from, to }) {
  const count = Math.max(8, Math.min(240, Math.floor(plotWidth() / 3), Math.floor((to - from) / 1e5)));
  const bins = Array.from({ length: count }, () => []);
  for (const index of view.passing) bins[Math.floor((startOf(index) - from) / (to - from) * count)]?.push(index);
  return bins;
}

// Draws a bar for each bin, with a part for each outcome. Returns the size of the fullest bin.
function drawBars(pen, bins, top, bottom) {
  const fullest = Math.max(...bins.map((bin) => bin.length));
  const step = plotWidth() / bins.length;
  bins.forEach((bin, n) => {
    const byOutcome = Object.groupBy(bin, (index) => outcomes[index]);
    let y = bottom;
    for (const outcome of Object.keys(OUTCOMES).filter((name) => byOutcome[name])) {
      const height = byOutcome[outcome].length / fullest * (bottom - top);
      y -= height;
      pen.box(outcome, layout.gutter + n * step, y, step - 0.4, height);
    }
  });
  return fullest;
}

function drawOverview() {
  const pen = new Pen(byId("overview"), OVERVIEW_HEIGHT);
  const x = (at) => xOf(at, wholeRun);
  pen.label("soft", "run", 2, OVERVIEW_HEIGHT / 2);
  for (const { from, to } of faults) pen.box("shade", x(from), 4, Math.max(1, x(to) - x(from)), OVERVIEW_HEIGHT - 8);
  drawBars(pen, binsOf(wholeRun), 6, OVERVIEW_HEIGHT - 6);
  pen.box("card", layout.gutter, 0, x(view.from) - layout.gutter, OVERVIEW_HEIGHT, 0.66);
  pen.box("card", x(view.to), 0, layout.width - x(view.to), OVERVIEW_HEIGHT, 0.66);
  pen.frame("accent", x(view.from), 2, Math.max(3, x(view.to) - x(view.from) - 1), OVERVIEW_HEIGHT - 4);
}

function drawThroughput(pen) {
  const bins = binsOf(view);
  const rate = drawBars(pen, bins, yOfShare(1), yOfShare(0)) * bins.length / (periodLength() / 1e6);
  return `up to ${rate < 10 ? rate.toFixed(1) : counted(Math.round(rate))}`;
}

function drawLatency(pen) {
  // The first of the codes of outcomes means that the operation was acknowledged.
  const isServed = (index) => operations.outcome[index] === 0;
  const bins = binsOf(view).map((bin) => Float64Array.from(bin.filter(isServed), (index) => operations.took[index]).sort());
  const quantile = (bin, share) => Math.max(1, bin[Math.round((bin.length - 1) * share)]);
  const values = bins.filter((bin) => bin.length).flatMap((bin) => QUANTILES.map(([share]) => quantile(bin, share)));
  if (!values.length) return "no operation was served";
  const [least, most] = [Math.min(...values), Math.max(...values)];
  const step = plotWidth() / bins.length;
  for (const [share, , shade] of QUANTILES) {
    bins.forEach((bin, n) => {
      if (!bin.length) return;
      const y = yOfShare(Math.log(quantile(bin, share) / least) / (Math.log(most / least) || 1));
      pen.box(shade, layout.gutter + n * step, y - 1, step - 0.5, 2.5);
    });
  }
  return `from ${duration(least)} to ${duration(most)}, logarithmic`;
}

// A chart with a curve of [time, value] for each node. The top of its scale is at least `floor`, so that noise stays flat.
function chartOfCurves(id, title, floor, describe) {
  const peakOf = (points) => points.reduce((peak, [, value]) => Math.max(peak, value), 0);
  // The legend names the nodes with the highest values.
  const curves = Object.entries(run[id] ?? {}).sort(([, one], [, other]) => peakOf(other) - peakOf(one));
  const shadeOf = (n) => CURVE_COLOURS[n] ?? "faint";
  const legend = curves.slice(0, NAMED_CURVES_MAX).map(([node], n) => [shadeOf(n), node]);
  if (curves.length > NAMED_CURVES_MAX) legend.push(["faint", `${curves.length - NAMED_CURVES_MAX} more`]);
  const draw = (pen) => {
    const visible = curves.flatMap(([, points]) => points.filter(([at]) => isInPeriod(at)));
    const top = Math.max(floor, peakOf(visible));
    pen.within(layout.gutter, 0, plotWidth(), CHART_HEIGHT, () => {
      for (const [n, [, points]] of [...curves.entries()].toReversed()) {
        pen.lines(shadeOf(n), (path) => traceCurve(path, points, top), { width: 1.8 });
      }
    });
    return visible.length ? describe(peakOf(visible)) : "no value in this period";
  };
  return { id, title, isShown: curves.length > 0, draw, legend };
}

// A curve is interrupted where it has no points for long, as while its node is down.
function traceCurve(path, points, top) {
  const gapMax = Math.max(5e6, (runEnd - runBegin) / 100);
  let previous = -Infinity;
  for (const [at, value] of points) {
    if (at - previous > gapMax) path.moveTo(xOf(at) - 1, yOfShare(value / top));
    path.lineTo(xOf(at), yOfShare(value / top));
    previous = at;
  }
}

function setUpCharts() {
  for (const { id, title, legend, draw } of CHARTS) {
    const scale = make("span", "scale");
    const entries = legend.map(([shade, name]) => make("span", "", dot(shade), name));
    const canvas = make("canvas");
    const figure = make("figure", "chart", make("figcaption", "legend", make("b", "", title), scale, ...entries), canvas);
    figure.id = id;
    canvas.ariaHidden = "true";
    byId("charts").append(figure);
    viewListeners.push(() => {
      const pen = new Pen(canvas, CHART_HEIGHT);
      drawBackground(pen, 0);
      scale.textContent = draw(pen);
    });
  }
}
