/* `txn ACTION --all`: the preview, the question, and the action page by page.
 *
 * The filters are those of POST /transactions/{act}, and a page (`limit=`) has at most 1,000 transactions.
 * Those whose status or evidence does not allow the action are skipped.  If a page fails, the command prints
 * where to continue; no page is applied twice. */
#ifndef CTL_BULK_H
#define CTL_BULK_H

#include "client/ctl/fields.h"

struct bulk {
    const char *verb;
    const char *decision; /* of settle; else NULL */
    const char *only;     /* a file with the rows of an earlier preview; NULL: none */
    bool dry_run, yes, all_namespaces;
};

/* Refuse filters that filter nothing, before a preview shows everything. */
enum exit_code bulk_check_filter(const struct bulk *bulk, const struct fields *filter);
/* `body` has the filter and the action's other fields, and is changed. */
enum exit_code bulk_run(const struct ctl *ctl, const struct bulk *bulk, struct fields *body);

#endif /* CTL_BULK_H */
