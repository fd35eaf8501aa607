/* The cluster's draw, and tokens that grow beyond the life of one cluster. */
#include "statemachine/shared/names.h"

#include <sys/param.h>

#include "common/codec/commands/admin.h"
#include "statemachine/lineage.h"
#include "statemachine/shared/apply.h"
#include "statemachine/shared/sm.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/store/row.h"

#define NAMES_FORMAT 1
/* A shorter pause between two commands is not worth a write. */
#define PAUSE_US_MIN 100

static const char names_key[] = "names";
static const char lost_key[] = "lost";
static const char lineage_key[] = "lineage";

struct names names_load(struct store_txn *txn)
{
    struct names n = {0, 0, 0, 0};
    struct assent_bytes row;
    if (!store_get(txn, STORE_META, bytes_of(names_key), &row))
        return n;
    uint8_t format = row_take_u8(&row);
    assert(format == NAMES_FORMAT);
    n.draw = row_take_u64(&row);
    n.cluster = row_take_u64(&row);
    n.incarnation = row_take_u64(&row);
    n.ahead_us = row_take_u64(&row);
    return n;
}

uint64_t names_token(const struct names *n, uint64_t position, int64_t now_us)
{
    return n->draw == 0 ? position : (uint64_t)now_us + n->ahead_us;
}

bool names_lost(struct store_txn *txn)
{
    struct assent_bytes row;
    return store_get(txn, STORE_META, bytes_of(lost_key), &row);
}

void names_set_lost(struct store_txn *txn, bool lost)
{
    if (lost)
        store_put(txn, STORE_META, bytes_of(lost_key), bytes_of("1"));
    else
        store_del(txn, STORE_META, bytes_of(lost_key));
}

bool names_renewed(const struct names *n, const struct command *c)
{
    return arg_uint(c, FEATURE_LEVEL_DRAW, 0) != 0 &&
           (n->draw == 0 || n->cluster != arg_uint(c, FEATURE_LEVEL_CLUSTER, 0) ||
            n->incarnation != arg_uint(c, FEATURE_LEVEL_INCARNATION, 0));
}

static uint64_t load_identity(struct store_txn *txn, const struct names *n)
{
    struct assent_bytes row;
    return store_get(txn, STORE_META, bytes_of(lineage_key), &row) ? row_take_u64(&row) : n->draw;
}

static void keep_identity(struct apply *a)
{
    uint8_t buffer[8];
    struct row_writer w = {buffer, 0, sizeof(buffer)};
    row_put_u64(&w, load_identity(a->txn, &a->names));
    store_put(a->txn, STORE_META, bytes_of(lineage_key), row_written(&w));
}

struct sm_lineage sm_load_lineage(const struct sm *sm, uint64_t cluster_id, uint64_t incarnation)
{
    const struct names *n = &sm->names;
    if (n->draw == 0)
        return (struct sm_lineage){.status = sm->place.time_us == 0 ? SM_LINEAGE_PENDING : SM_LINEAGE_NONE};
    if (n->cluster != (cluster_id & INT64_MAX) || n->incarnation != incarnation)
        return (struct sm_lineage){.status = SM_LINEAGE_PENDING};
    if (sm->level < LEVEL_CLUSTER_IDENTITY)
        return (struct sm_lineage){.status = SM_LINEAGE_NONE};
    return (struct sm_lineage){SM_LINEAGE_KNOWN, load_identity(sm_read(sm), n), n->draw};
}

uint64_t names_load_identity(struct store_txn *txn)
{
    const struct names n = names_load(txn);
    return load_identity(txn, &n);
}

static void save_names(struct apply *a)
{
    const struct names *n = &a->names;
    uint8_t room[33];
    struct row_writer w = {room, 0, sizeof(room)};
    row_put_u8(&w, NAMES_FORMAT);
    row_put_u64(&w, n->draw);
    row_put_u64(&w, n->cluster);
    row_put_u64(&w, n->incarnation);
    row_put_u64(&w, n->ahead_us);
    store_put(a->txn, STORE_META, bytes_of(names_key), row_written(&w));
}

void names_raise_tokens(struct apply *a, uint64_t token)
{
    if (token <= (uint64_t)a->now_us + a->names.ahead_us)
        return;
    a->names.ahead_us = token - (uint64_t)a->now_us;
    save_names(a);
}

/* Tokens jump forward only until the restore is declared complete.  Afterwards, as in any other cluster, a
 * clock that is set ahead leaves them alone. */
void names_follow_clock(struct apply *a, int64_t previous_us)
{
    struct names *n = &a->names;
    if (a->level < LEVEL_RESTORE_CLOCKS || n->incarnation <= 1 || n->draw == 0)
        return;
    const int64_t lead_us = a->now_us + (int64_t)n->ahead_us - a->wall_us, pause_us = a->now_us - previous_us;
    if (lead_us < -WALL_BEHIND_US && names_lost(a->txn)) {
        names_raise_tokens(a, (uint64_t)a->wall_us);
    } else if (lead_us > WALL_SLACK_US && pause_us >= PAUSE_US_MIN && n->ahead_us > 0) {
        n->ahead_us -= MIN(n->ahead_us, (uint64_t)MIN(lead_us, pause_us / 2));
        save_names(a);
    }
}

/* The lost cluster's tokens have kept at most the lead over its clock that they had in the backup. */
void names_note_restore(struct apply *a, int64_t backup_us, const struct names *before)
{
    if (a->level < LEVEL_RESTORE_CLOCKS)
        return;
    const int64_t backup_wall_us = wall_of(a->wall, backup_us);
    const int64_t lead_us = backup_us + (int64_t)before->ahead_us - backup_wall_us;
    names_raise_tokens(a, (uint64_t)(MAX(a->wall_us, backup_wall_us) + MAX(lead_us, NAMES_LEAD_US)));
    a->sm->foreign_events.end = (uint64_t)a->now_us + a->names.ahead_us;
}

void names_take(struct apply *a)
{
    const struct command *c = a->command;
    struct names *n = &a->names;
    const uint64_t draw = arg_uint(c, FEATURE_LEVEL_DRAW, 0), wall_us = arg_uint(c, FEATURE_LEVEL_WALL_US, 0);
    const uint64_t cluster = arg_uint(c, FEATURE_LEVEL_CLUSTER, 0);
    const uint64_t incarnation = arg_uint(c, FEATURE_LEVEL_INCARNATION, 0);
    if (!names_renewed(n, c))
        return;
    /* above what any clock of the cluster said, and above tokens that were positions */
    const uint64_t floor = wall_us > a->position ? wall_us : a->position;
    if (floor > (uint64_t)a->now_us + n->ahead_us)
        n->ahead_us = floor - (uint64_t)a->now_us;
    if (n->draw != 0 && a->level >= 3) /* a cluster with names gets others */
        names_set_lost(a->txn, true);
    if (n->draw != 0 && a->level >= LEVEL_CLUSTER_IDENTITY)
        keep_identity(a);
    /* Before its first draw, a cluster has given out positions of its log, which stay valid. */
    a->sm->foreign_events =
        (struct sm_event_range){n->draw == 0 ? a->position : 0, (uint64_t)a->now_us + n->ahead_us};
    n->draw = draw;
    n->cluster = cluster;
    n->incarnation = incarnation;
    save_names(a);
}
