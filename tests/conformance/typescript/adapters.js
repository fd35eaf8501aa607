// Opens each adapter of the library, and does the same things in its own way.
//
// `database` is the adapter, and `transact` begins a transaction of the application. The others take a transaction:
// `record` inserts into the journal, `run` runs SQL, `nest` runs work within a savepoint, and `commit` tries to commit.
const UNDO = new Error("undo");

function useSavepoint(run) {
  return async (tx, work) => {
    await run(tx, "savepoint nested");
    try {
      await work(tx);
    } catch (error) {
      await run(tx, "rollback to savepoint nested");
      throw error;
    }
    await run(tx, "release savepoint nested");
  };
}

async function openPools({ isPostgresql, login }) {
  if (isPostgresql) {
    const { default: pg } = await import("pg");
    // Without a listener, node-postgres ends the process when an idle connection breaks.
    return [0, 1].map(() => new pg.Pool({ ...login, max: 4 }).on("error", (error) => console.error(error.message)));
  }
  const mysql = await import("mysql2/promise");
  return [0, 1].map(() => mysql.createPool({ ...login, connectionLimit: 4 }));
}

const ADAPTERS = {
  async driver(server) {
    const [{ isPostgresql }, pools] = [server, await openPools(server)];
    const run = (tx, sql) => tx.query(sql);
    return {
      database: isPostgresql ? (await import("assent/pg")).adaptPg(...pools) : (await import("assent/mysql2")).adaptMysql2(...pools),
      record: (tx, id, event) => tx.query(`insert into journal (id, event) values ${isPostgresql ? "($1, $2)" : "(?, ?)"}`, [id, event]),
      run,
      nest: useSavepoint(run),
      commit: (tx) => (isPostgresql ? tx.query("commit") : tx.commit()),
      async transact(work) {
        const tx = await (isPostgresql ? pools[0].connect() : pools[0].getConnection());
        await tx.query("begin");
        await work(tx).then(() => tx.query("commit"), (error) => tx.query("rollback").then(() => Promise.reject(error))).finally(() => tx.release());
      },
    };
  },

  async drizzle(server) {
    const [{ sql }, { adaptDrizzle }] = [await import("drizzle-orm"), await import("assent/drizzle")];
    const { drizzle } = await import(server.isPostgresql ? "drizzle-orm/node-postgres" : "drizzle-orm/mysql2");
    const { pgTable, mysqlTable, text } = await import(server.isPostgresql ? "drizzle-orm/pg-core" : "drizzle-orm/mysql-core");
    const journal = (pgTable ?? mysqlTable)("journal", { id: text(), event: text() });
    const dbs = (await openPools(server)).map((pool) => drizzle(pool));
    return {
      database: adaptDrizzle(...dbs),
      record: async (tx, id, event) => tx.insert(journal).values({ id, event }),
      run: async (tx, text) => tx.execute(sql.raw(text)),
      nest: (tx, work) => tx.transaction(work),
      commit: async (tx) => tx.execute(sql`commit`),
      transact: (work) => dbs[0].transaction(work),
    };
  },

  async kysely(server) {
    const { CamelCasePlugin, Kysely, MysqlDialect, PostgresDialect, sql } = await import("kysely");
    const { adaptKysely } = await import("assent/kysely");
    const dbs = (await openPools(server)).map((pool) => {
      // Kysely has no listener on the connections that it holds.
      if (server.isPostgresql) pool.on("connect", (client) => client.on("error", (error) => console.error(error.message)));
      const dialect = server.isPostgresql ? new PostgresDialect({ pool }) : new MysqlDialect({ pool: pool.pool });
      return new Kysely({ dialect, plugins: [new CamelCasePlugin()] });
    });
    const run = async (tx, text) => sql.raw(text).execute(tx);
    return {
      database: adaptKysely(server.dialect, ...dbs, 4),
      record: async (tx, id, event) => tx.insertInto("journal").values({ id, event }).execute(),
      run,
      nest: (tx, work) => tx.withoutPlugins().transaction().execute(work),
      commit: (tx) => run(tx, "commit"),
      transact: (work) => dbs[0].transaction().execute(work),
    };
  },

  async prisma({ isPostgresql, dialect, login }) {
    const [{ PrismaClient }, { adaptPrisma }] = [await import(`./prisma-${dialect}/client.ts`), await import("assent/prisma")];
    const { PrismaPg, PrismaMariaDb } = await import(isPostgresql ? "@prisma/adapter-pg" : "@prisma/adapter-mariadb");
    const open = () => (isPostgresql ? new PrismaPg({ ...login, max: 4 }) : new PrismaMariaDb({ ...login, connectionLimit: 4 }));
    const clients = [0, 1].map(() => new PrismaClient({ adapter: open() }));
    return {
      database: adaptPrisma(dialect, ...clients, 4),
      record: async (tx, id, event) => tx.journal.createMany({ data: [{ id, event }] }),
      run: async (tx, sql) => tx.$executeRawUnsafe(sql),
      nest: (tx, work) => tx.$transaction(work),
      commit: async (tx) => tx.$executeRaw`commit`,
      transact: (work) => clients[0].$transaction(work, { maxWait: 60_000, timeout: 60_000 }),
    };
  },

  async typeorm({ isPostgresql, login }) {
    const [{ DataSource, EntitySchema }, { adaptTypeorm }] = [await import("typeorm"), await import("assent/typeorm")];
    const columns = { position: { type: "bigint", primary: true, generated: true }, id: { type: "text" }, event: { type: "text" } };
    const entities = [new EntitySchema({ name: "journal", columns })];
    const options = { ...login, username: login.user, type: isPostgresql ? "postgres" : "mariadb", poolSize: 4, entities };
    const sources = await Promise.all([0, 1].map(() => new DataSource(options).initialize()));
    return {
      sources,
      database: adaptTypeorm(...sources),
      record: (tx, id, event) => tx.save("journal", { id, event }),
      run: (tx, sql) => tx.query(sql),
      nest: (tx, work) => tx.transaction(work),
      commit: (tx) => tx.queryRunner.commitTransaction(),
      transact: (work) => sources[0].transaction(work),
    };
  },
};

export const ADAPTER_NAMES = Object.keys(ADAPTERS);

/** Adds `undo`, which rolls back to its savepoint. */
export async function openAdapter(name, kind, login) {
  const isPostgresql = kind === "postgresql";
  const adapter = await ADAPTERS[name]({ isPostgresql, dialect: isPostgresql ? "postgresql" : "mysql", login });
  const undo = (tx, work) =>
    adapter.nest(tx, (inner) => work(inner).then(() => Promise.reject(UNDO))).catch((error) => error === UNDO || Promise.reject(error));
  return { ...adapter, undo };
}
