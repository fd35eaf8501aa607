// Ties the messages of a step, and those of its compensation, to the outcome of the global transaction.
import { hash } from "node:crypto";

import { type Local, STATE } from "./local.js";

/** The columns `parent` and `parent_branch` of an outbox row. */
type Parent = readonly [string | null, string | null];

export const NO_PARENT: Parent = [null, null];

/**
 * A step leaves markers, which are guard rows that say that it has sent something, and where. Its compensation reads
 * them with `put()`, because a plain read would take the snapshot, and a locking read of a missing row would block
 * other branches. Returns nothing if the message is discarded.
 */
export async function chooseParent(
  local: Local<unknown>,
  { url, key }: { url: string; key: string | undefined },
  isRevocation = false,
): Promise<Parent | undefined> {
  if (!local.step || local.step.role === "confirm") return NO_PARENT;
  const { xid, branch } = local.step.key;
  const sent = { xid, branch: `${branch}!sent` };
  const destination = { xid, branch: `!to:${hash("sha256", `${branch}\n${url}`).slice(0, 32)}` };
  if (local.step.role === "step") {
    await local.put(sent, STATE.confirmed);
    await local.put(destination, STATE.confirmed);
    return [xid, branch];
  }
  if ((await local.put(sent, STATE.barred)).state !== STATE.confirmed) return NO_PARENT;
  if (!isRevocation && (await local.put(destination, STATE.barred)).state !== STATE.confirmed)
    return [xid, `!park:${branch}`];
  return key === undefined ? undefined : [xid, `!undo:${branch}`]; // the leader may discard it with the step's row
}
