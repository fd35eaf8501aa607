/* What the tests of the store share: a directory for each test, and stores in it.
 *
 * Include it after cmocka.h. */
#ifndef TESTS_STORE_CASE_H
#define TESTS_STORE_CASE_H

#include "common/codec/bytes.h"
#include "statemachine/store/store.h"

#define MAP_BYTES (UINT64_C(1) << 30) /* of these stores */

/* A test that finds `store` open, as "a" in `dir`. */
#define STORE_CASE(name) cmocka_unit_test_setup_teardown(name, store_case_open, store_case_close)

int store_case_open(void **state);
int store_case_close(void **state);

extern char dir[256];
extern char err[512] __asm__("store_case_err"); /* the C library has a function of this name */
extern char image[300];                         /* where dump() and image_of() write to, in `dir` */
extern struct store *store;
extern bool compressed;       /* the format of dump(); false at the start of each test */
extern uint64_t memory_bytes; /* of open_at(); 0 at the start of each test */

/* A path in `dir`; borrowed until the next call. */
const char *in_dir(const char *name);
/* Open or create the store `name` in `dir`; the caller closes it.  `*clean`: its content was kept. */
struct store *open_at(const char *name, bool *clean);

/* A row of the table STORE_LAMPORT. */
void put(struct store_txn *txn, const char *key, const char *value);
/* Rows "key 00000000" and so on in two tables, and the place `index`, in one transaction. */
void fill(struct store *s, uint64_t index, int rows, size_t value_size);
/* Rows come, change and go in `rounds` transactions, some with pages of their own. */
void churn(struct store *s, uint64_t index, int rounds);

uint64_t digest_now(struct store *s);
/* "key=value " of a table, in order; borrowed until the next call. */
const char *content(struct store *s, enum store_table table);
int dump(struct store *s, const char *to, uint64_t *size, uint64_t *digest);
/* The digest of the image of a state, to compare states. */
uint64_t image_of(struct store *s);

/* Change one bit of a file. */
void flip(const char *file, long at, int bit);

/* In a process of its own `act` makes a store give up with a sentence that holds `part`. */
void expect_broken(const char *part, void (*act)(const void *data), const void *data);

#endif /* TESTS_STORE_CASE_H */
