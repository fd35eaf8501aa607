/* `txn list --all-namespaces`: one listing over every namespace that the caller may see. */
#ifndef CTL_NAMESPACES_H
#define CTL_NAMESPACES_H

#include "client/ctl/ctl.h"

/* Remove --all-namespaces or -A from the arguments.  False: neither is there. */
bool namespaces_take_option(int *argc, char **argv);
/* GET the first page of the transactions at `path` in each namespace, and show them as one table. */
enum exit_code namespaces_list_transactions(const struct ctl *ctl, const char *path, const char *columns);

#endif /* CTL_NAMESPACES_H */
