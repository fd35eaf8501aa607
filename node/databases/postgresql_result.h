/* What the results of libpq mean.  Private to conn_postgresql.c. */
#ifndef NODE_POSTGRESQL_RESULT_H
#define NODE_POSTGRESQL_RESULT_H

#include <libpq-fe.h>

#include "node/databases/conn.h"
#include "node/databases/names.h"

#define POSTGRESQL_READ_ONLY_STATE "25006"

/* `sqlstate` may be NULL. */
enum conn_class postgresql_classify_error(const PGconn *handle, const char *sqlstate);
/* Is it a message of the server itself that names objects and no value?  A violated constraint shows its
 * values in the detail, which is not used. */
bool postgresql_has_names_only(const PGresult *result, const char *sqlstate);
/* Decide from the types of its parameters whether a named statement may be used again (names.h). */
void postgresql_classify_name(struct names *names, int place, const PGresult *description);
/* May this execution use the name, given its values? */
bool postgresql_may_use_name(const struct names *names, int place, const struct conn_statement *st);
/* Replace the rows by the result of CONN_DESCRIBE. */
void postgresql_list_parameter_types(struct rows *rows, const PGresult *description);
/* Fill and return `types`; NULL if the server is to infer all. */
const Oid *postgresql_declare_types(Oid types[CONN_PARAMETERS_MAX], const struct conn_statement *st);

#endif /* NODE_POSTGRESQL_RESULT_H */
