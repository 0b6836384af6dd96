// Eight graphile-worker runners, each with a connection that listens. A request adds a job and waits for its completion.

"use strict";

const assert = require("assert/strict");
const { EventEmitter, once } = require("events");
const { Logger, makeWorkerUtils, run, runMigrations } = require("graphile-worker");
const { Pool } = require("pg");
const { serve } = require("./rounds");

const RUNNERS = 8;
const POLL_INTERVAL = 3_600_000;  // milliseconds; only a notification wakes an idle runner

function fail(error) {
  console.error(error);
  process.exit(1);
}

// graphile-worker logs errors and retries, which would hide them.
const logger = new Logger(() => (level, message) => level === "error" && fail(message));

function options() {
  const pgPool = new Pool({ max: 3, idleTimeoutMillis: 0 });
  pgPool.on("error", fail).on("connect", (client) => client.on("error", fail));
  return { pgPool, logger, noHandleSignals: true };
}

async function record({ id }, helpers) {
  const { rows } = await helpers.query("select name from products where id = $1", [id]);
  assert.deepEqual(rows, [{ name: `product ${id}` }]);
  if (id % 5 === 0) await helpers.query("insert into events (id, tenant) values ($1, 1)", [id]);
}

async function start() {
  const completions = new EventEmitter();
  const utilities = await makeWorkerUtils(options());
  for (let count = 0; count < RUNNERS; count++) {
    const events = new EventEmitter();
    events.on("job:complete", ({ job }) => completions.emit(`${job.payload.id}`) || fail(`job ${job.id} ran twice`));
    await Promise.all([
      once(events, "pool:listen:success"),
      run({ ...options(), events, taskList: { record }, pollInterval: POLL_INTERVAL, parsedCronItems: [] }),
    ]);
  }
  return (id) => Promise.all([once(completions, `${id}`), utilities.addJob("record", { id })]);
}

if (process.argv[2] === "migrate") runMigrations(options()).then(() => process.exit(0));
else serve(start);
