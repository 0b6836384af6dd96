// Logs in, polls the REST API, and sends the actions of the user.

const period = 2000;
const staleAfter = 3 * period;
let updatedAt = null;
let isRefreshing = false;
let sessionLimit = 25;

async function callApi(path, body) {
  const headers = {Authorization: sessionStorage.getItem("credentials") ?? ""};
  if (body) headers["Content-Type"] = "application/json";
  const options = {headers, credentials: "omit", method: body ? "POST" : "GET"};
  if (body) options.body = JSON.stringify(body);
  else options.signal = AbortSignal.timeout(15000);
  const response = await fetch(path, options);
  const payload = await response.json();
  if (response.ok) return payload;
  const error = new Error([payload.error, payload.detail].filter(Boolean).join(": "));
  error.status = response.status;
  throw error;
}

function confirmed(question) {
  $("asked").textContent = question;
  $("question").showModal();
  return new Promise((resolve) => {
    $("yes").onclick = () => resolve(true);
    $("no").onclick = $("question").oncancel = () => resolve(false);
  }).finally(() => $("question").close());
}

async function confirmAndPost(question, path, body = {}) {
  if (!await confirmed(question)) return;
  $("trouble").textContent = "";
  try {
    await callApi(path, body);
  } catch (error) {
    $("trouble").textContent = error.message;
  }
  await refresh();
}

// Marks old data as stale before polling, because a request may hang and a hidden page does not poll.
function tick() {
  if (updatedAt && Date.now() - updatedAt > staleAfter && !$("inside").classList.contains("stale"))
    showStale("out of date", updatedAt);
  refresh();
}

async function refresh() {
  if (isRefreshing || document.hidden) return;
  isRefreshing = true;
  const credentials = sessionStorage.getItem("credentials");
  try {
    const paths = ["overview", "servers", "watchdog", "samples", "pools", `sessions?order=pool&limit=${sessionLimit}`,
      `queries?order=${$("order").value}&limit=15`, "events"];
    const [overview, {servers}, watchdog, samples, pools, sessions, queries, events] = await Promise.all(
      paths.map((each) => callApi(`/api/${each}`)));
    $("door").hidden = true;
    $("inside").hidden = $("leave").hidden = false;
    updatedAt = Date.now();
    showHead(overview);
    showOverview(overview);
    showBalancing(overview.load_balancing);
    showEvents(events);
    showDiagram(overview, servers, watchdog);
    showPlots(samples, servers);
    const cards = servers.map((each) => card(each, samples, overview.problems));
    if (!document.querySelector("#servers button:active")) $("servers").replaceChildren(...cards);
    showPools(pools);
    showSessions(sessions);
    showQueries(queries);
  } catch (error) {
    // The user has logged in meanwhile, and this error says nothing about the new credentials.
    if (credentials !== sessionStorage.getItem("credentials")) {
      isRefreshing = false;
      return refresh();
    }
    const isUnauthorized = error.status === 401;
    if (isUnauthorized) {
      if (credentials) $("denied").textContent = "Authentication failed.";
      sessionStorage.removeItem("credentials");
    }
    $("door").hidden = !isUnauthorized;
    if (isUnauthorized) $("inside").hidden = $("leave").hidden = true;
    if (isUnauthorized) updatedAt = null;
    showStale(isUnauthorized ? "" : error.status ? error.message : "no response", updatedAt);
  }
  isRefreshing = false;
}

$("login").onsubmit = (event) => {
  event.preventDefault();
  const [user, password] = [$("user").value, $("password").value];
  const pair = String.fromCodePoint(...new TextEncoder().encode(`${user}:${password}`));
  sessionStorage.setItem("credentials", user ? `Basic ${btoa(pair)}` : `Bearer ${password}`);
  $("password").value = $("denied").textContent = "";
  refresh();
};
$("leave").onclick = () => {
  sessionStorage.removeItem("credentials");
  location.reload();
};
$("more").onclick = () => {
  sessionLimit = Math.min(sessionLimit * 4, 100000);
  refresh();
};
$("order").onchange = refresh;
$("reset").onclick = () => confirmAndPost("Reset the query statistics of all users?", "/api/queries/reset");
$("explain").onsubmit = async (event) => {
  event.preventDefault();
  $("answer").hidden = false;
  try {
    $("answer").textContent = (await callApi("/api/route", {sql: $("sql").value})).lines.join("\n");
  } catch (error) {
    $("answer").textContent = error.message;
  }
};
refresh();
setInterval(tick, period);
document.onvisibilitychange = tick;
