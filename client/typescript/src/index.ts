export { CommitFailed } from "./boundary.js";
export type { CallOptions } from "./call.js";
export type { TransactionOptions } from "./caller.js";
export { type Acknowledgement, Client, type Plan, type RequestOptions, type State } from "./client.js";
export type { Config } from "./config.js";
export type { ConsumeOptions, MessageHeaders } from "./consumer.js";
export { getStepId, getXid } from "./context.js";
export {
  type Connection,
  type Database,
  type Dialect,
  type Isolation,
  type Login,
  type Rows,
  wrapDatabase,
} from "./database.js";
export { AssentError, CallFailed, OutcomeUnknown, Refused, RolledBack, WaitTimedOut } from "./errors.js";
export type { JoinedFetch } from "./fetch.js";
export type { Fields } from "./fields.js";
export type { StepHandlers } from "./guard.js";
export type { JournalEntry, Recorded } from "./journal.js";
export type { SendOptions } from "./outbox.js";
export type { Process, ProcessOptions, ProcessState, Signal, SignalFate, StartOptions } from "./process.js";
export type { ListedProcess, ProcessFilter, ProcessProblem } from "./process-queries.js";
export type { ReceiverOptions } from "./receiver.js";
export type { Arrival, Run, Time, WaitLimit } from "./run.js";
export { Service } from "./service.js";
export type { Call, Callback, Step, StepFields, StepOptions } from "./step.js";
