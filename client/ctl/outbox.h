/* The output of the `outbox` commands. */
#ifndef CTL_OUTBOX_H
#define CTL_OUTBOX_H

#include "client/ctl/ctl.h"

enum exit_code outbox_show_tables(const struct ctl *ctl, const struct answer *a);
/* Parked and waiting rows, and what an operator can do about them. */
enum exit_code outbox_show_rows(const struct ctl *ctl, const struct answer *a);

#endif /* CTL_OUTBOX_H */
