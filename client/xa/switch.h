/* XA switches of X/Open over the branches of driver.h.  A switch gives its own function for
 * xa_open; the others find by the number of the resource manager what that one has opened.
 * Private to client/xa. */
#ifndef CLIENT_XA_SWITCH_H
#define CLIENT_XA_SWITCH_H

#include "assent/xopen/xa.h"
#include "client/xa/driver.h"

/* What begins the gtrid of every transaction of libassent-tx.  The leader of a cluster claims
 * "assent:" alone, so it leaves these to the application. */
#define XA_SWITCH_PREFIX "assent-tx:"

#define XA_LOCATION_BYTES 33

/* A kind of database. */
struct xa_kind {
    const struct xa_driver *driver;
    /* Connect as the open string says.  NULL: refused; `said` has the reason. */
    void *(*connect)(const char *info, struct assent_guard_result *said);
    void (*disconnect)(void *conn);
    int (*get_socket)(void *conn);
    /* Write what tells the database from others, of A-Z a-z 0-9 and `:`.  After an error `out` is
     * unchanged. */
    void (*locate)(void *conn, char out[XA_LOCATION_BYTES]);
    /* Call `found` for every prepared branch of libassent-tx in the database. */
    int (*prepared)(void *conn, struct assent_guard_result *said,
                    void (*found)(void *data, const char *gtrid, size_t gtrid_size, const char *bqual,
                                  size_t bqual_size),
                    void *data);
    /* Wait until the branch of another session can be finished safely; ASSENT_BUSY: not yet.  May be NULL. */
    int (*await_detach)(void *conn, struct assent_guard_result *said);
};

int assent_xa_switch_open(const struct xa_kind *kind, const char *info, int rmid, long flags);
int assent_xa_switch_close(char *info, int rmid, long flags);
int assent_xa_switch_start(XID *xid, int rmid, long flags);
int assent_xa_switch_end(XID *xid, int rmid, long flags);
int assent_xa_switch_rollback(XID *xid, int rmid, long flags);
int assent_xa_switch_prepare(XID *xid, int rmid, long flags);
int assent_xa_switch_commit(XID *xid, int rmid, long flags);
int assent_xa_switch_recover(XID *xids, long count, int rmid, long flags);
int assent_xa_switch_forget(XID *xid, int rmid, long flags);
int assent_xa_switch_complete(int *handle, int *result, int rmid, long flags);

/* The calling thread's connection; NULL: none of this kind. */
void *assent_xa_switch_connection(const struct xa_kind *kind, int rmid);
/* `out` is unchanged if the resource manager has a switch of another vendor. */
void assent_xa_switch_locate(int rmid, char out[XA_LOCATION_BYTES]);
/* What the database said when a function above last failed in this thread; "" if nothing. */
const char *assent_xa_switch_detail(void);

/* All but the name and the first function. */
#define XA_SWITCH_REST                                                                                       \
    .flags = TMNOMIGRATE, .version = 0, .xa_close_entry = assent_xa_switch_close,                            \
    .xa_start_entry = assent_xa_switch_start, .xa_end_entry = assent_xa_switch_end,                          \
    .xa_rollback_entry = assent_xa_switch_rollback, .xa_prepare_entry = assent_xa_switch_prepare,            \
    .xa_commit_entry = assent_xa_switch_commit, .xa_recover_entry = assent_xa_switch_recover,                \
    .xa_forget_entry = assent_xa_switch_forget, .xa_complete_entry = assent_xa_switch_complete

#endif /* CLIENT_XA_SWITCH_H */
