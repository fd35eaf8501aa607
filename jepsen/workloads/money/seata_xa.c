/* Instances of one service that uses Seata's XA mode, all on one IP address, each connected to another node.
 *
 * As Seata's client does with MariaDB, an instance keeps the session that prepared a branch until the
 * second phase.  So only that instance can finish the branch, and the others answer XAER_NOTA. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "money.h"
#include "seata_wire.h"

#define RESOURCES "postgresql,mariadb" /* bank_names */
#define TYPE_XA   3

/* Seata's statuses of a branch; those of a rollback are the second of each pair. */
static const uint8_t finished[] = {5, 8}, retryable[] = {6, 9}, not_known[] = {11, 12};

struct instance {
    struct money *money;
    const struct sut_node *node;
    pthread_t thread;
    pthread_mutex_t asking; /* one request at a time waits for its answer */
    pthread_mutex_t lock;   /* of what follows, and of writes to `fd` */
    pthread_cond_t changed;
    int fd; /* -1: not connected */
    bool stop;
    struct seata_wire answer; /* size 0: none yet */
    json_t *sessions;         /* name of a transfer -> the address of its connection to MariaDB */
};

/* ---- the second phase ---- */

/* Gives the session that holds the branch; NULL: this instance has none. */
static void *take_session(struct instance *s, const char *name)
{
    pthread_mutex_lock(&s->lock);
    void *c = (void *)(intptr_t)json_integer_value(json_object_get(s->sessions, name));
    json_object_del(s->sessions, name);
    pthread_mutex_unlock(&s->lock);
    return c;
}

static bool is_held_elsewhere(const struct instance *s, const char *name)
{
    bool held = false;
    for (uint32_t i = 0; i < s->money->environment->instances; i++) {
        struct instance *other = &s->money->instances[i];
        pthread_mutex_lock(&other->lock);
        held = held || json_object_get(other->sessions, name) != NULL;
        pthread_mutex_unlock(&other->lock);
    }
    return held;
}

static uint8_t finish_branch(struct instance *s, int bank, const char *name, bool commit)
{
    struct database *d = s->money->banks.databases[bank];
    void *c = bank == DATABASE_MARIADB ? take_session(s, name) : NULL;
    if (c != NULL)
        database_release(d, c,
                         database_xa(d, c, commit ? DATABASE_XA_COMMIT : DATABASE_XA_ROLLBACK, name) == 0);
    else if (bank == DATABASE_MARIADB && is_held_elsewhere(s, name))
        return not_known[!commit];
    return database_finish(d, name, commit) == DATABASE_DONE ? finished[!commit] : retryable[!commit];
}

/* The request holds xid, branch id, branch type, resource, and the name of the transfer as its data. */
static void serve_request(struct instance *s, const struct seata_wire *in)
{
    char xid[64], resource[64], name[64];
    struct seata_wire out;
    size_t at = SEATA_WIRE_HEAD;
    const uint64_t type = seata_wire_get(in, &at, 2);
    if (type != WIRE_BRANCH_COMMIT && type != WIRE_BRANCH_ROLLBACK)
        return;
    seata_wire_get_text(in, &at, 2, xid);
    const uint64_t branch = seata_wire_get(in, &at, 8);
    at++;
    seata_wire_get_text(in, &at, 2, resource);
    seata_wire_get_text(in, &at, 4, name);
    seata_wire_begin_answer(&out, in);
    seata_wire_text(&out, xid, 2);
    seata_wire_put(&out, branch, 8);
    seata_wire_put(
        &out, finish_branch(s, strcmp(resource, bank_names[0]) != 0, name, type == WIRE_BRANCH_COMMIT), 1);
    pthread_mutex_lock(&s->lock);
    (void)seata_wire_send(s->fd, &out); /* the next read notices a broken connection */
    pthread_mutex_unlock(&s->lock);
}

/* False: the instance is to stop. */
static bool set_connection(struct instance *s, int fd)
{
    pthread_mutex_lock(&s->lock);
    if (s->fd >= 0)
        close(s->fd);
    s->fd = fd;
    const bool goes_on = !s->stop;
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
    return goes_on;
}

static void *run_instance(void *user)
{
    struct instance *s = user;
    struct seata_wire in;
    while (set_connection(s, seata_wire_dial(s->node, RESOURCES))) {
        while (s->fd >= 0 && seata_wire_receive(s->fd, &in)) {
            if (!seata_wire_is_answer(&in)) {
                serve_request(s, &in);
                continue;
            }
            pthread_mutex_lock(&s->lock);
            s->answer = in;
            pthread_cond_broadcast(&s->changed);
            pthread_mutex_unlock(&s->lock);
        }
        set_connection(s, -1);
        nap_ms(100);
    }
    set_connection(s, -1);
    return NULL;
}

/* ---- the first phase ---- */

static bool register_branch(struct instance *s, const struct transfer *t, int bank)
{
    struct seata_wire f;
    struct timespec until;
    seata_wire_begin(&f, WIRE_BRANCH_REGISTER);
    seata_wire_text(&f, json_string_value(t->xid), 2);
    seata_wire_put(&f, TYPE_XA, 1);
    seata_wire_text(&f, bank_names[bank], 2);
    seata_wire_text(&f, "", 4);
    seata_wire_text(&f, t->name, 4);
    pthread_mutex_lock(&s->asking);
    pthread_mutex_lock(&s->lock);
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += ASK_MS / 1000;
    s->answer.size = 0;
    bool waits = s->fd >= 0 && seata_wire_send(s->fd, &f);
    while (waits && s->answer.size == 0 && s->fd >= 0)
        waits = pthread_cond_timedwait(&s->changed, &s->lock, &until) != ETIMEDOUT;
    if (s->answer.size == 0 && s->fd >= 0)
        shutdown(s->fd, SHUT_RDWR); /* a late answer must not pass for that of the next request */
    const bool registered = s->answer.size > SEATA_WIRE_HEAD + 2 && s->answer.bytes[SEATA_WIRE_HEAD + 2] == 1;
    pthread_mutex_unlock(&s->lock);
    pthread_mutex_unlock(&s->asking);
    return registered;
}

/* The marker is that of database_finish(): it bars a prepare after the rollback. */
static bool prepare_branch(struct instance *s, const struct transfer *t, int bank)
{
    struct database *d = t->money->banks.databases[bank];
    void *c = register_branch(s, t, bank) ? database_acquire(d) : NULL;
    const bool prepared = c != NULL && database_xa(d, c, DATABASE_XA_BEGIN, t->name) == 0 &&
                          database_run(d, c, NULL, "insert into marker values ('%s', 1)", t->name) == 0 &&
                          ledger_book(d, c, &t->half[bank]) == DATABASE_DONE &&
                          database_xa(d, c, DATABASE_XA_PREPARE, t->name) == 0;
    if (!prepared || bank != DATABASE_MARIADB) {
        database_release(d, c, prepared);
        return prepared;
    }
    pthread_mutex_lock(&s->lock);
    json_object_set_new(s->sessions, t->name, json_integer((intptr_t)c));
    pthread_mutex_unlock(&s->lock);
    return true;
}

static void run_transaction(struct transfer *t, int fd)
{
    struct instance *s =
        &t->money->instances[(uint32_t)t->half[0].account % t->money->environment->instances];
    struct seata_wire f;
    char xid[64] = "";
    seata_wire_begin(&f, WIRE_BEGIN);
    seata_wire_put(&f, MONEY_LIFE_MS, 4);
    seata_wire_text(&f, "transfer", 2);
    if (seata_wire_ask(fd, &f) == HTTP_DONE)
        seata_wire_xid(&f, xid);
    if (xid[0] == 0)
        return;
    transfer_set_xid(t, xid);
    transfer_set_status(t, "ACTIVE");
    const bool prepared = prepare_branch(s, t, 0) && prepare_branch(s, t, 1);
    if (strcmp(t->way, "vanish") == 0)
        return;
    seata_wire_begin(&f, prepared ? WIRE_COMMIT : WIRE_ROLLBACK);
    seata_wire_text(&f, xid, 2);
    seata_wire_text(&f, "", 2);
    const char *status = seata_wire_ask(fd, &f) == HTTP_DONE ? seata_wire_status(&f) : "";
    if (strncmp(status, "COMMIT", 6) == 0 || strncmp(status, "ROLL", 4) == 0)
        transfer_set_status(t, status);
}

void instances_transfer(struct transfer *t)
{
    const int fd = seata_wire_dial(t->node, NULL);
    t->done->type = OP_FAIL; /* without its xid it has no branches */
    snprintf(t->done->error, sizeof t->done->error, "no answer");
    if (fd < 0)
        return;
    run_transaction(t, fd);
    close(fd);
}

void instances_open(struct money *m)
{
    const struct sut *sut = &m->banks.run->sut;
    m->instances = calloc(m->environment->instances, sizeof *m->instances);
    if (m->instances == NULL)
        abort();
    for (uint32_t i = 0; i < m->environment->instances; i++) {
        struct instance *s = &m->instances[i];
        *s = (struct instance){
            .money = m, .node = &sut->nodes[i % sut->n], .fd = -1, .sessions = json_object()};
        pthread_mutex_init(&s->asking, NULL);
        pthread_mutex_init(&s->lock, NULL);
        pthread_cond_init(&s->changed, NULL);
    }
    for (uint32_t i = 0; i < m->environment->instances; i++)
        if (pthread_create(&m->instances[i].thread, NULL, run_instance, &m->instances[i]) != 0)
            abort();
}

void instances_close(struct money *m)
{
    const uint32_t n = m->instances != NULL ? m->environment->instances : 0;
    for (uint32_t i = 0; i < n; i++) {
        struct instance *s = &m->instances[i];
        pthread_mutex_lock(&s->lock);
        s->stop = true;
        if (s->fd >= 0)
            shutdown(s->fd, SHUT_RDWR);
        pthread_mutex_unlock(&s->lock);
        pthread_join(s->thread, NULL);
    }
    for (uint32_t i = 0; i < n; i++) {
        const char *name;
        json_t *session;
        json_object_foreach(m->instances[i].sessions, name, session)
        {
            database_release(m->banks.databases[DATABASE_MARIADB],
                             (void *)(intptr_t)json_integer_value(session), false);
        }
        json_decref(m->instances[i].sessions);
    }
    free(m->instances);
}
