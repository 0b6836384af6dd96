// Sequelize. Its findOrCreate creates, calls and drops a function in pg_temp.

"use strict";

const assert = require("assert/strict");
const { DataTypes, Sequelize } = require("sequelize");
const { CONNECTIONS, READS_OWN_WRITES, serve } = require("./rounds");

serve(async () => {
  const { PGDATABASE, PGUSER, PGHOST, PGPORT } = process.env;
  const sequelize = new Sequelize(PGDATABASE, PGUSER, null, {
    dialect: "postgres", host: PGHOST, port: PGPORT, logging: false,
    pool: { min: CONNECTIONS, max: CONNECTIONS }, define: { timestamps: false, underscored: true },
  });
  const Category = sequelize.define("category", { name: DataTypes.TEXT });
  const Product = sequelize.define("product", { name: DataTypes.TEXT });
  const Event = sequelize.define("event", { tenant: DataTypes.INTEGER });
  Product.belongsTo(Category);
  await sequelize.authenticate();

  return async (id) => {
    const product = await Product.findByPk(id, { include: Category });
    assert.deepEqual([product.name, product.category.name], [`product ${id}`, `category ${id % 10}`]);
    const ids = Array.from({ length: 1 + id % 7 }, (_, at) => id + at);
    const products = await Product.findAll({ where: { id: ids }, order: ["id"] });
    assert.deepEqual(products.map((each) => each.id), ids);
    if (id % 5) return;

    const [event, isNew] = await Event.findOrCreate({ where: { id }, defaults: { tenant: 1 } });
    assert.deepEqual([event.id, event.tenant, isNew], [id, 1, true]);
    await sequelize.transaction((transaction) => event.update({ tenant: 2 }, { transaction }));
    if (READS_OWN_WRITES) {
      const [found, isNewAgain] = await Event.findOrCreate({ where: { id }, defaults: { tenant: 3 } });
      assert.deepEqual([found.tenant, isNewAgain], [2, false]);
    }
  };
});
