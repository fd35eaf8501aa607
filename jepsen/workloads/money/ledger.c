/* Accounts and entries; see ledger.h. */
#include "ledger.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"

bool ledger_create(struct database *d)
{
    void *c = database_acquire(d);
    const bool mariadb = database_kind(d) == DATABASE_MARIADB;
    const bool made =
        c != NULL &&
        database_run(d, c, NULL,
                     "create table entry (id serial primary key, transfer varchar(24), account int, "
                     "amount bigint, reserved bigint)") == 0 &&
        database_run(d, c, NULL, "create index entry_transfer on entry (transfer)") == 0 &&
        database_run(d, c, NULL, "delete from account") == 0 &&
        database_run(d, c, NULL,
                     mariadb ? "insert into account select seq, %d from seq_0_to_%d"
                             : "insert into account select seq, %d from generate_series(0, %d) seq",
                     MONEY_INITIAL, LEDGER_ACCOUNTS - 1) == 0;
    database_release(d, c, made);
    return made;
}

#define PROCEDURE_POSTGRESQL                                                                                 \
    "create procedure %s(t text, a bigint, n bigint) language plpgsql as $$ begin "                          \
    "insert into entry (transfer, account, amount, reserved) values (t, a, n, 0); "                          \
    "if %s then commit; end if; update account set balance = balance + n where id = a; "                     \
    "if not found then raise 'no such account'; end if; end $$"
#define PROCEDURE_MARIADB                                                                                    \
    "create procedure %s(t text, a bigint, n bigint) begin "                                                 \
    "insert into entry (transfer, account, amount, reserved) values (t, a, n, 0); "                          \
    "if %s then commit; end if; update account set balance = balance + n where id = a; "                     \
    "if row_count() = 0 then signal sqlstate '45000'; end if; end"

bool ledger_create_procedures(struct database *d)
{
    static const char *const procedures[][2] = {{"book", "false"}, {"book_alone", "mod(a, 8) = 0"}};
    const bool mariadb = database_kind(d) == DATABASE_MARIADB;
    void *c = database_acquire(d);
    bool made = c != NULL;
    for (size_t i = 0; i < 2 && made; i++)
        made = database_run(d, c, NULL, mariadb ? PROCEDURE_MARIADB : PROCEDURE_POSTGRESQL, procedures[i][0],
                            procedures[i][1]) == 0;
    database_release(d, c, made);
    return made;
}

bool ledger_add_columns(struct database *d, uint64_t number)
{
    static const char *const tables[] = {"account", "entry"};
    const char *wait = database_kind(d) == DATABASE_MARIADB ? "wait 1" : "";
    void *c = database_acquire(d);
    bool added = false;
    for (size_t i = 0; i < 2 && c != NULL; i++)
        added |= database_run(d, c, NULL, "alter table %s %s add c%llu int default 7", tables[i], wait,
                              (unsigned long long)number) == 0;
    database_release(d, c, false);
    return added;
}

enum database_answer ledger_book(struct database *d, void *c, const struct entry *e)
{
    if (e->account >= LEDGER_ACCOUNTS)
        return DATABASE_REFUSED;
    int error =
        database_run(d, c, NULL,
                     "insert into entry (transfer, account, amount, reserved) values ('%s', %d, %lld, "
                     "%lld)",
                     e->transfer, e->account, (long long)e->amount, (long long)e->reserved);
    if (error == 0 && e->amount != 0)
        error = database_run(d, c, NULL, "update account set balance = balance + %lld where id = %d",
                             (long long)e->amount, e->account);
    return error == 0 ? DATABASE_DONE : DATABASE_UNKNOWN;
}

enum database_answer ledger_find_booking(struct database *d, const char *transfer)
{
    json_t *rows = json_array();
    void *c = database_acquire(d);
    const bool read =
        c != NULL &&
        database_run(d, c, rows, "select 1 from entry where transfer = '%s' having sum(amount) <> 0",
                     transfer) == 0;
    const bool found = json_array_size(rows) > 0;
    database_release(d, c, read);
    json_decref(rows);
    return !read ? DATABASE_UNKNOWN : found ? DATABASE_DONE : DATABASE_REFUSED;
}

/* `row` is "TRANSFER ACCOUNT AMOUNT RESERVED". */
static void add_entry(json_t *entries, const char *row)
{
    char transfer[32];
    const int length = (int)strcspn(row, " ");
    json_t *numbers = json_array();
    snprintf(transfer, sizeof transfer, "%.*s", length, row);
    row += length;
    for (int i = 0; i < 3; i++) {
        char *end;
        json_array_append_new(numbers, json_integer(strtoll(row, &end, 10)));
        row = end;
    }
    if (json_object_get(entries, transfer) == NULL)
        json_object_set_new(entries, transfer, json_array());
    json_array_append_new(json_object_get(entries, transfer), numbers);
}

json_t *ledger_state(struct database *d, bool at)
{
    json_t *state = database_state(d, at), *rows = json_array(), *entries = json_object();
    void *c = database_acquire(d);
    const bool read = state != NULL && c != NULL &&
                      database_run(d, c, rows,
                                   "select concat_ws(' ', transfer, account, sum(amount), sum(reserved)) "
                                   "from entry group by transfer, account") == 0;
    database_release(d, c, read);
    for (size_t i = 0; i < json_array_size(rows); i++)
        add_entry(entries, json_string_value(json_array_get(rows, i)));
    json_decref(rows);
    json_object_del(state, "stand");
    json_object_set_new(state, "entries", entries);
    if (read)
        return state;
    json_decref(state);
    return NULL;
}
