#!/usr/bin/env python3
"""Makes a client from the OpenAPI document of a node and calls every route of it, as a user of the document would.

    every_route.py BUILD

BUILD holds node/assentd and assentctl.  The node, and a participant that agrees to everything, run on loopback and end with the
test.  What a node answers is held against its own document (client.py); a route that no call below reaches fails."""
import functools
import json
import os
import subprocess
import sys

from client import Client, Mismatch
from node import PATIENCE_S, fetch, one_node, until

# What takes a registered database, or a second node that runs: their errors are in the document too.
REFUSED = {
    "postFaults", "postNamespaceImport", "postDevIdle", "postDevSkip", "getDevMessages", "postDevReset",
    "postResourceResourceTest", "getResourceResourcePrepared", "getResourceResourceAt", "postResourceResourceAtEnrol",
    "postResourceResourceAtDrop", "postClusterMembersIdPromote", "postClusterMembersIdDemote", "postClusterTransfer",
    "getResourceResourceAtTables", "postResourceResourceAtRelease", "postResourceResourcePrune",
    "postResourceResourceOutboxCreate", "postResourceResourceOutboxClaim",
    "postResourceResourceOutboxRemove", "postResourceResourceOutboxNotify", "getResourceResourceOutboxRows",
    "postResourceResourceOutboxCorrect", "postResourceResourceOutboxSkip",
}


def second_page(operation, **arguments):
    """What `next` says is good for `after`."""
    after = operation(limit=1, **arguments).data["next"]
    if after is None:
        raise Mismatch(f"{operation.path} has one page")
    operation(limit=1, after=after, **arguments)


def transactions(c, url):
    branch = {"confirmUrl": url, "cancelUrl": url}
    why = {"by": "ann", "reason": "a test"}
    c.postTransactionBegin(xid="delegated")
    c.postTransactionDelegate(xid="delegated", branch="row", queryUrl=url, signingKey="k" * 32)
    c.getTransactionXid(xid="delegated")
    c.postServiceProbe(url=url)
    c.getServicePruneAge()
    c.postTransactionConclude(xid="delegated", branch="row", committed=True, waitMs=5000)
    c.postTransactionBegin(xid="t1", mode="TCC", businessType="order", businessKey="7", customData={"a": [1, None]},
                           branches=[{"branch": "a", "payload": {"x": 1}, "headers": {"X-A": "b"}, **branch}],
                           Idempotency_Key="k1", timeoutMs=0)
    c.postTransactionBranch(xid="t1", branch="b", **branch)
    c.postTransactionBranchChange(xid="t1", branch="b", payload={"x": 2})
    c.postTransactionStep(xid="t1", branch="s", step="reserve", cancelUrl=url, signingKey="k" * 32)
    c.postBatch(requests=[{"path": "/transaction/rollback", "body": {"xid": "unknown"}}])
    c.getTransactionXid(xid="t1")
    c.getTransactionXidTree(xid="t1")
    c.postTransactionsWaits(xids=["t1"])
    c.getTransactionXidActions(xid="t1")
    c.postTransactionsActions(xids=["t1"])
    c.getTransactionStatusXid(xid="t1", stale=True)
    rows = {"url": "seata://stock/AT/jdbc:mysql://db/stock", "locks": "item:1,2"}
    c.postTransactionBranch(xid="t1", branch="17", confirmUrl=rows["url"], cancelUrl=rows["url"],
                            locks=rows["locks"])
    if c.postLocks(xid="t2", **rows).data["lockable"] or not c.postLocks(xid="t1", **rows).data["lockable"]:
        raise Mismatch("the rows are t1's")
    c.postTransactionBranchChange(xid="t1", branch="17", over=True)
    c.postFreeze(xid="t1", resource="table:1", mode="shared")
    c.getFreezeXidResource(xid="t1", resource="table:1")
    c.getFreezes()
    c.getFreezesResource(resource="table:1")
    c.getTransactionXidFreezes(xid="t1")
    c.deleteFreezeXidResource(xid="t1", resource="table:1", by="ann")
    c.postTransactionCommit(xid="t1", waitMs=5000)
    c.postTransactionBegin(xid="x0", mode=None, order=None, timeoutMs=None)  # as if they were left out
    c.postTransactionBegin(xid="x1", mode="XA")
    c.postTransactionCommit(xid="x1")
    c.postTransactionFinished(xid="x1")
    c.getTransactionXidEvidence(xid="t1")
    c.postTransactionResolve(xid="x1", branch="a")
    c.postTransactionsImport(source="dtm", outcomes=[{"xid": xid, "mode": "SAGA", "status": "ROLLED_BACK"}
                                                     for xid in ("imported", "x1")])
    c.postTransactionBegin(xid="t2", branches=[{"branch": "a", **branch}])
    c.postTransactionRollback(xid="t2", reason="no", waitMs=5000)
    c.postTransactionBegin(xid="x1", mode="XA")
    c.postTransactionCommit(xid="x1", finishMs=500)
    c.postTransactionFinished(xid="x1")
    steps = [{"branch": "pay", "actionUrl": url, "compensateUrl": url, "payload": 1},
             {"actionUrl": url, "compensateUrl": url, "after": [0]}]
    c.postTransactionSaga(xid="s1", steps=steps, concurrent=True, onFailure="suspend", waitMs=5000)
    c.getTransactionXid(xid="s1")
    c.postTransactionMessagePrepare(xid="m1", queryUrl=url, steps=[{"actionUrl": url}], orderingKey="k")
    c.postTransactionMessage(xid="m2", steps=[{"actionUrl": url}], orderingKey="k")
    c.getTransactionXid(xid="m2")
    c.getOrderingKeys()
    c.postTransactionMessageRequeue(xid="m1")
    c.postTransactionMessage(xid="m1", waitMs=5000)
    c.getTransactionXid(xid="m1")
    c.postTransactionMessage(xid="m-delayed", steps=[{"actionUrl": url}], delayMs=3600000)
    c.postTransactionMessageCancel(xid="m-delayed", reason="paid")
    c.postTransactionWorkflowPrepare(xid="w1", name="n", data={"a": 1})
    c.postTransactionWorkflowStep(xid="w1", branch="01", op="action", status="SUCCEEDED", data="text")
    c.getTransactionXid(xid="w1")
    c.postTransactionWorkflowPrepare(xid="w1", name="n", data={"a": 1})
    c.postTransactionWorkflowEnd(xid="w1", status="COMMITTED", result={"b": 2})
    signed = {"signingKey": "k" * 32}
    c.postProcessStart(xid="p1", name="trip", url=url, input=[1], signals=[{"name": "paid", "hasUndo": True}], **signed)
    c.postProcessAdvance(xid="p1", position=0, call={"name": "f", "xid": "p1-0", "branch": "b", "queryUrl": url, **signed})
    c.getTransactionXid(xid="p1")
    c.postProcessSignal(xid="p1", name="paid", value=5)
    c.postProcessAdvance(xid="p1", position=1, committed={"xid": "p1-0", "branch": "b", "result": 1}, wait={"name": "paid"})
    c.postProcessStart(xid="p2", name="trip", url=url, **signed)
    c.postProcessSignal(xid="p2", name="seen", hasUndo=False, harmless=True)
    c.postProcessAdvance(xid="p2", position=0, wait={"name": "seen"})
    c.postProcessAdvance(xid="p2", position=1, stop={"message": "the value does not fit"})
    c.postProcessDiscardSignal(xid="p2", position=0, **why)
    c.postProcessAdvance(xid="p2", position=0, call={"name": "f", "xid": "p2-0", "branch": "b", "queryUrl": url, **signed})
    c.postProcessAdvance(xid="p2", position=0, failed={"xid": "p2-0", "branch": "b", "message": "it is down"})
    c.postProcessFailCall(xid="p2", position=0, **why)
    c.postProcessFinish(xid="p2", position=1, **why)
    c.postProcessCancel(xid="p1", reason="changed plans")
    c.getProcessXid(xid="p1")
    c.getProcessXidStory(xid="p1")
    c.postTransactionXidAct(xid="p1", act="force", **why)
    c.postTransactionSaga(xid="s2", steps=[{"actionUrl": url.replace("/call", "/later"), "acknowledgeMs": 60000}])
    until(lambda: c.getTransactionXid(xid="s2").data["branches"][0]["status"] == "ACCEPTED", "the step was accepted")
    c.postTransactionXidCorrect(xid="s2", branch="01", payload={"a": 1}, **why)
    c.postTransactionAcknowledge(xid="s2", branch="01", outcome="success")
    # operators
    c.postTransactionBegin(xid="t3", timeoutMs=0)
    c.postTransactionXidAct(xid="t3", act="pause", **why)
    c.postTransactionResume(xid="t3", move="retry", **why)
    c.postTransactionsAct(act="pause", mode="XA", **why)
    c.postTransactionXidAct(xid="t3", act="force", **why)
    second_page(c.getTransactions, status="COMMITTED,ROLLED_BACK,SUSPENDED,ROLLING_BACK")
    c.getTransactionsCounts(all=True)
    c.postTransactionBegin(xid="t1", X_Assent_Namespace="shop")
    second_page(c.getNamespaces)
    c.getNamespace()
    c.getPreflight()
    c.postNamespaceMove(step="leave", cluster="0123456789abcdef", endpoints="http://b.example:8080", **why)
    move = c.getNamespaceMove().data["id"]
    page = c.postNamespaceExport(id=move).data["page"]
    c.postNamespaceImport(id=move, page=page, expect=(409,))
    c.postNamespaceMove(step="stay", id=move, **why)
    c.postNamespaceConfirm(all=True, **why)
    c.getStatistics()
    c.getXaJtaXaStatistics()
    second_page(c.getAudit)
    c.getParticipants()
    c.getNamespaceParticipants()
    c.getClusterCapacity()
    c.getFaults()
    c.postFaults(rules=["fault=refuse"], expect=(403,))
    c.postDevIdle(expect=(409,))
    c.postDevSkip(ms=1, expect=(409,))
    c.getDevMessages(expect=(409,))
    c.postDevReset(expect=(409,))
    c.getSettings()
    c.postSettings(retentionMs=3600000, **why)
    c.postCallLimits(prefix="https://pay.example/charge", concurrency=20, ratePerSecond=100, **why)
    c.getCallLimits()
    c.postCallsPause(prefix="https://pay.example/charge", **why)
    c.postBusinessBusinessTypePause(businessType="refund", **why)
    c.getPauses()
    c.postCallsResume(prefix="https://pay.example/charge", **why)
    c.postBusinessBusinessTypeResume(businessType="refund", **why)
    c.postQuota(openTransactions=1000, storedBytes=1 << 30, requestsPerSecond=1000, **why)
    c.getQuota()
    c.getQuotas(limited=True)
    c.deleteQuota(**why)
    c.postCallLimitsRemove(prefix="https://pay.example/charge", **why)


def catalogue(c, url):
    two = [{"branch": "a", "tryUrl": url, "confirmUrl": url, "cancelUrl": url}]
    c.postTopicsTopic(topic="news", url=url, remark="r")
    c.getTopics()
    c.getTopicsTopic(topic="news")
    c.postTopicsTopicUnsubscribe(topic="news", url=url)
    c.deleteTopicsTopic(topic="news")
    for mode in "TCC", "XA", "AT":
        c.putBusinessBusinessType(businessType=mode, mode=mode, branches=two, description="d")
    c.postBusinessBusinessType(businessType="saga", mode="SAGA", steps=[{"actionUrl": url, "compensateUrl": url}])
    c.putBusinessBusinessType(businessType="typed", mode="SAGA", steps=[{"actionUrl": url}],
                              parameters=[{"name": "amount", "type": "number", "minimum": 1, "scale": 2}])
    c.getBusiness()
    c.getBusinessBusinessType(businessType="saga")
    c.postBusinessBusinessTypeExecute(businessType="XA")
    c.postTransactionTcc(businessType="TCC", businessData={"a": 1}, waitMs=5000)
    c.postTransactionAt(businessType="AT", businessData={"a": 1})
    c.postXaJtaXaExecute(businessType="XA")
    c.postXaJtaJtaExecute(branches=two, waitMs=5000)
    c.postTransactionSaga(businessType="saga", businessData=[1])
    c.deleteBusinessBusinessType(businessType="saga", by="ann")


def databases(c):
    # nothing listens on this socket, and nobody connects before somebody tests it
    c.putResourceResource(resource="bank", kind="postgresql", address="/nowhere", database="d", user="u")
    c.postResourceResource(resource="bank", kind="postgresql", address="/nowhere", database="e", user="u")
    c.postResourceResourceAssign(resource="bank", sharedWith="*")
    c.getResources()
    c.getResourceResource(resource="bank")
    c.getResourceResourceKind(resource="bank")
    refused = {"expect": (409, 501)}
    c.postResourceResourceTest(resource="bank", **refused)
    c.getResourceResourcePrepared(resource="bank", **refused)
    c.getResourceResourceAt(resource="bank", **refused)
    c.getResourceResourceAtTables(resource="bank", schema="public", **refused)
    c.postResourceResourceAtEnrol(resource="bank", table="t", **refused)
    c.postResourceResourceAtDrop(resource="bank", table="t", **refused)
    c.postResourceResourceAtRelease(resource="bank", preparedId="x", reason="a test", expect=(400,))
    c.postResourceResourceOutboxCreate(resource="bank", **refused)
    c.postResourceResourceOutboxClaim(resource="bank", **refused)
    c.postResourceResourceOutboxRemove(resource="bank", expect=(404,))
    c.postResourceResourceOutboxNotify(resource="bank", expect=(404,))
    c.getResourceResourceOutboxRows(resource="bank", expect=(404,))
    c.postResourceResourceOutboxCorrect(resource="bank", xid="x", url="topic://t", expect=(404,))
    c.postResourceResourceOutboxSkip(resource="bank", xid="x", reason="a test", expect=(404,))
    c.getOutboxes()
    c.getNamespaceOutboxes()
    c.postResourceResourcePrune(resource="bank", **refused)
    c.putArchive(resource="bank", retentionDays=400)
    c.getArchive()
    c.deleteArchive()
    c.deleteResourceResource(resource="bank")


def identities(c):
    c.getWhoami()
    c.putIdentitiesIdentity(identity="ann", role="viewer", tokenHash="0" * 64)
    c.postIdentitiesIdentity(identity="ann", grants=[{"namespace": "shop", "role": "client"}])
    c.getIdentities()
    c.getIdentitiesIdentity(identity="ann")
    c.deleteIdentitiesIdentity(identity="ann")


def clocks(c):
    c.postLamportTick(clock="a", count=3)
    c.getLamportCurrent(clock="a")
    c.postLamportSync(clock="a", received=9)
    for node in "m1", "m2":
        c.postVectorClockJoin(clock="v", node=node)
    stamp = c.postVectorClockTick(clock="v", node="m1").data["vector"]
    c.getVectorClockCurrent(clock="v")
    c.getVectorClockCurrent(clock="v", node="m1")
    c.getVectorClockCompare(a=stamp, b={"m2": 1})
    c.postVectorClockCompare(a=stamp, clock="v")
    c.postVectorClockSync(clock="v", node="m2", received=stamp)
    c.postVectorClockTick(clock="v", node="m1")
    c.postVectorClockRetire(clock="v", node="m1")
    c.getVectorClockCurrent(clock="v")
    c.postVectorClockObserve(clock="v", node="m2", seen=stamp)
    c.postVersionDeclare(object="o", resolution="siblings", history=10)
    first = c.postVersionIncrement(object="o", node="m1", value={"v": 1}).data["version"]
    c.postVersionIncrement(object="o", node="m2", value=2, context={})
    c.getVersionCurrent(object="o")
    c.postVersionMerge(object="o", version={"m3": 1}, node="m3", value=3)
    c.postVersionResolve(object="o", node="m1", value=4, context={"m1": 1, "m2": 1, "m3": 1})
    c.getVersionHistory(object="o")
    c.getVersionCompare(a=first, b={"m1": 9})
    c.postVersionCompare(a=first, b=first)
    c.postTimestampEvent(eventId="e1", node="m1", type="t", data={"a": 1})
    c.postTimestampSync(eventId="e2", node="m2", timeUs=1, lamport=5)
    c.getTimestampCompare(eventId1="e1", eventId2="e2")
    here = c.postTimestampEvent(eventType="t", businessType="b", eventData={"a": 1}).data
    there = c.postTimestampSync(sourceNodeId="m2", lamportTimestamp=9, vectorClock={"m2": 2}, versionVector={"m2": 1}).data
    assert (here["type"], here["business"], here["data"]) == ("t", "b", {"a": 1}), here
    assert (there["nodeId"], there["lamportTimestamp"]) == ("m2", 10), there
    assert c.getTimestampCompare(eventId1=here["eventId"], eventId2=there["eventId"]).data["hasConflict"]
    second_page(c.getTimestampEvents)
    c.postTso(count=5)
    c.postSequenceName(name="s", count=2)
    c.getSequenceName(name="s")
    for kind, name in ("lamport", "a"), ("vector", "v"), ("version", "o"), ("sequence", "s"):
        c.getClocksKind(kind=kind, prefix="")
        c.deleteClocksKindName(kind=kind, name=name, by="ann", reason="a test")
    c.postClocksAdvance(margin=1, by="ann", reason="a test")
    c.postSession(ttlMs=60000)
    c.postNodes(node="app", address="somewhere", metadata={"rack": 1})
    c.getNodes()
    c.postNodesNodeHeartbeat(node="app")
    c.deleteNodesNode(node="app")


def the_cluster(c, spare):
    c.getEvents(mode="TCC")
    c.getCluster()
    c.getClusterWarnings()
    index = c.postClusterSnapshot().data["index"]
    c.getClusterSnapshotIndex(index=index)
    c.getClusterBackupIndex(index=index)
    c.postClusterTransfer(expect=(400,))  # there is nobody else
    c.postClusterMembersIdPromote(id=9, expect=(404,))
    c.postClusterMembersIdDemote(id=9, expect=(404,))
    for plain in ("Livez", "Readyz", "Metrics", "ApiHealth", "ApiActuatorHealth", "ApiActuatorMetrics", "ApiActuatorInfo",
                  "OpenapiJson", "ApiOpenapiDtmJson"):
        c.operations["get" + plain]()
    c.postClusterMembers(id=2, address=spare)
    c.postClusterMembersIdRemove(id=2)


def the_record_is_whole(c, build):
    """assentctl makes the hashes of all acts again from what the node answers of them."""
    c.postSettings(by="Zoë", reason="größer, \"quoted\"\n\tand more", retentionMs=3600000)
    for namespace in "", "blue":
        c.postTopicsTopic(topic="t", url="http://127.0.0.1/", by="ann", X_Assent_Namespace=namespace)
        subprocess.run([os.path.join(build, "client/ctl/assentctl"), "--endpoints", c.address.replace("http://", ""),
                        "--namespace", namespace, "audit", "verify"], check=True, timeout=PATIENCE_S)


def clients_of_dtm(c, url):
    """Their document is one of its own."""
    gid = c.newGid().body["gid"]
    c.submit(gid=gid, trans_type="saga", steps=[{"action": url, "compensate": url}], payloads=["{}"], wait_result=True)
    c.query(gid=gid)
    c.all(limit=1)
    c.prepare(gid="d2", trans_type="tcc")
    c.registerBranch(gid="d2", trans_type="tcc", branch_id="01", confirm=url, cancel=url, data="{}")
    c.abort(gid="d2", trans_type="tcc")
    c.prepareWorkflow(gid="d3", trans_type="workflow")
    c.subscribe(topic="t", url=url)
    c.scanKV(cat="topics")
    c.queryKV(cat="topics", key="t")
    c.unsubscribe(topic="t", url=url)
    c.deleteTopic(name="t", expect=(200, 500))
    for name in "version", "ping", "metrics", "resetCronTime":
        c.operations[name]()


def a_wrong_answer_is_seen(c):
    answer = c.getSettings()
    less, more = dict(answer.data), dict(answer.data, surprise=1)
    less.pop("retentionMs")
    for data in less, more, dict(answer.data, retentionMs="1"):
        answer.body["data"] = data
        try:
            c.getSettings.judge(answer, (200,))
        except Mismatch:
            continue
        raise Mismatch(f"this passes for an answer as the document says: {data}")


def repeat_reads_with_quoted_integers(c):
    """Every later GET is sent again with X-Assent-Integers, and must fit the document with strings for its integers."""
    document = fetch(c.address + "/api/v1/openapi.json")
    schemas = json.dumps(document["components"]["schemas"])
    schemas = schemas.replace('"type": "integer"', '"type": "string", "pattern": "^-?[0-9]+$"')
    document["components"]["schemas"] = json.loads(schemas)
    quoted, send = Client(document, c.address), c.send

    def send_twice(method, path, data, headers):
        c.quoted = send(method, path, data, {**headers, "X-Assent-Integers": "string"}) if method == "GET" else None
        return send(method, path, data, headers)

    def judge_both(name, judge, answer, expect):
        judge(answer, expect)
        if c.quoted is not None and c.quoted.status == 200:
            quoted.operations[name].judge(c.quoted, (200,))

    c.send = send_twice
    for name, operation in c.operations.items():
        operation.judge = functools.partial(judge_both, name, operation.judge)


def run(c, url, spare):
    a_wrong_answer_is_seen(c)
    repeat_reads_with_quoted_integers(c)
    transactions(c, url)
    catalogue(c, url)
    databases(c)
    clocks(c)
    identities(c)
    the_cluster(c, spare)
    the_record_is_whole(c, sys.argv[1])
    clients_of_dtm(Client(c.getApiOpenapiDtmJson().body, c.address), url)
    left = [name for name, o in c.operations.items() if not o.succeeded and name not in REFUSED]
    if left:
        raise Mismatch(f"no call got an answer 200 of {', '.join(left)}")
    print(f"{len(c.operations)} operations answer as the document says")


def main():
    with one_node(sys.argv[1]) as (address, url, spare):
        run(Client(fetch(address + "/api/v1/openapi.json"), address), url, spare)


if __name__ == "__main__":
    main()
