/* Leader calls that work in a registered database; resources/ and outbox/ do the work. */
#include <stdio.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/leader/leader_call_private.h"
#include "node/leader/outbox/call.h"
#include "node/leader/resources/evidence.h"
#include "node/replica/context.h"

static void on_resource(struct resource_call *resource, int status, struct codec_writer *result,
                        const char *detail)
{
    struct leader_call *call = resource->data;
    if (status != ASSENT_OK) {
        call_fail(call, status, detail);
        return;
    }
    call_set_position(call);
    call_finish(call, result);
}

static struct assent_bytes get_text(const struct codec_node *args, uint32_t i)
{
    return codec_as_bytes(codec_at(args, i));
}

static struct resource_call *init_resource_call(struct leader_call *call)
{
    call->wait.resource.data = call;
    return &call->wait.resource;
}

int call_start_prepared(struct leader_call *call, const struct codec_node *args)
{
    return resource_call_prepared(init_resource_call(call), call->node, get_text(args, 0), on_resource);
}

/* The audit log's subject is "RESOURCE XID in NAMESPACE", with the parts that the call has. */
int call_start_outbox_table(struct leader_call *call, const struct codec_node *args)
{
    const struct leader_call_type *type = leader_call_get_type(call->special);
    if (type->audit != NULL) {
        const struct assent_bytes xid = get_text(args, call_find_field(type, "xid"));
        const struct assent_bytes ns = get_text(args, codec_size(args) - 1);
        char buffer[AUDIT_SUBJECT_BYTES_MAX];
        struct text subject = TEXT_IN(buffer);
        const struct assent_bytes parts[] = {get_text(args, OUTBOX_ARG_RESOURCE),
                                             bytes_of(xid.size > 0 ? " " : ""), xid,
                                             bytes_of(ns.size > 0 ? " in " : ""), ns};
        for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
            if (parts[i].size > 0)
                text_put(&subject, (const char *)parts[i].base, parts[i].size);
        text_clean(call->address, sizeof call->address,
                   (struct assent_bytes){(uint8_t *)buffer, subject.size});
        const int status = call_prepare_audit(call, args);
        if (status != ASSENT_OK)
            return status;
    }
    return outbox_call_start(init_resource_call(call), call->node,
                             (enum outbox_call)(call->special - SPECIAL_OUTBOX_CREATE), args, on_resource,
                             &call->why);
}

int call_start_verify(struct leader_call *call, const struct codec_node *args)
{
    return resource_call_verify(init_resource_call(call), call->node, get_text(args, 0), on_resource);
}

int call_start_tables(struct leader_call *call, const struct codec_node *args)
{
    return resource_call_list_tables(init_resource_call(call), call->node, get_text(args, 0),
                                     get_text(args, 1), on_resource);
}

/* Enrol or drop a table, or release the rows of a prepared id. */
int call_start_at_change(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes name = get_text(args, 0), object = get_text(args, 1);
    struct resource_call *resource = init_resource_call(call);
    snprintf(call->address, sizeof call->address, "%.*s %.*s", (int)name.size, (const char *)name.base,
             (int)object.size, (const char *)object.base);
    const int status = call_prepare_audit(call, args);
    if (status != ASSENT_OK)
        return status;
    if (call->special == SPECIAL_AT_RELEASE)
        return resource_call_release(resource, call->node, name, object, on_resource, &call->why);
    return call->special == SPECIAL_AT_ENROL
               ? resource_call_enrol(resource, call->node, name, object, on_resource)
               : resource_call_drop(resource, call->node, name, object, on_resource);
}

static int test_resource(struct leader_call *call, struct assent_bytes name)
{
    return resource_call_test(init_resource_call(call), call->node, name, on_resource, &call->why);
}

/* A follower may not have applied the registration yet.  Without a leader it tests what it has. */
static void on_test_current(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    if (status != ASSENT_SHUTDOWN) {
        memset(&call->wait, 0, sizeof call->wait);
        status = test_resource(call, bytes_of(call->address));
    }
    if (status != ASSENT_OK)
        call_fail(call, status, status == ASSENT_NOT_FOUND ? NO_RESOURCE : call->why);
}

int call_start_test(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes name = codec_as_bytes(codec_at(args, 0));
    if (call->node->role == RAFTLOG_LEADER || name.size == 0)
        return test_resource(call, name);
    snprintf(call->address, sizeof call->address, "%.*s", (int)name.size, (const char *)name.base);
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_test_current);
    return ASSENT_OK;
}

int call_start_prune(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes name = codec_as_bytes(codec_at(args, 0));
    snprintf(call->address, sizeof call->address, "%.*s", (int)name.size, (const char *)name.base);
    int status = call_prepare_audit(call, args);
    if (status == ASSENT_OK)
        status = resource_call_prune(init_resource_call(call), call->node, args, on_resource, &call->why);
    return status;
}

static void on_evidence_current(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    if (status != ASSENT_OK) {
        call_fail(call, status, NULL);
        return;
    }
    call->wait.resource = (struct resource_call){.data = call};
    evidence_collect(&call->wait.resource, call->node,
                     (struct assent_bytes){call->answer.base, call->answer.size}, on_resource);
}

/* Until the state is known to be current, `answer` holds the xid as stored. */
int call_start_evidence(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes xid = codec_as_bytes(codec_at(args, 0)), ns = codec_as_bytes(codec_at(args, 1));
    uint8_t stored[STORED_XID_BYTES_MAX], *end = stored;
    if (xid.size == 0 || xid.size > ASSENT_XID_BYTES_MAX || ns.size > NAMESPACE_BYTES_MAX)
        return ASSENT_INVALID;
    if (ns.size > 0) {
        end = mempcpy(end, ns.base, ns.size);
        *end++ = NAMESPACE_MARK;
    }
    end = mempcpy(end, xid.base, xid.size);
    call->answer = call_copy_bytes((struct assent_bytes){stored, (size_t)(end - stored)});
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_evidence_current);
    return ASSENT_OK;
}
