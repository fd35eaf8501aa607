/* The output of the `quota` and `pause` commands. */
#ifndef CTL_QUOTA_H
#define CTL_QUOTA_H

#include "client/ctl/ctl.h"

/* One namespace or a page of them, as a table of usage and limits. */
enum exit_code quota_show(const struct ctl *ctl, const struct answer *a);
enum exit_code quota_show_pauses(const struct ctl *ctl, const struct answer *a);

#endif /* CTL_QUOTA_H */
