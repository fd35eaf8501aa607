/* The state of a namespace that moves between clusters, or has moved.  Private to statemachine/.
 *
 * A move is a two-phase commit.  `assentctl namespace move` drives it, and the two clusters store all of its
 * state.  The target's `open` is the decision.
 *
 *   source   SERVED --leave--> LEAVING --close--> CLOSED --seal--> SEALED --retire--> MOVED
 *               ^                 |  ^---reopen----' |                |
 *               '------stay-------'------------------'----------------'  once the target has discarded
 *
 *   target   unused, or MOVED --arrive--> ARRIVING --open--> SERVED
 *                                             '----discard-> MOVED
 *
 *   LEAVING   the source serves, and logs which transactions end.  The target imports pages
 *   CLOSED    the source refuses new transactions.  After its deadline it is LEAVING again
 *   SEALED    nothing is unfinished but processes (transactions/process/move.h), and the source refuses
 *             everything, so the rest can be copied
 *
 * The two never both serve: `open` needs the last page, which only a SEALED source exports, and a SEALED
 * source serves again only after `discard`, which excludes `open`.
 *
 * A backup cannot know of a later move.  Two forced steps repair a restored cluster:
 *
 *   retire    it had the namespace at the backup, and now names the cluster that has it
 *   seal      from MOVED: the former source sends the namespace to a restored target once more
 *
 * A restore leaves time for that.  Until an operator confirms a namespace, its clients are refused, its
 * participants are not called, and the backup's identities have no role in it.  That includes the namespaces
 * that the backup lacks.
 *
 *   META   "move_hold"                   -> nothing, while that lasts
 *   META   "move_hold/" ns               -> nothing: it is confirmed
 *   META   "move_hold+" identity         -> nothing: it was added since the restore
 *   META   "move_work/" ns               -> the Raft cluster id, and when that cluster first accepted work
 *   META   "move/" ns                    -> struct move; absent: it has never moved
 *   META   "move_cursor/" ns             -> where the import continues (move/page.h)
 *   META   "move_margin/" ns             -> what its own counters skip, because a target was lost
 *   META   "move_sequence/" name         -> id of the move, ns.  A shared one; it works where ns is served
 *   AUDIT  CHANGE ns 0 time xid          -> nothing: the transaction has ended or changed since `leave`
 *   AUDIT  ELSEWHERE ns 0 table name     -> the cluster in which this sequence or clock has stayed
 *   AUDIT  FRAGMENTS ns 0                -> the beginning of a row that takes several pages */
#ifndef STATEMACHINE_MOVE_STATE_H
#define STATEMACHINE_MOVE_STATE_H

#include "common/codec/commands/move.h"
#include "statemachine/shared/apply.h"

#define MOVE_SEQUENCE_PREFIX "move_sequence/"
#define MOVE_CURSOR_PREFIX   "move_cursor/"
#define MOVE_HOLD_KEY        "move_hold"
#define MOVE_FORMER_MAX      16u
/* Beside a former cluster's tag: that cluster has an archive, which may know what the state has forgotten. */
#define MOVE_TAG_ARCHIVED (UINT64_C(1) << 63)

/* First bytes of keys in STORE_AUDIT, beside those of audit.c and archive_queue.h. */
enum move_key_kind { MOVE_KEY_CHANGE = 18, MOVE_KEY_ELSEWHERE = 19, MOVE_KEY_FRAGMENTS = 20 };

/* In the order of WORDS_MOVE_STATUS.  Numbers are stored and never reused. */
enum move_status { MOVE_SERVED, MOVE_LEAVING, MOVE_CLOSED, MOVE_SEALED, MOVE_MOVED, MOVE_ARRIVING };

struct move {
    enum move_status status;
    int64_t deadline_us; /* of CLOSED */
    int64_t began_us;
    uint64_t id;         /* the source's token at `leave`, so later moves have larger ones */
    uint64_t origin;     /* the id of its first move, which tells it from other namespaces of that name */
    uint64_t peer;       /* the identity of the other cluster */
    uint64_t arrival_id; /* of the last move that was opened here */
    uint64_t token;      /* the largest that the source has issued */
    bool follow;         /* clients may switch to the endpoints by themselves */
    bool complete;       /* the last page has been imported; of MOVED: it has left from SEALED */
    bool has_leftovers;  /* `clean` has rows to remove */
    uint32_t former_count;
    struct {
        uint64_t identity, tag; /* the latter is that of its prepared ids, or 0 */
    } former[MOVE_FORMER_MAX];  /* the other clusters that have served it, the latest first */
    char endpoints[MOVE_ENDPOINTS_BYTES_MAX + 1], native_endpoints[MOVE_ENDPOINTS_BYTES_MAX + 1];
};

/* False: it has never moved, and `m` is zero.  `now_us` decides only between CLOSED and LEAVING. */
bool move_load(struct store_txn *store, struct assent_bytes ns, int64_t now_us, struct move *m);
void move_save(struct apply *a, struct assent_bytes ns, const struct move *m);
/* Has any namespace one of these stored statuses, a bit each?  struct sm caches whether there is any move at
 * all, so that other clusters pay nothing. */
bool move_has_any(struct store_txn *store, uint32_t statuses);

static inline bool move_is_served(const struct move *m)
{
    return m->status <= MOVE_CLOSED;
}
bool move_serves_namespace(struct store_txn *store, struct assent_bytes ns);

bool move_has_hold(struct store_txn *store);
/* Is the namespace still closed after a restore? */
bool move_is_held(struct store_txn *store, struct assent_bytes ns);

/* For txn_save(), when the transaction has ended or is resting. */
void move_log_change(struct apply *a, struct assent_bytes xid);

/* Write the prefix that all keys of a kind and namespace have. */
struct assent_bytes move_make_prefix(struct store_key *k, enum move_key_kind kind, struct assent_bytes ns);
struct assent_bytes move_make_meta_key(struct store_key *k, const char *prefix, struct assent_bytes name);
struct assent_bytes move_make_elsewhere_key(struct store_key *k, struct assent_bytes ns,
                                            enum store_table table, struct assent_bytes name);
/* The namespace with which a sequence moves.  False: it has none. */
bool move_find_sequence_owner(struct store_txn *store, struct assent_bytes name, struct store_key *ns);

#endif /* STATEMACHINE_MOVE_STATE_H */
