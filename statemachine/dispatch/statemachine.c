/* The state machine: one store transaction per batch of commands, and the tables that name every function.
 *
 * Order within a command: its time is fixed, timers due by then fire, its session is asked, its function
 * runs, its reply is stored.  Nothing here depends on how commands are gathered into batches: replicas cut
 * them differently and must still agree on every byte. */
#include "statemachine/shared/archive_lookup.h"
#include "statemachine/statemachine.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/commands/all.h"
#include "statemachine/admin/hooks.h"
#include "statemachine/admin/quota_check.h"
#include "statemachine/clocks/advance.h"
#include "statemachine/clocks/scope.h"
#include "statemachine/move/gate.h"
#include "statemachine/move/restored.h"
#include "statemachine/repeat.h"
#include "statemachine/samples.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/apply_clocks.h"
#include "statemachine/shared/apply_transactions.h"
#include "statemachine/shared/restores.h"
#include "statemachine/shared/session.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"

#define MAP_BYTES_DEFAULT (UINT64_C(1) << 40)

int tick(struct apply *a)
{
    (void)a;
    return ASSENT_OK;
}

#define APPLY_FUNCTION(type, number, name, ...) [type] = (name),
#define QUERY_FUNCTION(type, number, name, ...) [type] = query_##name,
static const apply_fn commands[COMMAND_NR] = {ALL_COMMANDS(APPLY_FUNCTION)};
static const query_fn queries[QUERY_NR] = {ALL_QUERIES(QUERY_FUNCTION)};

static const timer_fn timer_functions[TIMER_KIND_NR] = {
    [TIMER_SESSION] = session_expire,  [TIMER_REPLY] = reply_expire,
    [TIMER_NODE] = node_timer,         [TIMER_TXN] = txn_timer,
    [TIMER_RETENTION] = txn_retention, [TIMER_ACKNOWLEDGE] = acknowledge_timer,
    [TIMER_FREEZE] = freeze_timer,     [TIMER_AUDIT] = audit_expire,
    [TIMER_RELEASE] = release_timer,   [TIMER_ARCHIVE] = archive_release_entries,
    [TIMER_USAGE] = usage_count_rows,  [TIMER_SHORTEN] = retention_shorten,
    [TIMER_DELAY] = delay_timer,       [TIMER_DISCARDS] = discards_expire,
    [TIMER_DATES] = process_meet_date, [TIMER_PROCESS] = process_take_timer,
    [TIMER_RESUME] = process_resume_some,
};

static void run_timer(struct apply *a, enum timer_kind kind, struct assent_bytes id)
{
    assert(kind < TIMER_KIND_NR && timer_functions[kind] != NULL);
    codec_writer_reset(a->out);
    timer_functions[kind](a, id);
    nest_settle(a);
}

static_assert(COMMAND_NR <= 128, "sm_metrics counts 128 types");

void sm_on_event(struct sm *sm, void (*callback)(void *data, const struct sm_event *event), void *data)
{
    sm->on_event = callback;
    sm->on_event_data = data;
}

void sm_on_lock_wait_end(struct sm *sm, void (*callback)(void *data, struct assent_bytes xid), void *data)
{
    sm->on_lock_wait_end = callback;
    sm->on_lock_wait_end_data = data;
}

/* ---- open, close, the place in the log */

/* The state is that of every index after the newest sample, up to `index`. */
static void take_samples(struct sm *sm, struct store_txn *txn, uint64_t index)
{
    const uint64_t sampled = sm->samples[0].index, digest = store_digest(txn) + store_hash_content(txn);
    for (int k = 0; k < SM_SAMPLES && (index >> k << k) > sampled; k++)
        sm->samples[k] = (struct sm_sample){index >> k << k, digest};
}

const struct sm_sample *sm_read_samples(const struct sm *sm)
{
    return sm->samples;
}

/* After open and restore: everything kept in memory comes from the store. */
static void load(struct sm *sm)
{
    struct store_txn *read = sm_read(sm);
    sm->place = store_place(read);
    sm->partial = false;
    sm->digest = store_digest(read);
    memset(sm->samples, 0, sizeof sm->samples);
    sm->samples[0].index = sm->place.index > 0 ? sm->place.index - 1 : 0;
    take_samples(sm, read, sm->place.index);
    session_book_load(sm->sessions, &sm->place);
    sm->polls = hooks_polling_load(read);
    sm->level = feature_level_load(read);
    sm->names = names_load(read);
    sm->marking = doubt_is_marking(read);
    sm->has_moves = move_has_any(read, UINT32_MAX);
    sm->has_hold = move_has_hold(read);
    sm->has_quotas = quota_has_any(read);
    wall_load(&sm->wall, read);
    usage_load(&sm->usage, read);
    timers_forget(&sm->timers);
    timers_look(&sm->timers, sm, read);
}

/* False: the state belongs to a cluster that works at a level this program does not know. */
static bool level_known(const struct sm *sm, char *err, size_t err_size)
{
    if (sm->level >= LEVEL_OLDEST && sm->level <= LEVEL_NEWEST)
        return true;
    snprintf(err, err_size,
             "the cluster works at feature level %u and this version supports %d to %d: install the version "
             "that the other nodes run",
             sm->level, LEVEL_OLDEST, LEVEL_NEWEST);
    return false;
}

void sm_on_broken(void (*callback)(void *data, const char *sentence), void *data)
{
    store_on_broken(callback, data);
}

int sm_open(struct sm **out, const struct sm_config *config, char *err, size_t err_size)
{
    struct sm *sm = calloc(1, sizeof *sm);
    struct nest_queue *nest = calloc(1, sizeof *nest);
    *out = NULL;
    if (sm == NULL || nest == NULL) {
        free(nest);
        free(sm);
        snprintf(err, err_size, "out of memory");
        return ASSENT_NOMEM;
    }
    const struct store_config store = {
        config->dir, config->map_bytes != 0 ? config->map_bytes : MAP_BYTES_DEFAULT, config->memory_bytes};
    int code = store_open(&sm->store, &store, err, err_size);
    if (code != ASSENT_OK) {
        free(nest);
        free(sm);
        return code;
    }
    sm->nest = nest;
    sm->cluster_tag = config->cluster_tag;
    sm->sessions = session_book_open();
    codec_arena_init(&sm->arena);
    codec_arena_init(&sm->query_arena);
    codec_writer_init(&sm->results);
    codec_writer_init(&sm->scratch);
    codec_writer_init(&sm->answer);
    load(sm);
    if (!level_known(sm, err, err_size)) {
        sm_close(sm, false);
        return ASSENT_UNSUPPORTED;
    }
    *out = sm;
    return ASSENT_OK;
}

const char *sm_rebuild_reason(const struct sm *sm, bool *damaged)
{
    static const char *const reasons[] = {
        [STORE_FOUND_NOTHING] = NULL,
        [STORE_FOUND_WHOLE] = NULL,
        [STORE_FOUND_UNCLOSED] =
            "this node was not stopped cleanly, and not all of its state reached the disk",
        [STORE_FOUND_OLDER] = "another version of assent wrote the kept state",
        [STORE_FOUND_DAMAGED] = "the kept state does not match its checksum: the disk changed it",
    };
    const enum store_found found = store_found(sm->store);
    *damaged = found == STORE_FOUND_DAMAGED;
    return reasons[found];
}

void sm_set_cluster_tag(struct sm *sm, uint64_t cluster_tag)
{
    assert(cluster_tag != 0 && (sm->cluster_tag == 0 || sm->cluster_tag == cluster_tag));
    sm->cluster_tag = cluster_tag;
}

void sm_close(struct sm *sm, bool clean)
{
    if (sm == NULL)
        return;
    store_close(sm->store, clean);
    session_book_close(sm->sessions);
    usage_close(&sm->usage);
    codec_arena_close(&sm->arena);
    codec_arena_close(&sm->query_arena);
    codec_writer_close(&sm->results);
    codec_writer_close(&sm->scratch);
    codec_writer_close(&sm->answer);
    nest_queue_close(sm->nest);
    free(sm->nest);
    free(sm);
}

static const struct assent_bytes outages_rest = {(const uint8_t *)"outages_rest", 12};

bool sm_counts_outages(const struct sm *sm)
{
    struct assent_bytes row;
    return !store_get(sm_read(sm), STORE_META, outages_rest, &row);
}

/* ---- applying */

/* A committed command nobody can read: another replica may have read it, so going on would break agreement.
 */
static void undecodable(const struct sm_command *c, const char *why) __attribute__((noreturn));

static void undecodable(const struct sm_command *c, const char *why)
{
    char sentence[384];
    snprintf(
        sentence, sizeof sentence,
        "command %u of log entry %llu cannot be applied: %s; if other nodes run a newer version, install "
        "it here too",
        c->slot, (unsigned long long)c->index, why);
    store_give_up(sentence);
}

/* What refuses a command until a move ends or an operator acts. */
static int check_holds(struct apply *a)
{
    int code = move_check_command(a);
    if (code == ASSENT_OK)
        code = scope_check_command(a);
    return code == ASSENT_OK ? advance_check_hold(a) : code;
}

/* Run the command's function and append its result [code, data, detail] to `out`. */
static int execute(struct apply *a)
{
    size_t start = codec_written(a->out).size;
    codec_list(a->out, 3);
    codec_uint(a->out, ASSENT_OK);
    size_t data = codec_written(a->out).size;
    int code = check_holds(a);
    const bool is_new_work = code == ASSENT_OK && move_is_work_after_restore(a);
    if (code == ASSENT_OK)
        code = quota_run_command(a, commands[a->command->type]);
    if (code == ASSENT_OK && is_new_work)
        move_record_work(a);
    nest_settle(a);
    if (code == ASSENT_OK) {
        if (codec_written(a->out).size == data)
            codec_nil(a->out);
        codec_nil(a->out);
    } else {
        codec_truncate(a->out, start);
        result_refusal(a->out, code, a->detail);
    }
    return code;
}

/* Execute a command with a session: once, and from then on answer the stored reply. */
static int execute_once(struct sm *sm, struct apply *a)
{
    struct assent_bytes reply;
    size_t start = codec_written(a->out).size;
    int code = ASSENT_OK;
    switch (session_check(a, &reply, &code)) {
    case SESSION_REPEAT:
        sm->metrics.replies_repeated++;
        codec_raw(a->out, reply);
        return ASSENT_OK;
    case SESSION_REFUSE:
        result_refusal(a->out, code, a->detail);
        return code;
    case SESSION_EXECUTE:
        break;
    }
    const uint64_t digest = store_digest(a->txn);
    code = execute(a);
    /* The same key must work once the quota allows it, and keys of requests without any effect must not fill
     * the state beyond the quota. */
    if (a->command->session.kind == SESSION_KEY &&
        (code == ASSENT_QUOTA_EXCEEDED || (store_digest(a->txn) == digest && quota_is_storage_full(a))))
        return code;
    if (a->command->session.kind == SESSION_KEY && code != ASSENT_OK && a->level >= LEVEL_HOLDS_NOT_STORED &&
        check_holds(a) != ASSENT_OK) /* likewise once the hold has ended */
        return code;
    if (code == ASSENT_BUSY && a->command->type == COMMAND_BUSINESS_EXECUTE &&
        a->level >= LEVEL_BUSINESS_DATA)
        return code; /* the leader checks its data again and repeats it */
    reply = codec_written(a->out);
    session_store(a, (struct assent_bytes){reply.base + start, reply.size - start});
    return code;
}

#define IS_LISTED(type, ...) [type] = true,

/* Could it change a transaction that a restore has not marked yet?  TXN_RESOLVE changes none that exists, and
 * the orphan scan relies on its record. */
static bool waits_for_marking(uint32_t type)
{
    static const bool of_transactions[COMMAND_NR] = {TRANSACTION_COMMANDS(IS_LISTED)};
    return of_transactions[type] && type != COMMAND_TXN_RESOLVE;
}

static void apply_one(struct sm *sm, struct store_txn *txn, struct sm_command *c)
{
    struct command command;
    char why[128] = "";
    struct assent_bytes bytes = c->command;
    const uint64_t original = repeat_take_prefix(&bytes);
    if (command_decode_committed(&sm->arena, bytes, &command, why, sizeof why) != ASSENT_OK)
        undecodable(c, why);
    assert(c->slot < ASSENT_ENTRY_COMMANDS_MAX);
    if (sm->place.time_us == 0 && command.type == COMMAND_FEATURE_LEVEL)
        store_put(txn, STORE_META, outages_rest, (struct assent_bytes){(const uint8_t *)"1", 1});
    int64_t time_us = c->time_us > sm->place.time_us ? c->time_us : sm->place.time_us + 1;
    struct apply a;
    a.txn = txn;
    a.command = NULL;
    a.position = assent_position(c->index, c->slot);
    a.now_us = time_us;
    const int64_t expected_wall_us = wall_of(&sm->wall, time_us);
    if (c->wall_us != 0)
        wall_note(&sm->wall, txn, time_us, c->wall_us);
    a.wall_us = c->wall_us != 0 ? c->wall_us : wall_of(&sm->wall, time_us);
    a.wall = &sm->wall;
    a.cluster_tag = sm->cluster_tag;
    a.level = sm->level;
    a.names = sm->names;
    names_follow_clock(&a, sm->place.time_us);
    a.token = names_token(&a.names, a.position, time_us);
    a.out = &sm->scratch;
    a.heard = c->awaited || command.session.kind != SESSION_NONE;
    a.detail[0] = '\0';
    a.sessions = sm->sessions;
    a.sm = sm;
    a.events = 0;
    a.nest = sm->nest;
    a.audits = 0;
    a.catalogue = false;
    a.original = original;
    const int64_t previous_us = sm->place.time_us;
    const bool restores = feature_level_restores(&sm->names, &command);
    sm->place.time_us = time_us;
    usage_begin(&sm->usage);
    if (a.level >= LEVEL_PROCESSES && wall_of(&sm->wall, time_us) != expected_wall_us)
        txn_plan_dates(&a);
    if (!sm->marking && !restores)
        sm->metrics.timers_fired += timers_fire(&sm->timers, &a, command.type == COMMAND_TICK, run_timer);
    a.detail[0] = '\0';
    a.command = &command;
    a.out = &sm->results;
    size_t start = codec_written(a.out).size;
    bool once = command.session.kind != SESSION_NONE && command.type != COMMAND_SESSION_CLOSE;
    int code = ASSENT_BUSY;
    if (sm->marking && waits_for_marking(command.type)) /* not stored, so that it can be repeated */
        result_refusal(a.out, code, "the restored cluster is still putting its transactions in doubt");
    else
        code = once ? execute_once(sm, &a) : execute(&a);
    if (restores) {
        restores_record(&a, previous_us, sm->names.incarnation);
        names_note_restore(&a, previous_us, &sm->names);
        advance_note_restore(&a, previous_us);
        move_note_restore(&a);
    }
    if (command.type == COMMAND_FEATURE_LEVEL) {
        sm->marking = doubt_is_marking(txn);
        sm->hold_changes++;
    }
    usage_end(&a);
    sm->level = a.level;
    sm->names = a.names;
    sm->metrics.commands++;
    sm->metrics.command_count[command.type]++;
    sm->metrics.refusals += code != ASSENT_OK;
    if (c->awaited)
        c->result.size = codec_written(a.out).size - start;
    else
        codec_truncate(a.out, start);
}

/* The state is that of `index`, unless a part of the next entry is applied. */
static void note_boundary(struct sm *sm, struct store_txn *txn, uint64_t index)
{
    if (sm->partial)
        return;
    if (index > sm->samples[0].index)
        take_samples(sm, txn, index);
    sm->digest = store_digest(txn);
}

uint32_t sm_apply_some(struct sm *sm, struct sm_command *cmds, uint32_t n, uint64_t index,
                       sm_yield_fn should_yield, void *data)
{
    codec_writer_reset(&sm->results);
    for (uint32_t i = 0; i < n; i++)
        cmds[i].result = (struct assent_bytes){NULL, 0};
    if (index <= sm->place.index)
        return n;
    const uint64_t applied = sm->place.index;
    const bool continues = sm->partial;
    struct store_txn *txn = store_begin(sm->store);
    /* The count of older rows walks all branches, and in this layout one step may pass many transactions. */
    if (sm->level >= LEVEL_DENSE_HISTORY && usage_is_complete(txn))
        store_make_dense(txn);
    for (uint32_t i = 0; i < n; i++) {
        assert(cmds[i].index <= index && (i == 0 || cmds[i].index >= cmds[i - 1].index));
        if (cmds[i].index <= applied)
            continue;
        note_boundary(sm, txn, cmds[i].index - 1);
        apply_one(sm, txn, &cmds[i]);
        store_release_values(txn, 0);
        sm->partial = i + 1 < n && cmds[i + 1].index == cmds[i].index;
        /* The end of an entry that was interrupted gets a commit, because the store prefers to write those. */
        if (should_yield != NULL && i + 1 < n &&
            ((continues && !sm->partial) || store_is_full(txn) || should_yield(data, !sm->partial))) {
            index = cmds[i + 1].index - 1;
            n = i + 1;
        }
    }
    note_boundary(sm, txn, index);
    timers_look(&sm->timers, sm, txn);
    sm->place.index = index;
    session_book_save(sm->sessions, txn, &sm->place);
    store_set_place(txn, &sm->place);
    if (sm->partial)
        store_commit_part(txn);
    else
        store_commit(txn);
    /* The buffer does not move any more: the results are in it one after the other. */
    const uint8_t *at = codec_written(&sm->results).base;
    for (uint32_t i = 0; i < n; i++) {
        if (cmds[i].result.size > 0) {
            cmds[i].result.base = at;
            at += cmds[i].result.size;
        }
    }
    return n;
}

void sm_apply(struct sm *sm, struct sm_command *cmds, uint32_t n, uint64_t index)
{
    (void)sm_apply_some(sm, cmds, n, index, NULL, NULL);
}

/* ---- queries */

struct assent_bytes sm_refusal(struct sm *sm, const struct command *branch)
{
    const struct assent_bytes none = {NULL, 0};
    if (branch->session.kind != SESSION_NONE) /* its answer would have to be stored */
        return none;
    struct apply a;
    sm_begin_query(sm, &a);
    a.command = branch;
    const int code = branch_refusal(&a);
    if (code == ASSENT_OK)
        return none;
    codec_writer_reset(&sm->answer);
    result_refusal(&sm->answer, code, a.detail);
    return codec_written(&sm->answer);
}

/* After any query, which returned `code`. */
static void lookup_conclude(const struct apply *a, int code)
{
    static_assert((int)QUERY_TXN_ARCHIVE == (int)QUERY_TXN_STATUS_ARCHIVE,
                  "both queries have the same fields");
    const uint32_t type = a->command->type;
    if (a->lookup != NULL && a->lookup->shrunk_us != 0)
        a->lookup->shrunk_us = restores_find_place(a->txn, a->lookup->shrunk_us);
    if (type == QUERY_AUDIT && a->lookup != NULL)
        restores_list_losses(a, a->lookup);
    if (code == ASSENT_TXN_NOT_FOUND &&
        (type == QUERY_TXN || type == QUERY_TXN_STATUS || type == QUERY_TXN_TREE))
        (void)lookup_request(a, QUERY_TXN_ARCHIVE);
    else if (type == QUERY_ARCHIVE && arg_bool(a->command, QUERY_ARCHIVE_KEYS, false))
        (void)lookup_request(a, QUERY_ARCHIVE_KEYS);
    else if (type == QUERY_TIMESTAMP_COMPARE && code == ASSENT_NOT_FOUND && a->lookup != NULL)
        a->lookup->needed = true;
}

struct assent_bytes sm_query(struct sm *sm, struct assent_bytes query)
{
    return sm_query_as(sm, query, ROLE_ADMIN);
}

struct assent_bytes sm_query_as(struct sm *sm, struct assent_bytes query, enum role role)
{
    return sm_query_with_lookup(sm, query, role, NULL);
}

struct assent_bytes sm_query_with_lookup(struct sm *sm, struct assent_bytes query, enum role role,
                                         struct sm_lookup *lookup)
{
    struct command command;
    char why[128] = "";
    if (lookup != NULL)
        memset(lookup, 0, offsetof(struct sm_lookup, events));
    codec_writer_reset(&sm->answer);
    int code = command_decode(&sm->query_arena, query, true, true, &command, why, sizeof why);
    if (code != ASSENT_OK) {
        result_refusal(&sm->answer, code, why);
        return codec_written(&sm->answer);
    }
    struct apply a;
    sm_begin_query(sm, &a);
    a.command = &command;
    a.reader = role;
    a.lookup = lookup;
    codec_list(&sm->answer, 3);
    codec_uint(&sm->answer, ASSENT_OK);
    size_t data = codec_written(&sm->answer).size;
    const uint32_t mark = store_mark_values(a.txn);
    code = move_check_query(&a);
    if (code == ASSENT_OK)
        code = scope_check_query(&a);
    if (code == ASSENT_OK)
        code = queries[command.type](&a);
    store_release_values(a.txn, mark);
    lookup_conclude(&a, code);
    if (code == ASSENT_OK) {
        if (codec_written(&sm->answer).size == data)
            codec_nil(&sm->answer);
        codec_nil(&sm->answer);
    } else {
        codec_writer_reset(&sm->answer);
        result_refusal(&sm->answer, code, a.detail);
    }
    return codec_written(&sm->answer);
}

/* ---- snapshots */

void *sm_pin(struct sm *sm)
{
    return store_begin_read(sm->store);
}

void sm_unpin(struct sm *sm, void *pin)
{
    (void)sm;
    store_end_read(pin);
}

int sm_dump(struct sm *sm, void *pin, const char *path, uint64_t *size, uint64_t *digest)
{
    char err[256];
    const bool compress = feature_level_load(pin) >= LEVEL_COMPRESSED;
    /* A state that is older than its snapshot would have to be restored from it after a crash. */
    int code = store_sync(sm->store);
    if (code == ASSENT_OK)
        code = store_dump(pin, path, compress, size, digest, err, sizeof err);
    sm_unpin(sm, pin);
    return code;
}

static int finish_restore(struct sm *sm, int code, char *err, size_t err_size)
{
    load(sm);
    if (code == ASSENT_OK && !level_known(sm, err, err_size))
        code = ASSENT_UNSUPPORTED;
    return code;
}

int sm_restore(struct sm *sm, const char *path, char *err, size_t err_size)
{
    return finish_restore(sm, store_restore(sm->store, path, err, err_size), err, err_size);
}

bool sm_prefers_checkpoint(const struct sm *sm)
{
    return sm->level >= LEVEL_CHECKPOINTS && store_is_large(sm->store);
}

void sm_hold(struct sm *sm)
{
    store_hold(sm->store);
}

int sm_write_checkpoint(struct sm *sm, const char *path)
{
    return store_write_checkpoint(sm->store, path);
}

int sm_restore_checkpoint(struct sm *sm, const char *path, char *err, size_t err_size)
{
    return finish_restore(sm, store_restore_checkpoint(sm->store, path, err, err_size), err, err_size);
}
