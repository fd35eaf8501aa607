/* The database of a message's sender: checks, and the rows that keep the resource bound to it. */
#include "statemachine/transactions/message/outbox.h"

#include <stdio.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/message_wait.h"
#include "statemachine/resources/resource.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/txn_index.h"
#include "statemachine/transactions/whole.h"

#define TIMEOUT_MS_DEFAULT 10000u /* a query during the sender's transaction does no harm */

struct assent_bytes outbox_get_argument(const struct apply *a, uint32_t field)
{
    const bool prepares = a->command->type == COMMAND_MESSAGE_PREPARE;
    return prepares ? arg_bytes(a->command, field) : (struct assent_bytes){NULL, 0};
}

struct assent_bytes outbox_find_query_url(const struct apply *a, char buffer[OUTBOX_URL_BYTES])
{
    const struct assent_bytes name = outbox_get_argument(a, MESSAGE_RESOURCE);
    if (name.size == 0)
        return arg_bytes(a->command, MESSAGE_QUERY_URL);
    snprintf(buffer, OUTBOX_URL_BYTES, "xa://%.*s", (int)name.size, (const char *)name.base);
    return bytes_of(buffer);
}

/* A restored cluster may submit a row again.  Without an incarnation, its deliveries have the same ids. */
static int parse_row(struct apply *a, struct txn *t)
{
    const struct assent_bytes after = arg_bytes(a->command, MESSAGE_AFTER);
    if (arg_present(a->command, MESSAGE_OF_ROW))
        t->incarnation = (struct incarnation){0, 0};
    if (after.size > 0 && txn_row_get(a->txn, after, TXN_ROW_HEAD).size == 0)
        return txn_not_found(a, after);
    return ASSENT_OK;
}

int outbox_parse(struct apply *a, struct txn *t)
{
    const struct command *c = a->command;
    if (c->type != COMMAND_MESSAGE_PREPARE)
        return parse_row(a, t);
    t->message.outbox = arg_bytes(c, MESSAGE_RESOURCE).size > 0;
    if (t->message.outbox != arg_present(c, MESSAGE_DATABASE_IDENTITY) ||
        (!t->message.outbox && arg_present(c, MESSAGE_DATABASE_LOCATION)))
        return refuse(a, ASSENT_INVALID, "resource, databaseIdentity: the sender's database needs both");
    if (arg_present(c, MESSAGE_WAIT_FOR) ? !t->message.outbox
                                         : arg_present(c, MESSAGE_WAIT_FOR_BRANCH) &&
                                               (!t->message.outbox || a->level < LEVEL_PREPARED_TREES))
        return refuse(a, ASSENT_INVALID, "waitFor needs resource, and waitForBranch needs waitFor");
    if (!t->message.outbox)
        return ASSENT_OK;
    if (arg_present(c, MESSAGE_QUERY_URL))
        return refuse(a, ASSENT_INVALID, "resource: it stands in place of queryUrl");
    t->message.has_query = true;
    t->timeout_ms = arg_uint(c, TXN_BEGIN_TIMEOUT_MS, TIMEOUT_MS_DEFAULT);
    if (t->timeout_ms == 0)
        return refuse(a, ASSENT_INVALID,
                      "timeoutMs: with 0, the message of a sender that dies would be lost");
    return ASSENT_OK;
}

static bool is_database(const struct sm_resource *resource)
{
    return bytes_equal(resource->kind, bytes_of("postgresql")) ||
           bytes_equal(resource->kind, bytes_of("mariadb")) || bytes_equal(resource->kind, bytes_of("mysql"));
}

/* A copy of the database has the same identity, so the location must match too. */
int outbox_check_database(struct apply *a)
{
    const struct assent_bytes name = arg_bytes(a->command, MESSAGE_RESOURCE);
    struct sm_resource resource;
    struct sm_binding bound;
    const int rv = resource_load_usable(a, name, &resource);
    if (rv != ASSENT_OK)
        return rv;
    if (!is_database(&resource))
        return refuse(a, ASSENT_INVALID, "resource: %.*s is not a PostgreSQL, MariaDB or MySQL database",
                      (int)name.size, (const char *)name.base);
    binding_load(a->txn, name, &bound);
    if (bound.identity[0] == 0)
        return refuse(a, ASSENT_CONFLICT, "the cluster has not identified the database of %.*s yet",
                      (int)name.size, (const char *)name.base);
    if (!bytes_equal(bytes_of(bound.identity), arg_bytes(a->command, MESSAGE_DATABASE_IDENTITY)) ||
        (bound.location[0] != 0 &&
         !bytes_equal(bytes_of(bound.location), arg_bytes(a->command, MESSAGE_DATABASE_LOCATION))))
        return refuse(a, ASSENT_CONFLICT,
                      "the sender's connection is to another database than the resource %.*s", (int)name.size,
                      (const char *)name.base);
    return ASSENT_OK;
}

static enum sm_outbox_parent check_prepared_parent(struct apply *a, struct assent_bytes xid)
{
    const struct txn_callback c = txn_callback_load(a->txn, xid);
    struct sm_outbox_tree tree = {0, false};
    struct assent_bytes ns;
    struct store_key k;
    (void)scoped_name(xid, &ns);
    const enum sm_outbox_parent parent =
        c.parent.size > 0 ? outbox_check_parent(a->txn, a->level, c.parent, c.parent_branch)
                          : SM_PARENT_COMMITTED;
    const struct assent_bytes sender =
        c.parent.size > 0 ? c.parent : outbox_scope_xid(&k, ns, c.parent_branch);
    return parent == SM_PARENT_COMMITTED && a->level >= LEVEL_PREPARED_TREES &&
                   outbox_is_tree_committing(a->txn, sender, a->now_us, &tree)
               ? SM_PARENT_OPEN
               : parent;
}

bool outbox_await_parent(struct apply *a, struct assent_bytes xid, struct txn *t, const struct report *r)
{
    struct report waiting = *r;
    switch (check_prepared_parent(a, xid)) {
    case SM_PARENT_COMMITTED:
        return false;
    case SM_PARENT_LOST:
        txn_suspend(a, xid, t, bytes_of("waitFor: that transaction is unknown or was stopped"));
        return true;
    case SM_PARENT_ROLLED_BACK:
        txn_because(a, t, bytes_of("waitFor: that transaction has rolled back"));
        t->asked = true;
        txn_decide(a, xid, t, TXN_ROLLING_BACK);
        break;
    case SM_PARENT_OPEN:
        t->error = bytes_of("waitFor: that transaction has not ended");
        waiting.outcome = SM_OUTCOME_ONGOING;
        txn_whole_again(a, xid, t, &waiting, 0);
        break;
    }
    txn_save(a, xid, t);
    return true;
}

static struct assent_bytes make_key(struct store_key *k, struct assent_bytes resource,
                                    struct assent_bytes xid)
{
    key_init(k);
    key_u8(k, TXN_INDEX_OUTBOX);
    key_text(k, resource);
    key_tail(k, xid);
    return key_bytes(k);
}

void outbox_add(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    const struct command *c = a->command;
    const bool is_row = c->type == COMMAND_MESSAGE_SUBMIT && t->message.ordering_key.size > 0;
    char url[OUTBOX_URL_BYTES];
    struct store_key k;
    const struct txn_callback callback = {
        .url = t->message.has_query ? outbox_find_query_url(a, url) : bytes_of(""),
        .payload = outbox_get_argument(a, MESSAGE_DATABASE_IDENTITY),
        .parent = outbox_get_argument(a, MESSAGE_WAIT_FOR),
        .parent_branch = outbox_get_argument(a, MESSAGE_WAIT_FOR_BRANCH),
        .row_resource = is_row ? arg_bytes(c, MESSAGE_OF_ROW) : bytes_of(""),
    };
    if (t->message.has_query || callback.row_resource.size > 0)
        txn_callback_put(a->txn, xid, &callback);
    if (t->message.outbox)
        store_put(a->txn, STORE_TXN_INDEX, make_key(&k, arg_bytes(c, MESSAGE_RESOURCE), xid),
                  (struct assent_bytes){NULL, 0});
}

void outbox_follow(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct store_key k;
    if (txn_stands(t) == TXN_ACTIVE && !txn_ended(t->status))
        return;
    store_del(a->txn, STORE_TXN_INDEX, make_key(&k, database_of(txn_callback_load(a->txn, xid).url), xid));
}

int outbox_respond(struct apply *a, struct assent_bytes xid, const struct txn *t, bool created)
{
    char scope[INCARNATION_SCOPE_BYTES], key[INCARNATION_KEY_BYTES];
    struct assent_bytes ns;
    const struct assent_bytes name = scoped_name(xid, &ns);
    if (!a->heard)
        return ASSENT_OK;
    incarnation_write_scope(scope, t->incarnation, ns, name);
    incarnation_write_key(key, name, scope);
    txn_answer_open(a, xid, t, created, 1);
    codec_pair_cstr(a->out, "guardKey", key);
    return ASSENT_OK;
}

bool outbox_uses_resource(struct store_txn *store, struct assent_bytes resource, char *who, size_t size)
{
    struct store_key k;
    struct store_cursor cursor;
    struct assent_bytes key;
    const struct assent_bytes prefix = make_key(&k, resource, bytes_of(""));
    store_cursor_open(&cursor, store, STORE_TXN_INDEX);
    const bool found = store_cursor_seek(&cursor, prefix, &key, NULL) && key.size > prefix.size &&
                       bytes_have_prefix(key, prefix);
    if (found) {
        (void)row_take(&key, prefix.size);
        const struct assent_bytes name = scoped_name(key, NULL);
        snprintf(who, size, "the transaction %.*s", (int)name.size, (const char *)name.base);
    }
    store_cursor_close(&cursor);
    return found;
}
