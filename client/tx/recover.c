/* Ends the branches that died processes of this application have left prepared.
 *
 * A branch is prepared for some milliseconds in any transaction.  So only what is still there
 * after a pause is ended, as the cluster's recovery rule says.  A process that was only slow then
 * learns that answer and follows it too. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/tx/branches.h"
#include "client/xa/switch.h"
#include "common/codec/prepared.h"

#define PAUSE_S   1
#define ROWS_MAX  1024
#define ROWS_READ 16 /* by one call */

struct scan {
    int n;
    bool whole; /* every resource manager has answered in full */
    struct {
        XID xid;
        int rmid;
    } rows[ROWS_MAX];
};

static bool ours(const struct tx_manager *m, const XID *xid)
{
    char start[MAXGTRIDSIZE + 1];
    int n = snprintf(start, sizeof start, XA_SWITCH_PREFIX "%s:", m->app);
    return xid->formatID == PREPARED_FORMAT_ID && xid->gtrid_length > n &&
           memcmp(xid->data, start, (size_t)n) == 0;
}

static void scan_one(struct tx_branches *b, int rmid, struct scan *s)
{
    XID xids[ROWS_READ];
    long flags = TMSTARTRSCAN;
    int n;
    if (!assent_tx_mend(b, rmid)) {
        s->whole = false;
        return;
    }
    do {
        n = b->manager->resources[rmid].sw->xa_recover_entry(xids, ROWS_READ, rmid, flags);
        if (n < 0)
            (void)assent_tx_complain(b, rmid, "xa_recover", n);
        for (int i = 0; i < n && s->n < ROWS_MAX; i++) {
            if (ours(b->manager, &xids[i])) {
                s->rows[s->n].xid = xids[i];
                s->rows[s->n++].rmid = rmid;
            }
        }
        flags = TMNOFLAGS;
    } while (n == ROWS_READ && s->n < ROWS_MAX);
    s->whole &= n >= 0 && s->n < ROWS_MAX;
}

static void scan(struct tx_branches *b, struct scan *s)
{
    s->n = 0;
    s->whole = true;
    for (int i = 0; i < b->manager->n; i++)
        scan_one(b, i, s);
}

static bool same(const XID *a, const XID *b)
{
    return a->gtrid_length == b->gtrid_length && a->bqual_length == b->bqual_length &&
           memcmp(a->data, b->data, (size_t)(a->gtrid_length + a->bqual_length)) == 0;
}

static bool has(const struct scan *s, const XID *xid, int rmid)
{
    for (int i = 0; i < s->n; i++)
        if (s->rows[i].rmid == rmid && same(&s->rows[i].xid, xid))
            return true;
    return false;
}

/* End what both scans have found.  What only the second has belongs to a process at work. */
static void resolve(struct tx_branches *b, const struct scan *before, struct scan *now)
{
    for (int i = 0; i < now->n; i++) {
        XID *xid = &now->rows[i].xid;
        char gtrid[MAXGTRIDSIZE + 1];
        if (!has(before, xid, now->rows[i].rmid))
            continue;
        snprintf(gtrid, sizeof gtrid, "%.*s", (int)xid->gtrid_length, xid->data);
        enum tx_verdict verdict = assent_tx_resolve(b->manager, gtrid, b->detail);
        int rc =
            verdict != TX_VERDICT_UNKNOWN ? assent_tx_finish(b, now->rows[i].rmid, xid, verdict) : XA_RETRY;
        b->left |= assent_tx_may_remain(rc);
    }
}

/* ---- decisions that every branch has followed ---- */

struct names {
    int n;
    char gtrid[ROWS_MAX][MAXGTRIDSIZE + 1];
};

static void keep(void *data, const char *gtrid)
{
    struct names *names = data;
    if (names->n < ROWS_MAX)
        snprintf(names->gtrid[names->n++], sizeof names->gtrid[0], "%s", gtrid);
}

static bool waits_for(const struct scan *s, const char *gtrid)
{
    size_t n = strlen(gtrid);
    for (int i = 0; i < s->n; i++)
        if (s->rows[i].xid.gtrid_length == (long)n && memcmp(s->rows[i].xid.data, gtrid, n) == 0)
            return true;
    return false;
}

/* A decision is older than this scan, and its branches were prepared before it: if none is
 * there now, all have followed. */
static void forget(struct tx_branches *b, const struct names *names, struct scan *s)
{
    if (names->n == 0)
        return;
    scan(b, s);
    for (int i = 0; s->whole && i < names->n; i++) {
        const char *gtrid = names->gtrid[i];
        enum tx_verdict verdict = TX_VERDICT_UNKNOWN;
        if (!waits_for(s, gtrid))
            verdict = assent_tx_resolve(b->manager, gtrid, b->detail);
        if (verdict != TX_VERDICT_UNKNOWN)
            assent_tx_forget(b->manager, gtrid, verdict);
    }
}

void assent_tx_recover(struct tx_branches *b)
{
    struct scan *before = malloc(sizeof *before), *now = malloc(sizeof *now);
    struct names *names = calloc(1, sizeof *names);
    b->left = true; /* without memory, try again later */
    if (before != NULL && now != NULL && names != NULL) {
        scan(b, before);
        b->left = !before->whole;
        if (before->n > 0) {
            nanosleep(&(struct timespec){.tv_sec = PAUSE_S}, NULL);
            scan(b, now);
            b->left |= !now->whole;
            resolve(b, before, now);
        }
        if (assent_tx_decisions(b->manager, keep, names))
            forget(b, names, now);
    }
    free(before);
    free(now);
    free(names);
}
