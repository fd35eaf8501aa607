/* assent-sim-restores: a backup at any point, further work and operators' actions, then a restore.
 * Afterwards every transaction whose participants contradict its status must have an outcome.
 * One that has stored its caller's query must end as that caller's row, before and after the restore.
 * The cluster must also keep its database, its outbox rows and the archive's outcomes, whatever its clock
 * shows.  Every fourth seed also runs processes (restore_process.c).
 *
 *     assent-sim-restores SEEDS          seeds 1 to SEEDS
 *     assent-sim-restores SEEDS LEVEL    under the rules of an earlier feature level
 *     assent-sim-restores -SEED [LEVEL]  one seed, with its commands
 *
 * A restore replaces the log, so consensus has no part in it: this program runs the state machine alone.
 *
 * Exit: 0 the invariants hold, 1 one does not, 2 bad arguments, 3 the seeds missed a kind of transaction. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "restore_database.h"
#include "restore_process.h"
#include "statemachine/archive.h"

#define EVENTS_MAX   150u
#define DRAIN_ROUNDS 40u

static constexpr int64_t SECOND_US = 1000000;
static constexpr int64_t OUTAGE_US = 30 * SECOND_US; /* from the loss to the restore */

enum { FEATURE_NESTED = KIND_NR, FEATURE_STEPS, FEATURE_NR };
static const char *const feature_names[FEATURE_NR] = {
    "TCC",     "XA",       "AT",      "executed", "delegated", "saga",      "acknowledged",
    "message", "workflow", "waiting", "of a row", "nested",    "with steps"};

enum fault {
    FAULT_SILENT,
    FAULT_OUTCOME,
    FAULT_PARKED,
    FAULT_DISOWNED,
    FAULT_TOKEN,
    FAULT_REFUSED,
    FAULT_REPLAYED,
    FAULT_CALLER,
    FAULT_NR
};
static const char *const fault_texts[FAULT_NR] = {
    [FAULT_SILENT] = "the participants contradict a transaction without an outcome",
    [FAULT_OUTCOME] = "an outcome of the archive is lost",
    [FAULT_PARKED] = "an outbox row is parked",
    [FAULT_DISOWNED] = "the cluster disowns its database",
    [FAULT_TOKEN] = "tokens decrease",
    [FAULT_REFUSED] = "a new xid is refused",
    [FAULT_REPLAYED] = "an xid of the lost cluster begins again",
    [FAULT_CALLER] = "a transaction with a query has not ended as its caller's row"};

struct totals {
    uint64_t ended, archived, unknowable;
    uint64_t flagged[FEATURE_NR], silent[FEATURE_NR]; /* contradictions with an outcome, and without */
    struct {
        uint64_t count, first_seed;
    } faults[FAULT_NR];
};

/* What the checks remember of one seed. */
struct run {
    uint64_t seed;
    unsigned level;
    struct totals *totals;
    char path[300]; /* of the backup */
    bool ended_in_backup[WORLD_TXNS_MAX];
    bool is_unknowable[WORLD_TXNS_MAX];    /* see record_loss() */
    bool archived_outcome[WORLD_TXNS_MAX]; /* the archive should have one */
    uint64_t lost_token;
    int64_t lost_wall_us, clock_error_us;
};

static void report_fault(struct run *run, enum fault fault)
{
    if (run->totals->faults[fault].count++ == 0)
        run->totals->faults[fault].first_seed = run->seed;
}

static int64_t read_clock_us(const struct restore_world *w)
{
    return w->h.now_us + w->h.apart_us;
}

/* The database is registered at any time, and the archive perhaps later. */
static void use_database(struct restore_world *w)
{
    if (w->database_tag == 0)
        database_register(w);
    else if (!w->has_archive && world_draw(w, 6) == 0)
        database_enable_archive(w);
    else if (world_draw(w, 3) == 0)
        database_relay_rows(w);
    else
        database_write_archive(w);
}

static void run_events(struct restore_world *w, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t choice = world_draw(w, 24);
        if (choice < 2 || w->txn_count == 0)
            world_begin_txn(w);
        else if (choice < 9)
            world_run_application(w, world_draw(w, w->txn_count));
        else if (choice < 11)
            world_run_operator(w, world_draw(w, w->txn_count));
        else if (choice < 14 && w->part_count > 0)
            world_acknowledge_step(w, world_draw(w, w->part_count));
        else if (choice < 20)
            (void)world_make_call(w);
        else
            use_database(w);
    }
}

static bool has_ended(struct restore_world *w)
{
    return world_has_text(w, "status", "COMMITTED") || world_has_text(w, "status", "ROLLED_BACK");
}

static void begin_incarnation(struct restore_world *w, unsigned level, unsigned incarnation)
{
    if (world_run_command(w, COMMAND_FEATURE_LEVEL,
                          "'level':%u,'draw':%u,'cluster':%u,'incarnation':%u,'wallUs':%" PRId64, level,
                          incarnation, incarnation, incarnation, read_clock_us(w)) != ASSENT_OK)
        abort();
}

/* What the lost cluster learns after a transaction's end can reach its successor only through the archive: an
 * outcome, or a payment, whose refund opens the saga again. */
static void record_loss(struct restore_world *w, struct run *run)
{
    const bool is_archived = database_is_archive_current(w);
    for (uint32_t txn = 0; txn < w->txn_count; txn++) {
        const struct app_txn *t = &w->txns[txn];
        if (!world_read_txn(w, txn) || !(run->ended_in_backup[txn] || t->archived.status[0] != 0))
            continue;
        const bool is_flagged = !world_has_text(w, "outcome", "");
        run->is_unknowable[txn] = has_ended(w) ? is_flagged && !is_archived : t->kind >= KIND_WAITING;
        run->archived_outcome[txn] = has_ended(w) && is_flagged && is_archived;
    }
    /* Half of the lost clusters have gone on for up to an hour without work. */
    sm_advance(&w->h, world_draw(w, 2) * (int64_t)world_draw(w, 3600) * 1000);
    (void)world_run_command(w, COMMAND_TICK, "%s", "");
    run->lost_token = sm_event_end(w->h.sm);
    run->lost_wall_us = read_clock_us(w);
}

/* Elapsed time continues from the backup.  The operator repeats the registrations that the backup lacks. */
static void restore_backup(struct restore_world *w, struct run *run)
{
    static const int64_t errors_s[] = {0, 0, 8 * 3600, -600, -8 * 3600};
    struct sm_archive archive;
    char err[256];
    if (sm_restore(w->h.sm, run->path, err, sizeof err) != ASSENT_OK)
        abort();
    run->clock_error_us = errors_s[world_draw(w, sizeof errors_s / sizeof errors_s[0])] * SECOND_US;
    w->h.now_us = sm_time_us(w->h.sm) + w->h.step_us;
    w->h.apart_us = run->lost_wall_us + OUTAGE_US + run->clock_error_us - w->h.now_us;
    begin_incarnation(w, run->level, 2);
    if (w->database_tag != 0)
        database_register(w);
    if (w->has_archive && !sm_archive_load(w->h.sm, &archive))
        database_enable_archive(w);
    (void)world_run_command(w, COMMAND_NAMESPACE_CONFIRM, "'all':true");
    if (sm_event_end(w->h.sm) <= run->lost_token)
        report_fault(run, FAULT_TOKEN);
}

/* Operators come only for what waits for them, so that they flag nothing by chance.  The archive is
 * read, and the clock corrected, at any time. */
static void finish_txns(struct restore_world *w, struct run *run)
{
    const uint32_t archive_round = world_draw(w, 3), clock_round = world_draw(w, DRAIN_ROUNDS);
    w->is_healed = true;
    for (uint32_t round = 0; round < DRAIN_ROUNDS; round++) {
        if (round == clock_round)
            w->h.apart_us -= run->clock_error_us;
        if (round == archive_round)
            run->totals->archived += database_read_archived_ends(w);
        if (round % 4 == archive_round)
            database_write_archive(w);
        database_relay_rows(w);
        for (uint32_t txn = 0; txn < w->txn_count; txn++) {
            if (!world_read_txn(w, txn) || has_ended(w))
                continue;
            if (world_has_text(w, "status", "SUSPENDED") || world_has_text(w, "outcome", "IN_DOUBT") ||
                round > DRAIN_ROUNDS / 2)
                world_run_operator(w, txn);
            world_run_application(w, txn);
        }
        for (uint32_t part = 0; part < w->part_count; part++)
            world_acknowledge_step(w, part);
        for (int calls = 0; calls < 6 && world_make_call(w); calls++)
            continue;
    }
}

/* A nested transaction that the cluster does not know is part of the nearest one that it does.  It may have
 * rolled back alone. */
static bool is_contradicted(const struct restore_world *w, const bool *is_known, uint32_t txn,
                            bool has_committed)
{
    for (const struct part *p = w->parts; p < w->parts + w->part_count; p++) {
        uint32_t owner = p->txn;
        while (!is_known[owner] && w->txns[owner].parent != NO_PARENT)
            owner = w->txns[owner].parent;
        const bool is_right = p->effects == (has_committed ? 1 : 0) || (owner != p->txn && p->effects == 0);
        if (owner == txn && (!is_right || p->is_reserved))
            return true;
    }
    return false;
}

static void count_contradiction(const struct restore_world *w, uint32_t txn, uint64_t *counts)
{
    bool has_steps = false;
    for (uint32_t i = 0; i < w->part_count; i++)
        has_steps = has_steps || (w->parts[i].txn == txn && w->parts[i].is_step);
    counts[w->txns[txn].kind]++;
    counts[FEATURE_NESTED] += w->txns[txn].parent != NO_PARENT;
    counts[FEATURE_STEPS] += has_steps;
}

/* The operators here never decide without the row, so not even an outcome excuses a difference. */
static void check_callers(struct restore_world *w, struct run *run)
{
    for (uint32_t txn = 0; txn < w->txn_count; txn++) {
        const struct app_txn *t = &w->txns[txn];
        if (t->announces && world_read_txn(w, txn) && has_ended(w) && !world_has_text(w, "queryUrl", "") &&
            world_has_text(w, "status", "COMMITTED") != (w->parts[t->caller].row == ROW_DONE))
            report_fault(run, FAULT_CALLER);
    }
}

static void check_invariant(struct restore_world *w, struct run *run)
{
    struct totals *totals = run->totals;
    bool is_known[WORLD_TXNS_MAX] = {false};
    for (uint32_t txn = 0; txn < w->txn_count; txn++)
        is_known[txn] = world_read_txn(w, txn);
    for (uint32_t txn = 0; txn < w->txn_count; txn++) {
        if (!world_read_txn(w, txn) || !has_ended(w))
            continue;
        totals->ended++;
        if (!is_contradicted(w, is_known, txn, world_has_text(w, "status", "COMMITTED")))
            continue;
        const bool is_silent = world_has_text(w, "outcome", "");
        if (is_silent && run->is_unknowable[txn]) {
            totals->unknowable++;
            continue;
        }
        count_contradiction(w, txn, is_silent ? totals->silent : totals->flagged);
        if (is_silent)
            report_fault(run, FAULT_SILENT);
        if (is_silent && w->is_traced)
            printf("the participants contradict t%u, which is %s\n", txn, sm_text(&w->h, "status"));
    }
}

/* The first step of a transaction whose xid was drawn at `wall_us`. */
static bool begin_on_demand(struct restore_world *w, int64_t wall_us)
{
    return world_run_command(w, COMMAND_TXN_STEP,
                             "'xid':'tx-%08" PRIx64 "%024d','branch':'b','step':'s','cancelUrl':'http://p/x',"
                             "'signingKey':'%032d'",
                             (uint64_t)(wall_us / SECOND_US), 0, 0) == ASSENT_OK;
}

static void check_surroundings(struct restore_world *w, struct run *run)
{
    if (!database_is_owned(w))
        report_fault(run, FAULT_DISOWNED);
    for (uint32_t txn = 0; txn < w->txn_count; txn++) {
        const bool is_known = world_read_txn(w, txn);
        if (w->txns[txn].row.state == OUTBOX_ROW_PARKED)
            report_fault(run, FAULT_PARKED);
        if (is_known && has_ended(w) && run->archived_outcome[txn] && world_has_text(w, "outcome", ""))
            report_fault(run, FAULT_OUTCOME);
    }
    if (!begin_on_demand(w, read_clock_us(w)))
        report_fault(run, FAULT_REFUSED);
    if (begin_on_demand(w, run->lost_wall_us))
        report_fault(run, FAULT_REPLAYED);
}

static void run_seed(uint64_t seed, unsigned level, bool is_traced, struct totals *totals)
{
    static struct restore_world w;
    struct run run = {.seed = seed, .level = level, .totals = totals};
    uint64_t size, digest;
    w = (struct restore_world){.random = seed * UINT64_C(0x9e3779b97f4a7c15), .is_traced = is_traced};
    sm_harness_open(&w.h);
    w.h.walled = true;
    (void)snprintf(run.path, sizeof run.path, "%s/backup", w.h.dir);
    begin_incarnation(&w, level, 1);
    run_events(&w, world_draw(&w, EVENTS_MAX));
    if (sm_dump(w.h.sm, sm_pin(w.h.sm), run.path, &size, &digest) != ASSENT_OK)
        abort();
    for (uint32_t txn = 0; txn < w.txn_count; txn++)
        run.ended_in_backup[txn] = world_read_txn(&w, txn) && has_ended(&w);
    if (is_traced)
        puts("the backup is taken");
    run_events(&w, world_draw(&w, EVENTS_MAX));
    check_callers(&w, &run);
    record_loss(&w, &run);
    restore_backup(&w, &run);
    finish_txns(&w, &run);
    check_invariant(&w, &run);
    check_callers(&w, &run);
    check_surroundings(&w, &run);
    sm_harness_close(&w.h);
}

static bool check_processes(long seeds)
{
    struct process_totals totals = {};
    for (long seed = seeds < 0 ? -seeds : 4; seed <= labs(seeds); seed += 4) {
        const char *fault = restore_run_processes((uint64_t)seed, seeds < 0, &totals);
        if (fault == NULL)
            fault = restore_run_subscription((uint64_t)seed, seeds < 0, &totals);
        if (fault != NULL) {
            printf("%s: first with seed %ld\n", fault, seed);
            return false;
        }
    }
    printf("%" PRIu64 " processes have ended, %" PRIu64 " of them contradicted and flagged\n", totals.ended,
           totals.flagged);
    return true;
}

int main(int argc, char **argv)
{
    struct totals totals = {.ended = 0};
    const long seeds = argc > 1 ? strtol(argv[1], NULL, 10) : 0;
    const unsigned long level = argc > 2 ? strtoul(argv[2], NULL, 10) : LEVEL_NEWEST;
    if (seeds == 0 || argc > 3 || level < LEVEL_RELEASE_0_6 || level > LEVEL_NEWEST) {
        (void)fputs("usage: assent-sim-restores SEEDS|-SEED [LEVEL]\n", stderr);
        return 2;
    }
    for (long seed = seeds < 0 ? -seeds : 1; seed <= labs(seeds); seed++)
        run_seed((uint64_t)seed, (unsigned)level, seeds < 0, &totals);
    printf("%" PRIu64 " transactions have ended; the archive had %" PRIu64
           " ends; the evidence against %" PRIu64 " was lost with the cluster\n%-14s%10s%10s\n",
           totals.ended, totals.archived, totals.unknowable, "contradicted", "flagged", "silent");
    bool is_covered = true;
    for (int i = 0; i < FEATURE_NR; i++) {
        printf("%-14s%10llu%10llu\n", feature_names[i], (unsigned long long)totals.flagged[i],
               (unsigned long long)totals.silent[i]);
        is_covered = is_covered && totals.flagged[i] > 0;
    }
    bool has_failed = level >= LEVEL_PROCESSES && !check_processes(seeds);
    for (int i = 0; i < FAULT_NR; i++) {
        if (totals.faults[i].count > 0)
            printf("%s: %" PRIu64 " times, first with seed %" PRIu64 "\n", fault_texts[i],
                   totals.faults[i].count, totals.faults[i].first_seed);
        has_failed = has_failed || totals.faults[i].count > 0;
    }
    return has_failed ? 1 : is_covered || seeds < 0 ? 0 : 3;
}
