import type { Connection, Dialect, Query } from "./database.js";
import type { Watch } from "./watch.js";

const ROLLBACK = new Error("the library rolls back");

type Open<Tx> = { tx: Tx; query: Query; watch: Watch };

/**
 * Keeps open the transaction of an ORM that only offers a callback. `transact` must commit if its argument returns, and
 * roll back if that throws.
 */
export function holdTransaction<Tx>(
  dialect: Dialect,
  transact: (hold: (open: Open<Tx>) => Promise<void>) => Promise<unknown>,
): Promise<Connection<Tx>> {
  return new Promise((resolve, reject) => {
    const decide = async (open: Open<Tx>): Promise<void> => {
      const how = await new Promise((decided) => {
        const end = async (how: string): Promise<void> => {
          decided(how);
          await outcome.catch((error: unknown) => {
            if (error !== ROLLBACK) throw error;
          });
        };
        resolve({ ...open, end });
      });
      if (how === "rollback") throw ROLLBACK;
    };
    // After a deadlock, the statements that follow must not commit by themselves. The ORM releases the connection right
    // after its own COMMIT, so the setting is restored before that, which commits.
    const decideWithoutAutocommit = async (open: Open<Tx>): Promise<void> => {
      await open.query("set autocommit = 0");
      try {
        await decide(open);
        await open.query("set autocommit = 1");
      } catch (error) {
        await open.query("rollback");
        await open.query("set autocommit = 1");
        throw error;
      }
    };
    const outcome = transact(dialect === "mysql" ? decideWithoutAutocommit : decide);
    outcome.catch(reject);
  });
}
