/* Writes the configuration of a private PgBouncer and starts it. */
#include "pooler.h"

#include <stdio.h>
#include <sys/stat.h>

static FILE *create_file(struct guard_server *pooler, const char *name)
{
    char path[sizeof pooler->dir + 32];
    snprintf(path, sizeof path, "%s/%s", pooler->dir, name);
    FILE *file = fopen(path, "w");
    if (file == NULL || fchmod(fileno(file), 0644) != 0)
        guard_server_fail(pooler, "the pooler's configuration cannot be written");
    return file;
}

void pooler_start(struct guard_server *pooler, const char *server, const char *const *users,
                  const char *database, const char *settings)
{
    guard_server_create(pooler, GUARD_SERVER_PGBOUNCER);
    FILE *file = create_file(pooler, "users");
    for (; *users != NULL; users++)
        fprintf(file, "\"%s\" \"\"\n", *users);
    fclose(file);
    file = create_file(pooler, "pgbouncer.ini");
    fprintf(file,
            "[databases]\n* = host=%s %s\n[pgbouncer]\nunix_socket_dir = %s\nlisten_port = 5432\n"
            "auth_type = trust\nauth_file = users\npool_mode = transaction\n%s\n",
            server, database, pooler->dir, settings);
    fclose(file);
    guard_server_restart(pooler, NULL);
}
