/* The XA switch of MariaDB.  Its open string has words `key=value` with these keys:
 *   host, port, socket, user, password, database
 *   defaults    an option file of MariaDB, whose group [client] may have all of them, so that no
 *               password is in the open string */
#include <mysql.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/tx.h"
#include "client/xa/switch.h"
#include "common/mariadb_detach.h"

enum { HOST, PORT, SOCKET, USER, PASSWORD, DATABASE, DEFAULTS, KEY_NR };
static const char *const keys[KEY_NR] = {"host",     "port",     "socket",  "user",
                                         "password", "database", "defaults"};

static bool refuse(struct assent_guard_result *said, const char *why, const char *word)
{
    snprintf(said->detail, sizeof said->detail, "%s: '%.64s'", why, word);
    return false;
}

/* Cut `text` into the values of the keys. */
static bool parse(char *text, const char *values[KEY_NR], struct assent_guard_result *said)
{
    char *rest = NULL;
    for (char *word = strtok_r(text, " \t", &rest); word != NULL; word = strtok_r(NULL, " \t", &rest)) {
        char *equals = strchr(word, '=');
        int key = 0;
        if (equals == NULL)
            return refuse(said, "not key=value", word);
        *equals = '\0';
        while (key < KEY_NR && strcmp(keys[key], word) != 0)
            key++;
        if (key == KEY_NR)
            return refuse(said, "unknown key", word);
        values[key] = equals + 1;
    }
    return true;
}

static void *maria_connect(const char *info, struct assent_guard_result *said)
{
    char text[MAXINFOSIZE];
    const char *v[KEY_NR] = {NULL};
    snprintf(text, sizeof text, "%s", info);
    if (!parse(text, v, said))
        return NULL;
    MYSQL *conn = mysql_init(NULL);
    if (conn == NULL)
        return NULL;
    if (v[DEFAULTS] != NULL) {
        (void)mysql_optionsv(conn, MYSQL_READ_DEFAULT_FILE, v[DEFAULTS]);
        (void)mysql_optionsv(conn, MYSQL_READ_DEFAULT_GROUP, "client");
    }
    unsigned port = v[PORT] != NULL ? (unsigned)strtoul(v[PORT], NULL, 10) : 0;
    if (mysql_real_connect(conn, v[HOST], v[USER], v[PASSWORD], v[DATABASE], port, v[SOCKET], 0) != NULL)
        return conn;
    (void)assent_guard_mariadb_error(conn, said);
    mysql_close(conn);
    return NULL;
}

static void maria_disconnect(void *conn)
{
    mysql_close(conn);
}

/* Prepared branches belong to the server, not to one of its databases.  A copy of MySQL's data directory has
 * the UUID of the original. */
static void maria_locate(void *conn, char out[XA_LOCATION_BYTES])
{
    const char *sql = mariadb_connection(conn)
                          ? "select sha2(concat_ws(':', @@hostname, @@datadir), 256)"
                          : "select sha2(concat_ws(':', @@hostname, @@datadir, @@server_uuid), 256)";
    MYSQL_RES *answer = mysql_query(conn, sql) == 0 ? mysql_store_result(conn) : NULL;
    MYSQL_ROW row = answer != NULL ? mysql_fetch_row(answer) : NULL;
    if (row != NULL && row[0] != NULL)
        snprintf(out, XA_LOCATION_BYTES, "%s", row[0]);
    mysql_free_result(answer);
}

/* Columns of XA RECOVER: formatID, gtrid_length, bqual_length, data. */
static int maria_prepared(void *conn, struct assent_guard_result *said,
                          void (*found)(void *data, const char *gtrid, size_t gtrid_size, const char *bqual,
                                        size_t bqual_size),
                          void *data)
{
    MYSQL_RES *answer = mysql_query(conn, "xa recover") == 0 ? mysql_store_result(conn) : NULL;
    if (answer == NULL)
        return assent_guard_mariadb_error(conn, said);
    for (MYSQL_ROW row = mysql_fetch_row(answer); row != NULL; row = mysql_fetch_row(answer)) {
        size_t gtrid = strtoul(row[1], NULL, 10), bqual = strtoul(row[2], NULL, 10);
        if (strtol(row[0], NULL, 10) == PREPARED_FORMAT_ID && gtrid > strlen(XA_SWITCH_PREFIX) &&
            memcmp(row[3], XA_SWITCH_PREFIX, strlen(XA_SWITCH_PREFIX)) == 0)
            found(data, row[3], gtrid, row[3] + gtrid, bqual);
    }
    mysql_free_result(answer);
    return ASSENT_OK;
}

/* The processes of an application share an account, so they see each other's sessions. */
static int await_detach(void *conn, struct assent_guard_result *said)
{
    int quiet = 0;
    for (int i = 0; i < MARIADB_DETACH_POLLS_MAX; i++) {
        bool sent =
            mysql_query(conn, MARIADB_DETACH_PAUSE) == 0 && mysql_query(conn, MARIADB_DETACH_POLL) == 0;
        MYSQL_RES *answer = sent ? mysql_store_result(conn) : NULL;
        if (answer == NULL)
            return assent_guard_mariadb_error(conn, said);
        MYSQL_ROW row = mysql_fetch_row(answer);
        bool detached = row != NULL && strcmp(row[1], "1") == 0;
        quiet = row != NULL && strcmp(row[0], "0") == 0 ? quiet + 1 : 0;
        mysql_free_result(answer);
        if (detached || quiet == MARIADB_DETACH_QUIET_POLLS)
            return ASSENT_OK;
    }
    snprintf(said->detail, sizeof said->detail, "a session that may hold the branch is still closing");
    return ASSENT_BUSY;
}

static int maria_get_socket(void *conn)
{
    return mysql_get_socket(conn);
}

static const struct xa_kind mariadb_kind = {
    .driver = &assent_xa_mariadb_driver,
    .connect = maria_connect,
    .disconnect = maria_disconnect,
    .get_socket = maria_get_socket,
    .locate = maria_locate,
    .prepared = maria_prepared,
    .await_detach = await_detach,
};

static int mariadb_open(char *info, int rmid, long flags)
{
    return assent_xa_switch_open(&mariadb_kind, info, rmid, flags);
}

extern const struct xa_switch_t assent_xa_mariadb_switch;
const struct xa_switch_t assent_xa_mariadb_switch = {
    .name = "assent MariaDB", .xa_open_entry = mariadb_open, XA_SWITCH_REST};

struct st_mysql *assent_xa_mariadb_connection(int rmid)
{
    return assent_xa_switch_connection(&mariadb_kind, rmid);
}
