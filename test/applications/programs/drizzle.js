// Drizzle on postgres.js, which has the server describe each statement before it sends the parameters.

"use strict";

const assert = require("assert/strict");
const { eq, inArray } = require("drizzle-orm");
const { integer, pgTable, text } = require("drizzle-orm/pg-core");
const { drizzle } = require("drizzle-orm/postgres-js");
const { CONNECTIONS, READS_OWN_WRITES, serve } = require("./rounds");

const categories = pgTable("categories", { id: integer().primaryKey(), name: text() });
const products = pgTable("products", { id: integer().primaryKey(), name: text() });
const events = pgTable("events", { id: integer().primaryKey(), tenant: integer() });

serve(async () => {
  const { default: postgres } = await import("postgres");
  const db = drizzle(postgres({ max: CONNECTIONS }));
  const find = (table, id) => db.select().from(table).where(eq(table.id, id));

  return async (id) => {
    assert.deepEqual(await find(categories, id % 10), [{ id: id % 10, name: `category ${id % 10}` }]);
    const ids = Array.from({ length: 1 + id % 7 }, (_, at) => id + at);
    assert.deepEqual(await db.select().from(products).where(inArray(products.id, ids)).orderBy(products.id),
                     ids.map((each) => ({ id: each, name: `product ${each}` })));
    if (id % 5) return;

    for (let count = 0; count < 2; count++) assert.deepEqual(await find(events, id), []);  // a result to invalidate
    await db.transaction(async (transaction) => {
      assert.deepEqual(await transaction.insert(events).values({ id, tenant: 1 }).returning(), [{ id, tenant: 1 }]);
      await transaction.update(events).set({ tenant: 2 }).where(eq(events.id, id));
    });
    if (READS_OWN_WRITES) assert.deepEqual(await find(events, id), [{ id, tenant: 2 }]);
  };
});
