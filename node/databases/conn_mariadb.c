/* A connection to MariaDB or MySQL: libmariadb's blocking calls, in a thread of the
 * connection's own.
 *
 *     loop     run() ---- job ----> thread: one call after the other ---- uv_async_send() ----> callback
 *              close() - socket shut down, so that the thread returns; it ends at the server what still runs
 *                        there, and frees what is left by itself
 *
 * Each job costs two changes of threads, therefore lists of statements.
 *
 * Its non-blocking calls would need no thread.  But up to 3.3 they wait inside when the
 * connection has TLS. */
#include "common/system_ca.h"
#include "node/databases/maria.h"

#include <assert.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

/* Is the server read-only, and which process is it?  The upper bits of uuid_short() are its id and start
 * time.  Proxies that split reads from writes send a transaction to the primary. */
#define PROBE                                                                                                \
    "start transaction; select concat(@@global.read_only) not in ('0', 'OFF') or "                           \
    "@@global.innodb_read_only, "                                                                            \
    "sha2(concat_ws(' ', uuid_short() >> 24, hex(@@hostname), @@port, hex(@@socket)), 256); commit"

/* Which of these exist depends on the server, its version and its plugins. */
#define SETTINGS                                                                                             \
    "show variables where variable_name in ('tx_isolation', 'transaction_isolation', "                       \
    "'rpl_semi_sync_master_enabled', 'rpl_semi_sync_source_enabled', 'rpl_semi_sync_master_wait_point', "    \
    "'rpl_semi_sync_source_wait_point', 'log_bin')"

#define STACK_BYTES (1024 * 1024) /* name services and TLS need some */

/* ---- in the thread: connecting ---- */

static void tls_set(struct mariadb *m)
{
    const my_bool on = 1, off = 0;
    const char *tls = m->target.tls;
    if (strcmp(tls, "disable") == 0) {
        mysql_optionsv(m->handle, MYSQL_OPT_SSL_ENFORCE, &off);
        return;
    }
    bool verify = strcmp(tls, "verify") == 0;
    const char *ca = m->target.ca_file[0] != 0 ? m->target.ca_file : system_ca_find_file();
    mysql_ssl_set(m->handle, NULL, NULL, verify ? ca : NULL, NULL, NULL);
    mysql_optionsv(m->handle, MYSQL_OPT_SSL_ENFORCE, &on); /* if the server has it */
    mysql_optionsv(m->handle, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, verify ? &on : &off);
}

/* The password in clear text only to a server that is who it says: with "require" the
 * library would go on without TLS, which is found out too late. */
static void plugins_set(struct mariadb *m)
{
    if (strcmp(m->target.tls, "verify") != 0)
        mysql_optionsv(m->handle, MARIADB_OPT_RESTRICTED_AUTH,
                       "mysql_native_password,client_ed25519,caching_sha2_password,parsec");
}

static bool read_settings(struct mariadb *m)
{
    struct conn_statement query = {.sql = {(const uint8_t *)SETTINGS, sizeof SETTINGS - 1}, .rows_max = 8};
    bool logs = false, semi_sync = false, after_commit = false;
    m->statement = &query;
    const bool answered = maria_run_text(m);
    m->statement = NULL;
    for (uint32_t i = 0; answered && i < m->rows.n; i++) {
        const char *name = rows_text(&m->rows, i, 0), *value = rows_text(&m->rows, i, 1);
        if (strstr(name, "isolation") != NULL)
            snprintf(m->conn.isolation, sizeof m->conn.isolation, "%s", value);
        logs |= strcmp(name, "log_bin") == 0 && strcmp(value, "ON") == 0;
        semi_sync |= strstr(name, "enabled") != NULL && strcmp(value, "ON") == 0;
        after_commit |= strcmp(value, "AFTER_COMMIT") == 0;
    }
    m->conn.synchronous = logs && semi_sync;
    m->conn.prepares_unreplicated = m->conn.synchronous && after_commit;
    return answered;
}

static bool run_probe(struct mariadb *m)
{
    struct conn_statement probe = {.sql = {(const uint8_t *)PROBE, sizeof PROBE - 1}, .rows_max = 1};
    m->statement = &probe;
    bool answered = maria_run_text(m);
    m->statement = NULL;
    snprintf(m->conn.instance, sizeof m->conn.instance, "%s", rows_text(&m->rows, 0, 1));
    return answered;
}

static bool connect_try(struct mariadb *m, const char *password)
{
    const struct conn_target *t = &m->target;
    const char *host = t->server.address[0] != 0 ? t->server.address : t->server.host;
    bool path = host[0] == '/';
    unsigned seconds = t->connect_ms / 1000 + (t->connect_ms % 1000 != 0);
    const unsigned none = 0;
    unsigned protocol = path ? MYSQL_PROTOCOL_SOCKET : MYSQL_PROTOCOL_TCP; /* also for "localhost" */
    m->handle = mysql_init(NULL);
    if (m->handle == NULL)
        return maria_fail(m, CONN_AGAIN, "no memory");
    mysql_optionsv(m->handle, MYSQL_OPT_CONNECT_TIMEOUT, &seconds);
    mysql_optionsv(m->handle, MYSQL_OPT_PROTOCOL, &protocol);
    mysql_optionsv(m->handle, MYSQL_SET_CHARSET_NAME, "utf8mb4");
    mysql_optionsv(m->handle, MYSQL_OPT_LOCAL_INFILE, &none); /* a server could ask for any file */
    tls_set(m);
    plugins_set(m);
    /* An UPDATE counts the rows it finds, also those that were so already. */
    unsigned long flags = CLIENT_FOUND_ROWS | CLIENT_MULTI_STATEMENTS | CLIENT_MULTI_RESULTS;
    if (mysql_real_connect(m->handle, path ? NULL : host, t->user, password,
                           t->database[0] != 0 ? t->database : NULL,
                           (unsigned)strtoul(t->server.port, NULL, 10), path ? host : NULL, flags) == NULL)
        return maria_fail_conn(m);
    if (strcmp(t->tls, "require") == 0 && mysql_get_ssl_cipher(m->handle) == NULL)
        return maria_fail(m, CONN_FAULT, "the server has no TLS, and the resource requires it");
    pthread_mutex_lock(&m->lock);
    bool closed = m->closed;
    m->fd = m->job == JOB_CONNECT ? mysql_get_socket(m->handle) : -1; /* closing interrupts the probe */
    pthread_mutex_unlock(&m->lock);
    return (closed && !m->abandoned) || (maria_open_session(m) && read_settings(m) && run_probe(m));
}

static void connect_run(struct mariadb *m)
{
    char password[CONN_PASSWORD_BYTES_MAX], error[CONN_ERROR_BYTES_MAX];
    if (!conn_password(&m->target, password, sizeof password, error)) {
        maria_fail(m, CONN_FAULT, error);
        return;
    }
    bool connected = connect_try(m, password);
    explicit_bzero(password, sizeof password);
    m->conn.read_only = connected && strcmp(rows_text(&m->rows, 0, 0), "1") == 0;
}

/* ---- the thread ---- */

static void job_run(struct mariadb *m, enum job job)
{
    if (job == JOB_CONNECT)
        connect_run(m);
    else if (job == JOB_RESET)
        maria_reset_session(m);
    else
        maria_run_list(m);
}

/* The server notices only after the statement that nobody waits for it any more.  After a restart or a
 * failover the same id is another client's session.  With semi-synchronous replication nothing is killed:
 * that would end the wait for the replica, and the server would report the commit as if it were replicated. */
static void statement_end(struct mariadb *m, unsigned long id)
{
    char password[CONN_PASSWORD_BYTES_MAX], error[CONN_ERROR_BYTES_MAX], sql[64];
    char instance[CONN_INSTANCE_BYTES];
    memcpy(instance, m->conn.instance, sizeof instance);
    if (!conn_password(&m->target, password, sizeof password, error))
        return;
    snprintf(sql, sizeof sql, "kill query %lu", id);
    if (connect_try(m, password) && strcmp(instance, m->conn.instance) == 0 && !m->conn.synchronous)
        (void)mysql_query(m->handle, sql);
    explicit_bzero(password, sizeof password);
    mysql_close(m->handle);
}

static void unref(struct mariadb *m)
{
    pthread_mutex_lock(&m->lock);
    bool last = --m->owners == 0;
    pthread_mutex_unlock(&m->lock);
    if (!last)
        return;
    rows_close(&m->rows);
    free(m->list);
    pthread_cond_destroy(&m->wake);
    pthread_mutex_destroy(&m->lock);
    free(m);
}

static void *thread_run(void *arg)
{
    struct mariadb *m = arg;
    pthread_mutex_lock(&m->lock);
    while (!m->closed) {
        enum job job = m->job;
        if (job == JOB_NONE) {
            pthread_cond_wait(&m->wake, &m->lock);
            continue;
        }
        pthread_mutex_unlock(&m->lock);
        job_run(m, job);
        pthread_mutex_lock(&m->lock);
        m->job = JOB_NONE;
        if (!m->closed)
            uv_async_send(&m->done);
    }
    m->fd = -1;
    pthread_mutex_unlock(&m->lock);
    unsigned long id = m->abandoned ? mysql_thread_id(m->handle) : 0;
    mysql_close(m->handle);
    if (id != 0)
        statement_end(m, id);
    unref(m);
    mysql_thread_end();
    return NULL;
}

static int thread_start(struct mariadb *m)
{
    pthread_t thread;
    pthread_attr_t attr;
    sigset_t all, before;
    sigfillset(&all); /* signals are the main thread's */
    pthread_attr_init(&attr);
    pthread_attr_setstacksize(&attr, STACK_BYTES);
    pthread_attr_setdetachstate(&attr, PTHREAD_CREATE_DETACHED);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    int rv = pthread_create(&thread, &attr, thread_run, m);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attr);
    return rv;
}

/* ---- on the loop ---- */

static void on_done(uv_async_t *async)
{
    struct mariadb *m = async->data;
    conn_cb cb = m->conn.cb;
    if (m->job != JOB_NONE || cb == NULL)
        return;
    m->conn.cb = NULL;
    cb(m->conn.data, &m->answer);
}

static void begin(struct mariadb *m, enum job job, conn_cb cb, void *data)
{
    assert(m->conn.cb == NULL);
    m->conn.cb = cb;
    m->conn.data = data;
    m->answer = (struct conn_answer){.error = m->error, .changed = -1, .rows = &m->rows};
    m->error[0] = 0;
    rows_reset(&m->rows, 0, 0);
    pthread_mutex_lock(&m->lock);
    m->job = job;
    pthread_mutex_unlock(&m->lock);
    pthread_cond_signal(&m->wake); /* now: the thread would have to wait for the lock */
}

static void on_closed(uv_handle_t *handle)
{
    struct mariadb *m = handle->data;
    void (*gone)(void *) = m->conn.gone;
    void *owner = m->conn.owner;
    unref(m);
    gone(owner);
}

static void maria_close(struct conn *conn)
{
    struct mariadb *m = (struct mariadb *)conn;
    conn->cb = NULL;
    pthread_mutex_lock(&m->lock);
    m->closed = true;
    if (m->job != JOB_NONE && m->fd >= 0) {
        m->abandoned = m->job == JOB_RUN && !conn->leaving;
        shutdown(m->fd, SHUT_RDWR);
    }
    pthread_cond_signal(&m->wake);
    pthread_mutex_unlock(&m->lock);
    uv_close((uv_handle_t *)&m->done, on_closed);
}

static void library_init(void)
{
    (void)mysql_library_init(0, NULL, NULL); /* the first call must be the only one */
}

static struct conn *maria_connect(uv_loop_t *loop, const struct conn_target *target, conn_cb cb, void *data,
                                  void (*gone)(void *owner), void *owner)
{
    static uv_once_t once = UV_ONCE_INIT;
    uv_once(&once, library_init);
    struct mariadb *m = calloc(1, sizeof *m);
    if (m == NULL)
        return NULL;
    m->conn = (struct conn){.driver = conn_mariadb, .gone = gone, .owner = owner};
    m->target = *target;
    m->fd = -1;
    m->owners = 2;
    rows_init(&m->rows);
    pthread_mutex_init(&m->lock, NULL);
    pthread_cond_init(&m->wake, NULL);
    if (uv_async_init(loop, &m->done, on_done) != 0) {
        free(m);
        return NULL;
    }
    m->done.data = m;
    begin(m, JOB_CONNECT, cb, data);
    int rv = thread_start(m);
    if (rv != 0) {
        m->owners = 1; /* there is no thread */
        m->job = JOB_NONE;
        maria_fail(m, CONN_AGAIN, strerror(rv));
        uv_async_send(&m->done);
    }
    return &m->conn;
}

/* Copy a text with a zero byte behind it. */
static struct assent_bytes text_copy(char **at, struct assent_bytes text)
{
    struct assent_bytes copy = {(uint8_t *)*at, text.size};
    if (text.size > 0)
        memcpy(*at, text.base, text.size);
    (*at)[text.size] = 0;
    *at += text.size + 1;
    return copy;
}

/* Copy the statements and their values into one block. */
static bool list_copy(struct mariadb *m, const struct conn_statement *list, uint32_t n)
{
    size_t size = n * sizeof *list;
    for (uint32_t i = 0; i < n; i++) {
        size += list[i].sql.size + 1 + list[i].n * sizeof(struct conn_value);
        for (uint32_t k = 0; k < list[i].n; k++)
            size += list[i].values[k].text.size + 1;
    }
    free(m->list);
    m->list = malloc(size);
    m->n = n;
    if (m->list == NULL)
        return false;
    struct conn_value *values = (struct conn_value *)(m->list + n);
    char *at = (char *)values;
    for (uint32_t i = 0; i < n; i++)
        at += list[i].n * sizeof(struct conn_value);
    for (uint32_t i = 0; i < n; i++) {
        m->list[i] = list[i];
        m->list[i].sql = text_copy(&at, list[i].sql);
        m->list[i].values = values;
        for (uint32_t k = 0; k < list[i].n; k++)
            *values++ = (struct conn_value){list[i].values[k].type, text_copy(&at, list[i].values[k].text)};
    }
    return true;
}

static void maria_execute(struct conn *conn, const struct conn_statement *list, uint32_t n, conn_cb cb,
                          void *data)
{
    struct mariadb *m = (struct mariadb *)conn;
    bool copied = list_copy(m, list, n);
    m->answers = false;
    begin(m, copied ? JOB_RUN : JOB_NONE, cb, data);
    if (copied)
        return;
    maria_fail(m, CONN_AGAIN, "no memory");
    uv_async_send(&m->done);
}

static void maria_reset(struct conn *conn, conn_cb cb, void *data)
{
    begin((struct mariadb *)conn, JOB_RESET, cb, data);
}

/* An idle connection has nothing to say; if there is something to read, it is the end. */
static bool maria_alive(struct conn *conn)
{
    struct mariadb *m = (struct mariadb *)conn;
    struct pollfd p = {.fd = m->fd, .events = POLLIN};
    return conn->cb == NULL && m->fd >= 0 && poll(&p, 1, 0) == 0;
}

static bool maria_backslashes(struct conn *conn)
{
    unsigned status = 0;
    (void)mariadb_get_infov(((struct mariadb *)conn)->handle, MARIADB_CONNECTION_SERVER_STATUS, &status);
    return (status & SERVER_STATUS_NO_BACKSLASH_ESCAPES) == 0;
}

static bool maria_answers(struct conn *conn)
{
    return ((struct mariadb *)conn)->answers;
}

static const struct conn_driver driver = {
    .verifies_by_name = true,
    .connect = maria_connect,
    .run = maria_execute,
    .reset = maria_reset,
    .alive = maria_alive,
    .backslashes = maria_backslashes,
    .answers = maria_answers,
    .close = maria_close,
};
const struct conn_driver *const conn_mariadb = &driver;
