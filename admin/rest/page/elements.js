// Builds elements and formats values.

const $ = (id) => document.getElementById(id);

// Strings from servers and clients become text nodes, and are never parsed as HTML.
function make(name, options = {}, ...children) {
  const {className, ...rest} = options;
  const element = document.createElement(name);
  if (className) element.className = className;
  Object.assign(element, rest);
  element.append(...children.map((each) => each instanceof Node ? each : String(each)));
  return element;
}

function factList(facts) {
  return make("dl", {className: "facts"},
    ...facts.flatMap(([term, value]) => [make("dt", {}, term), make("dd", {}, value)]));
}

function table(columns, rows) {
  const cell = (kind, value, index) => make(kind, {className: columns[index][1] ?? ""}, value);
  const head = make("tr", {}, ...columns.map(([name], index) => cell("th", name, index)));
  return make("table", {}, head,
    ...rows.map((row) => make("tr", {}, ...row.map((value, index) => cell("td", value, index)))));
}

function shape(name, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  element.append(...children);
  return element;
}

function bytes(count) {
  const units = ["B", "kB", "MB", "GB", "TB"];
  let at = 0;
  for (; count >= 1024 && at < units.length - 1; ++at) count /= 1024;
  return `${count.toFixed(at && count < 10 ? 1 : 0)} ${units[at]}`;
}

function duration(seconds) {
  if (seconds < 1) return `${(seconds * 1000).toFixed(seconds < 0.01 ? 2 : 0)} ms`;
  if (seconds < 600) return `${seconds.toFixed(1)} s`;
  return seconds < 7200 ? `${(seconds / 60).toFixed(0)} min` : `${(seconds / 3600).toFixed(1)} h`;
}
