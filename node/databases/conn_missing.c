/* Stands in for the client libraries that were not found when assent was built. */
#include "node/databases/conn.h"

#ifndef ASSENT_POSTGRESQL
const struct conn_driver *const conn_postgresql = NULL;
#endif
#ifndef ASSENT_MARIADB
const struct conn_driver *const conn_mariadb = NULL;
#endif
