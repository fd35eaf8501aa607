import { parseBaseUrl, suggestFixture } from "./config.js";
import type { Core } from "./core.js";
import { runForOwner } from "./owner.js";
import { signRequest } from "./signature.js";
import type { Transaction } from "./transaction.js";
import { readVote } from "./vote.js";

function buildHeaders(transaction: Transaction, id: string, key: string, request: Request): Headers {
  const { pathname, search } = new URL(request.url);
  const parent = encodeURIComponent(transaction.xid).replace(/[!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16)}`);
  const invitation = `xid=${id},parent=${parent},incarnation=${transaction.incarnation},timeoutMs=${transaction.countRemainingMs()}`;
  const headers = new Headers(request.headers);
  for (const name of ["decided-by", "begin", "query", "claims"]) headers.delete(`assent-${name}`); // as a gateway copies them
  headers.set(
    "assent-transaction",
    `${invitation},v1=${signRequest(key, invitation, request.method, pathname + search)}`,
  );
  if (transaction.isDecidedByCaller) headers.set("assent-decided-by", "caller");
  if (!transaction.incarnation && transaction.labels.size > 0)
    headers.set("assent-begin", transaction.labels.toString());
  if (transaction.announcement) headers.set("assent-query", transaction.announcement.formatHeader());
  if (transaction.openClaims) headers.set("assent-claims", transaction.openClaims);
  return headers;
}

/** A `fetch` whose request joins the transaction of a caller's `tx`, or of a request that has passed the middleware. */
export type JoinedFetch = (
  input: string | URL | Request,
  init: RequestInit | undefined,
  txOrRequest: object,
) => Promise<Response>;

export function createFetch<Tx>(core: Core<Tx>, services: string[], send: typeof fetch): JoinedFetch {
  const [key] = core.client.settings.keys;
  if (!key)
    throw new TypeError(`set ASSENT_PROPAGATION_KEY, which signs the requests to other services${suggestFixture()}`);
  const bases = services.map((service) => `${parseBaseUrl(service, "the URL of a service")}/`);
  const join = (transaction: Transaction, input: string | URL | Request, init?: RequestInit): Promise<Response> =>
    transaction.run(async () => {
      const [id, request] = [transaction.chooseRequestId(), new Request(input, init)];
      const headers = buildHeaders(transaction, id, key, request);
      // The signal of a Request follows the given one only while that Request is referenced.
      const own = init?.signal ?? (input instanceof Request ? input.signal : undefined);
      const limit = transaction.limitRequest();
      const signal = own && limit ? AbortSignal.any([own, limit]) : (own ?? limit);
      let response: Response;
      transaction.inFlight.add(id);
      try {
        response = await send(request, { headers, signal, redirect: "manual" }); // a redirect would take the headers along
      } catch (error) {
        transaction.unclaimed.add(id);
        transaction.mayHaveBegun = true;
        throw error;
      } finally {
        transaction.inFlight.delete(id);
      }
      if (!transaction.isEnded) readVote(transaction, id, request.method, response);
      return response;
    });
  return async (input, init, owner) => {
    const { origin, pathname } = new URL(input instanceof Request ? input.url : input);
    if (!bases.some((base) => `${origin}${pathname}/`.startsWith(base))) return send(input, init);
    return runForOwner(core.database, owner, `a request to ${origin}`, (transaction) =>
      transaction ? join(transaction, input, init) : send(input, init),
    );
  };
}
