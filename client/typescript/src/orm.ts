import { explainBegin, explainCommit, RESUME_AUTOCOMMIT, suspendAutocommit } from "./boundary.js";
import type { Connection, Dialect, Query } from "./database.js";
import type { Watch } from "./watch.js";

const ROLLBACK = new Error("the library rolls back");

type Open<Tx> = { tx: Tx; query: Query; watch: Watch };

/** Turn the errors of the ORM's own BEGIN and COMMIT into those that the library gets. */
export interface Explanations {
  begin: (error: unknown) => unknown;
  commit: (error: unknown) => unknown;
}

/**
 * Keeps open the transaction of an ORM that only offers a callback. `transact` must commit if its argument returns, and
 * roll back if that throws. It must pass its error through `explain` while it has the connection.
 */
export function holdTransaction<Tx>(
  dialect: Dialect,
  transact: (
    hold: (open: Open<Tx>) => Promise<void>,
    explain: (error: unknown, explanations: Explanations) => Promise<never>,
  ) => Promise<unknown>,
): Promise<Connection<Tx>> {
  return new Promise((resolve, reject) => {
    let phase: keyof Explanations | undefined = "begin";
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
    // The ORM releases the connection right after its own COMMIT, so the setting is restored before that, which commits.
    const decideWithoutAutocommit = async (open: Open<Tx>): Promise<void> => {
      try {
        await decide(open);
        await open.query(RESUME_AUTOCOMMIT).catch(async (error: unknown) => {
          throw await explainCommit(error, open.query);
        });
      } catch (error) {
        await open.query("rollback").then(() => open.query(RESUME_AUTOCOMMIT));
        throw error;
      }
    };
    const hold = async (open: Open<Tx>): Promise<void> => {
      phase = undefined;
      const isSuspended = await suspendAutocommit(dialect, open.query).catch(async (error: unknown) => {
        throw await explainBegin(error, open.query);
      });
      await (isSuspended ? decideWithoutAutocommit(open) : decide(open));
      if (!isSuspended) phase = "commit";
    };
    const outcome = transact(hold, async (error, explanations) => {
      throw phase ? await explanations[phase](error) : error;
    });
    outcome.catch(reject);
  });
}
