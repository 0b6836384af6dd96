// PostGraphile over HTTP. Row security depends on the role and the claims of a JWT; anonymous requests have no claims.

"use strict";

const assert = require("assert/strict");
const { once } = require("events");
const http = require("http");
const jwt = require("jsonwebtoken");
const { Pool } = require("pg");
const { postgraphile } = require("postgraphile");
const { CONNECTIONS, READS_OWN_WRITES, serve } = require("./rounds");

const SECRET = "only for this test";
const DOCUMENTS = "{ allDocuments(orderBy: ID_ASC) { nodes { tenant title } } }";
const EVENT = "query ($id: Int!) { eventById(id: $id) { tenant } }";
const CREATE_EVENT = "mutation ($id: Int!) { createEvent(input: {event: {id: $id}}) { event { id tenant } } }";

serve(async () => {
  const handler = postgraphile(new Pool({ max: CONNECTIONS, idleTimeoutMillis: 0 }), "public", {
    jwtSecret: SECRET,
    pgSettings: (request) => ({
      ...(request.headers.authorization ? {} : { role: "anonymous" }),  // it would override the role of a JWT
      statement_timeout: "60000",
      "app.language": request.headers["accept-language"],
    }),
    disableQueryLog: true,
  });
  await handler.getGraphQLSchema();
  const server = http.createServer({ keepAliveTimeout: 0 }, handler).listen(0, "127.0.0.1");
  await once(server, "listening");

  // Tenant 0 is anonymous.
  async function post(tenant, query, variables, language = "en") {
    const headers = { "content-type": "application/json", "accept-language": language };
    if (tenant) {
      headers.authorization = `Bearer ${jwt.sign({ role: "member", tenant }, SECRET, { audience: "postgraphile" })}`;
    }
    const response = await fetch(`http://127.0.0.1:${server.address().port}/graphql`,
                                 { method: "POST", headers, body: JSON.stringify({ query, variables }) });
    return response.json();
  }

  return async (id) => {
    const tenant = id % 4;
    const language = id % 3 ? "en" : "ja";
    const nodes = [...new Set([0, tenant])].map((owner) => ({ tenant: owner, title: `${language} ${owner}` }));
    assert.deepEqual(await post(tenant, DOCUMENTS, {}, language), { data: { allDocuments: { nodes } } });
    if (id % 5) return;

    if (!tenant) assert.match((await post(0, CREATE_EVENT, { id })).errors[0].message, /permission denied/);
    const writer = tenant || 1;
    assert.deepEqual(await post(writer, CREATE_EVENT, { id }),
                     { data: { createEvent: { event: { id, tenant: writer } } } });
    assert.deepEqual(await post(writer % 3 + 1, EVENT, { id }), { data: { eventById: null } });
    if (READS_OWN_WRITES) {
      assert.deepEqual(await post(writer, EVENT, { id }), { data: { eventById: { tenant: writer } } });
    }
  };
});
