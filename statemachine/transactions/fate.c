/* The recovery rule: what is to become of a branch that is found prepared.  The orphan scan reads it
 * with sm_fate(); TXN_RESOLVE applies it, and stores the answer for an unknown xid.
 *
 *   the transaction is                         the branch
 *   undecided                                  waits
 *   decided                                    follows; is rolled back if it was never registered
 *   in doubt, or stopped                       waits for an operator
 *   unknown                                    is rolled back (presumed abort)
 *   unknown after a restore                    waits for an operator, unless its id proves that it is younger */
#include "statemachine/transactions/fate.h"

#include <stdio.h>

#include "common/cluster_identity.h"
#include "common/codec/prepared.h"
#include "common/codec/text.h"
#include "statemachine/resources/resource.h"
#include "statemachine/shared/move_state.h"
#include "statemachine/shared/names.h"
#include "statemachine/shared/restores.h"
#include "statemachine/shared/settings.h"
#include "statemachine/shared/sm.h"
#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/shrink.h"
#include "statemachine/transactions/txn_incarnation.h"
#include "statemachine/transactions/txn_index.h"
#include "statemachine/transactions/whole.h"

/* Does the id prove that it is younger than the latest restore?  It does if this generation of the cluster
 * has made the incarnation or the xid, or if a library has drawn the xid for this generation. */
static bool is_of_generation(struct store_txn *read, uint32_t level, struct assent_bytes xid,
                             struct incarnation incarnation)
{
    const struct names n = names_load(read);
    const struct assent_bytes own = scoped_name(xid, NULL);
    char draw[CLUSTER_DIGITS + 1];
    snprintf(draw, sizeof(draw), "%016llx", (unsigned long long)n.draw);
    if (incarnation.token != 0)
        return incarnation_is_of(incarnation, n.draw);
    if (own.size == 32 && memcmp(own.base, draw, CLUSTER_DIGITS) == 0)
        return true;
    return level >= LEVEL_RELEASE_0_6 && own.size > CLUSTER_MARK_DIGITS &&
           memcmp(own.base + own.size - CLUSTER_MARK_DIGITS, generation_get_mark(draw),
                  CLUSTER_MARK_DIGITS) == 0;
}

/* Would the state know the transaction, had there been a decision?  After a restore or recovery, only if the
 * id proves that it is younger.  In old logs, presumeAbort covers the other ids too, unless they are known to
 * be older (`is_older`). */
static bool is_remembered(struct store_txn *read, uint32_t level, struct assent_bytes xid,
                          struct incarnation incarnation, bool is_older)
{
    const bool needs_proof = level >= LEVEL_RELEASE_0_6 || (is_older && level >= LEVEL_FORGOTTEN);
    return (!names_lost(read) && !(needs_proof && restores_has_any(read))) ||
           is_of_generation(read, level, xid, incarnation);
}

static enum sm_fate parse_tx_decision(struct assent_bytes business_type, struct assent_bytes name)
{
    if (!bytes_equal(business_type, bytes_of("assent-tx")))
        return SM_FATE_OPEN;
    return bytes_equal(name, bytes_of("commit"))     ? SM_FATE_COMMIT
           : bytes_equal(name, bytes_of("rollback")) ? SM_FATE_ROLLBACK
                                                     : SM_FATE_OPEN;
}

enum sm_fate fate_of_tx_decision(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    return parse_tx_decision(t->business_type, txn_callback_load(store, xid).name);
}

/* `branch` empty: of the transaction as a whole. */
static enum sm_fate fate_of(struct store_txn *read, struct assent_bytes xid, struct assent_bytes branch,
                            const struct txn *t)
{
    const enum txn_status stands = txn_stands(t);
    const enum sm_fate logged = txn_get_kind(t)->storage->find_fate(read, xid, t);
    if (logged != SM_FATE_OPEN)
        return logged;
    if (t->outcome == TXN_OUTCOME_IN_DOUBT || t->status == TXN_STOPPED)
        return SM_FATE_OPERATOR;
    if (stands == TXN_ROLLED_BACK ||
        (stands == TXN_ROLLING_BACK && t->waits_for != TXN_WAIT_CHILDREN))
        return SM_FATE_ROLLBACK;
    if (stands != TXN_COMMITTING && !(stands == TXN_COMMITTED && nest_final(read, t)))
        return SM_FATE_OPEN;
    /* A restore may have lost the registration. */
    const bool registered = branch.size == 0 || t->restored || txn_has_branch(read, xid, t, branch);
    return registered ? SM_FATE_COMMIT : SM_FATE_ROLLBACK;
}

enum sm_fate sm_fate(struct sm *sm, struct assent_bytes xid, struct incarnation incarnation,
                     struct assent_bytes branch, const char **status)
{
    struct store_txn *read = sm_read(sm);
    struct txn t;
    *status = "";
    if (!txn_load(read, xid, &t) || !txn_has_incarnation(&t, incarnation))
        return is_remembered(read, sm_level(sm), xid, incarnation, true) ? SM_FATE_UNKNOWN : SM_FATE_LOST;
    *status = txn_status_name(t.status);
    const enum sm_fate fate = fate_of(read, xid, branch, &t);
    return fate == SM_FATE_OPERATOR || txn_ended(t.status) ? fate : SM_FATE_OPEN; /* the executor calls it */
}

const char *sm_fate_name(enum sm_fate fate)
{
    static const char *const names[] = {
        [SM_FATE_OPEN] = "WAIT",        [SM_FATE_COMMIT] = "COMMIT", [SM_FATE_ROLLBACK] = "ROLLBACK",
        [SM_FATE_UNKNOWN] = "ROLLBACK", [SM_FATE_LOST] = "OPERATOR", [SM_FATE_OPERATOR] = "OPERATOR"};
    return names[fate];
}

struct sm_horizon sm_find_horizon(struct sm *sm)
{
    struct store_txn *read = sm_read(sm);
    const int64_t oldest_us = txn_find_oldest_need_us(read), kept_us = retention_us(read);
    const int64_t now_us = sm_time_us(sm), age_us = oldest_us != 0 ? now_us - oldest_us : 0;
    const int64_t elapsed_us = age_us > kept_us ? age_us : kept_us;
    struct apply query;
    sm_begin_query(sm, &query);
    /* The rows have wall time, which goes on while all nodes are down. */
    const int64_t wall_us =
        sm_wall_us(sm) - wall_of(query.wall, elapsed_us < now_us ? now_us - elapsed_us : now_us);
    return (struct sm_horizon){wall_us > elapsed_us ? wall_us : elapsed_us, names_load(read).draw,
                               names_lost(read)};
}

/* Of an id that leaves its xid out, only the index tells the namespace. */
bool fate_owns_prepared(struct store_txn *store, uint32_t level, const struct prepared_branch *id)
{
    struct assent_bytes ns = {(const uint8_t *)id->ns, id->ns_size};
    uint8_t xid[STORED_XID_BYTES_MAX];
    struct move m;
    struct txn t;
    bool owns = id->tag != 0 && id->tag == resources_tag(store);
    if (id->xid_size == 0 && !txn_is_indexed(store, id->incarnation))
        return owns;
    if (id->xid_size == 0) {
        const struct assent_bytes stored = {xid, txn_find_prepared(store, id, xid)};
        if (txn_load(store, stored, &t) && t.presumed && level >= LEVEL_MOVED_DOUBTS)
            return owns; /* its record is in the default namespace, whichever it has belonged to */
        (void)scoped_name(stored, &ns);
    }
    (void)move_load(store, ns, 0, &m);
    for (uint32_t i = 0; i < m.former_count; i++)
        owns = owns || (id->tag != 0 && id->tag == (m.former[i].tag & ~MOVE_TAG_ARCHIVED));
    return owns && move_is_served(&m);
}

bool fate_is_archived_elsewhere(struct store_txn *store, const struct prepared_branch *id)
{
    struct move m;
    (void)move_load(store, (struct assent_bytes){(const uint8_t *)id->ns, id->ns_size}, 0, &m);
    for (uint32_t i = 0; i < m.former_count; i++)
        if (id->tag != 0 && m.former[i].tag == (id->tag | MOVE_TAG_ARCHIVED))
            return true;
    return false;
}

/* ---- resolve ---- */

/* Store a transaction without branches for an unknown xid, so that the xid cannot commit later. */
static void record_unknown(struct apply *a, struct assent_bytes xid, const struct prepared_branch *id,
                           struct txn *t)
{
    memset(t, 0, offsetof(struct txn, raw));
    t->status = TXN_ACTIVE;
    t->mode = TXN_MODE_XA;
    t->created_us = a->now_us;
    t->retry = retry_default;
    t->presumed = t->asked = true;
    t->incarnation = id->incarnation;
    const bool names_its_maker = id->incarnation.token != 0 || scoped_name(xid, NULL).size == 32;
    const bool is_older =
        (id->tag != 0 && names_its_maker) || arg_bool(a->command, TXN_RESOLVE_PREDATES_RESTORE, false);
    if (fate_is_archived_elsewhere(a->txn, id))
        doubt_raise_because(a, xid, t,
                            "in doubt: the archive of the namespace's former cluster may have the decision");
    else if (is_remembered(a->txn, a->level, xid, id->incarnation, is_older))
        txn_back(a, xid, t, bytes_of("presumed abort: a branch was prepared under an unknown xid"));
    else
        doubt_raise(a, xid, t);
}

/* The stored xid and the branch that a prepared id names; `id` holds the branch. */
static int parse_prepared_id(struct apply *a, struct prepared_branch *id, struct store_key *xid,
                             struct assent_bytes *branch)
{
    const struct assent_bytes ns = a->command->session.ns;
    if (!prepared_read(id, arg_bytes(a->command, TXN_RESOLVE_PREPARED_ID)))
        return refuse(a, ASSENT_INVALID, "preparedId: assent did not make this id");
    if (!fate_owns_prepared(a->txn, a->level, id))
        return refuse(a, ASSENT_INVALID, "preparedId: it belongs to another cluster");
    const struct assent_bytes own = {(const uint8_t *)id->xid, id->xid_size};
    if (!text_is_utf8(own) || text_has_below(own, ' '))
        return refuse(a, ASSENT_INVALID, "preparedId: it holds no valid xid");
    uint8_t stored[STORED_XID_BYTES_MAX];
    struct assent_bytes found = {stored, txn_find_prepared(a->txn, id, stored)};
    struct assent_bytes its_ns = {(const uint8_t *)id->ns, id->ns_size};
    if (id->xid_size == 0) /* only the transaction tells its namespace: anyone may ask about an unknown one */
        its_ns = ns;
    if (id->xid_size == 0 && txn_is_indexed(a->txn, id->incarnation))
        scoped_name(found, &its_ns);
    if (!bytes_equal(ns, its_ns))
        return refuse(a, ASSENT_INVALID, "preparedId: it belongs to another namespace");
    key_tail(xid, found);
    *branch = (struct assent_bytes){(const uint8_t *)id->branch, id->branch_size};
    return ASSENT_OK;
}

int txn_resolve(struct apply *a)
{
    const struct command *c = a->command;
    const bool by_id = arg_present(c, TXN_RESOLVE_PREPARED_ID);
    struct assent_bytes branch = arg_bytes(c, TXN_RESOLVE_BRANCH);
    struct prepared_branch id = {.incarnation = {0, 0}};
    struct store_key key;
    struct txn t;
    if (by_id == arg_present(c, TXN_RESOLVE_XID) || (by_id && branch.size > 0))
        return refuse(a, ASSENT_INVALID, "give either preparedId, or xid and optionally branch");
    key_init(&key);
    key_tail(&key, arg_bytes(c, TXN_RESOLVE_XID));
    int rv = by_id ? parse_prepared_id(a, &id, &key, &branch) : ASSENT_OK;
    if (rv != ASSENT_OK)
        return rv;
    const struct assent_bytes xid = key_bytes(&key);
    if (!txn_load(a->txn, xid, &t))
        record_unknown(a, xid, &id, &t);
    if (!txn_has_incarnation(&t, id.incarnation))
        return refuse(a, ASSENT_CONFLICT, "preparedId: another transaction has the xid that would record it");
    codec_map(a->out, 5);
    codec_pair_text(a->out, "xid", scoped_name(xid, NULL));
    codec_pair_text(a->out, "branch", branch);
    codec_pair_cstr(a->out, "decision", sm_fate_name(fate_of(a->txn, xid, branch, &t)));
    codec_pair_cstr(a->out, "status", txn_status_name(t.status));
    codec_pair_bool(a->out, "presumed", t.presumed && !t.restored);
    return ASSENT_OK;
}

/* ---- decisions of libassent-tx ---- */

static enum sm_fate wanted_tx_decision(const struct apply *a)
{
    return parse_tx_decision(arg_bytes(a->command, TXN_BEGIN_BUSINESS_TYPE),
                             arg_bytes(a->command, WORKFLOW_PREPARE_NAME));
}

bool fate_is_tx_decision(const struct apply *a)
{
    return wanted_tx_decision(a) != SM_FATE_OPEN;
}

/* Earlier releases of the library recover by asking for "rollback", and take EXISTS for the opposite
 * of what they asked for. */
int fate_check_tx_decision(struct apply *a, struct assent_bytes xid, const struct txn *there)
{
    const enum sm_fate wanted = wanted_tx_decision(a);
    if (a->level < LEVEL_IN_DOUBT || wanted == SM_FATE_OPEN || (there != NULL && !there->presumed))
        return ASSENT_OK;
    enum sm_fate fate = wanted;
    if (there != NULL)
        fate = fate_of(a->txn, xid, (struct assent_bytes){NULL, 0}, there);
    else if (wanted == SM_FATE_ROLLBACK &&
             !is_remembered(a->txn, a->level, xid, (struct incarnation){0, 0}, false))
        fate = SM_FATE_OPERATOR;
    if (fate == SM_FATE_OPERATOR)
        return refuse(a, ASSENT_TXN_IN_DOUBT, "the cluster was restored and may have lost the decision");
    return fate == wanted ? ASSENT_OK : txn_exists(a, xid, there);
}
