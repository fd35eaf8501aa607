// A client whose namespace moves to another cluster.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";

import { Client, OutcomeUnknown, Service } from "assent";
import { findCore } from "./node_modules/assent/dist/core.js";
import { nameService } from "./node_modules/assent/dist/maintenance.js";
import { signRequest } from "./node_modules/assent/dist/signature.js";

const KEY = "0123456789abcdef0123456789abcdef";
const [SOURCE, TARGET, FOREIGN] = ["a", "b", "c"].map((digit) => digit.repeat(16));
const log = () => undefined;

async function listen(t, handle) {
  const server = createServer(handle);
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `127.0.0.1:${server.address().port}`;
}

/** `respond` returns the data of a success, or the status and code of a refusal. */
function startNode(t, identity, respond) {
  return listen(t, (request, response) => {
    const data = request.url === "/livez" ? {} : respond(request);
    const [status, code] = Array.isArray(data) ? data : [200];
    response.writeHead(status, { "assent-cluster": identity, "assent-cluster-generation": identity });
    response.end(JSON.stringify(code ? { success: false, error: { code, message: "no" } } : { success: true, data }));
  });
}

function serveSource(endpoints, follow = true) {
  return ({ url }) => (url === "/api/v1/namespace/move" ? { status: "MOVED", follow, cluster: TARGET, endpoints } : [410, "NAMESPACE_MOVED"]);
}

function serveTarget({ headers }) {
  return headers["assent-cluster"] === TARGET && !headers["assent-cluster-generation"] ? { key: headers["idempotency-key"] } : [400, "INVALID"];
}

test("concurrent requests follow their namespace with one warning", async (t) => {
  const targets = [await startNode(t, FOREIGN, () => [403, "FOREIGN"]), await startNode(t, TARGET, serveTarget)];
  const warnings = [];
  const endpoints = [await startNode(t, SOURCE, serveSource(targets.join(", ")))];
  const client = new Client({ endpoints, clusterIdentity: SOURCE, log: (message) => warnings.push(message) });
  await Promise.all(Array.from({ length: 8 }, () => client.request("POST", "/transaction/step", {}, { purpose: "transaction" })));
  assert.equal(await client.readIdentity(), TARGET);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /configuration is outdated/);
});

test("a request that may have run is repeated at the target, or stays unknown", async (t) => {
  const target = await startNode(t, TARGET, serveTarget);
  for (const follow of [true, false]) {
    let key;
    const source = await startNode(t, SOURCE, (request) => {
      if (key || request.method === "GET") return serveSource(target, follow)(request);
      key = request.headers["idempotency-key"];
      return [504, "UNKNOWN_OUTCOME"];
    });
    const client = new Client({ endpoints: [source], log });
    await client.request("GET", "/namespace/move"); // which has the source's generation
    if (follow) assert.deepEqual(await client.submit({ steps: [] }), { key });
    else await assert.rejects(client.submit({ steps: [] }), OutcomeUnknown);
  }
});

test("a client says why it has not followed", async (t) => {
  for (const [serve, message] of [
    [serveSource(await startNode(t, TARGET, assert.fail), false), /without --follow/],
    [serveSource("ftp://node"), /are not valid/],
    [serveSource(await startNode(t, FOREIGN, assert.fail)), /another cluster does/],
  ]) {
    const client = new Client({ endpoints: [await startNode(t, SOURCE, serve)] });
    await assert.rejects(client.submit({ steps: [] }), { code: "NAMESPACE_MOVED", retryable: false, message });
  }
});

test("a client with TLS follows only to verified TLS", async (t) => {
  const { reachTarget } = await import("./node_modules/assent/dist/move.js");
  const target = await startNode(t, TARGET, assert.fail);
  const reach = (settings, endpoints) => reachTarget(settings, { endpoints: ["https://source"] }, { follow: true, cluster: TARGET, endpoints }, 1000);
  await assert.rejects(reach({}, `https://${target},${target}`), /does not use TLS/);
  await assert.rejects(reach({ token: "secret", tls: { rejectUnauthorized: false } }, `https://${target}`), /does not verify/);
  await assert.rejects(reach({ tls: { cert: "mine", rejectUnauthorized: false } }, `https://${target}`), /does not verify/);
});

test("a client waits for its target", async (t) => {
  const identities = [undefined, "unknown"];
  const target = await listen(t, (_, response) => {
    const identity = identities.length > 0 ? identities.shift() : TARGET;
    response.writeHead(200, identity && { "assent-cluster": identity }).end('{"success":true}');
  });
  await new Client({ endpoints: [await startNode(t, SOURCE, serveSource(target))], log }).submit({ steps: [] });
  assert.deepEqual(identities, []);
});

test("a service follows before it refuses a caller of another cluster, and lets the target probe it", async (t) => {
  const probes = { [SOURCE]: Promise.withResolvers(), [TARGET]: Promise.withResolvers() };
  const withProbe = (respond) => (request) => {
    if (request.url !== "/api/v1/service/probe") return respond(request);
    probes[request.headers["assent-cluster"]].resolve();
    return { service: nameService(core) };
  };
  const source = await startNode(t, SOURCE, withProbe(serveSource(await startNode(t, TARGET, withProbe(serveTarget)))));
  const service = new Service({ dialect: "postgresql" }, { endpoints: [source], keys: [KEY], url: "http://shop", log });
  const core = findCore(service);
  t.after(() => service.close());
  await probes[SOURCE].promise;
  const address = await listen(t, (request, response) => service.middleware(request, response, () => response.end()));
  const invitation = `xid=xa-${"0".repeat(32)},parent=order,incarnation=,timeoutMs=60000`;
  for (const [theirs, status] of [[TARGET, 200], [FOREIGN, 409]]) {
    const headers = { "assent-transaction": `${invitation},v1=${signRequest(KEY, invitation, "GET", "/")}`, "assent-cluster": theirs };
    assert.equal((await fetch(`http://${address}/`, { headers })).status, status);
  }
  assert.equal(core.client.nodes.reachesService, false);
  core.wakeProbe(); // as a delegation does
  await probes[TARGET].promise;
});
