/* What a prepared branch is called in its database, so that whoever finds it there knows the
 * cluster, the transaction and the branch.  Pure; no memory.  spec/branch-identity.md
 * specifies the format.
 *
 *                 gtrid                                              bqual
 *   MariaDB       assent:1f3a9c04b2d7:order-17/09cmn1j3f5fjh500      debit
 *   PostgreSQL    assent:1f3a9c04b2d7:order-17/09cmn1j3f5fjh500:debit
 *
 * The number is the tag of the cluster's resources.  A transaction of another namespace than the
 * default one is `shop@order-17`.  Bytes other than A-Z a-z 0-9 . _ ~ - are percent-encoded as
 * in a URL, so the name may stand between quotes in any SQL.  The slash and the incarnation follow
 * if the transaction has one.  The incarnation alone identifies it, so a long xid is then left out. */
#ifndef STATEMACHINE_PREPARED_H
#define STATEMACHINE_PREPARED_H

#include <stdbool.h>
#include <stdint.h>

#include "assent/limits.h"
#include "assent/types.h"
#include "common/codec/incarnation.h"

/* Longest gtrid and longest bqual: those of X/Open's XID. */
#define PREPARED_PART_BYTES_MAX 64
/* Both, and the colon between them: PostgreSQL takes 199. */
#define PREPARED_BYTES_MAX (2 * PREPARED_PART_BYTES_MAX + 1)
/* The same as a database may list it: PREPARED_BASE64 is longer. */
#define PREPARED_LISTED_BYTES_MAX 199
/* Longest encoded xid, with its namespace, that is written beside an incarnation.  With it and a
 * branch of 6 bytes the whole name fits a gtrid, as PREPARED_WHOLE needs. */
#define PREPARED_SHOWN_BYTES_MAX 20
/* formatID of XA: with it a name of ours is known even before it is read. */
#define PREPARED_FORMAT_ID 1634956148 /* "asst"; below 2^31, as MariaDB wants it */
/* Bits of a tag that a name holds. */
#define PREPARED_TAG_BITS 48

struct prepared_name {
    char gid[PREPARED_BYTES_MAX + 1]; /* PostgreSQL's; ends with a NUL */
    uint32_t gtrid_size;              /* what of it is the gtrid; the bqual begins one byte later */
    uint32_t size;
};

/* Name the branch.  False: the encoded branch has more than PREPARED_PART_BYTES_MAX bytes; or there is no
 * incarnation, and the encoded xid with its namespace has more than PREPARED_PART_BYTES_MAX - 20. */
bool prepared_write(struct prepared_name *out, uint64_t tag, struct assent_bytes ns, struct assent_bytes xid,
                    struct incarnation incarnation, struct assent_bytes branch);
/* Do names with an incarnation hold this xid? */
bool prepared_shows_xid(struct assent_bytes ns, struct assent_bytes xid);
static inline const char *prepared_bqual(const struct prepared_name *name)
{
    return name->gid + name->gtrid_size + 1;
}

/* How drivers hand a name to the database. */
enum prepared_spelling {
    PREPARED_AS_GIVEN,
    PREPARED_BASE64, /* PostgreSQL: formatID_base64(gtrid)_base64(bqual), by pgjdbc and psycopg's xid() */
    PREPARED_WHOLE   /* MariaDB: the whole name as gtrid, no bqual, formatID 1, by SQLAlchemy */
};
/* Write the spelling PREPARED_BASE64 and a NUL.  Returns its size. */
uint32_t prepared_write_base64(char out[PREPARED_LISTED_BYTES_MAX + 1], const struct prepared_name *name);

/* What a name says. */
struct prepared_branch {
    uint64_t tag;
    struct incarnation incarnation;
    uint32_t ns_size, xid_size, branch_size; /* `xid_size` 0: namespace and xid are left out */
    char ns[PREPARED_PART_BYTES_MAX], xid[PREPARED_PART_BYTES_MAX], branch[PREPARED_PART_BYTES_MAX];
};
/* Read a gid, a gtrid and a bqual with a colon between them, or the spelling PREPARED_BASE64.  False:
 * prepared_write() never wrote it, so it is somebody else's. */
bool prepared_read(struct prepared_branch *out, struct assent_bytes gid);

#endif /* STATEMACHINE_PREPARED_H */
