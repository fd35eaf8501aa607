/* The functions of an XA switch, over the branch of a connection.
 *
 * A thread has one connection for each number of a resource manager, and a connection has one
 * branch at a time:
 *
 *     FREE --start--> WORKING --end--> IDLE --prepare--> FREE          the database has the branch
 *                                        '-- commit in one phase, rollback, prepare of a reader --> FREE
 *
 * A prepared branch is named by its XID alone, so any thread may end it. */
#include "client/xa/switch.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum phase { FREE, WORKING, IDLE, HAZARD /* rolled back, but work may stay */ };

struct place {
    int rmid;
    pid_t pid; /* of the process that has connected */
    const struct xa_kind *kind;
    enum phase phase;
    struct xa_branch branch;
    XID *found; /* by the last scan */
    long n, at;
    bool incomplete; /* memory ran out during the scan */
    struct place *next;
};

static _Thread_local struct place *places;
static _Thread_local char detail[256];

static struct place *place_of(int rmid)
{
    struct place *p = places;
    while (p != NULL && p->rmid != rmid)
        p = p->next;
    detail[0] = '\0';
    return p;
}

/* Keep what the database said; returns `code`. */
static int said(const struct assent_guard_result *result, int code)
{
    snprintf(detail, sizeof detail, "%s", result->detail);
    return code;
}

const char *assent_xa_switch_detail(void)
{
    return detail;
}

void *assent_xa_switch_connection(const struct xa_kind *kind, int rmid)
{
    const struct place *p = place_of(rmid);
    return p != NULL && p->kind == kind ? p->branch.conn : NULL;
}

void assent_xa_switch_locate(int rmid, char out[XA_LOCATION_BYTES])
{
    const struct place *p = place_of(rmid);
    if (p != NULL)
        p->kind->locate(p->branch.conn, out);
}

/* ---- open, close ---- */

int assent_xa_switch_open(const struct xa_kind *kind, const char *info, int rmid, long flags)
{
    struct assent_guard_result why = {.native = 0};
    if (place_of(rmid) != NULL)
        return XA_OK;
    if (flags != TMNOFLAGS)
        return (flags & TMASYNC) != 0 ? XAER_ASYNC : XAER_INVAL;
    struct place *p = calloc(1, sizeof *p);
    if (p == NULL)
        return XAER_RMERR;
    p->branch.conn = kind->connect(info, &why);
    if (p->branch.conn == NULL) {
        free(p);
        return said(&why, XAER_RMERR);
    }
    p->rmid = rmid;
    p->pid = getpid();
    p->kind = kind;
    p->next = places;
    places = p;
    return XA_OK;
}

/* Make a child process's copy of the socket lead nowhere, or the driver would end the parent's session. */
static bool detach_socket(int fd)
{
    const int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    const bool is_detached = null >= 0 && dup2(null, fd) >= 0;
    if (null >= 0)
        close(null);
    return is_detached;
}

/* A lost connection is closed in any phase: its branch is gone, or prepared. */
int assent_xa_switch_close(char *info, int rmid, long flags)
{
    (void)info, (void)flags;
    struct place **at = &places;
    while (*at != NULL && (*at)->rmid != rmid)
        at = &(*at)->next;
    struct place *p = *at;
    if (p == NULL)
        return XA_OK;
    *at = p->next;
    if (p->pid == getpid() || detach_socket(p->kind->get_socket(p->branch.conn)))
        p->kind->disconnect(p->branch.conn);
    free(p->found);
    free(p);
    return XA_OK;
}

/* ---- names ---- */

/* Only names that libassent-tx makes: they may stand in any SQL, and the colon between gtrid
 * and bqual is the last one. */
static bool name_of(const XID *xid, struct prepared_name *name)
{
    static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_:";
    long gtrid = xid->gtrid_length, bqual = xid->bqual_length;
    if (xid->formatID != PREPARED_FORMAT_ID || gtrid < 1 || gtrid > MAXGTRIDSIZE || bqual < 1 ||
        bqual > MAXBQUALSIZE)
        return false;
    snprintf(name->gid, sizeof name->gid, "%.*s:%.*s", (int)gtrid, xid->data, (int)bqual, xid->data + gtrid);
    name->gtrid_size = (uint32_t)gtrid;
    name->size = (uint32_t)(gtrid + 1 + bqual);
    return strlen(name->gid) == name->size && strspn(name->gid, letters) == name->size &&
           strchr(prepared_bqual(name), ':') == NULL &&
           strncmp(name->gid, XA_SWITCH_PREFIX, strlen(XA_SWITCH_PREFIX)) == 0;
}

/* ---- the work ---- */

int assent_xa_switch_start(XID *xid, int rmid, long flags)
{
    struct place *p = place_of(rmid);
    if (flags != TMNOFLAGS)
        return (flags & TMASYNC) != 0 ? XAER_ASYNC : XAER_INVAL;
    if (p == NULL || p->phase != FREE)
        return XAER_PROTO;
    p->branch = (struct xa_branch){.conn = p->branch.conn, .call = {.table = ""}};
    if (!name_of(xid, &p->branch.name))
        return XAER_INVAL;
    int rc = p->kind->driver->start(&p->branch);
    if (rc == ASSENT_OK) {
        p->phase = WORKING;
        return XA_OK;
    }
    return said(&p->branch.said, rc == ASSENT_UNREACHABLE ? XAER_RMFAIL
                                 : rc == ASSENT_INVALID   ? XAER_OUTSIDE
                                                          : XAER_RMERR);
}

/* The place whose unprepared branch this is. */
static struct place *holder(const XID *xid, int rmid)
{
    struct prepared_name name;
    struct place *p = place_of(rmid);
    if (p == NULL || p->phase == FREE || !name_of(xid, &name))
        return NULL;
    return strcmp(name.gid, p->branch.name.gid) == 0 ? p : NULL;
}

int assent_xa_switch_end(XID *xid, int rmid, long flags)
{
    struct place *p = holder(xid, rmid);
    if (p == NULL)
        return XAER_NOTA;
    if (p->phase != WORKING)
        return XAER_PROTO;
    if ((flags & (TMSUCCESS | TMFAIL)) == 0)
        return XAER_INVAL; /* a branch cannot be suspended */
    p->phase = IDLE;
    return XA_OK;
}

static int act(struct xa_branch *b, const struct xa_driver *driver, enum xa_act what)
{
    int rc = driver->send(b, what);
    return rc == ASSENT_OK ? driver->result(b, what) : rc;
}

static void leave(struct place *p)
{
    p->kind->driver->leave(&p->branch);
    p->phase = FREE;
}

/* The branch cannot go on: roll it back and say so.  If a part of its work stays, xa_rollback repeats
 * that, because the manager takes any result of a prepare for a rollback. */
static int give_up(struct place *p, int rc)
{
    struct assent_guard_result why = p->branch.said;
    if (rc != ASSENT_UNREACHABLE && act(&p->branch, p->kind->driver, XA_ACT_ROLLBACK) == ASSENT_CORRUPT) {
        p->phase = HAZARD;
        return said(&p->branch.said, XA_HEURHAZ);
    }
    leave(p);
    return said(&why, rc == ASSENT_BUSY          ? XA_RBTRANSIENT
                      : rc == ASSENT_EXISTS      ? XA_RBINTEGRITY
                      : rc == ASSENT_UNREACHABLE ? XA_RBCOMMFAIL
                                                 : XA_RBOTHER);
}

/* Vote and get ready for `next`.  XA_RDONLY: the branch wrote nothing, and has ended. */
static int finish_work(struct place *p, enum xa_act next)
{
    enum xa_vote vote = XA_WROTE;
    int rc = p->kind->driver->vote(&p->branch, &vote);
    if (rc == ASSENT_OK && vote == XA_READ)
        rc = act(&p->branch, p->kind->driver, XA_ACT_READ);
    if (rc == ASSENT_OK && vote == XA_WROTE)
        rc = p->kind->driver->ready(&p->branch, next);
    if (rc != ASSENT_OK)
        return give_up(p, rc);
    if (vote == XA_WROTE)
        return XA_OK;
    leave(p);
    return XA_RDONLY;
}

int assent_xa_switch_prepare(XID *xid, int rmid, long flags)
{
    struct place *p = holder(xid, rmid);
    if (p == NULL || flags != TMNOFLAGS)
        return p == NULL ? XAER_NOTA : XAER_INVAL;
    if (p->phase != IDLE)
        return XAER_PROTO;
    int rc = finish_work(p, XA_ACT_PREPARE);
    if (rc != XA_OK)
        return rc;
    rc = act(&p->branch, p->kind->driver, XA_ACT_PREPARE);
    if (rc == ASSENT_UNREACHABLE) { /* it may be prepared */
        leave(p);
        return said(&p->branch.said, XAER_RMFAIL);
    }
    if (rc != ASSENT_OK)
        return give_up(p, rc);
    leave(p);
    return XA_OK;
}

/* ---- the end ---- */

static int commit_one_phase(struct place *p)
{
    if (p->phase != IDLE)
        return XAER_PROTO;
    int rc = finish_work(p, XA_ACT_ONE_PHASE);
    if (rc != XA_OK)
        return rc == XA_RDONLY ? XA_OK : rc;
    rc = act(&p->branch, p->kind->driver, XA_ACT_ONE_PHASE);
    if (rc != ASSENT_OK && rc != ASSENT_UNREACHABLE)
        return give_up(p, rc);
    leave(p);
    return rc == ASSENT_OK ? XA_OK : said(&p->branch.said, XAER_RMFAIL);
}

struct search {
    const struct prepared_name *name;
    bool found;
};

static void match_name(void *data, const char *gtrid, size_t gtrid_size, const char *bqual, size_t bqual_size)
{
    struct search *s = data;
    s->found |= gtrid_size == s->name->gtrid_size && gtrid_size + 1 + bqual_size == s->name->size &&
                memcmp(gtrid, s->name->gid, gtrid_size) == 0 &&
                memcmp(bqual, prepared_bqual(s->name), bqual_size) == 0;
}

/* MariaDB also calls a branch unknown while the session that prepared it lives: then ASSENT_BUSY. */
static int confirm_absence(const struct place *p, struct xa_branch *b)
{
    struct search search = {.name = &b->name};
    int rc = p->kind->prepared(b->conn, &b->said, match_name, &search);
    if (rc != ASSENT_OK)
        return ASSENT_UNREACHABLE;
    return search.found ? ASSENT_BUSY : ASSENT_NOT_FOUND;
}

/* End a branch that the database holds prepared, whoever prepared it. */
static int end_prepared(const XID *xid, int rmid, enum xa_act what)
{
    const struct place *p = place_of(rmid);
    if (p == NULL)
        return XAER_PROTO;
    struct xa_branch b = {.conn = p->branch.conn};
    if (!name_of(xid, &b.name))
        return XAER_INVAL;
    bool own = strcmp(b.name.gid, p->branch.name.gid) == 0; /* this session has prepared it */
    int rc = own || p->kind->await_detach == NULL ? ASSENT_OK : p->kind->await_detach(b.conn, &b.said);
    if (rc == ASSENT_OK)
        rc = act(&b, p->kind->driver, what);
    if (rc == ASSENT_NOT_FOUND)
        rc = confirm_absence(p, &b);
    if (rc == ASSENT_OK)
        return XA_OK;
    if (rc == ASSENT_CORRUPT && what == XA_ACT_ROLLBACK_PREPARED)
        return said(&b.said, XA_HEURHAZ);
    return said(&b.said, rc == ASSENT_BUSY ? XA_RETRY : rc == ASSENT_NOT_FOUND ? XAER_NOTA : XAER_RMFAIL);
}

int assent_xa_switch_commit(XID *xid, int rmid, long flags)
{
    struct place *p = holder(xid, rmid);
    if ((flags & TMONEPHASE) == 0)
        return p == NULL ? end_prepared(xid, rmid, XA_ACT_COMMIT) : XAER_PROTO;
    const int rc = p != NULL ? commit_one_phase(p) : XAER_NOTA;
    if (rc == XA_HEURHAZ)
        leave(p);
    return rc;
}

int assent_xa_switch_rollback(XID *xid, int rmid, long flags)
{
    (void)flags;
    struct place *p = holder(xid, rmid);
    if (p == NULL)
        return end_prepared(xid, rmid, XA_ACT_ROLLBACK_PREPARED);
    int rc = p->phase == HAZARD ? ASSENT_CORRUPT : act(&p->branch, p->kind->driver, XA_ACT_ROLLBACK);
    leave(p);
    return rc == ASSENT_OK ? XA_OK : said(&p->branch.said, rc == ASSENT_CORRUPT ? XA_HEURHAZ : XAER_RMFAIL);
}

/* No database keeps a heuristic outcome, so there is nothing to forget. */
int assent_xa_switch_forget(XID *xid, int rmid, long flags)
{
    (void)xid, (void)rmid, (void)flags;
    return XAER_NOTA;
}

int assent_xa_switch_complete(int *handle, int *result, int rmid, long flags)
{
    (void)handle, (void)result, (void)rmid, (void)flags;
    return XAER_PROTO; /* nothing runs asynchronously */
}

/* ---- recovery ---- */

static void keep(void *data, const char *gtrid, size_t gtrid_size, const char *bqual, size_t bqual_size)
{
    struct place *p = data;
    if (gtrid_size > MAXGTRIDSIZE || bqual_size > MAXBQUALSIZE)
        return;
    XID *more = realloc(p->found, (size_t)(p->n + 1) * sizeof *more);
    if (more == NULL) {
        p->incomplete = true;
        return;
    }
    p->found = more;
    XID *xid = &more[p->n++];
    *xid = (XID){
        .formatID = PREPARED_FORMAT_ID, .gtrid_length = (long)gtrid_size, .bqual_length = (long)bqual_size};
    memcpy(xid->data, gtrid, gtrid_size);
    memcpy(xid->data + gtrid_size, bqual, bqual_size);
}

int assent_xa_switch_recover(XID *xids, long count, int rmid, long flags)
{
    struct assent_guard_result why = {.native = 0};
    struct place *p = place_of(rmid);
    if (p == NULL || p->phase != FREE)
        return XAER_PROTO;
    if (count < 0 || (count > 0 && xids == NULL))
        return XAER_INVAL;
    if ((flags & TMSTARTRSCAN) != 0) {
        p->n = p->at = 0;
        p->incomplete = false;
        int rc = p->kind->prepared(p->branch.conn, &why, keep, p);
        if (rc != ASSENT_OK)
            return said(&why, rc == ASSENT_UNREACHABLE ? XAER_RMFAIL : XAER_RMERR);
    }
    if (p->incomplete) { /* a branch that is not listed counts as finished */
        snprintf(detail, sizeof detail, "%s", assent_error_sentence(ASSENT_NOMEM));
        return XAER_RMERR;
    }
    long n = p->n - p->at < count ? p->n - p->at : count;
    if (n > 0)
        memcpy(xids, p->found + p->at, (size_t)n * sizeof *xids);
    p->at += n;
    return (int)n;
}
