// Finds the cluster to which a namespace has moved.
import { parseBaseUrl, type Settings } from "./config.js";
import { AssentError, describe } from "./errors.js";
import { Nodes } from "./exchange.js";

export const MOVED = "NAMESPACE_MOVED";

/** The response to GET /namespace/move. */
export interface Move {
  status: string;
  follow: boolean;
  cluster: string;
  endpoints: string;
}

/** It keeps the client from following, and waiting cannot help. */
class FinalObstacle extends Error {}

function listEndpoints({ follow, cluster, endpoints }: Move): string[] {
  if (!follow) throw new FinalObstacle("the move was made without --follow");
  if (!/^[0-9a-f]{16}$/.test(cluster)) throw new FinalObstacle("the source names no cluster");
  try {
    const given = endpoints.split(",").map((one) => one.trim());
    return given.map((one) => parseBaseUrl(one.includes("://") ? one : `http://${one}`, one));
  } catch {
    throw new FinalObstacle(`the endpoints ${JSON.stringify(endpoints)} are not valid`);
  }
}

/** Fails unless the client may send its requests and its credentials to the target. */
function checkTrust({ token, tls }: Settings, source: string[], target: string[]): void {
  const usesTls = (endpoint: string): boolean => endpoint.startsWith("https://");
  const plain = target.find((endpoint) => !usesTls(endpoint));
  if (plain && source.some(usesTls)) throw new FinalObstacle(`${plain} does not use TLS`);
  const verifies =
    tls && "rejectUnauthorized" in tls
      ? tls.rejectUnauthorized !== false
      : process.env.NODE_TLS_REJECT_UNAUTHORIZED !== "0";
  if ((token || tls?.cert || tls?.pfx) && !verifies)
    throw new FinalObstacle("it has credentials, and does not verify certificates");
}

/** Returns the nodes of the target, once one of them has stated its identity. */
export async function reachTarget(settings: Settings, source: Nodes, move: Move, limitMs: number): Promise<Nodes> {
  const endpoints = listEndpoints(move);
  checkTrust(settings, source.endpoints, endpoints);
  const target = new Nodes(endpoints, settings.tls, move.cluster);
  const questions = endpoints.map(async (_, node) => {
    if ((await target.askIdentity(node, limitMs)) !== move.cluster)
      throw new FinalObstacle(`the cluster ${move.cluster} does not respond, and another cluster does`);
  });
  await Promise.any(questions).catch((failure: AggregateError) => {
    target.close();
    throw failure.errors.find((error) => !(error instanceof FinalObstacle)) ?? failure.errors[0];
  });
  return target;
}

/** Returns the source's refusal with the reason for which the client has stayed. */
export function explainStay(refusal: AssentError, obstacle: unknown): AssentError {
  const message = `${refusal.message.replace(`${MOVED}: `, "")}; the client has not followed: ${describe(obstacle)}`;
  return new AssentError(MOVED, message, obstacle instanceof FinalObstacle, false);
}
