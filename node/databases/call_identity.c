/* What a branch is called in its database: the prepared id and the keys of its guard rows
 * (spec/branch-identity.md). */
#include <stdio.h>

#include "assent/guard.h"
#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "node/databases/databases_private.h"

static struct assent_bytes bytes_from(const char *base, size_t size)
{
    return (struct assent_bytes){(const uint8_t *)base, size};
}

/* The coordinator's own row is the scoped one; without an incarnation it is `ns@xid`, or the xid alone in the
 * default namespace. */
static void set_keys(struct task_call *c, struct assent_bytes ns, struct assent_bytes xid,
                     struct incarnation incarnation)
{
    char scope[INCARNATION_SCOPE_BYTES];
    incarnation_write_scope(scope, incarnation, ns, xid);
    incarnation_write_key(c->scoped, xid, scope);
    const struct assent_bytes scoped = bytes_of(c->scoped);
    struct assent_bytes joined = xid;
    if (ns.size > 0) {
        int size = snprintf(c->joined, sizeof c->joined, "%.*s@%.*s", (int)ns.size, (const char *)ns.base,
                            (int)xid.size, (const char *)xid.base);
        joined = (size_t)size < sizeof c->joined ? bytes_of(c->joined) : scoped;
    }
    c->xid = incarnation.token != 0 ? scoped : joined;
    if (c->statements.size > 0 || (incarnation.token == 0 && ns.size == 0))
        return;
    /* Unless the branch says that it has a guard row, the plain row may be another namespace's. */
    c->shared = (struct dialect_shared){
        .scoped = scoped,
        .plain = xid,
        .adopted = c->guarded ? xid : joined,
        .joined = joined,
        .begun = incarnation.token > ASSENT_GUARD_CLAIMED ? incarnation.token : ASSENT_GUARD_CLAIMED + 1};
}

bool call_identify(struct task_call *c, const struct sm_work *work, struct assent_bytes xid, uint64_t tag)
{
    struct prepared_branch found;
    struct assent_bytes ns;
    xid = scoped_name(xid, &ns);
    if (prepared_read(&found, work->prepared_id)) {
        if (found.xid_size > 0 && found.xid_size < xid.size) /* "xid/incarnation": see sm_prepared_xid() */
            xid.size = found.xid_size;
        set_keys(c, ns, xid, found.incarnation);
        /* The tag is another cluster's if the namespace has moved here. */
        return prepared_write(&c->name, found.tag, bytes_from(found.ns, found.ns_size),
                              bytes_from(found.xid, found.xid_size), found.incarnation, c->branch);
    }
    set_keys(c, ns, xid, work->incarnation);
    if (work->incarnation.token == 0 || c->statements.size > 0 ||
        !prepared_write(&c->alias, tag, ns, xid, (struct incarnation){0, 0}, c->branch))
        c->alias.size = 0;
    return prepared_write(&c->name, tag, ns, xid, work->incarnation, c->branch);
}

bool call_is_listed(struct databases_request *r, const struct conn_answer *a)
{
    struct task_call *c = &r->call;
    if (dialect_find(r->slot->kind, a->rows, &c->name, &c->spelling))
        return true;
    if (!dialect_find(r->slot->kind, a->rows, &c->alias, &c->spelling))
        return false;
    c->name = c->alias;
    c->alias.size = 0;
    return true;
}
