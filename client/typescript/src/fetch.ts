import { parseBaseUrl } from "./config.js";
import { readContext } from "./context.js";
import { hasCode } from "./errors.js";
import { signRequest } from "./signature.js";
import type { Transaction } from "./transaction.js";

function buildHeaders(transaction: Transaction, id: string, key: string, request: Request): Headers {
  const { pathname, search } = new URL(request.url);
  const parent = encodeURIComponent(transaction.xid).replace(/[!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16)}`);
  const invitation = `xid=${id},parent=${parent},incarnation=${transaction.incarnation},timeoutMs=${transaction.countRemainingMs()}`;
  const headers = new Headers(request.headers);
  headers.set(
    "assent-transaction",
    `${invitation},v1=${signRequest(key, invitation, request.method, pathname + search)}`,
  );
  if (transaction.isDecidedByCaller) headers.set("assent-decided-by", "caller");
  if (!transaction.incarnation && transaction.labels.size > 0)
    headers.set("assent-begin", transaction.labels.toString());
  return headers;
}

function readFailure(transaction: Transaction, id: string, { headers, ok, status }: Response): void {
  const [vote, begun] = [headers.get("assent-vote"), headers.get("assent-begun")];
  const isHeuristic = vote === `${id}=heuristic` || (ok && !vote && !begun);
  transaction.unvoted.push(id);
  transaction.isHeuristic ||= isHeuristic;
  if (isHeuristic || (begun !== "false" && vote !== `${id}=empty`)) {
    transaction.mayHaveBegun = true;
    transaction.fail(
      new Error(
        `the request ${id} has got the status ${status} without a vote. ${headers.get("assent-refusal") ?? ""}`,
      ),
    );
  }
}

async function readVote(transaction: Transaction, { headers }: Response): Promise<void> {
  const [begun, hasRunStep] = [headers.get("assent-begun"), headers.has("assent-ran-step")];
  transaction.hasRunStep ||= hasRunStep;
  if (begun === "false") return;
  if (begun) return transaction.noteBegin(begun === "true" ? "" : begun);
  try {
    const path = `/transaction/status/${encodeURIComponent(transaction.xid)}`;
    transaction.noteBegin((await transaction.cluster.request<{ incarnation?: string }>("GET", path)).incarnation);
  } catch (error) {
    if (hasCode(error, "TXN_NOT_FOUND") && !hasRunStep) return;
    transaction.mayHaveBegun = true;
    transaction.fail(error);
  }
}

export function createFetch(keys: string[], services: string[], send: typeof fetch): typeof fetch {
  const [key] = keys;
  if (!key) throw new TypeError("set ASSENT_PROPAGATION_KEY, which signs the requests to other services");
  const bases = services.map((service) => `${parseBaseUrl(service, "the URL of a service")}/`);
  return async (input, init) => {
    const { transaction } = readContext();
    if (!transaction) return send(input, init);
    const { origin, pathname } = new URL(input instanceof Request ? input.url : input);
    if (!bases.some((base) => `${origin}${pathname}/`.startsWith(base))) return send(input, init);
    return transaction.run(async () => {
      const [id, request] = [transaction.chooseRequestId(), new Request(input, init)];
      // A redirect would take the headers along, to any origin.
      const response = await send(request, {
        headers: buildHeaders(transaction, id, key, request),
        redirect: "manual",
      }).catch((error: unknown) => {
        transaction.unvoted.push(id);
        transaction.mayHaveBegun = true;
        throw error;
      });
      if (response.headers.get("assent-vote") === `${id}=commit`) await readVote(transaction, response);
      else readFailure(transaction, id, response);
      return response;
    });
  };
}
