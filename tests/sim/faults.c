/* What goes wrong with nodes, disks, links and clocks, and how it is healed.
 *
 * One fault at most happens in a round, drawn whole from the round's own numbers, so that it
 * can be left out of a run; what follows from it later (the end of a pause, the steps of a
 * swizzle) is fixed at that moment. */
#include "faults.h"

#include <assert.h>
#include <stdio.h>

#include "common/mark.h"
#include "sim_store.h"

#define MS UINT64_C(1000)

static uint64_t pick(struct world *w, uint64_t n)
{
    return world_random(w, STREAM_FAULT, n);
}

/* Short ones are frequent: up to `max_us`, each magnitude as often as the next. */
static uint64_t some_while(struct world *w, uint64_t max_us)
{
    return pick(w, max_us >> pick(w, 10)) + 1;
}

/* A server that exists; every second time the leader, for most are followers. */
static uint32_t some_node(struct world *w)
{
    uint32_t leader = cluster_leader(w->cluster);
    uint32_t node = 1 + (uint32_t)pick(w, w->servers);
    return leader != 0 && pick(w, 2) == 0 ? leader : node;
}

static bool usable(const struct world *w, uint32_t node)
{
    return node <= w->servers && !w->nodes[node].gone;
}

/* ---- nodes ---- */

static void fault_crash(struct world *w)
{
    uint32_t node = some_node(w);
    if (pick(w, 4) == 0)
        cluster_stop(w->cluster, node);
    else
        cluster_crash(w->cluster, node);
}

static void fault_inner_crash(struct world *w)
{
    cluster_crash_inside(w->cluster, some_node(w), 1 + (uint32_t)pick(w, 12));
}

/* All, or just as many as a majority needs, at the same moment or each at its next effects. */
static void fault_power_cut(struct world *w)
{
    uint32_t first = 1 + (uint32_t)pick(w, w->servers);
    uint32_t n = pick(w, 2) == 0 ? w->servers : w->knobs.voters / 2 + 1;
    uint64_t inside = pick(w, 2);
    for (uint32_t i = 0; i < n; i++) {
        uint32_t node = 1 + (first + i) % w->servers;
        if (inside != 0)
            cluster_crash_inside(w->cluster, node, 1 + (uint32_t)pick(w, 8));
        else
            cluster_crash(w->cluster, node);
    }
}

static void power_cut_now(void *data, uint64_t arg)
{
    struct world *w = data;
    (void)arg;
    for (uint32_t i = 1; i <= w->servers && w->chaos; i++)
        cluster_crash(w->cluster, i);
}

void faults_installing(void *data, uint32_t node, uint64_t index)
{
    struct world *w = data;
    (void)index;
    if (!w->knobs.install_crashes || !w->chaos || !cluster_chance(w->cluster, 300))
        return;
    cluster_say(w->cluster, "FAULT everything dies while node %u installs", node);
    w->faults++;
    cluster_at(w->cluster, w->round * 7919 % (60 * MS), power_cut_now, w, 0);
}

static void on_resume(void *data, uint64_t node)
{
    struct world *w = data;
    if (!w->nodes[node].gone)
        cluster_pause(w->cluster, (uint32_t)node, false);
}

static void fault_pause(struct world *w)
{
    uint32_t node = some_node(w);
    cluster_pause(w->cluster, node, true);
    cluster_at(w->cluster, some_while(w, 60000 * MS), on_resume, w, node);
}

/* ---- clocks ---- */

static void on_clock_goes(void *data, uint64_t node)
{
    struct world *w = data;
    sim_clock_stands(&w->nodes[node], false);
}

static void step_all(struct world *w)
{
    int64_t us = (int64_t)some_while(w, 7200000 * MS) * (pick(w, 2) == 0 ? 1 : -1);
    for (uint32_t i = 1; i <= w->servers; i++)
        sim_clock_step(&w->nodes[i], us);
}

static void fault_clock(struct world *w)
{
    uint32_t node = some_node(w);
    struct sim_node *n = &w->nodes[node];
    switch (pick(w, 8)) {
    case 0: /* a quartz, or nonsense */
        sim_clock_drift(n,
                        pick(w, 4) == 0 ? (int64_t)pick(w, 400000) - 200000 : (int64_t)pick(w, 1000) - 500);
        break;
    case 1:
        sim_rate(n, pick(w, 4) == 0 ? (int32_t)pick(w, 200000) - 100000 : (int32_t)pick(w, 1000) - 500);
        break;
    case 2:
        sim_clock_stands(n, true);
        cluster_at(w->cluster, some_while(w, 10000 * MS), on_clock_goes, w, node);
        break;
    case 3:
        sim_clock_right(n);
        break;
    case 4: /* all are set at once, and by as much as anybody ever types */
        step_all(w);
        break;
    default: /* a step, forward or back */
        sim_clock_step(n, (int64_t)some_while(w, 60000 * MS) * (pick(w, 2) == 0 ? 1 : -1));
    }
}

/* ---- disks ---- */

static void fault_freeze(struct world *w)
{
    const uint32_t leader = cluster_leader(w->cluster);
    if (w->knobs.hangs && leader != 0 && pick(w, 2) == 0)
        cluster_stall_disk(w->cluster, leader, 2000 * MS + pick(w, 6000 * MS));
    else
        cluster_stall_disk(w->cluster, some_node(w), some_while(w, 10000 * MS));
}

static void fault_slow_disk(struct world *w)
{
    static const uint32_t times[] = {0, 0, 3, 10, 50};
    cluster_slow_disk(w->cluster, some_node(w), times[pick(w, 5)]);
}

static void fault_sync_error(struct world *w)
{
    cluster_fail_disk(w->cluster, some_node(w));
}

static void on_caught_up(void *data, uint64_t node)
{
    struct world *w = data;
    struct sim_node *n = &w->nodes[node];
    MARK_IF(APPLY_RESUMES, n->sm != NULL && sm_is_behind(n->sm) &&
                               cluster_status(w->cluster, n->id).commit_index > n->applied);
    sim_store_fall_behind(n->id, false);
}

/* Flushes or compactions do not keep up: on one node, or on all, which have the same load. */
static void fault_apply_pause(struct world *w)
{
    const uint32_t node = some_node(w);
    const bool all = pick(w, 4) == 0;
    for (uint32_t i = 1; i <= w->servers; i++) {
        if (!all && i != node)
            continue;
        sim_store_fall_behind(i, true);
        if (w->nodes[i].sm != NULL)
            sm_maintain(w->nodes[i].sm); /* the store notices */
        cluster_at(w->cluster, some_while(w, 20000 * MS), on_caught_up, w, i);
    }
}

/* ---- links ---- */

static void cut_both(struct world *w, uint32_t a, uint32_t b)
{
    cluster_cut(w->cluster, a, b, true);
    cluster_cut(w->cluster, b, a, true);
}

/* In two parts of any size; with `bridge` one node sees both. */
static void halves(struct world *w, uint32_t bridge)
{
    bool left[WORLD_NODES_MAX + 1] = {false};
    uint32_t size = 1 + (uint32_t)pick(w, w->servers - 1);
    while (size > 0) {
        uint32_t node = 1 + (uint32_t)pick(w, w->servers);
        size -= !left[node];
        left[node] = true;
    }
    for (uint32_t a = 1; a <= w->servers; a++)
        for (uint32_t b = a + 1; b <= w->servers; b++)
            if (left[a] != left[b] && a != bridge && b != bridge)
                cut_both(w, a, b);
}

/* Everybody sees a majority, no two the same. */
static void ring(struct world *w)
{
    uint32_t n = w->servers, sees = n / 4 > 0 ? n / 4 : 1;
    for (uint32_t a = 0; a < n; a++)
        for (uint32_t b = a + 1; b < n; b++)
            if (b - a > sees && n - (b - a) > sees)
                cut_both(w, a + 1, b + 1);
}

/* A node is heard and does not hear, or the other way round. */
static void deaf_or_dumb(struct world *w, uint32_t node, bool deaf)
{
    for (uint32_t i = 1; i <= w->servers; i++)
        cluster_cut(w->cluster, deaf ? i : node, deaf ? node : i, true);
}

static void fault_partition(struct world *w)
{
    uint32_t node = some_node(w), other = some_node(w);
    switch (pick(w, 10)) {
    case 0:
    case 1:
        cluster_isolate(w->cluster, node, true);
        break;
    case 2:
        cluster_cut(w->cluster, node, other, true);
        break;
    case 3:
        deaf_or_dumb(w, node, pick(w, 2) == 0);
        break;
    case 4:
        halves(w, 0);
        break;
    case 5:
        halves(w, node);
        break;
    case 6:
        ring(w);
        break;
    default:
        cluster_heal(w->cluster);
    }
}

static void on_swizzle(void *data, uint64_t arg)
{
    struct world *w = data;
    if (w->chaos)
        cluster_isolate(w->cluster, (uint32_t)arg >> 1, (arg & 1) != 0);
}

/* Some are cut off one by one and come back one by one in another order
 * (FoundationDB's swizzle-clog). */
static void fault_swizzle(struct world *w)
{
    uint64_t step_us = 10 * MS + pick(w, 500 * MS), at_us = 0;
    uint32_t size = 1 + (uint32_t)pick(w, w->servers), order[WORLD_NODES_MAX] = {0};
    for (uint32_t i = 0; i < w->servers; i++)
        order[i] = i + 1;
    for (uint64_t cut = 1;; cut = 0) {
        for (uint32_t i = 0; i < size; i++) {
            uint32_t j = i + (uint32_t)pick(w, (cut != 0 ? w->servers : size) - i), node = order[j];
            order[j] = order[i];
            order[i] = node;
            at_us += pick(w, 2 * step_us) + 1;
            cluster_at(w->cluster, at_us, on_swizzle, w, (uint64_t)node << 1 | cut);
        }
        if (cut == 0)
            return;
    }
}

static void fault_clog(struct world *w)
{
    uint32_t node = some_node(w), other = some_node(w);
    uint64_t us = some_while(w, 5000 * MS);
    bool all = pick(w, 3) == 0;
    for (uint32_t i = 1; i <= w->servers; i++)
        if (all || i == other)
            cluster_clog(w->cluster, node, i, us);
}

static void on_freed(void *data, uint64_t node)
{
    struct world *w = data;
    if (w->captive != node)
        return;
    w->captive = 0;
    if (w->chaos)
        cluster_isolate(w->cluster, (uint32_t)node, false);
}

/* A leader that is cut off keeps its clients: whatever it answers, it answers alone. */
static void fault_captive(struct world *w)
{
    uint32_t leader = cluster_leader(w->cluster);
    if (leader == 0 || w->captive != 0)
        return;
    w->captive = leader;
    cluster_isolate(w->cluster, leader, true);
    cluster_at(w->cluster, 50 * MS + pick(w, 3000 * MS), on_freed, w, leader);
}

/* ---- members ---- */

/* How many nodes of `conf` wait to be admitted, or could not help to admit others. */
static uint32_t count_rejoining(const struct world *w, const struct raft_configuration *conf)
{
    uint32_t n = 0;
    for (unsigned i = 0; i < conf->n && w->knobs.volumes; i++) {
        const enum raftlog_volume v = cluster_disk_volume(w->cluster, (uint32_t)conf->servers[i].id);
        /* One that catches up votes, provided that its log says that it is a member. */
        n += v != RAFTLOG_VOLUME_VALID && (v != RAFTLOG_VOLUME_CATCHING_UP || w->knobs.members);
    }
    return n;
}

static void fault_member(struct world *w)
{
    static const enum raftlog_change changes[] = {RAFTLOG_ADD,    RAFTLOG_PROMOTE, RAFTLOG_PROMOTE,
                                                  RAFTLOG_DEMOTE, RAFTLOG_REMOVE,  RAFTLOG_TRANSFER};
    uint32_t leader = cluster_leader(w->cluster), node = some_node(w);
    enum raftlog_change change = changes[pick(w, 6)];
    if (leader != 0 && usable(w, node) && w->replaced == 0 &&
        count_rejoining(w, core_configuration(cluster_core(w->cluster, leader))) == 0)
        (void)cluster_member(w->cluster, leader, change, node);
}

static const struct raft_server *server_of(const struct raft_configuration *conf, uint32_t id)
{
    for (unsigned i = 0; i < conf->n; i++)
        if (conf->servers[i].id == id)
            return &conf->servers[i];
    return NULL;
}

/* May this machine burn now, so that a majority of voters keeps its disks, whichever members
 * the next leader knows of? */
static bool expendable(struct world *w, uint32_t node)
{
    const struct raft_configuration *conf = cluster_members(w->cluster);
    uint32_t voters = 0;
    for (unsigned i = 0; conf != NULL && i < conf->n; i++)
        voters += conf->servers[i].role == RAFT_VOTER;
    return usable(w, node) && voters >= 3 && server_of(conf, node) != NULL;
}

/* A machine loses its disk; its operator puts another in its place, with an id of its own. */
static void fault_wipe(struct world *w)
{
    uint32_t node = 1 + (uint32_t)pick(w, w->servers);
    if (w->replaced != 0 || w->servers == w->knobs.nodes + w->knobs.spares || !expendable(w, node))
        return;
    cluster_crash(w->cluster, node);
    cluster_wipe_disk(w->cluster, node);
    w->nodes[node].gone = true;
    w->replaced = node;
    w->servers++;
    cluster_start(w->cluster, w->servers);
}

/* A node comes back on an empty volume with its usual options.  A majority must keep its data.  Half of the
 * time the leader dies too, so that the node's vote is wanted. */
static void fault_empty_volume(struct world *w)
{
    const struct raft_configuration *conf = cluster_members(w->cluster);
    uint32_t node = some_node(w), leader = cluster_leader(w->cluster), voters = 0;
    if (!expendable(w, node) || !cluster_up(w->cluster, node) || cluster_member_pending(w->cluster))
        return;
    for (unsigned i = 0; i < conf->n; i++)
        voters += conf->servers[i].role == RAFT_VOTER;
    if (2 * (count_rejoining(w, conf) + 1) >= voters)
        return;
    /* Together with initial members that are empty too, it would look like a new cluster. */
    for (uint32_t i = 1; i <= w->knobs.voters && w->knobs.members; i++)
        if (cluster_disk_volume(w->cluster, i) == RAFTLOG_VOLUME_NEW)
            return;
    cluster_say(w->cluster, "FAULT node %u gets an empty volume", node);
    cluster_crash(w->cluster, node);
    cluster_empty_disk(w->cluster, node);
    if (leader != 0 && pick(w, 2) == 0)
        cluster_crash(w->cluster, leader);
}

void faults_operate(struct world *w)
{
    uint32_t leader = cluster_leader(w->cluster), new = w->servers;
    if (w->replaced == 0 || leader == 0)
        return;
    struct raftlog_status s = cluster_status(w->cluster, leader);
    const struct raft_configuration *conf = core_configuration(cluster_core(w->cluster, leader));
    const struct raft_server *old = server_of(conf, w->replaced), *now = server_of(conf, new);
    if (s.configuration_index > s.commit_index)
        return; /* whoever leads next may not know of it */
    if (old != NULL)
        (void)cluster_member(w->cluster, leader, old->role == RAFT_VOTER ? RAFTLOG_DEMOTE : RAFTLOG_REMOVE,
                             w->replaced);
    else if (now == NULL)
        (void)cluster_member(w->cluster, leader, RAFTLOG_ADD, new);
    else if (now->role != RAFT_VOTER)
        (void)cluster_member(w->cluster, leader, RAFTLOG_PROMOTE, new);
    else
        w->replaced = 0;
}

/* ---- participants ---- */

static void fault_outage(struct world *w)
{
    uint32_t which = (uint32_t)pick(w, w->knobs.participants);
    participants_outage(w, which, !participants_away(w, which));
}

/* ---- refused connections ---- */

static uint64_t mix(uint64_t x)
{
    x = (x ^ (x >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ (x >> 27)) * UINT64_C(0x94d049bb133111eb);
    return x ^ (x >> 31);
}

/* The signal that a node's process has ended reaches most of the others, each at its own time. */
static void signal_refusals(struct world *w, uint32_t node)
{
    for (uint32_t i = 1; i <= w->servers; i++) {
        const uint64_t number = mix(w->knobs.seed ^ cluster_now_us(w->cluster) << 4 ^ i);
        if (i != node && number % 4 != 0)
            cluster_signal_refusal(w->cluster, i, node, number / 4 % (10 * MS));
    }
}

/* ---- rounds ---- */

void faults_round(struct world *w)
{
    const struct knobs *k = &w->knobs;
    const struct {
        bool on;
        void (*apply)(struct world *w);
        const char *what;
    } faults[] = {
        {k->crashes, fault_crash, "crash"},
        {k->inner_crashes, fault_inner_crash, "crash inside"},
        {k->power_cuts, fault_power_cut, "power cut"},
        {k->pauses, fault_pause, "pause"},
        {k->clocks, fault_clock, "clock"},
        {k->members, fault_member, "member"},
        {k->wipes || k->volumes, k->wipes ? fault_wipe : fault_empty_volume, "wipe"},
        {k->freezes, fault_freeze, "freeze"},
        {k->slow_disks, fault_slow_disk, "slow disk"},
        {k->sync_errors, fault_sync_error, "sync error"},
        {k->partitions, fault_partition, "partition"},
        {k->partitions, fault_partition, "partition"},
        {k->swizzles, fault_swizzle, "swizzle"},
        {k->clogs, fault_clog, "clog"},
        {k->captive, fault_captive, "captive leader"},
        {k->outages, fault_outage, "outage"},
    };
    uint32_t i = (uint32_t)pick(w, sizeof faults / sizeof faults[0]);
    if (faults[i].on && world_fault(w, faults[i].what))
        faults[i].apply(w);
    else if (!faults[i].on && k->refusals && i % 4 == 0 && world_fault(w, "false refusals"))
        signal_refusals(w, cluster_leader(w->cluster));
    else if (!faults[i].on && k->apply_pauses && i % 2 == 1 && world_fault(w, "apply pause"))
        fault_apply_pause(w);
}

/* ---- starting again ---- */

static void on_restart(void *data, uint64_t boot)
{
    struct sim_node *n = data;
    if (boot == n->boot && !n->gone && !n->world->over && !cluster_up(n->world->cluster, n->id))
        cluster_start(n->world->cluster, n->id);
}

/* Whoever watches over the process starts it again: at once, or when the others have gone
 * far ahead. */
void faults_died(struct sim_node *n)
{
    uint64_t number = mix(n->world->knobs.seed * 64 + n->id + ((uint64_t)n->boot << 40));
    uint64_t after_us = number % 2 == 0 ? number / 2 % (200 * MS) : number / 2 % (10000 * MS);
    cluster_at(n->world->cluster, 1000 + after_us, on_restart, n, n->boot);
    if (n->world->knobs.refusals)
        signal_refusals(n->world, n->id);
}

/* ---- healing ---- */

/* Just a majority is to live on; what becomes of each of the others is chance. */
static void choose_core(struct world *w)
{
    uint32_t rest = w->servers - (w->servers / 2 + 1);
    while (rest > 0) {
        uint32_t node = 1 + (uint32_t)pick(w, w->servers);
        struct sim_node *n = &w->nodes[node];
        if (n->gone)
            continue;
        rest--;
        n->gone = true;
        switch (pick(w, 4)) {
        case 0:
            cluster_crash(w->cluster, node);
            break;
        case 1:
            cluster_pause(w->cluster, node, true);
            break;
        case 2:
            cluster_freeze_disk(w->cluster, node, true);
            break;
        default:
            break; /* cut off only */
        }
    }
}

static void heal_node(struct world *w, uint32_t node, bool resume)
{
    struct sim_node *n = &w->nodes[node];
    sim_clock_right(n);
    sim_rate(n, 0);
    sim_store_fall_behind(node, false);
    cluster_slow_disk(w->cluster, node, 0);
    cluster_freeze_disk(w->cluster, node, false);
    cluster_crash_inside(w->cluster, node, 0);
    if (resume)
        cluster_pause(w->cluster, node, false);
    if (!cluster_up(w->cluster, node))
        cluster_start(w->cluster, node);
    if (w->knobs.damaged_snapshots)
        cluster_damage_snapshot(w->cluster, node, pick(w, 2) == 0);
}

void faults_heal(struct world *w)
{
    bool resume = pick(w, 2) == 0; /* else each pause goes on for its time */
    w->chaos = false;
    w->captive = 0;
    cluster_chaos(w->cluster, false);
    cluster_heal(w->cluster);
    for (uint32_t i = 0; i < WORLD_PARTICIPANTS_MAX; i++)
        participants_outage(w, i, false);
    if (w->knobs.core_only)
        choose_core(w);
    for (uint32_t i = 1; i <= w->servers; i++)
        if (!w->nodes[i].gone)
            heal_node(w, i, resume);
        else
            cluster_isolate(w->cluster, i, true);
}

bool faults_healed(struct world *w)
{
    uint32_t leader = cluster_leader(w->cluster);
    if (leader == 0 || w->nodes[leader].gone || w->replaced != 0)
        return false;
    uint64_t term = cluster_status(w->cluster, leader).term;
    for (uint32_t i = 1; i <= w->servers; i++)
        if (!w->nodes[i].gone && (cluster_paused(w->cluster, i) || cluster_status(w->cluster, i).term > term))
            return false; /* a leader that slept may not know yet that it is none */
    uint64_t last = cluster_status(w->cluster, leader).last_index;
    const struct raft_configuration *conf = core_configuration(cluster_core(w->cluster, leader));
    for (unsigned i = 0; i < conf->n; i++) {
        uint32_t id = (uint32_t)conf->servers[i].id;
        if (!w->nodes[id].gone && cluster_status(w->cluster, id).applied_index < last)
            return false;
    }
    return true;
}

/* ---- a disk that hangs in a healthy cluster ---- */

#define RESUME_MS 5000

/* Do the leader's followers make a majority? */
static bool is_replaceable(struct world *w, uint32_t leader)
{
    const struct raft_configuration *conf = core_configuration(cluster_core(w->cluster, leader));
    uint32_t voters = 0, others = 0;
    for (unsigned i = 0; i < conf->n; i++) {
        const uint32_t id = (uint32_t)conf->servers[i].id;
        voters += conf->servers[i].role == RAFT_VOTER;
        others += conf->servers[i].role == RAFT_VOTER && id != leader && !w->nodes[id].gone;
    }
    return 2 * others > voters;
}

static bool leader_has_applied(struct cluster *c, void *index)
{
    const uint32_t leader = cluster_leader(c);
    return leader != 0 && cluster_status(c, leader).applied_index >= *(const uint64_t *)index;
}

static void ignore_result(void *data, int status, struct assent_bytes result)
{
    (void)data, (void)status, (void)result;
}

const char *faults_hang_leader(struct world *w)
{
    static const struct command_session none = {.kind = SESSION_NONE};
    struct cluster *c = w->cluster;
    struct codec_writer tick;
    const uint32_t leader = cluster_leader(c);
    if (!w->knobs.hangs || !is_replaceable(w, leader))
        return NULL;
    uint64_t index = cluster_status(c, leader).last_index + 1;
    const uint64_t errors = cluster_faults(c).disk_errors;
    cluster_say(c, "FAULT the disk of leader %u hangs", leader);
    cluster_freeze_disk(c, leader, true);
    codec_writer_init(&tick);
    command_begin(&tick, COMMAND_TICK, &none, 0);
    const int status = sim_propose(&w->nodes[leader], codec_written(&tick), ignore_result, NULL);
    codec_writer_close(&tick);
    const bool resumed = status != ASSENT_OK || cluster_run_until(c, leader_has_applied, &index, RESUME_MS);
    /* A leader that was handing over may have refused the entry; an earlier fault may have struck only now. */
    const bool excused = (cluster_up(c, leader) && cluster_status(c, leader).last_index < index) ||
                         cluster_faults(c).disk_errors != errors;
    cluster_freeze_disk(c, leader, false);
    return resumed || excused ? NULL : "no write completes for 5 s while only the leader's disk hangs";
}
