/* Reads the ends of a backup's unfinished transactions from the archive, one page at a time. */
#include "node/leader/archived_ends.h"

#include "common/codec/bytes.h"
#include "node/archive/decisions.h"
#include "node/replica/context.h"

#define RETRY_MS 5000u

static void on_timer(uv_timer_t *timer);

static void restart_pass(struct archived_ends *e, uint64_t delay_ms)
{
    e->page.cursor_size = 0;
    uv_timer_start(&e->timer, on_timer, delay_ms, 0);
}

static void continue_pass(struct archived_ends *e)
{
    if (e->has_more)
        uv_timer_start(&e->timer, on_timer, 0, 0);
}

static void on_recorded(struct raftlog_propose *proposal, int status, struct assent_bytes result)
{
    struct archived_ends *e = proposal->data;
    (void)result;
    e->is_proposing = false;
    if (!e->leads || uv_is_active((uv_handle_t *)&e->timer)) /* the leadership has changed meanwhile */
        return;
    if (status == ASSENT_OK)
        continue_pass(e);
    else
        restart_pass(e, RETRY_MS);
}

static bool has_ended_as(const struct assent_bytes *row, const char *status)
{
    return bytes_equal(row[DECISION_STATUS], bytes_of(status)) &&
           bytes_equal(row[DECISION_CERTAIN], bytes_of("true"));
}

static void write_xids(struct codec_writer *w, const struct databases_answer *answer, const char *status)
{
    uint32_t count = 0;
    for (size_t i = 0; i < answer->rows; i++)
        count += has_ended_as(&answer->cells[i * DECISION_COLUMNS], status);
    codec_list(w, count);
    for (size_t i = 0; i < answer->rows; i++)
        if (has_ended_as(&answer->cells[i * DECISION_COLUMNS], status))
            codec_text(w, answer->cells[i * DECISION_COLUMNS + DECISION_XID]);
}

static void propose_ends(struct archived_ends *e, const struct databases_answer *answer)
{
    const struct command_session session = {.kind = SESSION_NONE, .ns = bytes_of(e->page.ns)};
    struct codec_writer w;
    codec_writer_init(&w);
    command_begin(&w, COMMAND_TXN_ARCHIVED_ENDS, &session, TXN_ARCHIVED_ENDS_ROLLED_BACK + 1);
    write_xids(&w, answer, "COMMITTED");
    write_xids(&w, answer, "ROLLED_BACK");
    e->proposal = (struct raftlog_propose){.data = e};
    e->is_proposing =
        raftlog_propose(e->node->log, &e->proposal, codec_written(&w), on_recorded) == ASSENT_OK;
    codec_writer_close(&w);
    node_wake(e->node);
    if (!e->is_proposing)
        restart_pass(e, RETRY_MS);
}

static void on_found(void *data, const struct databases_answer *answer)
{
    struct archived_ends *e = data;
    e->request = NULL;
    if (answer->outcome != SM_OUTCOME_SUCCESS)
        restart_pass(e, RETRY_MS);
    else if (answer->rows > 0)
        propose_ends(e, answer);
    else
        continue_pass(e);
}

static void read_archive(struct archived_ends *e, const struct sm_archive *archive)
{
    json_t *wanted = json_array();
    for (uint32_t i = 0; i < e->page.count; i++)
        (void)json_array_append_new(wanted, json_pack("{ss sI}", "xid", e->page.rows[i].xid, "created",
                                                      (json_int_t)e->page.rows[i].created_us));
    e->request =
        archive_find_decisions(e->node->databases, archive, bytes_of(e->page.ns), wanted, on_found, e);
    json_decref(wanted);
    if (e->request == NULL)
        restart_pass(e, RETRY_MS);
}

static void on_timer(uv_timer_t *timer)
{
    struct archived_ends *e = timer->data;
    struct node *node = e->node;
    struct sm_archive archive;
    if (e->is_proposing || !node->ready) {
        restart_pass(e, RETRY_MS);
        return;
    }
    /* A leader installs no snapshot, and the request takes the state's lock itself. */
    if (node->databases == NULL || !sm_find_horizon(node->sm).lost)
        return;
    if (!sm_archive_load(node->sm, &archive)) { /* it may be younger than the backup, and be enabled again */
        restart_pass(e, RETRY_MS);
        return;
    }
    e->has_more = sm_list_restored(node->sm, &e->page);
    if (e->page.count > 0)
        read_archive(e, &archive);
    else
        continue_pass(e);
}

void archived_ends_init(struct archived_ends *e, struct node *node)
{
    *e = (struct archived_ends){.node = node};
    uv_timer_init(node->loop, &e->timer);
    e->timer.data = e;
}

void archived_ends_set_role(struct archived_ends *e, bool leads)
{
    if (leads == e->leads)
        return;
    e->leads = leads;
    if (e->request != NULL)
        databases_drop(e->request);
    e->request = NULL;
    if (leads)
        restart_pass(e, 0);
    else
        uv_timer_stop(&e->timer);
}

void archived_ends_close(struct archived_ends *e)
{
    archived_ends_set_role(e, false);
    uv_close((uv_handle_t *)&e->timer, NULL);
}
