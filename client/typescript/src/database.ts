export interface Rows {
  rows: Record<string, unknown>[];
  /** The number of affected rows. */
  count: number;
}

/** An open transaction of a driver. `tx` is what the application's functions get. */
export interface Connection<Tx> {
  tx: Tx;
  /** Runs a statement with `?` for each value. */
  query(statement: string, values?: unknown[]): Promise<Rows>;
  /** Ends the transaction and releases the connection, even if it fails. The library calls it once. */
  end(how: "commit" | "rollback"): Promise<void>;
}

/** Adapts a driver. `assent/pg` and `assent/mysql2` provide one. */
export interface Database<Tx> {
  /** "mysql" includes MariaDB. */
  dialect: "postgresql" | "mysql";
  /** Steps need a pool of their own, because callers hold their connections while they wait for steps. */
  begin(pool: "callers" | "steps"): Promise<Connection<Tx>>;
}

export function checkPools(callers: object, steps: object): void {
  if (callers === steps)
    throw new TypeError("callers could hold every connection of the pool: open a second one for steps");
}

/** Gives the application's functions an ORM in place of the driver's connection: `wrapDatabase(db, drizzle)`. */
export function wrapDatabase<Tx, Wrapped>(database: Database<Tx>, wrap: (tx: Tx) => Wrapped): Database<Wrapped> {
  return {
    dialect: database.dialect,
    async begin(pool): Promise<Connection<Wrapped>> {
      const connection = await database.begin(pool);
      return { ...connection, tx: wrap(connection.tx) };
    },
  };
}
