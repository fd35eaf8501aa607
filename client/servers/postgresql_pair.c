/* Replication and failover by PostgreSQL's command-line tools, so that no client library is needed. */
#include "postgresql_pair.h"

#include <stdio.h>
#include <unistd.h>

static bool run_client(struct guard_server *s, const char *sql)
{
    char *argv[] = {"psql", "-XqtA",    "-h", s->socket,   "-U", "guard",
                    "-d",   "postgres", "-c", (char *)sql, NULL};
    return guard_server_run(s, argv);
}

_Noreturn static void fail_pair(struct postgresql_pair *pair, int server, const char *what)
{
    guard_server_stop(&pair->server[1 - server]);
    guard_server_fail(&pair->server[server], what);
}

void postgresql_pair_execute(struct postgresql_pair *pair, int server, const char *sql)
{
    if (!run_client(&pair->server[server], sql))
        fail_pair(pair, server, sql);
}

/* Wait until the server answers and the SQL expression is true. */
static void await_condition(struct guard_server *s, const char *condition)
{
    char sql[256];
    snprintf(sql, sizeof sql, "do $$ begin assert %s; end $$", condition);
    s->waits = 0;
    while (!run_client(s, sql))
        guard_server_wait(s);
}

static void change_setting(struct postgresql_pair *pair, int server, const char *setting)
{
    char sql[128];
    snprintf(sql, sizeof sql, "alter system set %s", setting);
    postgresql_pair_execute(pair, server, sql);
    postgresql_pair_execute(pair, server, "select pg_reload_conf()");
}

static void move_socket(struct postgresql_pair *pair)
{
    char next[sizeof pair->socket + 8];
    snprintf(next, sizeof next, "%s.next", pair->socket);
    if (symlink(pair->server[pair->primary].socket, next) != 0 || rename(next, pair->socket) != 0)
        fail_pair(pair, pair->primary, "the link to the primary cannot be made");
}

void postgresql_pair_start(struct postgresql_pair *pair, const char *const *options)
{
    *pair = (struct postgresql_pair){.options = options};
    guard_server_create(&pair->server[0], GUARD_SERVER_POSTGRESQL);
    guard_server_restart(&pair->server[0], options);
    guard_server_create(&pair->server[1], GUARD_SERVER_POSTGRESQL);
    await_condition(&pair->server[0], "true");
    snprintf(pair->socket, sizeof pair->socket, "%s/primary", pair->server[0].dir);
    move_socket(pair);
}

void postgresql_pair_follow(struct postgresql_pair *pair, bool synchronous)
{
    struct guard_server *primary = &pair->server[pair->primary], *standby = &pair->server[1 - pair->primary];
    char *clear[] = {"rm", "-rf", "data", NULL};
    char *copy[] = {"pg_basebackup",         "-h",        primary->socket,     "-U", "guard", "-D", "data",
                    "--write-recovery-conf", "--no-sync", "--checkpoint=fast", NULL};
    guard_server_crash(standby);
    change_setting(pair, pair->primary, "wal_keep_size = '64MB'"); /* until the standby streams */
    if (!guard_server_run(standby, clear) || !guard_server_run(standby, copy))
        fail_pair(pair, 1 - pair->primary, "the base backup failed");
    guard_server_restart(standby, pair->options);
    await_condition(standby, "true");
    await_condition(primary, "exists (select from pg_stat_replication where state = 'streaming')");
    if (!synchronous)
        return;
    change_setting(pair, pair->primary, "synchronous_standby_names = '*'");
    await_condition(primary, "exists (select from pg_stat_replication where sync_state = 'sync')");
}

void postgresql_pair_cut(struct postgresql_pair *pair)
{
    postgresql_pair_execute(
        pair, pair->primary,
        "do $$ declare goal pg_lsn := pg_current_wal_flush_lsn(); begin "
        "for i in 1..6000 loop perform pg_stat_clear_snapshot(); "
        "if exists (select from pg_stat_replication where flush_lsn >= goal) then return; "
        "end if; perform pg_sleep(0.01); end loop; "
        "raise 'the standby does not catch up'; end $$");
    change_setting(pair, 1 - pair->primary, "primary_conninfo = ''");
    await_condition(&pair->server[pair->primary], "not exists (select from pg_stat_replication)");
}

void postgresql_pair_fail_over(struct postgresql_pair *pair)
{
    guard_server_crash(&pair->server[pair->primary]);
    pair->primary = 1 - pair->primary;
    change_setting(pair, pair->primary, "synchronous_standby_names = ''");
    postgresql_pair_execute(pair, pair->primary, "select pg_promote(false)");
    await_condition(&pair->server[pair->primary], "not pg_is_in_recovery()");
    move_socket(pair);
}

void postgresql_pair_stop(struct postgresql_pair *pair)
{
    guard_server_stop(&pair->server[1]);
    guard_server_stop(&pair->server[0]);
}
