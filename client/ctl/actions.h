/* What the cluster reports about the actions that transactions allow. */
#ifndef CTL_ACTIONS_H
#define CTL_ACTIONS_H

#include "assent/limits.h"
#include "client/ctl/ctl.h"

/* The timeout where the report is only an addition.  A stale read, for example, needs no leader. */
#define ACTIONS_OPTIONAL_MS 5000u

/* GET /transaction/{xid}/actions.  `action` and `branch` may be NULL; `overrides` needs an action.  The
 * caller closes `out`. */
void actions_fetch(const struct ctl *ctl, const char *xid, const char *action, const char *branch,
                   bool overrides, struct answer *out);
/* Print one member of the report's `actions`, with its calls and its warning. */
void actions_show_preview(const json_t *report, const json_t *preview);
/* Print a call of the report after `prefix`.  `xid` is that of the report. */
void actions_show_call(const char *prefix, const json_t *call, const char *xid);

/* The branch of the declared step with this name whose call is pending.  `out` is empty if there is none, or
 * if a pending branch has that name itself.  Several are a usage error. */
enum exit_code actions_find_step(const struct ctl *ctl, const char *xid, const char *name,
                                 char out[ASSENT_NAME_BYTES_MAX + 1]);
/* Remove the rows that do not allow this action in bulk, and give the others their present values; with
 * `reports` also their `state` and `warnings`.  If the cluster cannot tell, all stay. */
void actions_keep_allowed(const struct ctl *ctl, const char *action, bool reports, json_t *rows);
/* Print on stderr what the previews of these rows warn of: each sentence once, with its number of rows. */
void actions_show_warnings(const char *action, const json_t *rows);

#endif /* CTL_ACTIONS_H */
