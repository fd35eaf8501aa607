/* What `assentd restore` tells the operator about the backup. */
#ifndef NODE_RESTORE_REPORT_H
#define NODE_RESTORE_REPORT_H

#include <stdint.h>

struct config;
struct sm_summary;

/* Print what the backup needs and what it brings back.  `config` has the new members and the key file.
 * `holds`: the RESTORE_HOLD_* flags of the restore. */
void restore_print_report(const struct sm_summary *backup, const struct config *config, uint64_t holds);

#endif /* NODE_RESTORE_REPORT_H */
