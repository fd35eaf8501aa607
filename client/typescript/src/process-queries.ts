// Lists the processes of a declaration, and checks whether its code fits them.
import type { Client } from "./client.js";
import { runDetached } from "./context.js";
import type { Core } from "./core.js";
import { hasCode } from "./errors.js";
import { Journal, type JournalEntry } from "./journal.js";
import { findProcess, type RunBody } from "./process-callbacks.js";
import { Replay } from "./replay.js";

const PAGE_SIZE = 200;
/** What a viewer gets in place of each value. */
const CONCEALED = "***";
const OPEN_STATES = ["ACTIVE", "SUSPENDED"];

/** A process must match all of these that are given. */
export interface ProcessFilter<SignalName = string> {
  businessKey?: string;
  /** Such as `ACTIVE`, or a list of which one must apply. */
  status?: string | string[];
  waitingFor?: SignalName;
}

export interface ListedProcess {
  id: string;
  status: string;
  businessKey?: string;
}

/** An open process that would stop with this code, and the error that it would have. */
export interface ProcessProblem {
  id: string;
  message: string;
}

export async function* listProcesses(
  client: Client,
  name: string,
  { businessKey, status, waitingFor }: ProcessFilter,
): AsyncGenerator<ListedProcess> {
  const query = new URLSearchParams({ process: name, order: "oldest", archive: "false", limit: String(PAGE_SIZE) });
  for (const [field, value] of Object.entries({ businessKey, status: status?.toString(), signal: waitingFor })) {
    if (value === "") return; // no process has that, whereas the cluster would ignore the filter
    if (value !== undefined) query.set(field, value);
  }
  for (;;) {
    type Page = { transactions: (Omit<ListedProcess, "id"> & { xid: string })[]; next: string | null };
    const path = `/transactions?${query.toString().replaceAll("+", "%20")}`;
    const { transactions, next } = await client.request<Page>("GET", path, undefined, { purpose: "transaction" });
    for (const one of transactions)
      yield { id: one.xid, status: one.status, businessKey: one.businessKey || undefined };
    if (!next) return;
    query.set("after", next);
  }
}

async function checkProcess<Tx>(core: Core<Tx>, xid: string): Promise<string | undefined> {
  type View = RunBody & { status: string; current?: Pick<JournalEntry, "kind" | "name"> };
  const view = await core.client.request<View>("GET", `/process/${encodeURIComponent(xid)}`).catch((error: unknown) => {
    if (!hasCode(error, "TXN_NOT_FOUND")) throw error;
  });
  // During a restart, the journal is that of the run which has ended.
  if (!view || !OPEN_STATES.includes(view.status) || String(view.current?.kind) === "restart") return undefined;
  const found = findProcess(core, view);
  if (typeof found === "string") return found;
  const values = [view.input, ...view.journal.map(({ value }) => value)].filter(
    (value) => value !== null && value !== undefined,
  );
  if (values.length > 0 && values.every((value) => value === CONCEALED))
    throw new Error("the token may not read the values of processes, which a check needs");
  const journal = new Journal(core.client, { xid, incarnation: "" }, view.journal, view);
  const replay = new Replay(core, found, journal, xid, view.version ?? 0, view.startedMs);
  return runDetached(() => replay.check(view.input, view.current));
}

export async function checkProcesses<Tx>(core: Core<Tx>, name: string): Promise<ProcessProblem[]> {
  const problems: ProcessProblem[] = [];
  for await (const { id } of listProcesses(core.client, name, { status: OPEN_STATES })) {
    const message = await checkProcess(core, id);
    if (message !== undefined) problems.push({ id, message });
  }
  return problems;
}
