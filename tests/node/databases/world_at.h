/* Mode AT in the database of databases_world.h. */
#ifndef WORLD_AT_H
#define WORLD_AT_H

#include <stdint.h>

/* Run the statements of an installation. */
void world_install(const char *const *sql, uint32_t n);
/* Enrol a table with the routines that are installed. */
void world_enrol_table(const char *table);
/* Install mode AT, or make it new, and enrol a table. */
void world_enrol(const char *table);

#endif /* WORLD_AT_H */
