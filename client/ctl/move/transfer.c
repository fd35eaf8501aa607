/* Takes the steps of a move in their order (statemachine/shared/move_state.h). */
#include "client/ctl/move/transfer.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/move.h"

#define PAGE_BYTES_MIN  (128 * 1024)
#define PAGES_PER_PROBE 8
#define PROGRESS_MS     5000
#define POLL_MS         10
/* The source opens again by itself after this time, unless the command renews the closure. */
#define CLOSE_MS   10000
#define LISTED_MAX 20

static json_int_t get_number(const struct side *side, const char *key)
{
    return mover_get_number(side->state, key);
}

static bool is_set(const struct side *side, const char *key)
{
    return json_is_true(json_object_get(side->state, key));
}

static bool names_cluster(const struct side *side, const char *key, const struct side *other)
{
    return other->state != NULL &&
           strcmp(mover_get_text(side->state, key), mover_get_text(other->state, "ownCluster")) == 0;
}

static bool is_served(const struct side *side)
{
    return mover_has_status(side, "SERVED") || mover_has_status(side, "LEAVING") ||
           mover_has_status(side, "CLOSED");
}

static bool has_opened(const struct mover *m)
{
    return !is_served(&m->source) && get_number(&m->target, "arrivalId") == get_number(&m->source, "id");
}

/* Takes `state`; NULL keeps the earlier one. */
static void set_state(struct side *side, json_t *state)
{
    if (state == NULL)
        return;
    json_decref(side->state);
    side->state = state;
}

static void read_state(struct mover *m, struct side *side)
{
    set_state(side, mover_send(m, side, "GET", "/namespace/move", NULL));
}

/* Takes `fields`, which may be NULL.  The id is that of the side's own move, unless they have one. */
static void take_step(struct mover *m, struct side *side, const char *step, json_t *fields)
{
    json_t *body = json_pack("{sssI}", "step", step, "id", get_number(side, "id"));
    (void)json_object_update(body, fields);
    json_decref(fields);
    set_state(side, mover_send(m, side, "POST", "/namespace/move", mover_add_record(m, body)));
}

static void remove_leftovers(struct mover *m, struct side *side)
{
    while (m->code == EXIT_DONE && is_set(side, "hasLeftovers"))
        take_step(m, side, "clean", NULL);
}

/* ---- beginning ---- */

/* Takes `list`, which may be NULL. */
static json_t *append_endpoint(json_t *list, const char *scheme, const char *address)
{
    json_t *longer = json_sprintf("%s%s%s%s", list != NULL ? json_string_value(list) : "",
                                  list != NULL ? "," : "", scheme, address);
    json_decref(list);
    return longer;
}

/* The fields that tell one cluster where the other one is. */
static json_t *describe_cluster(struct mover *m, const struct side *side, const char *announced)
{
    json_t *view = mover_send(m, side, "GET", "/cluster", NULL), *endpoints = NULL, *native = NULL;
    const json_t *nodes = json_object_get(view, "nodes");
    for (uint32_t i = 0; announced == NULL && i < side->ctl.endpoints_n; i++)
        endpoints =
            append_endpoint(endpoints, side->ctl.https ? "https://" : "http://", side->ctl.endpoints[i]);
    for (size_t i = 0; i < json_array_size(nodes); i++)
        if (mover_get_text(json_array_get(nodes, i), "rpcAddress")[0] != '\0')
            native = append_endpoint(native, "", mover_get_text(json_array_get(nodes, i), "rpcAddress"));
    json_decref(view);
    return json_pack("{sssoso*}", "cluster", mover_get_text(side->state, "ownCluster"), "endpoints",
                     announced != NULL ? json_string(announced) : endpoints, "nativeEndpoints", native);
}

/* A repetition keeps what an earlier run has announced, unless it says otherwise. */
static json_t *describe_destination(struct mover *m)
{
    const bool keeps = m->announce == NULL && names_cluster(&m->source, "cluster", &m->target);
    json_t *fields =
        describe_cluster(m, &m->target, keeps ? mover_get_text(m->source.state, "endpoints") : m->announce);
    (void)json_object_set_new(fields, "sequences", json_copy(m->sequences));
    if (m->follow || m->no_follow)
        (void)json_object_set_new(fields, "follow", json_boolean(m->follow));
    return fields;
}

static void prepare_target(struct mover *m)
{
    json_t *fields = describe_cluster(m, &m->source, NULL);
    (void)json_object_update_new(fields, json_pack("{sIsI}", "id", get_number(&m->source, "id"), "origin",
                                                   get_number(&m->source, "origin")));
    take_step(m, &m->target, "arrive", fields);
    remove_leftovers(m, &m->target);
}

/* False: the move must not begin.  With `copies`, all of the namespace is still to move. */
static bool pass_checks(struct mover *m, bool copies)
{
    json_t *problems = json_array(), *notes = json_array();
    if (copies)
        move_check_clusters(m, problems, notes);
    else
        move_check_sequences(m, problems, notes);
    if (m->code == EXIT_DONE && m->source.ctl.json && (m->dry_run || json_array_size(problems) > 0)) {
        json_t *report = json_pack("{sOsOsIsI}", "problems", problems, "notes", notes, "transactions",
                                   get_number(&m->source, "transactions"), "unfinished",
                                   get_number(&m->source, "unfinished"));
        show_json(report);
        json_decref(report);
    }
    for (size_t i = 0; m->code == EXIT_DONE && i < json_array_size(notes); i++)
        mover_say(m, "%s", json_string_value(json_array_get(notes, i)));
    for (size_t i = 0; m->code == EXIT_DONE && i < json_array_size(problems); i++)
        mover_say(m, "- %s", json_string_value(json_array_get(problems, i)));
    if (json_array_size(problems) > 0)
        mover_fail(m, "the namespace cannot move yet.%s",
                   m->could_omit
                       ? " --without names the resources, identities and URL prefixes that it does not use."
                       : "");
    json_decref(notes);
    json_decref(problems);
    return m->code == EXIT_DONE;
}

/* ---- copying ---- */

/* True: the target has all that the source had when it read this page. */
static bool copy_page(struct mover *m)
{
    const json_int_t id = get_number(&m->source, "id");
    json_t *page = mover_send(m, &m->source, "POST", "/namespace/export",
                              json_pack("{sIsIss}", "id", id, "bytes", m->page_bytes, "after",
                                        mover_get_text(m->target.state, "cursor")));
    const bool caught_up = json_is_true(json_object_get(page, "caughtUp"));
    m->lag_ms = mover_get_number(page, "lagMs");
    set_state(&m->target, mover_send(m, &m->target, "POST", "/namespace/import",
                                     json_pack("{sIsO*}", "id", id, "page", json_object_get(page, "page"))));
    json_decref(page);
    return caught_up;
}

static void report_progress(struct mover *m, json_int_t earlier_lag_ms)
{
    if (m->lag_ms == 0)
        mover_say(m, "the target has %lld of %lld", get_number(&m->target, "transactions"),
                  get_number(&m->source, "transactions"));
    else if (earlier_lag_ms == 0 || m->lag_ms < earlier_lag_ms)
        mover_say(m, "the target is %lld s behind", m->lag_ms / 1000);
    else
        mover_say(
            m,
            "the target is %lld s behind, and not catching up; the quota requestsPerSecond can slow the "
            "namespace down",
            m->lag_ms / 1000);
}

/* Small pages delay other requests least.  They grow while most of their time goes to the round trips, which
 * two small requests measure. */
static void copy_history(struct mover *m)
{
    int64_t report_ms = ctl_now_ms() + PROGRESS_MS;
    json_int_t reported_lag_ms = 0;
    mover_say(m, "copying %lld transaction%s while the source serves",
              COUNTED(get_number(&m->source, "transactions")));
    m->page_bytes = PAGE_BYTES_MIN;
    while (m->code == EXIT_DONE) {
        const int64_t began_ms = ctl_now_ms();
        for (int i = 0; i < PAGES_PER_PROBE; i++)
            if (copy_page(m) || m->code != EXIT_DONE)
                return;
        const int64_t copied_ms = ctl_now_ms();
        read_state(m, &m->source);
        take_step(m, &m->target, "clean", NULL); /* it changes nothing, but passes the log as a page does */
        const bool grows = copied_ms - began_ms < 4 * PAGES_PER_PROBE * (ctl_now_ms() - copied_ms);
        m->page_bytes =
            grows ? MIN(2 * m->page_bytes, MOVE_EXPORT_BYTES_MAX) : MAX(m->page_bytes / 2, PAGE_BYTES_MIN);
        if (m->code != EXIT_DONE || ctl_now_ms() < report_ms)
            continue;
        report_progress(m, reported_lag_ms);
        reported_lag_ms = m->lag_ms;
        report_ms = ctl_now_ms() + PROGRESS_MS;
    }
}

static void list_obstacles(struct mover *m, const struct side *side, const char *filter)
{
    char path[256];
    (void)snprintf(path, sizeof path, "/transactions?order=oldest&archive=false&limit=%d&%s", LISTED_MAX,
                   filter);
    json_t *page = mover_send(m, side, "GET", path, NULL);
    if (m->source.ctl.json && json_array_size(json_object_get(page, "transactions")) > 0)
        show_json(page);
    else if (json_array_size(json_object_get(page, "transactions")) > 0)
        show_value(json_object_get(page, "transactions"), "xid status mode outcome lastError");
    json_decref(page);
}

/* A namespace that cannot be sealed in time opens again, rather than refuse work until somebody notices. */
static void seal_source(struct mover *m)
{
    const int64_t until_ms = ctl_now_ms() + (int64_t)m->wait_ms;
    int64_t renew_ms = 0;
    do {
        if (renew_ms != 0 && copy_page(m))
            ctl_pause(POLL_MS);
        if (ctl_now_ms() >= renew_ms) {
            take_step(m, &m->source, "close", json_pack("{si}", "closeMs", CLOSE_MS));
            if (m->code == EXIT_DONE && renew_ms == 0)
                mover_say(m, "closed to new transactions; waiting for the open ones");
            renew_ms = ctl_now_ms() + CLOSE_MS / 5;
        }
        take_step(m, &m->source, "seal", NULL);
    } while (m->code == EXIT_DONE && mover_has_status(&m->source, "CLOSED") && ctl_now_ms() < until_ms);
    if (m->code != EXIT_DONE || mover_has_status(&m->source, "SEALED"))
        return;
    take_step(m, &m->source, "reopen", NULL);
    list_obstacles(m, &m->source, "status=ACTIVE,RUNNING,PREPARING,COMMITTING,ROLLING_BACK,SUSPENDED");
    list_obstacles(m, &m->source, "outcome=HEURISTIC,UNVERIFIED");
    mover_fail(
        m,
        "the move waits for %lld open transaction%s and %lld review%s, so the source serves the namespace "
        "again. Finish them or raise --wait, and repeat the command.",
        COUNTED(get_number(&m->source, "unfinished")), COUNTED(get_number(&m->source, "flagged")));
}

/* ---- ending ---- */

static void open_target(struct mover *m)
{
    take_step(m, &m->target, "open",
              json_pack("{sIsO*}", "id", get_number(&m->source, "id"), "sequences",
                        json_object_get(m->source.state, "sequences")));
}

/* The source keeps the list until `clean`.  A table that cannot be claimed must not keep the clients out. */
static void hand_over_namespace(struct mover *m)
{
    const json_t *outboxes = json_object_get(m->source.state, "outboxes");
    for (size_t i = 0; m->code == EXIT_DONE && is_served(&m->target) && i < json_array_size(outboxes); i++) {
        char path[256];
        (void)snprintf(path, sizeof path, "/resource/%s/outbox/claim",
                       json_string_value(json_array_get(outboxes, i)));
        json_decref(mover_send(m, &m->target, "POST", path, mover_add_record(m, json_object())));
    }
    const enum exit_code claimed = m->code;
    m->code = EXIT_DONE;
    take_step(m, &m->source, "retire", NULL);
    if (claimed != EXIT_DONE && m->code == EXIT_DONE)
        mover_fail(
            m, "the namespace has moved, but the rows of an outbox table wait until you repeat the command");
}

static void report_result(const struct mover *m, int64_t closed_ms)
{
    if (m->source.ctl.json)
        show_json(m->source.state);
    if (closed_ms != 0)
        mover_say(m, "new work was refused for %lld ms", (long long)closed_ms);
    mover_say(m, "the namespace is in cluster %s at %s", mover_get_text(m->source.state, "cluster"),
              mover_get_text(m->source.state, "endpoints"));
    mover_say(m, "%s, and back up both clusters",
              is_set(&m->source, "follow")
                  ? "the libraries follow it; configure these endpoints in its clients"
                  : "give its clients these endpoints");
    if (is_set(&m->target, "held"))
        mover_say(m, "the target keeps it closed until you run 'assentctl namespace confirm' there");
    mover_say(m, "both clusters now use its databases: do not prune them with exclusive=true");
}

/* ---- after a restore ---- */

/* Has the namespace reached the target from the source, later than by any move that the source knows of? */
static bool has_arrived_otherwise(const struct mover *m)
{
    const json_t *former = json_object_get(m->target.state, "formerClusters");
    const json_int_t arrival = get_number(&m->target, "arrivalId");
    if (!mover_has_text(former, json_object_get(m->source.state, "ownCluster")))
        return false;
    if (is_served(&m->source))
        return arrival > get_number(&m->source, "arrivalId");
    return is_served(&m->target) && mover_has_status(&m->source, "MOVED") &&
           arrival > get_number(&m->source, "id");
}

/* Has the source finished a move to the target that the target does not know of? */
static bool has_target_forgotten(const struct mover *m)
{
    return mover_has_status(&m->source, "MOVED") && is_set(&m->source, "complete") &&
           names_cluster(&m->source, "cluster", &m->target) &&
           get_number(&m->target, "arrivalId") < get_number(&m->source, "id");
}

/* The cluster checks that too, but a dry run takes no step. */
static void check_new_work(struct mover *m, const struct side *restored)
{
    const json_int_t since_us = get_number(restored, "acceptedSinceUs");
    char filter[64];
    if (m->code != EXIT_DONE || since_us == 0 || m->discard || !is_served(restored))
        return;
    (void)snprintf(filter, sizeof filter, "fromUs=%lld", since_us);
    list_obstacles(m, restored, filter);
    mover_fail(
        m,
        "since its restore, the %s has begun transactions or issued numbers in the namespace. They may "
        "repeat those of the other cluster. Stop its clients and check that work, then give it up with "
        "--discard.",
        restored->name);
}

/* Takes `fields`.  The side names the other cluster from now on, and stops its open messages. */
static void retire_by_force(struct mover *m, struct side *side, const struct side *other, const char *id_key,
                            json_t *fields)
{
    (void)json_object_update(json_object_get(fields, "sequences"),
                             json_object_get(other->state, "sequences"));
    (void)json_object_update_new(fields, json_pack("{sbsIsI}", "force", true, "id", get_number(other, id_key),
                                                   "origin", get_number(other, "origin")));
    if (m->discard)
        (void)json_object_set_new(fields, "discard", json_true());
    take_step(m, side, "retire", fields);
}

/* Those that the target has need no margin of a restored source, unless that has issued numbers again. */
static void bring_sequences(struct mover *m)
{
    json_t *sequences = json_copy(json_object_get(m->source.state, "sequences")), *last;
    const char *name;
    json_object_foreach(m->discard ? NULL : json_object_get(m->target.state, "sequences"), name, last)(void)
        json_object_del(sequences, name);
    take_step(m, &m->target, "open",
              json_pack("{sIso*}", "id", get_number(&m->source, "id"), "sequences", sequences));
}

/* Takes `page`.  Returns the following page of the namespace's sequences; NULL: there is none. */
static json_t *fetch_next_sequences(struct mover *m, const struct side *side, json_t *page)
{
    char path[1024] = "/clocks/sequence?limit=1000&after=";
    const char *next = json_string_value(json_object_get(page, "next"));
    const bool has_more = next != NULL && api_escape(path, sizeof path, next);
    json_decref(page);
    return has_more ? mover_send(m, side, "GET", path, NULL) : NULL;
}

/* The target must not repeat what a restored source has issued of the namespace's own sequences. */
static void pass_discarded_numbers(struct mover *m)
{
    for (json_t *page = mover_send(m, &m->source, "GET", "/clocks/sequence?limit=1000", NULL); page != NULL;
         page = fetch_next_sequences(m, &m->source, page)) {
        const json_t *rows = json_object_get(page, "names");
        json_t *sequences = json_object();
        for (size_t i = 0; i < json_array_size(rows); i++) {
            const json_t *row = json_array_get(rows, i);
            const char *name = mover_get_text(row, "name");
            if (json_object_get(row, "shared") == NULL &&
                move_find_sequence(m, &m->target, name) == SEQUENCE_OWN)
                (void)json_object_set(sequences, name, json_object_get(row, "value"));
        }
        take_step(m, &m->target, "open",
                  json_pack("{sIso}", "id", get_number(&m->source, "id"), "sequences", sequences));
    }
}

/* The namespace has moved on since, or the source was restored from a backup that predates the move.  Only
 * sequences can still come from there. */
static void redirect_source(struct mover *m)
{
    if (!is_served(&m->target))
        mover_fail(m, "the namespace has left the target since, for cluster %s: name that one with --to",
                   mover_get_text(m->target.state, "cluster"));
    if (is_served(&m->source) && !m->force)
        mover_fail(
            m, "the namespace has moved to the target, but the source serves it again, as after the restore "
               "of an older backup. With --force the source refuses it, and copies nothing.");
    check_new_work(m, &m->source);
    if (m->code != EXIT_DONE || !pass_checks(m, false))
        return;
    if (m->dry_run) {
        mover_say(m, "the source can be pointed at the target");
        return;
    }
    retire_by_force(m, &m->source, &m->target, "arrivalId", describe_destination(m));
    bring_sequences(m);
    if (m->discard)
        pass_discarded_numbers(m);
    remove_leftovers(m, &m->source);
    if (m->code == EXIT_DONE)
        report_result(m, 0);
}

/* The target gives up what its backup had of the namespace, and the source begins a new move from SEALED.
 * False: that move has not begun. */
static bool restart_move(struct mover *m)
{
    m->repairs = true;
    if (!m->force)
        mover_fail(m,
                   "the namespace has moved to the target, but the target has forgotten that, as after the "
                   "restore of an older backup. With --force it gets the source's copy again.");
    check_new_work(m, &m->target);
    if (m->code != EXIT_DONE || !pass_checks(m, true))
        return false;
    move_copy_limits(m);
    if (m->dry_run) {
        mover_say(m, "the target can get the source's copy, with %lld transaction%s",
                  COUNTED(get_number(&m->source, "transactions")));
        return false;
    }
    if (!mover_has_status(&m->target, "ARRIVING")) {
        json_t *fields = describe_cluster(m, &m->source, NULL);
        (void)json_object_update_new(fields, json_pack("{s{}sb}", "sequences", "follow", false));
        retire_by_force(m, &m->target, &m->source, "id", fields);
        remove_leftovers(m, &m->target);
    }
    if (get_number(&m->target, "unfinished") > 0)
        mover_fail(
            m,
            "the target has %lld unfinished transaction%s in the namespace. Settle there what 'txn list "
            "outcome=IN_DOUBT' lists, let the others end, and repeat the command.",
            COUNTED(get_number(&m->target, "unfinished")));
    take_step(m, &m->source, "seal", json_pack("{sb}", "force", true));
    if (m->code == EXIT_DONE)
        mover_say(m, "the target gets the source's copy again. It lacks the work since the move, and its "
                     "sequences get a gap. Create its business types and topics again.");
    return m->code == EXIT_DONE;
}

/* ---- the whole move ---- */

/* False: this is no move from the source to the target, nor can one begin. */
static bool check_course(struct mover *m)
{
    const struct side *source = &m->source, *target = &m->target;
    if (m->code != EXIT_DONE)
        return false;
    if (names_cluster(source, "ownCluster", target))
        mover_fail(m, "--to names the source's own cluster, or a restored copy of it");
    else if (mover_has_status(source, "ARRIVING") || (mover_has_status(source, "MOVED") && !has_opened(m)))
        mover_fail(m, "the source does not have the namespace: it is in cluster %s at %s",
                   mover_get_text(source->state, "cluster"), mover_get_text(source->state, "endpoints"));
    else if (!mover_has_status(source, "SERVED") && !names_cluster(source, "cluster", target))
        mover_fail(m, "the namespace is moving to cluster %s at %s: finish or abandon that move",
                   mover_get_text(source->state, "cluster"), mover_get_text(source->state, "endpoints"));
    else if (!mover_has_status(source, "SERVED") && mover_has_status(target, "MOVED") &&
             get_number(target, "id") == get_number(source, "id"))
        mover_fail(m, "this move was being abandoned: repeat the command with --abandon");
    else if (has_opened(m) && !is_served(target) && mover_has_status(source, "MOVED"))
        mover_fail(m, "the namespace has left the target since, for cluster %s: name that one with --to",
                   mover_get_text(target->state, "cluster"));
    return m->code == EXIT_DONE;
}

static void copy_namespace(struct mover *m, int64_t *closed_at_ms)
{
    prepare_target(m);
    if (is_served(&m->source)) {
        copy_history(m);
        *closed_at_ms = ctl_now_ms();
        seal_source(m);
    }
    while (m->code == EXIT_DONE && !is_set(&m->target, "complete"))
        (void)copy_page(m);
    move_copy_restrictions(m);
}

void move_transfer_namespace(struct mover *m)
{
    int64_t closed_at_ms = 0;
    read_state(m, &m->source);
    read_state(m, &m->target);
    if (m->code == EXIT_DONE && has_arrived_otherwise(m)) {
        redirect_source(m);
        return;
    }
    const bool is_forgotten = m->code == EXIT_DONE && has_target_forgotten(m);
    if (is_forgotten ? !restart_move(m) : !check_course(m) || !pass_checks(m, is_served(&m->source)))
        return;
    if (is_served(&m->source))
        move_copy_limits(m);
    if (m->dry_run) {
        if (m->code == EXIT_DONE)
            mover_say(m, "the namespace can move, with %lld transaction%s (%lld open)",
                      COUNTED(get_number(&m->source, "transactions")), get_number(&m->source, "unfinished"));
        return;
    }
    const bool was_open = has_opened(m);
    take_step(m, &m->source, "leave", describe_destination(m));
    if (!was_open)
        copy_namespace(m, &closed_at_ms);
    if (!was_open || is_served(&m->target))
        open_target(m);
    if (m->code == EXIT_DONE)
        hand_over_namespace(m);
    const int64_t closed_ms = closed_at_ms != 0 ? ctl_now_ms() - closed_at_ms : 0;
    remove_leftovers(m, &m->source);
    if (m->code == EXIT_DONE)
        report_result(m, closed_ms);
    else if (mover_has_status(&m->source, "SEALED"))
        show_error("the source refuses the namespace until you repeat or --abandon this");
    else if (mover_has_status(&m->source, "CLOSED"))
        show_error("the source opens the namespace again within %d s", CLOSE_MS / 1000);
}

/* Does --to name the target of the source's move, by its announced address or its identity? */
static bool names_peer(const struct mover *m)
{
    const struct ctl *to = &m->target.ctl;
    struct assent_bytes list = bytes_of(mover_get_text(m->source.state, "endpoints"));
    bool found = to->cluster_identity != NULL &&
                 strcmp(to->cluster_identity, mover_get_text(m->source.state, "cluster")) == 0;
    while (list.size > 0) {
        struct assent_bytes address = bytes_take_to(&list, ',');
        (void)bytes_take_to(&address, '/');
        (void)bytes_take_to(&address, '/');
        found = found || bytes_equal(address, bytes_of(to->endpoints[0]));
    }
    return found || names_cluster(&m->source, "cluster", &m->target);
}

/* A sealed source serves again only if its target can no longer open. */
static void release_sealed_source(struct mover *m, bool discarded)
{
    const bool knows_move = names_cluster(&m->source, "cluster", &m->target) &&
                            get_number(&m->target, "id") >= get_number(&m->source, "id");
    m->code = EXIT_DONE;
    if (!discarded && !names_peer(m))
        mover_fail(m, "the target of the move is cluster %s at %s: name it with --to",
                   mover_get_text(m->source.state, "cluster"), mover_get_text(m->source.state, "endpoints"));
    else if (!discarded && knows_move)
        mover_fail(m, "the target is running, and has not discarded the move: repeat the command");
    else if (!discarded && !m->force)
        mover_fail(
            m, "the target has not confirmed that it will never open the namespace. If it is lost for good, "
               "add --force.");
    take_step(m, &m->source, "stay", json_pack("{sb}", "force", true));
}

/* Before the seal the source needs no consent, so a target that is down cannot keep it closed. */
void move_abandon_transfer(struct mover *m)
{
    struct side *source = &m->source, *target = &m->target;
    read_state(m, source);
    if (mover_has_status(source, "LEAVING") || mover_has_status(source, "CLOSED"))
        take_step(m, source, "stay", NULL);
    if (m->code != EXIT_DONE)
        return;
    read_state(m, target);
    if (mover_has_status(source, "MOVED") || mover_has_status(source, "ARRIVING") ||
        (m->code == EXIT_DONE && has_opened(m))) {
        mover_fail(m, "the namespace is open in cluster %s: finish the move, then move it back",
                   mover_get_text(source->state, "cluster"));
        return;
    }
    if (mover_has_status(target, "ARRIVING") && names_cluster(target, "cluster", source))
        take_step(m, target, "discard", NULL);
    const bool discarded =
        mover_has_status(target, "MOVED") && get_number(target, "id") == get_number(source, "id");
    if (discarded)
        remove_leftovers(m, target);
    if (mover_has_status(source, "SEALED"))
        release_sealed_source(m, discarded);
    remove_leftovers(m, source);
    if (m->code == EXIT_DONE && source->ctl.json)
        show_json(source->state);
    if (mover_has_status(source, "SERVED"))
        mover_say(m, "the namespace stays in the source%s",
                  m->code != EXIT_DONE ? "; repeat this when the target is up, so that it discards its copy"
                                       : "");
}
