/* Statements that a session of PostgreSQL has prepared under names, so that the server parses and plans
 * them once: a small transaction costs it half the time then.
 *
 * A name is a hash of the statement's text.  In another session, which an undetected pooler may lend, it is
 * therefore the same statement or an error.
 *
 * A name keeps the types of its parameters after a column has changed its own.  It is NAME_UNUSED if one of
 * those types, such as real or date, could then round or cut a value without an error. */
#ifndef NODE_NAMES_H
#define NODE_NAMES_H

#include <stdbool.h>
#include <stdint.h>

#define NAMES_MAX      64
#define NAME_BYTES_MAX 40

struct names {
    char *sql[NAMES_MAX];
    char name[NAMES_MAX][NAME_BYTES_MAX]; /* what the server calls it */
    uint32_t hash[NAMES_MAX];
    enum name_state { NAME_NEW, NAME_SENT, NAME_KNOWN, NAME_UNUSED } state[NAMES_MAX]; /* to the server */
    uint64_t
        parsing[NAMES_MAX]; /* a bit for each parameter whose type would normalize a text such as "007" */
    uint32_t n;
    bool off; /* names do not last here: a pooler lends another session to each transaction */
};

/* The place of a statement, new or not.  -1: there is no room, or no memory. */
int names_place(struct names *names, const char *sql);
/* What was sent and not confirmed is new again. */
void names_settle(struct names *names);
/* The session has forgotten all of them. */
void names_forget(struct names *names);

#endif /* NODE_NAMES_H */
