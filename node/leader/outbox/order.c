/* Reads the rows of a command's key until none is left, then proposes it.
 *
 * The table may be one that this cluster does not drain, as after a restore of the database.  So where none
 * is registered, the leader first asks whether one exists.  Senders of version 0.3 have none, and must not
 * pay for that with each message. */
#include "node/leader/outbox/order.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "common/codec/bytes.h"
#include "node/leader/outbox/relay_private.h"
#include "node/leader/outbox/removal.h"
#include "node/replica/context.h"

#define PAUSE_MS   10u
#define WAIT_MS    2000u
#define ABSENCE_MS 10000u

struct order_check {
    struct relay_job job; /* the first member */
    struct node *node;
    struct raftlog_propose *req;
    raftlog_propose_cb cb;
    struct outbox_table table;
    char key[ASSENT_NAME_BYTES_MAX + 1];
    char position[24]; /* later rows do not count */
    uint64_t until_ms;
    size_t size;
    uint8_t command[];
};

static void fail_check(struct order_check *check, int status, const char *message)
{
    check->req->index = check->req->term = 0;
    check->cb(check->req, status, bytes_of(message));
    free(check);
}

static void cancel_check(struct relay_job *job)
{
    fail_check((struct order_check *)job, ASSENT_SHUTDOWN, "");
}

static void propose_command(struct order_check *check)
{
    const int status = outbox_removal_propose(check->node, check->req,
                                              (struct assent_bytes){check->command, check->size}, check->cb);
    node_wake(check->node);
    if (status != ASSENT_OK)
        fail_check(check, status, "");
    else
        free(check);
}

static void on_key_read(void *data, const struct databases_answer *answer)
{
    struct order_check *check = data;
    struct node *node = check->node;
    struct relay_table *t = relay_find_table(node->relay, &check->table.stored);
    char message[2 * OUTBOX_ERROR_BYTES];
    check->job.request = NULL;
    if (answer->rows > 0 && node->relay->leads && uv_now(node->loop) < check->until_ms) {
        (void)snprintf(check->position, sizeof check->position, "%lld",
                       strtoll(outbox_get_text(answer, 0, 1), NULL, 10));
        check->job.resume_ms = uv_now(node->loop) + PAUSE_MS;
        if (t != NULL)
            relay_wake(t);
        relay_schedule(node->relay);
        return;
    }
    LIST_REMOVE(&check->job, link);
    if (answer->no_table || (answer->outcome == SM_OUTCOME_SUCCESS && answer->rows == 0)) {
        propose_command(check);
        return;
    }
    if (answer->rows > 0)
        (void)snprintf(message, sizeof message, "the earlier row %.128s of this key is still %.16s in %s%s",
                       outbox_get_text(answer, 0, 2), outbox_get_text(answer, 0, 0), check->table.name,
                       t == NULL ? ", which this cluster drains only after `assentctl outbox claim`" : "");
    else
        (void)snprintf(message, sizeof message, "%s may have earlier rows of this key: %.400s",
                       check->table.name, answer->error);
    fail_check(check, node->relay->leads ? ASSENT_BUSY : ASSENT_NO_LEADER, message);
}

static bool read_key(struct order_check *check)
{
    const struct assent_bytes args[] = {bytes_of(check->key), bytes_of(check->position)};
    check->job.request =
        outbox_table_run(check->node->databases, &check->table, OUTBOX_FIND_KEY, args, 2, on_key_read, check);
    return check->job.request != NULL;
}

static void resume_check(struct relay_job *job)
{
    if (read_key((struct order_check *)job))
        return;
    LIST_REMOVE(job, link);
    fail_check((struct order_check *)job, ASSENT_NOMEM, "");
}

/* The entry that may be that of this table.  It is if it has `*hash`. */
static struct relay_absence *find_absence(struct relay *relay, const struct sm_outbox *stored, uint64_t *hash)
{
    *hash = XXH3_64bits_withSeed(stored->ns, strlen(stored->ns),
                                 XXH3_64bits(stored->resource, strlen(stored->resource)));
    return &relay->absences[*hash % (sizeof relay->absences / sizeof relay->absences[0])];
}

static bool is_absent(struct node *node, const struct sm_outbox *stored)
{
    uint64_t hash;
    const struct relay_absence *absence = find_absence(node->relay, stored, &hash);
    return absence->hash == hash && uv_now(node->loop) < absence->until_ms;
}

static void on_existence_read(void *data, const struct databases_answer *answer)
{
    struct order_check *check = data;
    struct node *node = check->node;
    uint64_t hash;
    check->job.request = NULL;
    if (answer->rows > 0) {
        resume_check(&check->job);
        return;
    }
    struct relay_absence *absence = find_absence(node->relay, &check->table.stored, &hash);
    *absence = (struct relay_absence){.hash = hash, .until_ms = uv_now(node->loop) + ABSENCE_MS};
    LIST_REMOVE(&check->job, link);
    propose_command(check);
}

static bool read_existence(struct order_check *check)
{
    check->job.request = outbox_table_run(check->node->databases, &check->table, OUTBOX_EXISTS, NULL, 0,
                                          on_existence_read, check);
    return check->job.request != NULL;
}

int outbox_order_propose(struct node *node, struct raftlog_propose *req, struct assent_bytes command,
                         raftlog_propose_cb cb)
{
    const uint32_t type = command_type(command);
    if ((type != COMMAND_MESSAGE_PREPARE && type != COMMAND_MESSAGE_REQUEUE) ||
        node->role != RAFTLOG_LEADER || node->relay->closed)
        return outbox_removal_propose(node, req, command, cb);
    if (!node->ready) /* its state may lack the outbox */
        return ASSENT_NO_LEADER;
    char key[ASSENT_NAME_BYTES_MAX + 1] = "";
    struct sm_outbox stored = {.cluster = 0}, former;
    if (!sm_outbox_find_overtaken(node->sm, command, &stored, key))
        return outbox_removal_propose(node, req, command, cb);
    const bool is_expected = stored.owner[0] != 0 || sm_outbox_load(node->sm, bytes_of(stored.ns),
                                                                    bytes_of(stored.resource), &former);
    if (!is_expected && is_absent(node, &stored))
        return outbox_removal_propose(node, req, command, cb);
    struct order_check *check = malloc(sizeof *check + command.size);
    if (check == NULL)
        return ASSENT_NOMEM;
    *check = (struct order_check){.job = {.resume = resume_check, .cancel = cancel_check},
                                  .node = node,
                                  .req = req,
                                  .cb = cb,
                                  .position = "9223372036854775807",
                                  .until_ms = uv_now(node->loop) + WAIT_MS,
                                  .size = command.size};
    outbox_table_init(&check->table, &stored);
    memcpy(check->key, key, sizeof key);
    memcpy(check->command, command.base, command.size);
    if (!(is_expected ? read_key(check) : read_existence(check))) {
        free(check);
        return ASSENT_NOMEM;
    }
    LIST_INSERT_HEAD(&node->relay->jobs, &check->job, link);
    return ASSENT_OK;
}
