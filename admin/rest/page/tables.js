// Shows servers, load balancing, clients, pools, sessions, queries and events.

function card(server, samples, problems) {
  const load = samples.servers.find((each) => each.id === server.id)?.statements_per_second ?? [];
  const status = server.status === "waiting" ? "up (not used yet)" : server.status;
  const name = `${server.host}:${server.port}`;
  const facts = [
    ["Name", server.name],
    ["Address", name],
    ["Status", server.reason ? `${status} (${server.reason})` : status],
    ["Replication lag", server.role === "primary" || !isUp(server) ? "–" : lagOf(server)],
    ["Connections", `${server.busy_connections} busy, ${server.connections} open`],
    ["Statements", Number.isFinite(load.at(-1)) ? `${load.at(-1).toFixed(0)} per second` : "–"],
  ];
  const path = `/api/servers/${server.id}`;
  const button = (text, question, verb) =>
    make("button", {onclick: () => confirmAndPost(question, `${path}/${verb}`)}, text);
  const actions = make("div", {className: "actions"});
  if (isUp(server) && server.role === "standby")
    actions.append(button("Promote", `Promote ${name} to primary? Clients stay connected.` +
      ($("blocked").textContent ? " Commits that it has not received will be lost." : ""), "promote"));
  if (isUp(server)) actions.append(button("Detach", `Detach ${name}? Clients will stop using it.`, "detach"));
  if (!isUp(server)) actions.append(button("Attach", `Attach ${name}? Clients will use it again.`, "attach"));
  const element = make("article", {className: `card ${server.role}`},
    make("h3", {}, make("span", {className: `dot ${toneOf(server, problems)}`}), `Node ${server.id}`,
      make("span", {className: "tag"}, server.role)),
    plotArea("load", "Statements per second", curve(samples, load, Math.max(...load, 1), "var(--blue)")),
    factList(facts),
    actions);
  element.dataset.id = server.id;
  element.dataset.role = server.role;
  return element;
}

function showOverview(seen) {
  const {active, idle, idle_in_transaction, waiting} = seen.clients;
  const numbers = {active, idle, "idle in transaction": idle_in_transaction, "waiting for a connection": waiting,
    queries: seen.queries};
  $("clients").replaceChildren(...Object.entries(numbers).map(([name, count]) =>
    make("div", {}, make("b", {}, count.toLocaleString()), make("span", {}, name))));
  const maximum = Math.max(...seen.routes.map((each) => each.queries), 1);
  const rows = seen.routes.sort((a, b) => b.queries - a.queries).slice(0, 8).map((each) => {
    const bar = make("div", {className: "bar"});
    bar.style.width = `${each.queries / maximum * 100}%`;
    return [each.why, each.queries.toLocaleString(), bar];
  });
  $("routes").replaceChildren(rows.length ? table([["reason"], ["queries", "n"], [""]], rows)
    : make("span", {className: "note"}, "No queries yet."));
}

function showBalancing({measured, since, server_seconds, standby_share, primary_reads, suggestions}) {
  const percent = (share) => `${(share * 100).toFixed(1)} %`;
  const start = new Date(since).toLocaleString();
  const parts = [standby_share === null
    ? make("span", {className: "note"}, measured ? `No statements since ${start}.` : "Not measured, because query_stats_size is 0.")
    : make("p", {}, make("b", {}, `Standbys: ${percent(standby_share)}`), ` of ${duration(server_seconds)} of server time since ${start}`)];
  if (primary_reads.length) parts.push(table([["server time", "n"], ["reads on the primary, because"], ["remedy"]],
    primary_reads.slice(0, 3).map((each) => [percent(each.share), `${each.why} (${each.reason})`, each.remedy])));
  parts.push(...suggestions.map((each) => make("p", {className: "note"}, `Suggestion: ${each.message}. ${each.hint}`)));
  $("balancing").replaceChildren(...parts);
}

function showPools({pools}) {
  const links = (pool) => pool.connections.map((each) =>
    `${each.host ?? `node ${each.server}`}: ${each.in_use} in use, ${each.idle} idle`).join("; ");
  $("pools").replaceChildren(pools.length ? table(
    [["database"], ["user"], ["active", "n"], ["idle", "n"], ["in transaction", "n"], ["waiting", "n"],
      ["connections"]],
    pools.map((each) => [each.database, each.user, each.active_clients, each.idle_clients,
      each.idle_in_transaction_clients, each.waiting_clients, links(each)]))
    : make("span", {className: "note"}, "No clients."));
}

function poolUse(session) {
  const waits = {pool: "waiting for the pool", pause: "waiting for RESUME", server: "waiting for a server"};
  if (session.waiting_for) return make("span", {className: "wrong"}, waits[session.waiting_for]);
  if (session.holding_seconds === null) return "–";
  const nodes = session.connections.map((each) => each.server).join(", ");
  const held = session.connections[0]?.host ?? (nodes ? `node ${nodes}` : "a slot");
  return `holding ${held} for ${duration(session.holding_seconds)}`;
}

function sessionRow(session) {
  const name = `session ${session.pid} of user "${session.user}" from ${session.client}`;
  const button = (text, question, verb) =>
    make("button", {className: verb, onclick: () => confirmAndPost(question, `/api/sessions/${session.pid}/${verb}`)}, text);
  const actions = make("span");
  if (session.pid) actions.append(button("Terminate", `Terminate ${name}?` +
    " Its statement is canceled, and an open transaction is rolled back unless it is committing.", "terminate"));
  if (session.pid && session.state === "active") actions.append(button("Cancel", `Cancel the statement of ${name}?`, "cancel"));
  const state = make("span", {title: `since ${new Date(session.state_since).toLocaleString()}`},
    `${session.state} for ${duration(session.state_seconds)}`);
  const statement = session.statement || (session.last_statement && `last: ${session.last_statement}`);
  return [session.pid || "–", `${session.user} / ${session.database}`,
    [session.application_name, session.client].filter(Boolean).join(" at "), state, poolUse(session),
    session.pin_reason ?? "–", make("div", {}, statement), actions];
}

function showSessions({total, sessions}) {
  $("session-count").textContent = `${sessions.length} of ${total.toLocaleString()} sessions; holders and waiters first.`;
  $("more").hidden = sessions.length === total;
  if (document.querySelector("#sessions button:active")) return;
  $("sessions").replaceChildren(sessions.length ? table(
    [["session", "n"], ["user / database"], ["client"], ["state"], ["connection"], ["pinned by"], ["statement", "sql"],
      ["", "one-line"]], sessions.map(sessionRow))
    : make("span", {className: "note"}, "No sessions."));
}

function queryRow(query) {
  const share = (calls) => query.calls ? `${(calls / query.calls * 100).toFixed(0)} %` : "–";
  return [make("div", {}, query.query), `${query.user} / ${query.database}`,
    ...[query.calls, query.errors, query.rows].map((count) => count.toLocaleString()),
    ...[query.total_seconds, query.p99_seconds, query.wait_seconds].map(duration),
    ...[query.primary_calls, query.standby_calls, query.cache_calls].map(share),
    make("span", {title: query.primary_why ?? ""}, query.primary_reason ?? "–")];
}

function showQueries({enabled, since, total, evictions, queries}) {
  const numbers = ["calls", "errors", "rows", "total", "p99", "waited", "primary", "standbys", "cache"];
  $("queries").replaceChildren(queries.length ? table(
    [["query", "sql"], ["user / database"], ...numbers.map((name) => [name, "n"]), ["why the primary"]],
    queries.map(queryRow))
    : make("span", {className: "note"}, enabled ? "No queries yet." : "query_stats_size is 0."));
  $("query-count").textContent = `${queries.length} of ${total.toLocaleString()} since ${new Date(since).toLocaleString()}` +
    (evictions ? `; ${evictions.toLocaleString()} evicted.` : ".");
}

function showEvents({events}) {
  const length = (event) => event.steps.reduce((sum, step) => sum + step.seconds, 0);
  const pauses = events.filter((each) => each.kind === "pause" && each.outcome === "in progress");
  $("paused").replaceChildren(...pauses.map((each) =>
    make("p", {className: "card"}, make("b", {className: "wrong"}, "Automatic failover is paused. "),
      `${each.detail} `,
      make("button", {onclick: () => confirmAndPost("Resume automatic failover?", "/api/failover/resume")}, "Resume"))));
  $("blocked").replaceChildren(...events.filter((each) => each.outcome === "blocked").map((each) =>
    make("p", {className: "card"}, make("b", {className: "wrong"}, `Blocked: ${each.kind}. `),
      `${each.detail} ${each.hint}`)));
  $("events").replaceChildren(events.length ? table(
    [["time"], ["event"], ["server", "n"], ["new primary", "n"], ["seconds", "n"], ["outcome"], ["details"]],
    events.slice(-20).reverse().map((each) => [new Date(each.started).toLocaleString(), each.kind,
      each.server ?? "–", each.new_primary ?? "–", length(each).toFixed(2), each.outcome,
      [each.cause, each.detail, each.hint].filter(Boolean).join(" – ")]))
    : make("span", {className: "note"}, "No events."));
}
