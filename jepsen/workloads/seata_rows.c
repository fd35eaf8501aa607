/* Rows that clients of Seata have changed in mode AT.
 *
 *   seata-rows  One transaction at a time has changed a row: nobody else may, until the decision to commit or
 *               until the change is taken back.  When all has ended no row is held.
 *
 * A worker plays a whole transaction over one connection: it registers a branch with a row, which another
 * one may hold, is alone with the row for a while, and decides either way.  The judge's own resource
 * managers, one connected to each node, end the branches. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common.h"
#include "seata_wire.h"

#define RESOURCE  "judge-rows"
#define ROWS      3
#define TRIES     40 /* for a held row, a pause between them */
#define PAUSE_MS  25
#define INSIDE_MS 20
#define LIFE_MS   20000 /* nobody is with a row after a quarter of it */

struct manager {
    struct rows *all;
    const struct sut_node *node;
    pthread_t thread;
};

struct rows {
    uint32_t inside[ROWS], entries[ROWS];
    bool leaks_asked;
    struct manager manager[NODES_MAX + 1];
    uint32_t managers;
    atomic_bool stop;
};

/* ---- resource managers ---- */

/* Answer the frame if it asks to end a branch. */
static bool serve(int fd, const struct seata_wire *in)
{
    struct seata_wire out;
    size_t at = SEATA_WIRE_HEAD;
    const uint64_t type = seata_wire_get(in, &at, 2);
    if (type != WIRE_BRANCH_COMMIT && type != WIRE_BRANCH_ROLLBACK)
        return true;
    seata_wire_begin_answer(&out, in);
    seata_wire_text(&out, "", 2);
    seata_wire_put(&out, 0, 8);
    seata_wire_put(&out, type == WIRE_BRANCH_COMMIT ? 5 : 8, 1);
    return seata_wire_send(fd, &out);
}

/* A connection that has registered a branch may be asked to end one. */
static enum http_outcome ask_and_serve(int fd, struct seata_wire *f)
{
    enum http_outcome outcome = seata_wire_ask(fd, f);
    while (outcome == HTTP_DONE && !seata_wire_is_answer(f))
        outcome = serve(fd, f) && seata_wire_receive(fd, f) ? HTTP_DONE : HTTP_UNKNOWN;
    return outcome;
}

/* Until the connection ends, or says nothing for so long that a new one is better. */
static void manage(int fd, const atomic_bool *stop)
{
    struct seata_wire in;
    while (!atomic_load(stop) && seata_wire_receive(fd, &in) && serve(fd, &in)) {
    }
}

static void *manager_run(void *arg)
{
    const struct manager *m = arg;
    while (!atomic_load(&m->all->stop)) {
        const int fd = seata_wire_dial(m->node, RESOURCE);
        if (fd >= 0) {
            manage(fd, &m->all->stop);
            close(fd);
        } else {
            nap_ms(100);
        }
    }
    return NULL;
}

static void managers_start(struct run *r, struct rows *s)
{
    for (; s->managers < r->sut.n && s->managers < sizeof s->manager / sizeof s->manager[0]; s->managers++) {
        struct manager *m = &s->manager[s->managers];
        *m = (struct manager){.all = s, .node = &r->sut.nodes[s->managers]};
        if (pthread_create(&m->thread, NULL, manager_run, m) != 0)
            abort();
    }
}

static void *rows_open(struct run *r)
{
    struct rows *s = calloc(1, sizeof *s);
    (void)r;
    if (s == NULL)
        abort();
    return s;
}

static void rows_close(struct run *r, void *state)
{
    struct rows *s = state;
    (void)r;
    atomic_store(&s->stop, true);
    for (uint32_t i = 0; i < s->managers; i++)
        pthread_join(s->manager[i].thread, NULL);
    free(s);
}

/* ---- transactions ---- */

static bool rows_next(struct run *r, uint32_t worker, bool final, struct op *invoke)
{
    struct rows *s = r->state;
    (void)worker;
    if (s->managers == 0)
        managers_start(r, s);
    if (final && s->leaks_asked)
        return false;
    s->leaks_asked = final;
    snprintf(invoke->f, sizeof invoke->f, final ? "leaks" : "change");
    invoke->key = json_integer(final ? -1 : (json_int_t)run_random(r, ROWS));
    invoke->value = final ? json_null() : json_string(run_random(r, 2) == 0 ? "commit" : "rollback");
    return true;
}

/* Ask for the row until it is given; false: it is held, or nobody says. */
static bool enter(int fd, const char *xid, json_int_t row, struct op *done)
{
    char keys[16];
    snprintf(keys, sizeof keys, "t:%lld", (long long)row);
    for (int i = 0; i < TRIES; i++) {
        struct seata_wire f;
        seata_wire_begin(&f, WIRE_BRANCH_REGISTER);
        seata_wire_text(&f, xid, 2);
        seata_wire_put(&f, 0, 1); /* AT */
        seata_wire_text(&f, RESOURCE, 2);
        seata_wire_text(&f, keys, 4);
        seata_wire_text(&f, "", 4);
        if (ask_and_serve(fd, &f) != HTTP_DONE) {
            snprintf(done->error, sizeof done->error, "no answer");
            return false;
        }
        if (f.bytes[SEATA_WIRE_HEAD + 2] == 1)
            return true;
        nap_ms(PAUSE_MS);
    }
    snprintf(done->error, sizeof done->error, "held");
    return false;
}

/* False: somebody else was there too. */
static bool is_alone(struct run *r, struct rows *s, json_int_t row)
{
    pthread_mutex_lock(&r->lock);
    const uint32_t entry = ++s->entries[row], others = s->inside[row]++;
    pthread_mutex_unlock(&r->lock);
    nap_ms(INSIDE_MS);
    pthread_mutex_lock(&r->lock);
    s->inside[row]--;
    const bool alone = others == 0 && s->entries[row] == entry;
    pthread_mutex_unlock(&r->lock);
    return alone;
}

static void change(struct run *r, struct rows *s, int fd, const struct op *invoke, struct op *done)
{
    const json_int_t row = json_integer_value(invoke->key);
    const uint64_t began_ns = run_now_ns(r);
    struct seata_wire f;
    char xid[64];
    bool alone = true;
    seata_wire_begin(&f, WIRE_BEGIN);
    seata_wire_put(&f, LIFE_MS, 4);
    seata_wire_text(&f, "judge", 2);
    done->type = OP_FAIL; /* the time limit ends what was begun */
    if (ask_and_serve(fd, &f) != HTTP_DONE) {
        snprintf(done->error, sizeof done->error, "no answer");
        return;
    }
    seata_wire_xid(&f, xid);
    bool commits = strcmp(json_string_value(invoke->value), "commit") == 0;
    const bool entered = xid[0] != 0 && enter(fd, xid, row, done);
    if (entered && run_now_ns(r) - began_ns < LIFE_MS / 4 * UINT64_C(1000000))
        alone = is_alone(r, s, row);
    else
        commits = false;
    seata_wire_begin(&f, commits ? WIRE_COMMIT : WIRE_ROLLBACK);
    seata_wire_text(&f, xid, 2);
    seata_wire_text(&f, "", 2);
    const enum http_outcome outcome = ask_and_serve(fd, &f);
    if (!entered)
        return;
    done->type = OP_OK;
    done->value =
        json_pack("[s,s,b]", xid, outcome == HTTP_DONE ? seata_wire_status(&f) : "nobody says", alone);
}

static void rows_perform(struct run *r, uint32_t worker, const struct sut_node *node, const struct op *invoke,
                         struct op *done)
{
    (void)worker;
    if (strcmp(invoke->f, "leaks") == 0) {
        freezes_left(r, node, RESOURCE, done);
        return;
    }
    const int fd = seata_wire_dial(node, NULL);
    done->type = OP_FAIL;
    if (fd < 0) {
        snprintf(done->error, sizeof done->error, "nobody there");
        return;
    }
    change(r, r->state, fd, invoke, done);
    close(fd);
}

static void rows_check(struct run *r, const struct history *h, struct verdict *v)
{
    bool asked = false;
    (void)r;
    verdict_init(v);
    for (size_t i = 0; i < h->n; i++) {
        const struct op *o = &h->ops[i];
        if (o->process < 0 || o->type != OP_OK)
            continue;
        if (strcmp(o->f, "change") == 0) {
            v->checked++;
            if (!json_is_true(json_array_get(o->value, 2)))
                verdict_invalid(v, "row %lld: %s was not alone", (long long)json_integer_value(o->key),
                                json_string_value(json_array_get(o->value, 0)));
        } else {
            asked = true;
            if (json_integer_value(o->value) > 0)
                verdict_invalid(v, "%lld rows are held when everything has ended",
                                (long long)json_integer_value(o->value));
        }
    }
    if (!asked)
        verdict_unknown(v, 1, "nobody said whether rows are still held");
    verdict_close(v);
}

const struct workload workload_seata_rows = {
    "seata-rows", "a row that one client of Seata has changed is no other's",
    rows_next,    rows_perform,
    rows_check,   rows_open,
    rows_close,   .least = {{"change", NULL, ENOUGH}}};
