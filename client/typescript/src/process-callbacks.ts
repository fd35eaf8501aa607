// Serves the cluster's calls to a process: its runs, and the undos of its start and its signals.
import { runCaller } from "./caller.js";
import type { Core } from "./core.js";
import { RolledBack } from "./errors.js";
import { OutdatedCode, readFields } from "./fields.js";
import { Journal, type JournalEntry } from "./journal.js";
import { describeFinish, type Local, type RowKey, STATE } from "./local.js";
import type { ProcessDeclaration } from "./process.js";
import { Replay } from "./replay.js";

const NEEDS_COLUMN = "a process stores results in assent_branch: run alter table assent_branch add column result text";

/** What a run and an undo both get. */
interface Start {
  name: string;
  version?: number;
  input?: unknown;
}

export type RunBody = Start & { startId: string; round?: number; startedMs: number; journal: JournalEntry[] };
export type UndoBody = Start & { signal?: string; value?: unknown };

/** Returns the declaration, or why this instance must leave the process alone. */
export function findProcess<Tx>(core: Core<Tx>, { name, version = 0 }: Start): ProcessDeclaration<Tx> | string {
  const declaration = core.processes.get(name);
  if (!declaration) return `this service declares no process ${name}`;
  const own = declaration.options.version ?? 0;
  return version > own
    ? `the process has the version ${version}, but this instance declares the version ${own}`
    : declaration;
}

/** Lets a process go on. Returns false if this instance has no connection for its call. */
export async function runProcess<Tx>(
  core: Core<Tx>,
  xid: string,
  incarnation: string,
  body: RunBody,
): Promise<boolean> {
  const journal = new Journal(core.client, { xid, incarnation }, body.journal, body);
  await core.table.locate();
  const found = (await core.table.canKeepResults()) ? findProcess(core, body) : NEEDS_COLUMN;
  if (typeof found !== "string")
    return new Replay(core, found, journal, xid, body.version ?? 0, body.startedMs).execute(body.input ?? null);
  await journal.advance({ stop: { message: found } });
  return true;
}

/** Undoes a start or a signal, once. The undo is a caller, so it may run steps here and in other services. */
export async function undoProcess<Tx>(core: Core<Tx>, key: RowKey, body: UndoBody): Promise<void> {
  const declaration = findProcess(core, body);
  if (typeof declaration === "string") throw new OutdatedCode(declaration);
  const signal = body.signal ? declaration.findSignal(body.signal) : undefined;
  const { undo } = signal ?? declaration.options;
  if (!undo)
    throw new OutdatedCode(
      `this service declares no undo for the ${body.signal ?? "start"} of the process ${body.name}`,
    );
  const input = readFields(body.input ?? null, declaration.options.fields, "the stored input");
  const value = readFields(body.value ?? null, signal?.fields, "the stored value");
  const work = async (local: Local<Tx>): Promise<void> => {
    local.step = { key, role: "cancel" };
    const { state } = await local.put(key, -STATE.compensated);
    if (state === STATE.compensated) return;
    if (state !== STATE.none) throw new Error(`the call contradicts the state ${state} of its guard row`);
    await local.lend((tx) => undo(tx, input, value));
    await local.prove(describeFinish(key, STATE.compensated));
  };
  await core.prepareCallbacks();
  await runCaller(core, work, {}).catch((error: unknown) => {
    throw error instanceof RolledBack ? error.cause : error;
  });
}
