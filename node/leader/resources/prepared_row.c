/* A row of databases_scan(), read: whose branch it is, and what is to become of it. */
#include "node/leader/resources/prepared_row.h"

#include <string.h>

#include "common/codec/command.h"
#include "node/replica/context.h"
#include "statemachine/move.h"

/* Columns of databases_scan(). */
enum { COLUMN_NAME, COLUMN_AGE_MS, COLUMN_OWNER, COLUMN_DATABASE, COLUMN_NR };

static struct assent_bytes cell(const struct databases_answer *answer, uint32_t i, uint32_t column)
{
    return column < answer->columns ? answer->cells[i * answer->columns + column]
                                    : (struct assent_bytes){NULL, 0};
}

/* False: it is no number. */
static bool number(struct assent_bytes text, uint64_t *out)
{
    *out = 0;
    for (size_t i = 0; i < text.size; i++) {
        if (text.base[i] < '0' || text.base[i] > '9' || *out > UINT64_MAX / 10 - 9)
            return i > 0 && text.base[i] == '.'; /* a part of a millisecond */
        *out = *out * 10 + (uint64_t)(text.base[i] - '0');
    }
    return text.size > 0;
}

/* A service takes its rows back itself.  After a commit it only forgets them, so they need not wait until
 * one is there that does. */
void prepared_row_judge(struct prepared_row *row, struct node *node)
{
    row->fate = sm_fate(node->sm, prepared_row_xid(row), row->branch.incarnation, prepared_row_branch(row),
                        &row->status);
    if (row->fate == SM_FATE_UNKNOWN && !row->seata && sm_is_archived_elsewhere(node->sm, &row->branch))
        row->fate = SM_FATE_LOST;
    if (!row->seata && !sm_owns_prepared(node->sm, &row->branch)) /* its namespace has left since the scan */
        row->fate = SM_FATE_OPEN;
    if (row->seata && row->fate == SM_FATE_ROLLBACK)
        row->fate = SM_FATE_OPEN;
    if (row->seata && strcmp(row->status, "COMMITTING") == 0)
        row->fate = SM_FATE_COMMIT;
}

/* "seata:XID:BRANCH", if this cluster knows the transaction: others are a matter of other coordinators. */
static bool read_seata(struct prepared_row *row, struct node *node)
{
    static const char prefix[] = "seata:";
    const size_t before = sizeof prefix - 1;
    if (row->name.size <= before || row->name.size > PREPARED_BYTES_MAX ||
        memcmp(row->name.base, prefix, before) != 0)
        return false;
    const uint8_t *xid = row->name.base + before, *end = row->name.base + row->name.size;
    const uint8_t *colon = memrchr(xid, ':', (size_t)(end - xid));
    if (colon == NULL || (size_t)(end - colon - 1) > sizeof row->branch.branch)
        return false;
    row->seata = true;
    row->xid_size = (uint32_t)(colon - xid);
    memcpy(row->xid, xid, row->xid_size);
    row->branch.branch_size = (uint32_t)(end - colon - 1);
    memcpy(row->branch.branch, colon + 1, row->branch.branch_size);
    prepared_row_judge(row, node);
    return row->fate != SM_FATE_UNKNOWN && row->fate != SM_FATE_LOST;
}

void prepared_row_read(struct prepared_row *row, struct node *node, const struct databases_answer *answer,
                       uint32_t i)
{
    *row = (struct prepared_row){.name = cell(answer, i, COLUMN_NAME),
                                 .owner = cell(answer, i, COLUMN_OWNER),
                                 .database = cell(answer, i, COLUMN_DATABASE),
                                 .status = ""};
    row->aged = number(cell(answer, i, COLUMN_AGE_MS), &row->age_ms) && row->age_ms < UINT32_MAX * 1000ull;
    row->ours = prepared_read(&row->branch, row->name) && sm_owns_prepared(node->sm, &row->branch);
    if (row->ours) {
        row->xid_size = sm_prepared_xid(node->sm, &row->branch, row->xid);
        prepared_row_judge(row, node);
    } else {
        row->ours = read_seata(row, node);
    }
}
