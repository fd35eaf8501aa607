// Ties the messages of a step, and those of its compensation, to the outcome of the global transaction.
import { hash } from "node:crypto";

import { type Local, STATE } from "./local.js";

/** The columns `parent` and `parent_branch` of an outbox row. */
type Parent = readonly [string | null, string | null];

export const NO_PARENT: Parent = [null, null];
/** The states of a marker. */
const [SENT, SENT_IN_CALL] = [STATE.confirmed, STATE.compensated];
/** The token of the first marker. A step that ran on release 0.7 has 0, and no marker of its destination. */
const HAS_DESTINATIONS = 1;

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
    const { isInCall } = local.step;
    await local.put(sent, isInCall ? SENT_IN_CALL : SENT, HAS_DESTINATIONS);
    await local.put(destination, SENT);
    return [xid, isInCall ? `!call:${branch}` : branch];
  }
  const { state, token } = await local.put(sent, STATE.barred);
  if (state !== SENT && state !== SENT_IN_CALL) return NO_PARENT;
  const step = state === SENT_IN_CALL ? `!call:${branch}` : branch;
  const revokes =
    isRevocation || token !== HAS_DESTINATIONS || (await local.put(destination, STATE.barred)).state === SENT;
  if (!revokes) return [xid, `!park:${step}`];
  // Only the leader knows whether the message of a call, or a later one with this key, has left.
  return key === undefined && state === SENT ? undefined : [xid, `!undo:${step}`];
}
