/* The rows of the money workloads in one database: accounts, and an entry for every change of one.
 *
 * Entries have no unique key of their transfer, so an effect that runs twice is there twice. */
#ifndef JEPSEN_MONEY_LEDGER_H
#define JEPSEN_MONEY_LEDGER_H

#include "database.h"

/* So many that transfers rarely wait for each other: the workloads `xfer` and `at` test that. */
#define LEDGER_ACCOUNTS 4096

struct entry {
    const char *transfer;
    int account;
    int64_t amount, reserved; /* the first changes the balance; the second is what a TCC try holds */
};

bool ledger_create(struct database *d);
/* book(transfer, account, amount) does what ledger_book() does.  book_alone() also commits in between if the
 * account's number is divisible by 8. */
bool ledger_create_procedures(struct database *d);
/* Add a column to both tables.  False: neither got its lock, or the database is away. */
bool ledger_add_columns(struct database *d, uint64_t number);
/* Write the entry and change the balance, in the open transaction.  Refused: there is no such account. */
enum database_answer ledger_book(struct database *d, void *connection, const struct entry *entry);
/* Whether the committed entries of the transfer change the balance; unknown: the database is away. */
enum database_answer ledger_find_booking(struct database *d, const char *transfer);
/* database_state() with "entries": {transfer: [[account, amount, reserved], ...]}, summed by account. */
json_t *ledger_state(struct database *d, bool at);

#endif
