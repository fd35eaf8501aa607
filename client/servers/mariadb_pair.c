/* Replication and switch-over by the command-line client, so that no client library is needed. */
#include "mariadb_pair.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define OPTIONS_MAX 16

#define END_SESSIONS(query)                                                                                  \
    "begin not atomic declare continue handler for 1094 begin end; "                                         \
    "for s in (" query ") do kill connection s.id; end for; "                                                \
    "for i in 1..3000 do if exists (select 1 from information_schema.processlist where command = 'Killed') " \
    "then do sleep(0.01); end if; end for; end"
/* A prepared branch that is still attached to a session cannot be finished by replication. */
#define ALL_SESSIONS                                                                                         \
    "select id from information_schema.processlist where id <> connection_id() and user <> 'system user'"
/* A read-only server still accepts XA PREPARE of what was written before, and logs it. */
#define WRITING_SESSIONS                                                                                     \
    "select trx_mysql_thread_id as id from information_schema.innodb_trx "                                   \
    "where trx_rows_modified > 0 and trx_mysql_thread_id <> 0"

static bool run_client(struct guard_server *s, const char *sql)
{
    char socket[160];
    snprintf(socket, sizeof socket, "--socket=%s", s->socket);
    /* With this delimiter the server gets the text as it is. */
    char *argv[] = {"mariadb", "--no-defaults", socket, "--user=root", "--delimiter=//", "-N",
                    "-e",      (char *)sql,     NULL};
    return guard_server_run(s, argv);
}

void mariadb_pair_execute(struct mariadb_pair *pair, int server, const char *sql)
{
    if (run_client(&pair->server[server], sql))
        return;
    guard_server_stop(&pair->server[1 - server]);
    guard_server_fail(&pair->server[server], sql);
}

static void move_socket(struct mariadb_pair *pair)
{
    char next[sizeof pair->socket + 8];
    snprintf(next, sizeof next, "%s.next", pair->socket);
    if (symlink(pair->server[pair->primary].socket, next) != 0 || rename(next, pair->socket) != 0)
        guard_server_fail(&pair->server[0], "the link to the primary cannot be made");
}

static void start_replica(struct mariadb_pair *pair)
{
    char sql[320];
    snprintf(sql, sizeof sql,
             "set global read_only = 1; set global gtid_slave_pos = @@gtid_binlog_pos; "
             "change master to master_host = '127.0.0.1', master_port = %u, master_user = 'root', "
             "master_ssl = 0, master_use_gtid = slave_pos; start slave",
             pair->port[pair->primary]);
    mariadb_pair_execute(pair, 1 - pair->primary, END_SESSIONS(ALL_SESSIONS));
    mariadb_pair_execute(pair, 1 - pair->primary, sql);
    pair->replicates = true;
}

static void start_server(struct mariadb_pair *pair, int i, const char *const *options)
{
    char port[16], id[24];
    const char *all[OPTIONS_MAX + 1] = {"--skip-networking=0",
                                        "--bind-address=127.0.0.1",
                                        port,
                                        id,
                                        "--log-bin=binlog",
                                        "--log-slave-updates",
                                        "--binlog-format=row",
                                        "--relay-log=relay"};
    size_t n = 0;
    snprintf(port, sizeof port, "--port=%u", pair->port[i]);
    snprintf(id, sizeof id, "--server-id=%d", i + 1);
    while (all[n] != NULL)
        n++;
    for (; options != NULL && *options != NULL && n < OPTIONS_MAX; options++)
        all[n++] = *options;
    guard_server_create(&pair->server[i], GUARD_SERVER_MARIADB);
    guard_server_restart(&pair->server[i], all);
}

void mariadb_pair_start(struct mariadb_pair *pair, const uint16_t port[2], const char *const *options)
{
    *pair = (struct mariadb_pair){.port = {port[0], port[1]}};
    for (int i = 0; i < 2; i++)
        start_server(pair, i, options);
    for (int i = 0; i < 2; i++)
        while (access(pair->server[i].socket, F_OK) != 0 || !run_client(&pair->server[i], "do 0"))
            guard_server_wait(&pair->server[i]);
    snprintf(pair->socket, sizeof pair->socket, "%s/primary", pair->server[0].dir);
    move_socket(pair);
    start_replica(pair);
}

/* Make the primary read-only and read the position of its last transaction. */
static void demote_primary(struct mariadb_pair *pair, char *position, int size)
{
    char path[96], sql[256];
    snprintf(path, sizeof path, "%s/position", pair->server[pair->primary].dir);
    mariadb_pair_execute(pair, pair->primary, "set global read_only = 1");
    mariadb_pair_execute(pair, pair->primary, END_SESSIONS(WRITING_SESSIONS));
    snprintf(sql, sizeof sql, "select @@gtid_binlog_pos into dumpfile '%s'", path);
    mariadb_pair_execute(pair, pair->primary, sql);
    FILE *file = fopen(path, "r");
    if (file == NULL)
        guard_server_fail(&pair->server[pair->primary], "the primary's position cannot be read");
    if (fgets(position, size, file) == NULL)
        *position = '\0'; /* nothing was written yet */
    fclose(file);
    unlink(path);
}

void mariadb_pair_switch(struct mariadb_pair *pair)
{
    char position[64], sql[320];
    if (!pair->replicates)
        start_replica(pair);
    demote_primary(pair, position, sizeof position);
    snprintf(sql, sizeof sql,
             "if master_gtid_wait('%s', 60) <> 0 then signal sqlstate '45000' set message_text = "
             "'the replica does not catch up'; end if; stop slave; reset slave all; set global read_only = 0",
             position);
    pair->primary = 1 - pair->primary;
    pair->replicates = false;
    mariadb_pair_execute(pair, pair->primary, sql);
    move_socket(pair);
}

void mariadb_pair_synchronize(struct mariadb_pair *pair)
{
    mariadb_pair_execute(pair, 1 - pair->primary,
                         "stop slave; set global rpl_semi_sync_slave_enabled = 1; start slave");
    mariadb_pair_execute(
        pair, pair->primary,
        "set global rpl_semi_sync_master_timeout = 4000000000, global "
        "rpl_semi_sync_master_wait_point = AFTER_SYNC, global rpl_semi_sync_master_enabled = 1");
}

void mariadb_pair_cut(struct mariadb_pair *pair)
{
    mariadb_pair_execute(pair, 1 - pair->primary, "stop slave io_thread");
}

#define AWAIT_RELAY_LOG                                                                                      \
    "begin not atomic declare i int default 0; while i < 6000 and not exists (select 1 from "                \
    "information_schema.processlist where state like 'Slave has read all relay log%') do "                   \
    "set i = i + 1 + sleep(0.01); end while; end"

void mariadb_pair_fail_over(struct mariadb_pair *pair)
{
    guard_server_crash(&pair->server[pair->primary]);
    pair->primary = 1 - pair->primary;
    pair->replicates = false;
    mariadb_pair_execute(pair, pair->primary, AWAIT_RELAY_LOG);
    mariadb_pair_execute(pair, pair->primary, "stop slave; reset slave all; set global read_only = 0");
    move_socket(pair);
}

void mariadb_pair_stop(struct mariadb_pair *pair)
{
    guard_server_stop(&pair->server[1]);
    guard_server_stop(&pair->server[0]);
}
