/* The steps after a restore: `clock advance` and `restore verify`.  `argv` follows those words. */
#ifndef CTL_RESTORE_H
#define CTL_RESTORE_H

#include "client/ctl/ctl.h"

enum exit_code restore_advance_clocks(const struct ctl *ctl, int argc, char **argv);
enum exit_code restore_verify(const struct ctl *ctl, int argc, char **argv);

#endif /* CTL_RESTORE_H */
