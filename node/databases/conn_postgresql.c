/* A connection to PostgreSQL: libpq, asynchronous on the loop.
 *
 *   connect   the password first, then PQconnectPoll() as the socket becomes ready, then PROBE
 *   run       send; read results until there is none.  Of a list all but the last statement go out
 *             together (libpq's pipeline mode), the last one after their results
 *
 * libpq closes and replaces its socket by itself, and the kernel gives the number to
 * somebody else.  So after each call the watch is dropped if it is for another socket, before
 * the loop can watch the new one. */
#include <libpq-fe.h>
#include <openssl/ssl.h>

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/system_ca.h"
#include "node/databases/conn.h"
#include "node/databases/names.h"
#include "node/databases/postgresql_result.h"

/* A pooler makes up the process id that it reports at login.  It also replays the parameters of an earlier
 * login, so libpq's target_session_attrs would take a promoted server for a standby.  Load balancers send
 * several statements to the primary. */
#define PROBE                                                                                                \
    "begin; select pg_backend_pid(), current_setting('transaction_read_only'), "                             \
    "current_setting('synchronous_standby_names'), current_setting('transaction_isolation'), "               \
    "to_char(pg_postmaster_start_time() at time zone 'UTC', 'YYYY-MM-DD HH24:MI:SS.US'); commit"

/* The socket of one moment; it outlives the connection until its handle is closed. */
struct watch {
    uv_poll_t poll;
    struct postgresql *pg; /* NULL: dropped */
    int fd, events;
};

/* What has to be found out before, without waiting for it on the loop. */
struct look_up {
    uv_work_t work;
    struct postgresql *pg;
    struct conn_target target;
    char password[CONN_PASSWORD_BYTES_MAX];
    char error[CONN_ERROR_BYTES_MAX];
};

struct postgresql {
    struct conn conn;
    uv_loop_t *loop;
    PGconn *handle;
    struct watch *watch;
    uv_timer_t later; /* fires what must not fire inside a call */
    bool connecting, probing, rolling_back, in_rows, closed;
    bool piped;      /* a pipeline is under way */
    bool stopped;    /* in it, a statement was not as it should be: the results of the others do not count */
    bool describing; /* in it, the types of a new name's parameters are due */
    uint64_t must_change; /* of it: a bit for each statement that must */
    uint32_t sent;        /* of it: how many there are */
    int8_t parsed[64];    /* of it: the place of the name that the statement gets first; -1: none */
    char *last;           /* what follows the pipeline */
    struct names names;
    uint32_t pending; /* handles that are not closed yet, and the worker */
    uint32_t rows_max;
    struct conn_answer answer;
    struct rows rows;
    char error[CONN_ERROR_BYTES_MAX];
};

/* ---- errors ---- */

/* Keep the first error: later ones follow from it. */
static void fail(struct postgresql *pg, enum conn_class class, const char *text)
{
    if (pg->answer.class != CONN_DONE)
        return;
    pg->answer.class = class;
    conn_line(pg->error, sizeof pg->error, text);
}

static void fail_result(struct postgresql *pg, const PGresult *result)
{
    const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    const char *text = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    const char *hint = PQresultErrorField(result, PG_DIAG_MESSAGE_HINT);
    const char *position = PQresultErrorField(result, PG_DIAG_STATEMENT_POSITION);
    char line[2 * CONN_ERROR_BYTES_MAX];
    if (sqlstate != NULL && pg->answer.class == CONN_DONE) {
        pg->answer.position = position != NULL ? (uint32_t)strtoul(position, NULL, 10) : 0;
        snprintf(pg->answer.sqlstate, sizeof pg->answer.sqlstate, "%s", sqlstate);
        pg->answer.names_only = postgresql_has_names_only(result, sqlstate);
    }
    pg->answer.read_only = strcmp(pg->answer.sqlstate, POSTGRESQL_READ_ONLY_STATE) == 0;
    snprintf(line, sizeof line, "%s%s%s%s%s%s", text != NULL ? text : PQresultErrorMessage(result),
             hint != NULL ? ": " : "", hint != NULL ? hint : "", sqlstate != NULL ? " (" : "",
             sqlstate != NULL ? sqlstate : "", sqlstate != NULL ? ")" : "");
    fail(pg, postgresql_classify_error(pg->handle, sqlstate), line);
}

/* ---- answering ---- */

static void begin(struct postgresql *pg, conn_cb cb, void *data, uint32_t rows_max)
{
    assert(pg->conn.cb == NULL);
    pg->conn.cb = cb;
    pg->conn.data = data;
    pg->rows_max = rows_max;
    pg->in_rows = pg->rolling_back = pg->piped = pg->stopped = false;
    pg->answer = (struct conn_answer){.error = pg->error, .changed = -1, .rows = &pg->rows};
    pg->error[0] = 0;
    rows_reset(&pg->rows, 0, 0);
}

static void answer(struct postgresql *pg)
{
    conn_cb cb = pg->conn.cb;
    pg->conn.cb = NULL;
    cb(pg->conn.data, &pg->answer);
}

static void on_later(uv_timer_t *timer)
{
    answer(timer->data);
}

static void answer_later(struct postgresql *pg)
{
    uv_timer_start(&pg->later, on_later, 0, 0);
}

/* ---- the socket ---- */

static void unref(struct postgresql *pg)
{
    if (--pg->pending > 0)
        return;
    void (*gone)(void *) = pg->conn.gone;
    void *owner = pg->conn.owner;
    rows_close(&pg->rows);
    free(pg);
    gone(owner);
}

static void on_watch_closed(uv_handle_t *handle)
{
    struct watch *w = handle->data;
    struct postgresql *pg = w->pg;
    free(w);
    unref(pg);
}

static void watch_drop(struct postgresql *pg)
{
    if (pg->watch != NULL)
        uv_close((uv_handle_t *)&pg->watch->poll, on_watch_closed);
    pg->watch = NULL;
}

/* libpq reads only what fits its buffer.  The rest of a TLS record stays in OpenSSL, and the socket does not
 * become readable for it. */
static bool has_decrypted_input(const struct postgresql *pg)
{
    const SSL *tls = PQsslStruct(pg->handle, "OpenSSL");
    return tls != NULL && SSL_pending(tls) > 0;
}

static void on_ready(uv_poll_t *poll, int status, int events);

/* Wait for the socket.  False: there is none, or no memory. */
static bool watch(struct postgresql *pg, int events)
{
    int fd = PQsocket(pg->handle);
    if (pg->watch != NULL && pg->watch->fd != fd)
        watch_drop(pg);
    if (fd < 0)
        return false;
    if (pg->watch != NULL && pg->watch->events == events)
        return true;
    if (pg->watch == NULL) {
        struct watch *w = malloc(sizeof *w);
        if (w == NULL || uv_poll_init(pg->loop, &w->poll, fd) != 0) {
            free(w);
            return false;
        }
        w->poll.data = w;
        w->pg = pg;
        w->fd = fd;
        pg->watch = w;
        pg->pending++;
    }
    pg->watch->events = events;
    return uv_poll_start(&pg->watch->poll, events, on_ready) == 0;
}

/* ---- connecting ---- */

/* Certificates that the system trusts: libpq knows them since version 16. */
static const char *ca_of(const struct conn_target *t)
{
    if (t->ca_file[0] != 0)
        return t->ca_file;
    return PQlibVersion() >= 160000 ? "system" : system_ca_find_file();
}

/* A cancel or a statement timeout ends the wait for a synchronous standby with a warning, and the statement
 * succeeds.  That is no acknowledgement. */
static void on_notice(void *data, const PGresult *notice)
{
    const char *function = PQresultErrorField(notice, PG_DIAG_SOURCE_FUNCTION);
    if (function != NULL && strcmp(function, "SyncRepWaitForLSN") == 0)
        fail(data, CONN_LOST, "the wait for a synchronous standby was interrupted");
}

static void connect_start(struct postgresql *pg, const struct look_up *l)
{
    const struct conn_target *t = &l->target;
    bool path = t->server.host[0] == '/', verify = strcmp(t->tls, "verify") == 0;
    const struct {
        const char *key, *value; /* NULL: left out */
    } options[] = {
        {"host", t->server.host},
        {"hostaddr", path ? NULL : t->server.address},
        {"port", path ? NULL : t->server.port},
        {"dbname", t->database},
        {"user", t->user},
        {"password", l->password[0] != 0 ? l->password : NULL},
        {"sslmode", verify ? "verify-full" : t->tls},
        {"sslrootcert", verify ? ca_of(t) : NULL},
        {"gssencmode", "disable"}, /* it would block */
        /* The password in clear text only to a server that is who it says; libpq can do so
         * since version 16. */
        {"require_auth", PQlibVersion() >= 160000 && !verify ? "!password" : NULL},
        {"client_encoding", "UTF8"},
        {"application_name", "assent"},
        {"target_session_attrs", "any"},
        {"keepalives_idle", "30"},
        {"keepalives_interval", "10"},
        {"keepalives_count", "3"},
    };
    const char *keys[sizeof options / sizeof options[0] + 1], *values[sizeof keys / sizeof keys[0]];
    size_t n = 0;
    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++)
        if (options[i].value != NULL) {
            keys[n] = options[i].key;
            values[n++] = options[i].value;
        }
    keys[n] = values[n] = NULL;
    pg->handle = PQconnectStartParams(keys, values, 0);
    if (pg->handle != NULL)
        PQsetNoticeReceiver(pg->handle, on_notice, pg);
}

/* The server itself says "FATAL"; without that word nobody answered. */
static void connect_failed(struct postgresql *pg)
{
    const char *text = pg->handle != NULL ? PQerrorMessage(pg->handle) : "no memory";
    watch_drop(pg);
    fail(pg, strstr(text, "FATAL") != NULL ? CONN_FAULT : CONN_LOST,
         *text != 0 ? text : "the socket cannot be watched");
    pg->connecting = false;
    answer(pg);
}

static void query(struct postgresql *pg, const char *sql);

static void read_probe(struct postgresql *pg)
{
    pg->conn.pooled = strtol(rows_text(&pg->rows, 0, 0), NULL, 10) != PQbackendPID(pg->handle);
    pg->conn.read_only = strcmp(rows_text(&pg->rows, 0, 1), "on") == 0;
    pg->conn.synchronous = *rows_text(&pg->rows, 0, 2) != 0;
    snprintf(pg->conn.isolation, sizeof pg->conn.isolation, "%s", rows_text(&pg->rows, 0, 3));
    snprintf(pg->conn.instance, sizeof pg->conn.instance, "%s", rows_text(&pg->rows, 0, 4));
    pg->names.off = pg->conn.pooled;
    pg->probing = false;
}

static void connect_go_on(struct postgresql *pg, PostgresPollingStatusType status)
{
    while (status == PGRES_POLLING_READING && has_decrypted_input(pg))
        status = PQconnectPoll(pg->handle);
    if (status == PGRES_POLLING_OK) {
        pg->connecting = false;
        pg->probing = true;
        pg->rows_max = 1;
        PQsetnonblocking(pg->handle, 1);
        query(pg, PROBE);
    } else if (status == PGRES_POLLING_FAILED ||
               !watch(pg, status == PGRES_POLLING_READING ? UV_READABLE : UV_WRITABLE)) {
        connect_failed(pg);
    }
}

/* Everything is known, or `error` says what is not. */
static void on_password(uv_work_t *work, int status)
{
    struct look_up *l = work->data;
    struct postgresql *pg = l->pg;
    (void)status;
    if (!pg->closed && l->error[0] != 0) {
        fail(pg, CONN_FAULT, l->error);
        answer(pg);
    } else if (!pg->closed) {
        connect_start(pg, l);
        bool bad = pg->handle == NULL || PQstatus(pg->handle) == CONNECTION_BAD;
        connect_go_on(pg, bad ? PGRES_POLLING_FAILED : PGRES_POLLING_WRITING);
    }
    explicit_bzero(l->password, sizeof l->password);
    free(l);
    unref(pg);
}

/* In a worker thread. */
static void password_run(uv_work_t *work)
{
    struct look_up *l = work->data;
    (void)conn_password(&l->target, l->password, sizeof l->password, l->error);
}

static struct conn *postgresql_connect(uv_loop_t *loop, const struct conn_target *target, conn_cb cb,
                                       void *data, void (*gone)(void *owner), void *owner)
{
    struct postgresql *pg = calloc(1, sizeof *pg);
    struct look_up *l = calloc(1, sizeof *l);
    if (pg == NULL || l == NULL) {
        free(pg);
        free(l);
        return NULL;
    }
    pg->conn = (struct conn){.driver = conn_postgresql, .gone = gone, .owner = owner};
    pg->loop = loop;
    pg->connecting = true;
    pg->pending = 2;
    rows_init(&pg->rows);
    uv_timer_init(loop, &pg->later);
    pg->later.data = pg;
    begin(pg, cb, data, 0);
    l->work.data = l;
    l->pg = pg;
    l->target = *target;
    int rv = uv_queue_work(loop, &l->work, password_run, on_password);
    assert(rv == 0); /* it fails without a function only */
    return &pg->conn;
}

/* ---- running ---- */

static void rows_take(struct postgresql *pg, const PGresult *result)
{
    int columns = PQnfields(result);
    if (!pg->in_rows)
        rows_reset(&pg->rows, (uint32_t)columns, pg->rows_max);
    pg->in_rows = PQresultStatus(result) == PGRES_SINGLE_TUPLE;
    if (!pg->in_rows || !rows_add(&pg->rows))
        return;
    for (int i = 0; i < columns; i++)
        rows_put(&pg->rows, PQgetisnull(result, 0, i) ? NULL : PQgetvalue(result, 0, i),
                 (size_t)PQgetlength(result, 0, i));
}

static void command_take(struct postgresql *pg, PGresult *result)
{
    const char *count = PQcmdTuples(result);
    pg->answer.changed = *count != 0 ? strtoll(count, NULL, 10) : -1;
    pg->answer.rolled_back |= strcmp(PQcmdStatus(result), "ROLLBACK") == 0;
}

/* False: the session cannot go on from here. */
static bool result_take(struct postgresql *pg, PGresult *result)
{
    switch (PQresultStatus(result)) {
    case PGRES_SINGLE_TUPLE:
        rows_take(pg, result);
        return true;
    case PGRES_TUPLES_OK:
        rows_take(pg, result);
        command_take(pg, result);
        return true;
    case PGRES_COMMAND_OK:
        if (!pg->describing && PQnparams(result) > 0)
            postgresql_list_parameter_types(&pg->rows, result);
        command_take(pg, result);
        return true;
    case PGRES_PIPELINE_ABORTED: /* it did not run */
        return true;
    case PGRES_EMPTY_QUERY:
        fail(pg, CONN_REFUSED, "the statement is empty");
        return true;
    case PGRES_COPY_IN:
    case PGRES_COPY_OUT:
    case PGRES_COPY_BOTH:
        fail(pg, CONN_REFUSED, "COPY to or from the client is not possible here");
        return false;
    default:
        fail_result(pg, result);
        return true;
    }
}

static void run_ended(struct postgresql *pg)
{
    free(pg->last);
    pg->last = NULL;
    if (PQstatus(pg->handle) == CONNECTION_BAD) {
        watch_drop(pg); /* its number may be somebody else's now */
        fail(pg, CONN_LOST, PQerrorMessage(pg->handle));
    }
    if (pg->probing)
        read_probe(pg);
    if (pg->rolling_back && pg->answer.class == CONN_DONE) {
        pg->rolling_back = false;
        query(pg, "discard all");
        return;
    }
    answer(pg);
}

/* ---- a pipeline ---- */

/* Names that are gone, or there already, are another session's; and a name keeps the types of the columns
 * that it has seen first.  In both cases the next time is better: resetting the session forgets all names. */
static void name_failed(struct postgresql *pg)
{
    const char *state = pg->answer.sqlstate;
    bool lost = strcmp(state, "26000") == 0 || strcmp(state, "42P05") == 0;
    pg->names.off |= lost;
    if (lost || strcmp(state, "0A000") == 0)
        pg->answer.class = CONN_AGAIN;
}

/* The results of one statement have ended, or those of giving it a name. */
static void piped_next(struct postgresql *pg)
{
    int8_t *name = &pg->parsed[pg->answer.at];
    bool must = *name < 0 && (pg->must_change >> pg->answer.at & 1) != 0;
    if (pg->stopped)
        return;
    pg->stopped = pg->answer.class != CONN_DONE || (must && pg->answer.changed == 0);
    if (pg->stopped) {
        name_failed(pg);
        return;
    }
    pg->describing = *name >= 0 && !pg->describing;
    if (pg->describing)
        return;
    if (*name < 0)
        pg->answer.at++;
    if (pg->answer.at == pg->sent)
        return;
    *name = -1;
    pg->answer.changed = -1;
    pg->in_rows = false;
    (void)PQsetSingleRowMode(pg->handle);
}

/* All results are there: the last statement follows, or nothing. */
static void piped_end(struct postgresql *pg)
{
    pg->piped = false;
    names_settle(&pg->names);
    if (PQexitPipelineMode(pg->handle) != 1)
        fail(pg, CONN_LOST, PQerrorMessage(pg->handle));
    if (pg->stopped || pg->answer.class != CONN_DONE) {
        run_ended(pg);
        return;
    }
    char *sql = pg->last;
    pg->last = NULL;
    pg->answer.changed = -1;
    pg->in_rows = false;
    query(pg, sql);
    free(sql);
}

/* False: that was all. */
static bool piped_take(struct postgresql *pg, PGresult *result)
{
    if (result != NULL && PQresultStatus(result) == PGRES_PIPELINE_SYNC)
        return false;
    if (pg->describing && !pg->stopped && PQresultStatus(result) == PGRES_COMMAND_OK)
        postgresql_classify_name(&pg->names, pg->parsed[pg->answer.at], result);
    if (result != NULL)
        return pg->stopped || result_take(pg, result);
    if (PQstatus(pg->handle) == CONNECTION_BAD)
        return false;
    piped_next(pg);
    return true;
}

/* ---- running ---- */

/* True: PQgetResult() does not block.  After the loss of the connection PQisBusy() may say yes for ever. */
static bool read_next_result(struct postgresql *pg)
{
    while (PQstatus(pg->handle) != CONNECTION_BAD && PQisBusy(pg->handle))
        if (!has_decrypted_input(pg) || PQconsumeInput(pg->handle) != 1)
            return PQstatus(pg->handle) == CONNECTION_BAD;
    return true;
}

/* Take what has arrived. */
static void run_go_on(struct postgresql *pg)
{
    int unsent = PQflush(pg->handle);
    (void)PQconsumeInput(pg->handle);
    while (read_next_result(pg)) {
        PGresult *result = PQgetResult(pg->handle);
        bool goes_on = pg->piped ? piped_take(pg, result) : result != NULL && result_take(pg, result);
        PQclear(result);
        if (!goes_on && pg->piped)
            piped_end(pg);
        else if (!goes_on)
            run_ended(pg);
        if (!goes_on)
            return;
    }
    if (!watch(pg, UV_READABLE | (unsent == 1 ? UV_WRITABLE : 0))) {
        fail(pg, CONN_LOST, "the socket cannot be watched");
        run_ended(pg);
    }
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
    struct postgresql *pg = ((struct watch *)poll->data)->pg;
    (void)events;
    if (status != 0) /* libuv has stopped the watch; what is wrong libpq finds out itself, perhaps later */
        pg->watch->events = 0;
    if (pg->connecting) {
        uv_poll_stop(poll); /* libpq may go on with another socket */
        pg->watch->events = 0;
        connect_go_on(pg, PQconnectPoll(pg->handle));
    } else if (pg->conn.cb != NULL) {
        run_go_on(pg);
    } else if (PQconsumeInput(pg->handle) != 1 || PQstatus(pg->handle) == CONNECTION_BAD) {
        watch_drop(pg); /* the server has ended an idle session */
    }
}

/* After PQsend...(): wait for what comes. */
static void sent(struct postgresql *pg, int ok)
{
    if (ok == 1)
        (void)PQsetSingleRowMode(pg->handle);
    int unsent = ok == 1 ? PQflush(pg->handle) : -1;
    if (unsent >= 0 && watch(pg, UV_READABLE | (unsent == 1 ? UV_WRITABLE : 0)))
        return;
    if (PQstatus(pg->handle) == CONNECTION_BAD)
        watch_drop(pg);
    fail(pg, ok == 1 ? CONN_LOST : postgresql_classify_error(pg->handle, NULL), PQerrorMessage(pg->handle));
    answer_later(pg);
}

static void query(struct postgresql *pg, const char *sql)
{
    sent(pg, PQsendQuery(pg->handle, sql));
}

static char *copy(struct assent_bytes text)
{
    return strndup(text.base != NULL ? (const char *)text.base : "", text.size);
}

/* Most types are the server's to find: a text without one takes that of its place in the
 * statement.  `parsed`, in a pipeline: it may get a name, which it gets first where this is set. */
static int send_prepared(struct postgresql *pg, const char *sql, const struct conn_statement *st,
                         int8_t *parsed)
{
    Oid declared[CONN_PARAMETERS_MAX];
    const Oid *types = postgresql_declare_types(declared, st);
    if (st->action == CONN_PARSE)
        return PQsendPrepare(pg->handle, "", sql, types != NULL ? (int)st->n : 0, types);
    if (st->action == CONN_DESCRIBE)
        return PQsendDescribePrepared(pg->handle, "");
    bool named = parsed != NULL && !pg->names.off && types == NULL && st->action == CONN_EXECUTE;
    const char **values = calloc(st->n + 1, sizeof *values);
    bool whole = values != NULL;
    for (uint32_t i = 0; whole && i < st->n; i++)
        if (st->values[i].type != CONN_NULL)
            whole = (values[i] = copy(st->values[i].text)) != NULL;
    int place = named ? names_place(&pg->names, sql) : -1, ok = whole;
    if (place >= 0 && !postgresql_may_use_name(&pg->names, place, st))
        place = -1;
    const char *name = place >= 0 ? pg->names.name[place] : NULL;
    if (ok && place >= 0 && pg->names.state[place] == NAME_NEW) {
        *parsed = (int8_t)place;
        pg->names.state[place] = NAME_SENT;
        ok = PQsendPrepare(pg->handle, name, sql, 0, NULL) && PQsendDescribePrepared(pg->handle, name);
    }
    if (ok && place >= 0)
        ok = PQsendQueryPrepared(pg->handle, name, (int)st->n, values, NULL, NULL, 0);
    else if (ok)
        ok = PQsendQueryParams(pg->handle, sql, (int)st->n, types, values, NULL, NULL, 0);
    for (uint32_t i = 0; values != NULL && i < st->n; i++)
        free((void *)values[i]);
    free(values);
    return ok;
}

/* Whatever fails here leaves the connection in a state that nobody knows. */
static void pipeline(struct postgresql *pg, const struct conn_statement *list, uint32_t n)
{
    assert(n - 1 <= sizeof pg->parsed);
    pg->must_change = 0;
    pg->describing = false;
    pg->sent = n - 1;
    pg->last = copy(list[n - 1].sql);
    int ok = pg->last != NULL && PQenterPipelineMode(pg->handle) == 1;
    pg->piped = ok;
    for (uint32_t i = 0; i < n - 1 && ok; i++) {
        char *sql = copy(list[i].sql);
        pg->parsed[i] = -1;
        ok = sql != NULL && send_prepared(pg, sql, &list[i], &pg->parsed[i]);
        pg->must_change |= (uint64_t)list[i].must_change << i;
        free(sql);
    }
    ok = ok && PQpipelineSync(pg->handle) == 1;
    if (!ok)
        fail(pg, CONN_LOST, PQerrorMessage(pg->handle));
    sent(pg, ok);
}

static void postgresql_run(struct conn *conn, const struct conn_statement *st, uint32_t n, conn_cb cb,
                           void *data)
{
    struct postgresql *pg = (struct postgresql *)conn;
    begin(pg, cb, data, st->rows_max);
    pg->rows.bytes_max = st->bytes_max;
    if (n > 1) {
        pipeline(pg, st, n);
        return;
    }
    char *sql = copy(st->sql);
    if (sql == NULL) {
        fail(pg, CONN_AGAIN, "no memory");
        answer_later(pg);
    } else if (st->prepared) {
        sent(pg, send_prepared(pg, sql, st, NULL));
    } else {
        query(pg, sql);
    }
    free(sql);
}

static void postgresql_reset(struct conn *conn, conn_cb cb, void *data)
{
    struct postgresql *pg = (struct postgresql *)conn;
    begin(pg, cb, data, 0);
    bool open = PQtransactionStatus(pg->handle) != PQTRANS_IDLE;
    pg->rolling_back = open && !conn->pooled;
    names_forget(&pg->names);
    if (!conn->pooled)
        query(pg, open ? "rollback" : "discard all");
    else if (open) /* one message, because the session is another client's after it */
        query(pg, "rollback; select pg_advisory_unlock_all()");
    else
        answer_later(pg);
}

static bool postgresql_alive(struct conn *conn)
{
    struct postgresql *pg = (struct postgresql *)conn;
    if (pg->handle == NULL || pg->connecting || conn->cb != NULL)
        return false;
    bool alive = PQconsumeInput(pg->handle) == 1 && PQstatus(pg->handle) == CONNECTION_OK &&
                 PQtransactionStatus(pg->handle) == PQTRANS_IDLE;
    if (PQstatus(pg->handle) != CONNECTION_OK)
        watch_drop(pg);
    return alive;
}

static bool postgresql_backslashes(struct conn *conn)
{
    const char *standard =
        PQparameterStatus(((struct postgresql *)conn)->handle, "standard_conforming_strings");
    return standard != NULL && strcmp(standard, "off") == 0;
}

/* ---- the end ---- */

static void on_later_closed(uv_handle_t *handle)
{
    unref(handle->data);
}

static void postgresql_close(struct conn *conn)
{
    struct postgresql *pg = (struct postgresql *)conn;
    assert(!pg->closed);
    conn->cb = NULL;
    pg->closed = true;
    watch_drop(pg);
    free(pg->last);
    names_forget(&pg->names);
    PQfinish(pg->handle);
    pg->handle = NULL;
    uv_close((uv_handle_t *)&pg->later, on_later_closed);
}

/* Results come when the server has done all. */
static bool postgresql_answers(struct conn *conn)
{
    (void)conn;
    return false;
}

static const struct conn_driver driver = {
    .connect = postgresql_connect,
    .run = postgresql_run,
    .reset = postgresql_reset,
    .alive = postgresql_alive,
    .backslashes = postgresql_backslashes,
    .answers = postgresql_answers,
    .close = postgresql_close,
};
const struct conn_driver *const conn_postgresql = &driver;
