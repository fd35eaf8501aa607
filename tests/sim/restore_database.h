/* The database of assent-sim-restores, with its outbox table and its archive, and what the leader does there.
 * It outlives the restore. */
#ifndef TESTS_SIM_RESTORE_DATABASE_H
#define TESTS_SIM_RESTORE_DATABASE_H

#include "restore_world.h"

/* An operator registers the database and its outbox table, or enables the archive in it. */
void database_register(struct restore_world *w);
void database_enable_archive(struct restore_world *w);

/* Does the cluster take the outbox table for its own? */
bool database_is_owned(struct restore_world *w);
/* One round of the relay (node/leader/outbox/). */
void database_relay_rows(struct restore_world *w);

/* One step of the archive's writer (node/archive/writer.h). */
void database_write_archive(struct restore_world *w);
/* Is there an archive, and has it got everything that has ended? */
bool database_is_archive_current(struct restore_world *w);
/* The pass of node/leader/archived_ends.h.  Gives the number of ends that it has found. */
uint32_t database_read_archived_ends(struct restore_world *w);

#endif /* TESTS_SIM_RESTORE_DATABASE_H */
