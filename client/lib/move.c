/* Follows a namespace to another cluster.
 *
 * The application's handle, the root, gets a successor for that namespace: a handle of its own, with its own
 * link and session.  Calls of other namespaces, and those that the source has not answered, stay at the
 * source.  Successors have the root's TLS settings, so none uses plain text unless the root does.
 *
 * A call that the source has refused takes these steps within its time limit:
 *   on_refusal()   asks the source for the move
 *   on_move()      asks the target anything, to see that it is reachable, trusted and the right cluster
 *   on_target()    routes the namespace there, and repeats the call
 *
 * A successor uses the RPC addresses of the target's nodes, regardless of --announce, and TLS only if the
 * root does. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/internal.h"

/* The moves of its namespace that one call follows. */
#define MOVES_MAX 8

struct follower {
    struct assent_async *root;
    struct assent_async *source, *target; /* they may be gone once the root is closing */
    struct call call;
    char refusal[256];
    char endpoints[MOVE_ENDPOINTS_BYTES_MAX + 1]; /* of the target */
    uint8_t args[];
};

struct assent_async *move_find_route(struct assent_async *root, const char *ns)
{
    for (struct assent_async *c = root->next_successor; c != NULL; c = c->next_successor)
        if (c->is_route && strcmp(c->ns, ns) == 0)
            return c;
    return root;
}

static void fail_call(struct follower *f, int code, const char *why)
{
    char detail[sizeof f->refusal + CLUSTER_MESSAGE_BYTES];
    struct assent_reply reply;
    struct assent_async *root = f->root;
    reply_from_code(&reply, root->closing ? ASSENT_CLOSED : code);
    (void)snprintf(detail, sizeof detail, "%s; the client has not followed: %s", f->refusal, why);
    reply.detail = detail;
    root->body = (struct assent_bytes){NULL, 0};
    f->call.cb(f->call.data, &reply);
    free(f);
}

static void stay(struct follower *f, const char *why)
{
    fail_call(f, ASSENT_NAMESPACE_MOVED, why);
}

static const char *explain_reply(const struct assent_reply *reply)
{
    return reply->detail[0] != '\0' ? reply->detail : assent_error_sentence(reply->code);
}

/* False: it has not started, and `f` is gone. */
static bool start_call(struct follower *f, struct assent_async *c, const struct call *call,
                       struct assent_bytes args)
{
    const uint64_t now_ms = client_now(c), deadline_ms = f->call.deadline_ms;
    const int rc = client_start(c, call, args, deadline_ms > now_ms ? (uint32_t)(deadline_ms - now_ms) : 1);
    if (rc != ASSENT_OK)
        fail_call(f, rc, assent_error_sentence(rc));
    return rc == ASSENT_OK;
}

static void repeat_call(struct follower *f)
{
    const struct assent_bytes args = {f->args, f->call.args_size};
    if (start_call(f, move_find_route(f->root, f->call.ns), &f->call, args))
        free(f);
}

static void ask_for_move(struct follower *f, struct assent_async *c, assent_async_cb cb)
{
    struct call query = {.kind = CALL_QUERY, .type = QUERY_MOVE, .moves = MOVES_MAX, .cb = cb, .data = f};
    memcpy(query.ns, f->call.ns, sizeof query.ns);
    (void)start_call(f, c, &query, (struct assent_bytes){NULL, 0});
}

static void on_target(void *data, const struct assent_reply *reply)
{
    struct follower *f = data;
    struct assent_async *root = f->root;
    if (reply->code != ASSENT_OK || root->closing) {
        stay(f, explain_reply(reply));
        return;
    }
    if (move_find_route(root, f->call.ns) == f->source) { /* or another call was faster */
        char warning[sizeof f->endpoints + 256];
        f->source->is_route = false;
        f->target->is_route = true;
        (void)snprintf(warning, sizeof warning,
                       "the namespace '%s' has moved to cluster %s at %s: the client follows, but its "
                       "configuration is outdated",
                       f->call.ns, f->target->options.cluster_identity, f->endpoints);
        link_warn(root, warning);
    }
    repeat_call(f);
}

/* Reuses an earlier successor, so that repeated attempts and moves back and forth open no more. */
static int open_target(struct follower *f, const char *identity)
{
    struct assent_async *root = f->root;
    char endpoints[ASSENT_ENDPOINTS_MAX][RETRY_ADDRESS_BYTES] = {""};
    if (retry_addresses(f->endpoints, endpoints, ASSENT_ENDPOINTS_MAX) < 0 ||
        !cluster_is_valid_identity(identity))
        return ASSENT_INVALID;
    for (f->target = root->next_successor; f->target != NULL; f->target = f->target->next_successor)
        if (strcmp(f->target->ns, f->call.ns) == 0 &&
            strcmp(f->target->options.cluster_identity, identity) == 0 &&
            memcmp(f->target->endpoints, endpoints, sizeof endpoints) == 0)
            return ASSENT_OK;
    struct assent_options options = root->options;
    options.endpoints = f->endpoints;
    options.ns = f->call.ns;
    options.cluster_identity = identity;
    const int rc = assent_async_open_sized(&f->target, root->loop, &options, sizeof options);
    if (rc != ASSENT_OK)
        return rc;
    f->target->root = root;
    f->target->next_successor = root->next_successor;
    root->next_successor = f->target;
    return ASSENT_OK;
}

static void copy_text(char *out, size_t size, const struct assent_reply *reply, const char *name)
{
    const struct assent_bytes text = assent_value_bytes(assent_value_get(reply->data, name));
    (void)snprintf(out, size, "%.*s", (int)text.size, text.size > 0 ? (const char *)text.base : "");
}

static void on_move(void *data, const struct assent_reply *reply)
{
    struct follower *f = data;
    char status[16], identity[CLUSTER_DIGITS + 2], urls[MOVE_ENDPOINTS_BYTES_MAX + 1];
    copy_text(status, sizeof status, reply, "status");
    copy_text(identity, sizeof identity, reply, "cluster");
    copy_text(urls, sizeof urls, reply, "endpoints");
    copy_text(f->endpoints, sizeof f->endpoints, reply, "nativeEndpoints");
    if (reply->code != ASSENT_OK || f->root->closing) {
        stay(f, explain_reply(reply));
    } else if (strcmp(status, "MOVED") != 0 && strcmp(status, "ARRIVING") != 0) { /* it has come back */
        repeat_call(f);
    } else if (!assent_value_bool(assent_value_get(reply->data, "follow"))) {
        stay(f, "the move was made without --follow");
    } else if (f->source->tls != NULL && strstr(urls, "http://") != NULL) {
        stay(f, "the target does not use TLS");
    } else {
        const int rc = open_target(f, identity);
        if (rc == ASSENT_OK)
            ask_for_move(f, f->target, on_target);
        else
            stay(f, rc == ASSENT_INVALID ? "the target's native endpoints, or the files of TLS, are unusable"
                                         : assent_error_sentence(rc));
    }
}

static void on_refusal(void *data, const struct assent_reply *reply)
{
    struct follower *f = data;
    (void)snprintf(f->refusal, sizeof f->refusal, "%.255s", explain_reply(reply));
    ask_for_move(f, f->source, on_move);
}

void move_follow(struct assent_async *c, struct call *call)
{
    struct follower *f = call->moves < MOVES_MAX ? calloc(1, sizeof *f + call->args_size) : NULL;
    if (f == NULL)
        return;
    f->root = c->root;
    f->source = c;
    f->call = *call;
    f->call.moves++;
    f->call.on_wire = false;
    f->call.last_code = 0;
    f->call.client = f->call.sequence = 0;
    memcpy(f->args, call->args, call->args_size);
    call->cb = on_refusal;
    call->data = f;
}

static void on_successor_closed(void *data)
{
    client_transport_gone(data);
}

void move_close_successors(struct assent_async *root)
{
    if (root->root != root)
        return;
    for (struct assent_async *c = root->next_successor; c != NULL; c = c->next_successor) {
        root->transports++; /* the root outlives them */
        assent_async_close(c, on_successor_closed, root);
    }
    root->next_successor = NULL;
}
