/* Reads the evidence of one transaction after the other, then adds it to the command. */
#include "node/leader/checks/decision_check.h"

#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/leader/resources/evidence.h"
#include "node/replica/context.h"

/* No further transaction is begun after so long, or after so many subjects. */
#define PAGE_MS       2000u
#define PAGE_SUBJECTS ASSENT_PAGE_ROWS_MAX

struct subject {
    uint8_t xid[STORED_XID_BYTES_MAX];
    size_t xid_size;
    bool nested, around, restored;
};

struct decision_check {
    struct node *node;
    struct proposal *proposal;
    struct resource_call call;
    bool starting, waiting; /* in evidence_summarize(); for its callback */
    int status;
    uint64_t begun_ms;
    struct subject *subjects;
    uint32_t n, capacity, next;
    bool full;
    struct assent_bytes branch; /* borrowed from the command */
    uint32_t root;              /* the subject that `summary` belongs to */
    struct evidence_summary summary;
    struct codec_writer entries; /* of the evidence, one after the other */
    uint32_t n_entries, evidence_at;
};

static void free_check(struct decision_check *check)
{
    free(check->subjects);
    codec_writer_close(&check->entries);
    free(check);
}

static void add_subject(void *data, const struct sm_subject *subject)
{
    struct decision_check *check = data;
    check->full = check->full || (!subject->nested && check->n >= PAGE_SUBJECTS);
    if (check->full || check->status != ASSENT_OK)
        return;
    if (check->n == check->capacity) {
        check->capacity = 2 * check->capacity + 4;
        struct subject *more = realloc(check->subjects, check->capacity * sizeof *more);
        if (more == NULL) {
            check->status = ASSENT_NOMEM;
            return;
        }
        check->subjects = more;
    }
    struct subject *added = &check->subjects[check->n++];
    *added = (struct subject){.xid_size = subject->xid.size,
                              .nested = subject->nested,
                              .around = subject->around,
                              .restored = subject->restored};
    memcpy(added->xid, subject->xid.base, subject->xid.size);
    check->branch = subject->branch;
}

static struct assent_bytes get_xid(const struct subject *subject)
{
    return (struct assent_bytes){subject->xid, subject->xid_size};
}

static void write_entry(struct decision_check *check)
{
    codec_list(&check->entries, EVIDENCE_DETAIL + 1);
    codec_text(&check->entries, scoped_name(get_xid(&check->subjects[check->root]), NULL));
    codec_uint(&check->entries, check->summary.found);
    codec_cstr(&check->entries, check->summary.detail);
    check->n_entries++;
    check->summary = (struct evidence_summary){.found = 0};
    check->root = check->next;
}

static int add_evidence(struct decision_check *check)
{
    struct proposal *p = check->proposal;
    struct assent_bytes bytes = p->bytes;
    struct codec_writer list;
    codec_writer_init(&list);
    codec_list(&list, check->n_entries);
    if (check->n_entries > 0)
        codec_raw(&list, codec_written(&check->entries));
    void *copy = command_set_field(proposal_decode(p), check->evidence_at, codec_written(&list), &bytes);
    const int status = proposal_replace(p, bytes);
    free(copy);
    codec_writer_close(&list);
    return status;
}

static void on_summarized(struct resource_call *call, int status, struct codec_writer *result,
                          const char *detail);

/* Go on until a database has to be waited for (`waiting`), or the command has its evidence, or either
 * fails. */
static int advance_check(struct decision_check *check)
{
    while (check->status == ASSENT_OK && check->next < check->n) {
        const struct subject *s = &check->subjects[check->next];
        if (!s->nested && check->next > 0 && uv_now(check->node->loop) >= check->begun_ms + PAGE_MS)
            break;
        const struct sm_subject subject = {.xid = get_xid(s),
                                           .branch = check->branch,
                                           .nested = s->nested,
                                           .around = s->around,
                                           .restored = s->restored};
        check->call = (struct resource_call){.data = check};
        check->starting = check->waiting = true;
        evidence_summarize(&check->call, check->node, &subject, check->begun_ms + EVIDENCE_TOTAL_MS,
                           &check->summary, on_summarized);
        check->starting = false;
        if (check->waiting)
            return PROPOSAL_WAITS;
    }
    return check->status == ASSENT_OK ? add_evidence(check) : check->status;
}

static void on_summarized(struct resource_call *call, int status, struct codec_writer *result,
                          const char *detail)
{
    struct decision_check *check = call->data;
    (void)result;
    (void)detail;
    check->waiting = false;
    check->status = status == ASSENT_TXN_NOT_FOUND ? ASSENT_OK : status;
    if (++check->next == check->n || !check->subjects[check->next].nested)
        write_entry(check);
    if (check->starting)
        return;
    status = advance_check(check);
    if (status != PROPOSAL_WAITS) {
        proposal_resume(check->proposal, status, NULL);
        free_check(check);
    }
}

int decision_check_run(struct proposal *p)
{
    struct node *node = p->node;
    if (sm_resources_tag(node->sm) == 0)
        return ASSENT_OK;
    struct decision_check *check = malloc(sizeof *check);
    if (check == NULL)
        return ASSENT_NOMEM;
    *check = (struct decision_check){.node = node, .proposal = p, .begun_ms = uv_now(node->loop)};
    codec_writer_init(&check->entries);
    proposal_keep(p);
    check->evidence_at =
        sm_list_subjects(node->sm, proposal_decode(p), node_elapsed_us(node), add_subject, check);
    const int status = check->evidence_at != 0 ? advance_check(check) : ASSENT_OK;
    if (status != PROPOSAL_WAITS)
        free_check(check);
    return status;
}
