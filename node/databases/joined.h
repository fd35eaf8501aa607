/* A list of statements as one text, which MariaDB runs to its end without hearing from us in between. */
#ifndef NODE_JOINED_H
#define NODE_JOINED_H

#include "node/base/json.h"
#include "node/databases/conn.h"

/* Write the text.  It has at least two results; the first one comes before anything takes long.  False: the
 * statements have to go one by one. */
bool joined_write(struct text *out, const struct conn_statement *list, uint32_t n);
/* The error with this SQLSTATE came because the statement at a place changed no row, although it must.  The
 * place; -1: it came from something else. */
int joined_unchanged(const char *sqlstate);

#endif /* NODE_JOINED_H */
