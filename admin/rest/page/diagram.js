// Draws the cluster: clients, pgtorii nodes, the primary, and its standbys.
//
// A box has a key, a depth, a tone, a title, lines of text, and `inputs`: the arrows that end at it.

const isUp = (server) => server.status === "up" || server.status === "waiting";

function lagOf(server) {
  if (server.delay_bytes !== null) return bytes(server.delay_bytes);
  return server.delay_seconds === null ? "unknown" : `${server.delay_seconds.toFixed(3)} s`;
}

function toneOf(server, problems) {
  const serverProblems = problems.filter((each) => each.node === server.id);
  if (!isUp(server) || serverProblems.some((each) => each.severity === "error")) return "wrong";
  return serverProblems.length || server.streaming === false ? "mild" : "good";
}

function clientBox({clients}, {address, has_address, address_trouble, leader, members}) {
  const count = `${(clients.active + clients.idle + clients.idle_in_transaction).toLocaleString()} on this node`;
  const box = {key: "clients", depth: 0, inputs: []};
  if (!address) return {...box, tone: "note", title: "Clients", lines: [count, `${clients.waiting} waiting`]};
  // Only the leader knows whether it holds the virtual IP.
  const isRemote = members.some((each) => each.id === leader && !each.is_local);
  const [tone, place] = has_address ? ["good", "up on this node"]
    : isRemote ? ["note", "assigned to the leader"] : ["wrong", "not up here"];
  return {...box, tone, title: address, lines: ["virtual IP", place], detail: address_trouble};
}

function proxyBoxes({ready}, {is_on, address, leader, members}) {
  const fromClients = {from: "clients", kind: "traffic"};
  if (!is_on) {
    return [{key: "proxy", depth: 1, tone: ready ? "good" : "wrong", title: "pgtorii", lines: [ready ? "this node" : "not ready", "no watchdog"],
      serves: true, inputs: [fromClients]}];
  }
  return [...members].sort((a, b) => a.id - b.id).map((member) => {
    const isLeader = member.id === leader;
    const isSettled = isLeader || member.state === "STANDBY";
    const isDown = ["DEAD", "LOST", "SHUTDOWN"].includes(member.state);
    const serves = !member.is_witness && !isDown;
    return {key: `watchdog-${member.id}`, depth: 1, title: member.host, isMain: isLeader, serves, detail: member.trouble,
      tone: isDown || (member.is_local && !ready) ? "wrong" : isSettled && !member.trouble ? "good" : "mild",
      lines: [`${member.is_witness ? "witness" : "pgtorii"} ${member.id}${member.is_local ? " · this node" : ""}`,
        `${isSettled ? "watchdog " : ""}${member.state.toLowerCase()}`],
      inputs: (address ? isLeader : serves) ? [fromClients] : []};
  });
}

function serverBoxes(servers, problems, proxies) {
  const boxes = new Map();
  const isMain = (server) => server.role === "primary" || server.role === "main";
  const add = (server, depth, inputs) => {
    if (boxes.has(server.id)) return;
    const key = `server-${server.id}`;
    const state = !isUp(server) ? [server.status, server.reason]
      : server.role !== "standby" ? ["up"]
      : [server.streaming === false ? "not streaming" : server.synchronous && "synchronous", `lag ${lagOf(server)}`];
    boxes.set(server.id, {key, depth, inputs, isMain: isMain(server), tone: toneOf(server, problems), title: server.name,
      lines: [`node ${server.id}${isUp(server) ? ` · ${server.role}` : ""}`, state.filter(Boolean).join(" · ")],
      detail: `${server.host}:${server.port}`});
    for (const each of servers.filter(({upstream}) => upstream === server.id)) {
      const kind = each.streaming === false ? "broken" : !each.streaming ? "unknown" : each.synchronous ? "sync" : "async";
      add(each, depth + 1, [{from: key, kind}]);
    }
  };
  const traffic = proxies.filter((each) => each.serves).map((each) => ({from: each.key, kind: "traffic"}));
  for (const each of servers.filter(isMain)) add(each, 2, isUp(each) ? traffic : []);
  // Servers without a known source come next, and then any that follow each other in a circle.
  const depth = boxes.size ? 3 : 2;
  for (const each of [...servers.filter(({upstream}) => upstream === null), ...servers]) add(each, depth, []);
  return [...boxes.values()];
}

const boxHeight = 62;
const rowHeight = 72;

// A layout places the boxes, and returns the height and the function for the path of an arrow.
function layOutColumns(boxes, width, count) {
  const columns = Array.from({length: count}, (_, depth) => boxes.filter((each) => each.depth === depth));
  const rows = Math.max(...columns.map((each) => each.length));
  const boxWidth = Math.min(220, (width - 48 * (count - 1)) / count);
  columns.forEach((column, depth) => {
    let free = 0;
    column.forEach((box, i) => {
      // A cascading standby is level with its source if there is room. The other columns are centered.
      const preferredRow = depth > 3 ? boxes.find((each) => each.key === box.inputs[0].from).row : (rows - column.length) / 2;
      const row = Math.min(Math.max(preferredRow, free), rows - column.length + i);
      Object.assign(box, {row, x: depth * (width - boxWidth) / (count - 1), y: row * rowHeight, width: boxWidth});
      free = row + 1;
    });
  });
  return {rows, path: (from, to) => {
    const [start, end] = [from.x + from.width, to.x - 8];
    const [middle, y1, y2] = [(start + end) / 2, from.y + boxHeight / 2, to.y + boxHeight / 2];
    return `M${start},${y1}C${middle},${y1} ${middle},${y2} ${end},${y2}`;
  }};
}

function layOutList(boxes, width, count) {
  const indent = Math.max(12, Math.min(28, (width - 190) / (count - 1)));
  boxes.forEach((box, row) => Object.assign(box, {x: box.depth * indent, y: row * rowHeight, width: width - box.depth * indent}));
  return {rows: boxes.length, path: (from, to) => `M${from.x + indent / 3},${from.y + boxHeight}V${to.y + boxHeight / 2}H${to.x - 8}`};
}

function drawBox(box) {
  return shape("g", {class: `box ${box.tone}${box.isMain ? " main" : ""}`, "data-key": box.key,
    transform: `translate(${box.x} ${box.y})`},
  shape("title", {}, [box.title, ...box.lines, box.detail].filter(Boolean).join("\n")),
  shape("rect", {width: box.width, height: boxHeight, rx: 8}), shape("circle", {cx: 16, cy: 16, r: 4.5}),
  shape("text", {class: "name", x: 27, y: 21}, box.title),
  ...box.lines.map((line, i) => shape("text", {x: 11, y: 38 + 15 * i}, line)));
}

// SVG has no text-overflow.
function shorten(text) {
  const room = text.parentNode.querySelector("rect").getAttribute("width") - text.getAttribute("x") - 6;
  while (text.textContent.length > 2 && text.getComputedTextLength() > room) text.textContent = `${text.textContent.slice(0, -2)}…`;
}

function showDiagram(overview, servers, watchdog) {
  const proxies = proxyBoxes(overview, watchdog);
  const boxes = [clientBox(overview, watchdog), ...proxies, ...serverBoxes(servers, overview.problems, proxies)];
  const width = $("diagram").clientWidth;
  const count = Math.max(...boxes.map((each) => each.depth)) + 1;
  const {rows, path} = (width >= count * 215 ? layOutColumns : layOutList)(boxes, width, count);
  const arrows = boxes.flatMap((to) => to.inputs.map(({from, kind}) =>
    shape("g", {class: `arrow ${kind}`, "data-from": from, "data-to": to.key},
      shape("path", {d: path(boxes.find((each) => each.key === from), to)}),
      shape("polygon", {points: "0,0 -9,-5 -9,5", transform: `translate(${to.x} ${to.y + boxHeight / 2})`}))));
  $("diagram").replaceChildren(shape("svg", {viewBox: `0 0 ${width} ${(rows - 1) * rowHeight + boxHeight}`, role: "group",
    "aria-label": "The cluster"}, ...arrows, ...boxes.map(drawBox)));
  $("diagram").querySelectorAll("text").forEach(shorten);
  const names = {traffic: "writes", sync: "synchronous", async: "asynchronous", broken: "not streaming",
    unknown: "state unknown"};
  $("arrows").replaceChildren(...Object.entries(names)
    .filter(([kind]) => arrows.some((each) => each.classList.contains(kind)))
    .map(([kind, name]) => make("span", {},
      shape("svg", {class: `arrow ${kind}`, width: 22, height: 8}, shape("path", {d: "M0,4H22"})), name)));
}
