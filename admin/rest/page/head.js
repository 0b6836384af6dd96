// Shows the overall state and the current problems.

let shownProblems = "";

function problemItem({code, severity, message, detail, hint, since}) {
  const item = make("li", {className: "card"},
    make("div", {className: "title"}, make("b", {className: "severity"}, severity), make("b", {}, message),
      make("time", {className: "note", dateTime: since}, `since ${new Date(since).toLocaleString()}`)),
    factList([["Cause", detail], ["Remedy", hint]].filter(([, text]) => text)));
  Object.assign(item.dataset, {code, severity});
  return item;
}

function showHead({version, ready, degraded, paused, problems, notices}) {
  const [errors, warnings] = ["error", "warning"].map((severity) => {
    const count = problems.filter((each) => each.severity === severity).length;
    return count ? ` · ${count} ${severity}${count > 1 ? "s" : ""}` : "";
  });
  const state = !ready ? "not ready" : degraded || errors ? "degraded" : "ready";
  const className = !ready || errors ? "wrong" : degraded || warnings || paused ? "mild" : "good";
  $("ready").replaceChildren(make("span", {title: version}, version.split("+")[0]), " · ", make("b", {className}, state),
    errors, warnings, paused ? " · paused" : "");
  document.title = `pgtorii: ${state}`;
  $("inside").classList.remove("stale");
  // An unchanged list is kept, so that the user can select a command in it.
  const serialized = JSON.stringify([problems, notices]);
  if (serialized !== shownProblems) {
    $("problems").replaceChildren(...problems.map(problemItem));
    $("notices").replaceChildren(...notices.map(problemItem));
  }
  shownProblems = serialized;
}

function showStale(cause, updatedAt) {
  $("ready").replaceChildren(make("b", {className: "wrong"}, cause),
    updatedAt ? ` · last updated ${new Date(updatedAt).toLocaleString()}` : "");
  document.title = "pgtorii";
  $("inside").classList.add("stale");
}
