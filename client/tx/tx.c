/* The functions of X/Open TX and their states.  Each thread has its own.
 *
 *     CLOSED --tx_open--> OPEN --tx_begin--> ACTIVE
 *        '<---tx_close----'  '<--tx_commit, tx_rollback--'      chained: the next one is ACTIVE
 *
 * A function that its state does not allow returns TX_PROTOCOL_ERROR and changes nothing. */
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "assent/xopen/tx.h"
#include "client/tx/branches.h"

/* How long after one try to end what is left prepared tx_begin() makes the next. */
#define RECOVER_MS 30000

enum state { CLOSED = 1, OPEN = 2, ACTIVE = 4 }; /* bits, for sets of them */

static _Thread_local struct {
    enum state state;
    pid_t pid;            /* of the process that uses the connections */
    atomic_bool *is_busy; /* one of the processes that share the connections has a transaction */
    COMMIT_RETURN when_return;
    TRANSACTION_CONTROL control;
    TRANSACTION_TIMEOUT timeout; /* of the next transaction */
    int64_t deadline_ms;         /* of this one; 0: none */
    int64_t recovered_ms;        /* the last time tx_begin() did; 0: never */
    struct tx_branches branches;
} tx = {.state = CLOSED};

static int64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_BOOTTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static bool allowed(int states, const char *what)
{
    bool yes = ((int)tx.state & states) != 0;
    snprintf(tx.branches.detail, sizeof tx.branches.detail, "%s%s", yes ? "" : what,
             yes ? "" : " must not be called now");
    return yes;
}

static int refuse(const char *why, int rc)
{
    snprintf(tx.branches.detail, sizeof tx.branches.detail, "%s", why);
    return rc;
}

const char *assent_tx_detail(void)
{
    return tx.branches.detail;
}

/* ---- open, close ---- */

static void close_all(void)
{
    assent_tx_branches_close(&tx.branches);
    assent_tx_manager_release();
    munmap(tx.is_busy, sizeof *tx.is_busy);
    tx.state = CLOSED;
}

int tx_open(void)
{
    if (tx.state != CLOSED && tx.pid == getpid())
        return TX_OK;
    if (tx.state != CLOSED) /* the parent and its other children may use the same connections */
        close_all();
    tx.branches = (struct tx_branches){.manager = NULL};
    tx.branches.manager = assent_tx_manager(tx.branches.detail);
    if (tx.branches.manager == NULL)
        return TX_FAIL;
    tx.is_busy = mmap(NULL, sizeof *tx.is_busy, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (tx.is_busy == MAP_FAILED) {
        assent_tx_manager_release();
        return refuse("out of memory", TX_ERROR);
    }
    if (!assent_tx_replace_client(tx.branches.manager, tx.branches.detail) ||
        !assent_tx_branches_open(&tx.branches)) {
        assent_tx_manager_release();
        munmap(tx.is_busy, sizeof *tx.is_busy);
        return TX_ERROR;
    }
    assent_tx_locate_resources(tx.branches.manager);
    tx.when_return = TX_COMMIT_COMPLETED;
    tx.control = TX_UNCHAINED;
    tx.timeout = 0;
    tx.recovered_ms = 0;
    tx.pid = getpid();
    tx.state = OPEN;
    assent_tx_recover(&tx.branches);
    return TX_OK;
}

int tx_close(void)
{
    if (!allowed(CLOSED | OPEN, "tx_close"))
        return TX_PROTOCOL_ERROR;
    if (tx.state != CLOSED)
        close_all();
    return TX_OK;
}

/* ---- transactions ---- */

static int begin(void)
{
    /* A daemon keeps the connections of its parent, but not the client's thread. */
    const pid_t pid = getpid();
    if (tx.pid != pid && !assent_tx_replace_client(tx.branches.manager, tx.branches.detail))
        return TX_ERROR;
    if (atomic_exchange(tx.is_busy, true))
        return refuse(
            "another process has a transaction on the same connections: call tx_open() after fork()",
            TX_ERROR);
    tx.pid = pid;
    if (tx.branches.left && (tx.recovered_ms == 0 || now_ms() >= tx.recovered_ms + RECOVER_MS)) {
        assent_tx_recover(&tx.branches);
        tx.recovered_ms = now_ms();
    }
    int rc = assent_tx_branches_begin(&tx.branches);
    tx.deadline_ms = tx.timeout != 0 ? now_ms() + tx.timeout * 1000 : 0;
    tx.state = rc == TX_OK ? ACTIVE : OPEN;
    atomic_store(tx.is_busy, rc == TX_OK);
    return rc;
}

int tx_begin(void)
{
    return allowed(OPEN, "tx_begin") ? begin() : TX_PROTOCOL_ERROR;
}

/* The transaction has ended with `rc`: begin the next of a chain. */
static int chain(int rc)
{
    tx.state = OPEN;
    atomic_store(tx.is_busy, false);
    if (tx.control == TX_UNCHAINED)
        return rc;
    char detail[TX_DETAIL_BYTES];
    snprintf(detail, sizeof detail, "%s", tx.branches.detail);
    if (begin() != TX_OK)
        return rc + TX_NO_BEGIN;
    snprintf(tx.branches.detail, sizeof tx.branches.detail, "%s", detail);
    return rc;
}

static bool expired(void)
{
    return tx.deadline_ms != 0 && now_ms() >= tx.deadline_ms;
}

int tx_commit(void)
{
    if (!allowed(ACTIVE, "tx_commit"))
        return TX_PROTOCOL_ERROR;
    if (!expired())
        return chain(assent_tx_branches_commit(&tx.branches, tx.when_return == TX_COMMIT_COMPLETED));
    int rc = assent_tx_branches_rollback(&tx.branches);
    return chain(refuse("the transaction timed out", rc == TX_OK ? TX_ROLLBACK : rc));
}

int tx_rollback(void)
{
    return allowed(ACTIVE, "tx_rollback") ? chain(assent_tx_branches_rollback(&tx.branches))
                                          : TX_PROTOCOL_ERROR;
}

int tx_info(TXINFO *info)
{
    if (!allowed(OPEN | ACTIVE, "tx_info"))
        return TX_PROTOCOL_ERROR;
    bool active = tx.state == ACTIVE;
    if (info != NULL) {
        *info = (TXINFO){.xid = {.formatID = -1},
                         .when_return = tx.when_return,
                         .transaction_control = tx.control,
                         .transaction_timeout = tx.timeout,
                         .transaction_state = active && expired() ? TX_TIMEOUT_ROLLBACK_ONLY : TX_ACTIVE};
        if (active) {
            info->xid = assent_tx_xid(tx.branches.gtrid, 0);
            info->xid.bqual_length = 0;
        }
    }
    return active ? 1 : 0;
}

/* ---- how transactions end ---- */

int tx_set_commit_return(COMMIT_RETURN when_return)
{
    if (!allowed(OPEN | ACTIVE, "tx_set_commit_return"))
        return TX_PROTOCOL_ERROR;
    if (when_return != TX_COMMIT_COMPLETED && when_return != TX_COMMIT_DECISION_LOGGED)
        return refuse("no such commit_return", TX_EINVAL);
    tx.when_return = when_return;
    return TX_OK;
}

int tx_set_transaction_control(TRANSACTION_CONTROL control)
{
    if (!allowed(OPEN | ACTIVE, "tx_set_transaction_control"))
        return TX_PROTOCOL_ERROR;
    if (control != TX_UNCHAINED && control != TX_CHAINED)
        return refuse("no such transaction_control", TX_EINVAL);
    tx.control = control;
    return TX_OK;
}

int tx_set_transaction_timeout(TRANSACTION_TIMEOUT timeout)
{
    if (!allowed(OPEN | ACTIVE, "tx_set_transaction_timeout"))
        return TX_PROTOCOL_ERROR;
    if (timeout < 0 || timeout > INT32_MAX)
        return refuse("a timeout is 0 or a number of seconds", TX_EINVAL);
    tx.timeout = timeout;
    return TX_OK;
}
