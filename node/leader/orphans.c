/* Branches that are prepared in a database and that nobody comes for.
 *
 *   timer -> for each resource: SCAN -> for each row that needs it: ASK (read or resolve) -> FINISH
 *            and the same for its branches in AT mode, where that is installed
 *
 * One thing at a time.  Callbacks store what they got and go on with row(), which ends in place(),
 * which ends in the timer. */
#include "node/leader/orphans.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/planted.h"
#include "node/databases/at/at.h"
#include "node/databases/at_upgrade.h"
#include "node/leader/propose.h"
#include "node/leader/resources/failover_check.h"
#include "node/replica/context.h"
#include "node/telemetry/alert.h"
#include "statemachine/binding.h"
#include "statemachine/move.h"

#define TIMEOUT_MS 5000u
/* What is there for so many times `orphan-after-ms` is worth an alert. */
#define ALERT_TIMES 10u
/* Rounds until a database is asked again whether AT mode is installed there. */
#define AT_PAUSE 30u
/* Until AT mode is checked for an upgrade again: after a success, and after a failure. */
#define UPGRADE_PAUSE_MS   300000u
#define UPGRADE_RETRY_MS   60000u
#define UPGRADE_TIMEOUT_MS 30000u
/* For so long a failed scan is reported instead of being repeated. */
#define RECENT_MS 3000u

/* A branch as the last scan found it. */
struct orphan {
    uint64_t first_ms;       /* loop time at which this leader saw it first */
    bool again;              /* an earlier scan found it too */
    bool told;               /* there was an alert */
    bool failed;             /* it could not be finished, and the log says why */
    uint32_t attempts;       /* to finish it */
    struct prepared_row row; /* its name is in `name`; no other text of the answer is kept */
    char name[PREPARED_LISTED_BYTES_MAX];
};

enum mode { MODE_XA, MODE_AT, MODE_NR };
static const char *const mode_names[MODE_NR] = {"XA", "AT"};
static const char *const schemes[MODE_NR] = {"xa", "at"};

/* What the last scan found. */
struct found {
    struct orphan *rows;
    uint32_t n;
};

/* A resource. */
struct orphans_place {
    struct orphans_place *next;
    bool here;         /* seen in this round */
    bool failed;       /* the last scan did */
    bool identified;   /* it has an identity, which its first branch gives it */
    bool counted;      /* a complete round has covered it */
    uint64_t revision; /* of the resource */
    struct found found[MODE_NR];
    const struct at_sql *at; /* NULL: this kind knows no AT mode */
    bool at_there;           /* it has answered as one that has it */
    uint32_t at_pause;       /* so many rounds go by without a look */
    uint64_t upgrade_due_ms; /* loop time */
    uint32_t name_size;
    char name[PREPARED_PART_BYTES_MAX];
};

static void row(struct orphans *o);
static bool scan_at(struct orphans *o);
static void place(struct orphans *o, struct assent_bytes after);

static struct found *found(const struct orphans *o)
{
    return &o->at->found[o->mode];
}

static struct assent_bytes place_name(const struct orphans_place *p)
{
    return (struct assent_bytes){(const uint8_t *)p->name, p->name_size};
}

/* ---- what was seen ---- */

static struct orphans_place *place_of_name(struct orphans *o, struct assent_bytes name)
{
    struct orphans_place **p = &o->places;
    while (*p != NULL && ((*p)->name_size != name.size || memcmp((*p)->name, name.base, name.size) != 0))
        p = &(*p)->next;
    if (*p == NULL) {
        *p = calloc(1, sizeof **p);
        assert(*p != NULL && name.size <= sizeof(*p)->name);
        (*p)->name_size = (uint32_t)name.size;
        memcpy((*p)->name, name.base, name.size);
    }
    return *p;
}

/* Forget the resources that this round did not meet, or all. */
static void places_forget(struct orphans *o, bool all)
{
    for (struct orphans_place **p = &o->places; *p != NULL;) {
        struct orphans_place *place = *p;
        if (place->here && !all) {
            place->here = false;
            p = &place->next;
            continue;
        }
        *p = place->next;
        free(place->found[MODE_XA].rows);
        free(place->found[MODE_AT].rows);
        free(place);
    }
    o->at = NULL;
}

/* Since when a branch is known.  Databases give their rows in the same order each time, so the search
 * goes on where the last one ended. */
static const struct orphan *known(const struct found *p, struct assent_bytes name, uint32_t *at)
{
    for (uint32_t i = 0; i < p->n; i++) {
        const struct orphan *r = &p->rows[(*at + i) % p->n];
        if (r->row.name.size == name.size && memcmp(r->name, name.base, name.size) == 0) {
            *at = (*at + i + 1) % p->n;
            return r;
        }
    }
    return NULL;
}

/* Keep what is ours of an answer. */
static void take_rows(struct orphans *o, const struct databases_answer *answer)
{
    struct found *p = found(o);
    struct orphan *rows = calloc(answer->rows + 1, sizeof *rows);
    uint32_t n = 0, at = 0;
    assert(rows != NULL);
    for (uint32_t i = 0; i < answer->rows; i++) {
        struct orphan *r = &rows[n];
        prepared_row_read(&r->row, o->node, answer, i);
        if (!r->row.ours)
            continue;
        const struct orphan *before = known(p, r->row.name, &at);
        memcpy(r->name, r->row.name.base, r->row.name.size);
        r->row.name.base = (const uint8_t *)r->name;
        r->row.owner = r->row.database = (struct assent_bytes){NULL, 0};
        r->again = before != NULL;
        r->first_ms = r->again ? before->first_ms : uv_now(o->node->loop);
        r->told = r->again && before->told;
        r->failed = r->again && before->failed;
        r->attempts = r->again ? before->attempts : 0;
        n++;
    }
    free(p->rows);
    p->rows = rows;
    p->n = n;
}

static uint64_t seen_ms(const struct orphans *o, const struct orphan *r)
{
    return uv_now(o->node->loop) - r->first_ms;
}

/* Has a restore left it without a decision? */
static bool is_lost(const struct orphan *r)
{
    return r->row.fate == SM_FATE_LOST ||
           (r->row.fate == SM_FATE_OPERATOR && strcmp(r->row.status, "STOPPED") != 0);
}

static void count(struct orphans *o, const struct orphan *r)
{
    uint64_t ms = seen_ms(o, r);
    if (r->row.aged && r->row.age_ms > ms)
        ms = r->row.age_ms;
    o->round.prepared++;
    o->round.orphans += r->row.fate == SM_FATE_UNKNOWN || is_lost(r);
    if (ms > o->round.oldest_ms)
        o->round.oldest_ms = ms;
}

/* ---- telling people ---- */

static void tell(struct orphans *o, enum log_level level, const char *event, const struct orphan *r,
                 const char *decision, const char *err)
{
    const struct orphans_place *p = o->at;
    log_write(&o->node->logger, level, event, "resource=%.*s prepared=%.*s status=%s ?decision=%s ?err=%s",
              (int)p->name_size, p->name, (int)r->row.name.size, r->name,
              r->row.status[0] != 0 ? r->row.status : "UNKNOWN", decision, err);
}

/* Once for each branch that stays for long: its locks hold up others. */
static void alert(struct orphans *o, struct orphan *r)
{
    uint64_t after_ms = o->node->config->orphan_after_ms, ms = seen_ms(o, r);
    bool lost = is_lost(r);
    if (r->told || ms < (lost ? after_ms : ALERT_TIMES * after_ms))
        return;
    char text[256], url[8 + PREPARED_PART_BYTES_MAX];
    const struct orphans_place *p = o->at;
    r->told = true;
    snprintf(text, sizeof text, "%s for more than %llu s: %s", o->mode == MODE_XA ? "prepared" : "undecided",
             (unsigned long long)(ms / 1000),
             lost ? "the cluster was restored or recovered, and may have forgotten the decision"
                  : "it holds its locks");
    int size = snprintf(url, sizeof url, "%s://%.*s", schemes[o->mode], (int)p->name_size, p->name);
    struct sm_event e = {.kind = SM_EVENT_CALL,
                         .time_us = node_now_us(),
                         .xid = prepared_row_xid(&r->row),
                         .branch = prepared_row_branch(&r->row),
                         .url = {(const uint8_t *)url, (size_t)size},
                         .detail = {(const uint8_t *)text, strlen(text)},
                         .mode = mode_names[o->mode],
                         .op = "cancel",
                         .outcome = SM_OUTCOME_ERROR};
    tell(o, LOG_WARNING, "prepared_branch_stays", r, lost ? "lost" : "", "");
    alerts_tell(o->node->alerts, &e, "orphan");
}

/* ---- finishing a branch ---- */

static bool is_closed(const struct orphans *o, const struct orphan *r)
{
    struct assent_bytes ns;
    if (!node_sm_enter(o->node))
        return true;
    (void)scoped_name(prepared_row_xid(&r->row), &ns);
    const bool is_held = sm_is_namespace_held(o->node->sm, ns);
    node_sm_leave(o->node);
    return is_held;
}

/* Is it time to do something about it? */
static bool is_due(const struct orphans *o, const struct orphan *r)
{
    if (PLANTED(ORPHANS_STAY) || is_closed(o, r))
        return false;
    switch (r->row.fate) {
    case SM_FATE_COMMIT:
    case SM_FATE_ROLLBACK:
        return r->again; /* else its own call may just have ended */
    case SM_FATE_UNKNOWN:
        return r->again && seen_ms(o, r) >= o->node->config->orphan_after_ms;
    case SM_FATE_OPEN:
    case SM_FATE_LOST:
    case SM_FATE_OPERATOR:
        break;
    }
    return false;
}

static void on_finished(void *data, const struct databases_answer *answer)
{
    struct orphans *o = data;
    struct orphan *r = &found(o)->rows[o->next - 1];
    bool commit = r->row.fate == SM_FATE_COMMIT;
    o->request = NULL;
    if (answer->outcome == SM_OUTCOME_SUCCESS && answer->heuristic == DATABASES_AS_DECIDED) {
        o->metrics.committed += commit;
        o->metrics.rolled_back += !commit;
        tell(o, LOG_WARNING, "orphan_finished", r, commit ? "commit" : "rollback", "");
    } else { /* or somebody else was faster */
        bool failed = answer->outcome != SM_OUTCOME_SUCCESS;
        o->metrics.failures += failed;
        if (!r->failed)
            tell(o, LOG_WARNING, failed ? "orphan_not_finished" : "orphan_gone", r, "", answer->error);
        r->failed = failed;
        r->attempts++;
        if (failed)
            alert(o, r);
    }
    if (answer->unreachable)
        o->next = found(o)->n; /* the others wait for the next round */
    row(o);
}

/* Its service has answered that it will forget the branch, and then it died. */
static void let_go(struct orphans *o, const struct orphan *r)
{
    const struct assent_bytes sql = {(const uint8_t *)o->at->at->free, strlen(o->at->at->free)};
    o->request = databases_run(o->node->databases, place_name(o->at), &sql, 1, &r->row.name, 1, 1, TIMEOUT_MS,
                               on_finished, o);
    if (o->request == NULL) /* no memory */
        row(o);
}

static void finish(struct orphans *o, const struct orphan *r)
{
    char url[8 + PREPARED_PART_BYTES_MAX];
    int size = snprintf(url, sizeof url, "%s://%.*s", schemes[o->mode], (int)o->at->name_size, o->at->name);
    struct sm_work work = {.xid = prepared_row_xid(&r->row),
                           .branch = prepared_row_branch(&r->row),
                           .prepared_id = r->row.name,
                           .attempt = r->attempts,
                           .op = r->row.fate == SM_FATE_COMMIT ? SM_OP_CONFIRM : SM_OP_CANCEL,
                           .url = {(const uint8_t *)url, (size_t)size},
                           .mode = {(const uint8_t *)mode_names[o->mode], 2}};
    o->request = databases_call(o->node->databases, &work, TIMEOUT_MS, on_finished, o);
    if (o->request == NULL) /* no memory */
        row(o);
}

/* What this node knows is as new as anybody's: does it still say the same? */
static void on_current(struct orphans *o, int status, bool committed)
{
    struct node *node = o->node;
    o->asking = false;
    if (!o->leads) {
        if (o->again)
            orphans_role(o, true);
        return;
    }
    struct orphan *r = &found(o)->rows[o->next - 1];
    bool leads = status == ASSENT_OK && node->role == RAFTLOG_LEADER && node->ready && node_sm_enter(node);
    if (leads) {
        prepared_row_judge(&r->row, node);
        if (committed)
            r->row.fate = SM_FATE_COMMIT;
        node_sm_leave(node);
    }
    if (leads && is_due(o, r) && r->row.seata)
        let_go(o, r);
    else if (leads && is_due(o, r))
        finish(o, r);
    else
        row(o);
}

static void on_read(struct read_wait *wait, int status)
{
    on_current(wait->data, status, false);
}

/* The state now holds the answer, unless that is a commit which only the archive knows. */
static void on_resolved(struct proposal *req, int status, struct assent_bytes result)
{
    struct codec_arena arena;
    struct result decoded;
    codec_arena_init(&arena);
    const bool committed = status == ASSENT_OK && result_decode(&arena, result, &decoded) &&
                           bytes_equal(codec_as_bytes(codec_get(decoded.data, "decision")),
                                       bytes_of(sm_fate_name(SM_FATE_COMMIT)));
    codec_arena_close(&arena);
    on_current(req->data, status, committed);
}

/* Log a resolve for a branch of an unknown xid.  False: none is needed or possible. */
static bool resolve(struct orphans *o, const struct orphan *r)
{
    const bool lost = r->row.fate == SM_FATE_LOST && r->again;
    if (!lost && !(r->row.fate == SM_FATE_UNKNOWN && is_due(o, r)))
        return false;
    struct command_session session = {.kind = SESSION_NONE};
    struct command command;
    struct codec_arena arena;
    struct codec_writer w;
    char why[128];
    (void)scoped_name(prepared_row_xid(&r->row), &session.ns);
    codec_arena_init(&arena);
    codec_writer_init(&w);
    struct command_fields fields = {.w = &w, .n = lost ? TXN_RESOLVE_PREDATES_RESTORE + 1 : 1};
    command_begin(&w, COMMAND_TXN_RESOLVE, &session, fields.n);
    command_field_text(&fields, TXN_RESOLVE_PREPARED_ID, r->row.name);
    if (lost)
        command_field_bool(&fields, TXN_RESOLVE_PREDATES_RESTORE, true);
    o->resolve.data = o;
    /* A prepared branch holds locks, so it is resolved also while the state is full. */
    constexpr uint32_t skipped = 1 << CHECK_SPACE;
    /* Anybody with access to the database may have chosen the name, so it is checked as a request is. */
    o->asking =
        command_decode(&arena, codec_written(&w), false, true, &command, why, sizeof why) == ASSENT_OK &&
        proposal_start(&o->resolve, o->node, skipped, codec_written(&w), on_resolved) == ASSENT_OK;
    codec_writer_close(&w);
    codec_arena_close(&arena);
    return o->asking;
}

/* ---- the round ---- */

static void on_timer(uv_timer_t *timer)
{
    struct orphans *o = timer->data;
    o->round = (struct orphans_metrics){0};
    place(o, (struct assent_bytes){NULL, 0});
}

static void wait(struct orphans *o)
{
    uint64_t part_ms = o->node->config->orphan_after_ms / 4 + 1;
    uv_timer_start(&o->timer, on_timer, part_ms < ORPHANS_ROUND_MS ? part_ms : ORPHANS_ROUND_MS, 0);
}

static void round_end(struct orphans *o)
{
    o->metrics.prepared = o->round.prepared;
    o->metrics.orphans = o->round.orphans;
    o->metrics.oldest_ms = o->round.oldest_ms;
    places_forget(o, false);
    o->round_ended_ms = uv_now(o->node->loop);
    o->has_unread = o->has_lost = false;
    bool has_outage = false;
    for (struct orphans_place *p = o->places; p != NULL; p = p->next) {
        p->counted = true;
        o->has_unread = o->has_unread || p->failed;
        has_outage = has_outage || (p->failed && p->identified);
        for (const struct found *f = p->found; f < p->found + MODE_NR; f++)
            for (uint32_t i = 0; i < f->n; i++)
                o->has_lost = o->has_lost || f->rows[i].row.fate == SM_FATE_LOST;
    }
    failover_checks_start_due(o->node->failover_checks);
    failover_checks_set_outage(o->node->failover_checks, has_outage);
    wait(o);
}

/* Go on with the rows of a database, then with the next one. */
static void row(struct orphans *o)
{
    while (o->next < found(o)->n) {
        struct orphan *r = &found(o)->rows[o->next++];
        count(o, r);
        if (resolve(o, r))
            return;
        if (is_due(o, r)) {
            o->asking = true;
            read_gate_wait(o->node->reads, &o->read, on_read);
            return;
        }
        alert(o, r);
    }
    if (o->mode == MODE_AT || !scan_at(o))
        place(o, place_name(o->at));
}

static void on_scanned(void *data, const struct databases_answer *answer)
{
    struct orphans *o = data;
    o->request = NULL;
    o->next = found(o)->n; /* unless there is news */
    bool failed = answer->outcome != SM_OUTCOME_SUCCESS;
    if (failed && o->mode == MODE_AT && !o->at->at_there) { /* a missing right says the same */
        o->at->at_pause = AT_PAUSE;
        row(o);
        return;
    }
    o->at->at_there = o->mode == MODE_AT || o->at->at_there;
    if (failed && !o->at->failed)
        log_write(&o->node->logger, LOG_WARNING, "database_not_read", "resource=%.*s err=%s",
                  (int)o->at->name_size, o->at->name, answer->error);
    o->at->failed = failed;
    if (failed) {
        o->metrics.failures++;
    } else if (node_sm_enter(o->node)) {
        take_rows(o, answer);
        node_sm_leave(o->node);
        o->next = 0;
    }
    row(o);
}

static void on_upgraded(void *data, const struct databases_answer *answer)
{
    struct orphans *o = data;
    bool failed = answer->outcome != SM_OUTCOME_SUCCESS;
    o->request = NULL;
    o->at->upgrade_due_ms = uv_now(o->node->loop) + (failed ? UPGRADE_RETRY_MS : UPGRADE_PAUSE_MS);
    if (failed && !answer->unreachable) /* the scan reports that */
        log_write(&o->node->logger, LOG_WARNING, "at_not_upgraded", "resource=%.*s err=%s",
                  (int)o->at->name_size, o->at->name, answer->error);
    row(o);
}

/* Branches in AT mode are no prepared ones.  False: nobody looks for them now. */
static bool scan_at(struct orphans *o)
{
    struct orphans_place *p = o->at;
    if (p->at != NULL && !p->failed && uv_now(o->node->loop) >= p->upgrade_due_ms) {
        o->request =
            at_upgrade_resource(o->node->databases, place_name(p), UPGRADE_TIMEOUT_MS, on_upgraded, o);
        return o->request != NULL;
    }
    if (p->at == NULL || p->at_pause > 0) {
        p->at_pause -= p->at_pause > 0;
        return false;
    }
    char rows_max[16];
    int size = snprintf(rows_max, sizeof rows_max, "%u", ORPHANS_ROWS_MAX);
    const struct assent_bytes sql = {(const uint8_t *)p->at->scan, strlen(p->at->scan)},
                              arg = {(const uint8_t *)rows_max, (size_t)size};
    o->mode = MODE_AT;
    o->request = databases_run(o->node->databases, place_name(p), &sql, 1, &arg, 1, ORPHANS_ROWS_MAX,
                               TIMEOUT_MS, on_scanned, o);
    return o->request != NULL;
}

static bool find_next_database(struct sm *sm, struct assent_bytes after, struct sm_resource *resource)
{
    bool more = sm_resource_next(sm, after, resource);
    while (more && !sm_resource_is_database(resource))
        more = sm_resource_next(sm, resource->name, resource);
    return more;
}

/* Look into the database behind `after`. */
static void place(struct orphans *o, struct assent_bytes after)
{
    struct node *node = o->node;
    struct sm_resource resource;
    if (!node_sm_enter(node)) {
        wait(o);
        return;
    }
    const bool more = find_next_database(node->sm, after, &resource);
    if (more) {
        o->at = place_of_name(o, resource.name);
        o->at->at = at_sql(resource.kind);
        struct sm_binding binding;
        sm_binding_load(node->sm, resource.name, &binding);
        o->at->identified |= binding.identity[0] != 0;
        o->at->at_there &= o->at->revision == resource.revision; /* it may be another database */
        o->at->revision = resource.revision;
        o->mode = MODE_XA;
        o->at->here = true;
    }
    node_sm_leave(node);
    if (!more) {
        round_end(o);
        return;
    }
    o->request =
        databases_scan(node->databases, place_name(o->at), ORPHANS_ROWS_MAX, TIMEOUT_MS, on_scanned, o);
    if (o->request == NULL) /* no memory */
        wait(o);
}

/* ---- the public face ---- */

void orphans_init(struct orphans *o, struct node *node)
{
    *o = (struct orphans){.node = node};
    uv_timer_init(node->loop, &o->timer);
    o->timer.data = o->read.data = o;
}

static void stop(struct orphans *o)
{
    uv_timer_stop(&o->timer);
    if (o->request != NULL)
        databases_drop(o->request);
    o->request = NULL;
    o->metrics.prepared = o->metrics.orphans = 0;
    o->metrics.oldest_ms = o->round_ended_ms = 0;
    places_forget(o, true);
}

void orphans_role(struct orphans *o, bool leads)
{
    o->again = leads && o->asking && !o->leads; /* an answer of the last time is still to come */
    if (leads == o->leads || o->again)
        return;
    o->leads = leads;
    if (leads)
        wait(o);
    else
        stop(o);
}

/* Might a registered database hold a branch from before a restore that is not in doubt yet? */
static bool may_hide_lost_branches(const struct orphans *o)
{
    struct node *node = o->node;
    struct sm_resource resource = {.name = {NULL, 0}};
    bool hides = false;
    if (!node_sm_enter(node))
        return true;
    const bool lost = sm_find_horizon(node->sm).lost;
    while (lost && !hides && find_next_database(node->sm, resource.name, &resource)) {
        const struct orphans_place *p = o->places;
        while (p != NULL && !bytes_equal(place_name(p), resource.name))
            p = p->next;
        hides = p == NULL || !p->counted || o->has_unread || o->has_lost;
    }
    node_sm_leave(node);
    return hides;
}

int orphans_check_settings(struct orphans *o, const struct command *command, const char **why)
{
    if (!arg_bool(command, SETTINGS_PUT_PRESUME_ABORT, false) || !may_hide_lost_branches(o))
        return ASSENT_OK;
    if (o->round_ended_ms != 0 && o->has_unread && uv_now(o->node->loop) - o->round_ended_ms < RECENT_MS) {
        *why = "presumeAbort: a registered database cannot be read, and may hold branches from before the "
               "restore; repair it, or remove its resource";
        return ASSENT_CONFLICT;
    }
    if (uv_is_active((uv_handle_t *)&o->timer))
        uv_timer_start(&o->timer, on_timer, 0, 0);
    *why = "presumeAbort: the leader is still searching the databases for branches from before the restore";
    return ASSENT_BUSY;
}

void orphans_close(struct orphans *o)
{
    orphans_role(o, false);
    uv_close((uv_handle_t *)&o->timer, NULL);
}
