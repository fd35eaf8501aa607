/* In place of the demonstrations with databases, where assent was built without their clients. */
#include <stdio.h>
#include <stdlib.h>

#include "client/demo/plays_databases.h"

static bool missing(void)
{
    fprintf(stderr, "SKIPPED: this assent-demo was built without clients of databases; "
                    "apt-get install libpq-dev libmariadb-dev, and build it again\n");
    exit(77);
}

bool bank_db(struct stage *s)
{
    (void)s;
    return missing();
}

bool order_db(struct stage *s)
{
    (void)s;
    return missing();
}
