// Runs an application's requests in rounds. The test starts each round with SIGUSR2 and reads the logs in between.

"use strict";

const CONNECTIONS = 12;
const REQUESTS = Number(process.env.REQUESTS);
// Without causal_reads, a standby may not have replayed a write yet.
const READS_OWN_WRITES = process.env.READS_OWN_WRITES === "on";

// `start` returns the function that serves and checks one request, given its number. An exception ends the program.
async function serve(start) {
  const request = await start();
  let next = 0;
  process.on("SIGUSR2", async () => {
    const end = next + REQUESTS;
    await Promise.all(Array.from({ length: CONNECTIONS }, async () => {
      while (next < end) await request(next++);
    }));
    console.log(`served ${end} requests`);
  });
  setInterval(() => {}, 60_000);  // a signal handler does not keep node running
  console.log("served 0 requests");
}

module.exports = { CONNECTIONS, READS_OWN_WRITES, serve };
