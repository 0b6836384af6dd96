// Plots the series of /api/samples.

// Returns a round upper end for an axis. `base` is 1024 for bytes.
function axisTop(maximum, base = 1000) {
  const unit = base ** Math.floor(Math.log(maximum) / Math.log(base));
  return [1, 2, 4, 6, 10, 20, 40, 60, 100, 200, 400, 600, base].find((each) => each * unit >= maximum) * unit;
}

// Returns the line and its area in a square of 100 units. A null value leaves a gap.
function curve(samples, values, top, color) {
  const runs = [[]];
  values.forEach((value, i) => {
    if (value === null) runs.push([]);
    else runs.at(-1).push([100 - samples.age_seconds[i] / samples.window_seconds * 100, 98 - value / top * 96]);
  });
  const filled = runs.filter((run) => run.length);
  return shape("g", {style: `color: ${color}`},
    shape("path", {class: "area", d: filled.map((run) => `M${run[0][0]},100L${run.join("L")}V100Z`).join("")}),
    shape("path", {class: "line", d: filled.map((run) => `M${run[0]}L${run.join("L")}`).join("")}));
}

function plotArea(className, label, ...curves) {
  return shape("svg", {class: className, viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img",
    "aria-label": label}, ...curves);
}

function plot(samples, {name, title, series, format, least, base}) {
  const peak = Math.max(0, ...series.flatMap((each) => each.values));
  const top = axisTop(Math.max(peak, least), base);
  const current = series.map((each) => each.values.at(-1)).filter(Number.isFinite);
  const color = (i) => `var(--series-${i % 7})`;
  const element = make("figure", {className: "card plot"},
    make("figcaption", {}, make("span", {className: "note"}, title),
      make("b", {}, current.length ? format(Math.max(...current)) : "–")),
    make("div", {className: "axis"}, make("span", {}, format(top)),
      make("span", {className: "peak"}, series.length ? `peak ${format(peak)}` : "")),
    plotArea("", title, shape("path", {class: "grid", d: "M0,2H100M0,50H100M0,98H100"}),
      ...series.map((each, i) => curve(samples, each.values, top, color(i)))),
    make("div", {className: "axis"}, make("span", {}, `${samples.window_seconds / 60} min ago`), make("span", {}, "now")),
    make("div", {className: "legend"}, ...series.flatMap((each, i) =>
      each.label ? [make("span", {}, make("i", {style: `background: ${color(i)}`}), each.label)] : [])));
  element.dataset.plot = name;
  return element;
}

function showPlots(samples, servers) {
  const count = (value) => value.toLocaleString(undefined, {maximumFractionDigits: value < 10 ? 1 : 0});
  const lags = samples.servers.filter((each) => each.lag.some(Number.isFinite)).map(({id, lag}) =>
    ({label: servers.find((each) => each.id === id)?.name ?? `node ${id}`, values: lag}));
  const lagScale = samples.lag_unit === "bytes" ? {format: bytes, least: 1024, base: 1024} : {format: duration, least: 0.1};
  $("plots").replaceChildren(...[
    {name: "queries", title: "Queries per second", series: [{values: samples.queries_per_second}], format: count, least: 10},
    {name: "waiting", title: "Waiting clients", series: [{values: samples.waiting_clients}], format: count, least: 2},
    {name: "wait", title: "Wait per query", series: [{values: samples.wait_seconds_per_query}], format: duration, least: 0.01},
    {name: "lag", title: "Replication lag", series: lags, ...lagScale},
  ].map((each) => plot(samples, each)));
}
