/* The checker of processes passes right histories, and names what is wrong with the others. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "workload_rows.h"

extern const struct workload workload_process;

#define SEND(f, value, type) "0 invoke " f " @\"t\" " value "; 0 " type " " f " @\"t\" null;"
#define PAID                 SEND("signal", "0", "ok")
/* Each event begins with a comma, so the list has a first one that every history can share. */
#define ENDS(commands, status, events)                                                                       \
    SEND("start", "null", "ok")                                                                              \
    commands "1 invoke status @\"t\"; 1 ok status @\"t\" \"" status "\"; 0 invoke effects @\"all\";"         \
             "0 ok effects @\"all\" {\"events\":[[\"t\",\"step\",0,\"a\"]" events "]}"
#define E(kind, number, text) ",[\"t\",\"" kind "\"," #number ",\"" text "\"]"

#define FIRST        E("row", 0, "a")
#define USED         E("seen", 1, "0")
#define SECOND       E("step", 2, "b") E("row", 2, "b")
#define THIRD        E("step", 3, "c") E("row", 3, "c")
#define CONFIRMS     E("confirm", 0, "a") E("confirm", 2, "b") E("confirm", 3, "c")
#define WHOLE        FIRST USED SECOND THIRD CONFIRMS
#define REFUND(n)    E("refund", n, "r")
#define UNSTART      E("unstart", 0, "u")
#define FIRST_UNDONE E("cancel", 0, "a") UNSTART

static const struct {
    enum verdict_valid valid;
    const char *why, *history;
} rows[] = {
    {VALID, "", ENDS(PAID, "COMMITTED", WHOLE)},
    {VALID, "",
     ENDS(PAID SEND("signal", "1", "ok") SEND("signal", "2", "info"), "COMMITTED", WHOLE REFUND(1))},
    {VALID, "", /* a crash, and a refusal */
     ENDS("", "COMMITTED",
          E("cancel", 0, "a") E("step", 0, "d") E("row", 0, "d") E("seen", 0, "d") E("seen", 1, "timeout")
              E("step", 2, "b") E("cancel", 2, "b") E("seen", 2, "failure") THIRD E("confirm", 0, "d")
                  E("confirm", 3, "c"))},
    {VALID, "", ENDS(PAID, "ROLLED_BACK", FIRST USED SECOND E("cancel", 2, "b") REFUND(0) FIRST_UNDONE)},

    {INVALID, "the call at 0 has committed twice", ENDS(PAID, "COMMITTED", E("row", 0, "d") WHOLE)},
    {INVALID, "two attempts of the call at 0", ENDS(PAID, "COMMITTED", E("step", 0, "d") WHOLE)},
    {INVALID, "its call at 3 does not stand", ENDS(PAID, "COMMITTED", WHOLE E("cancel", 3, "c"))},
    {INVALID, "its call at 0 does not stand", ENDS(PAID, "COMMITTED", USED SECOND THIRD CONFIRMS)},
    {INVALID, "its call at 0 does not stand", ENDS(PAID, "COMMITTED", FIRST USED SECOND THIRD)},
    {INVALID, "the call at 0 was not undone", ENDS("", "ROLLED_BACK", FIRST)},
    {INVALID, "wrongly confirmed", ENDS("", "ROLLED_BACK", FIRST E("confirm", 0, "a") FIRST_UNDONE)},
    {INVALID, "the call at 2 still stood", ENDS("", "ROLLED_BACK", FIRST SECOND FIRST_UNDONE)},
    {INVALID, "the call at 0 still stood", ENDS("", "ROLLED_BACK", UNSTART E("cancel", 0, "a"))},
    {INVALID, "contradicts its row", ENDS(PAID, "COMMITTED", WHOLE E("seen", 2, "failure"))},
    {INVALID, "had the outcomes 0 and timeout", ENDS(PAID, "COMMITTED", WHOLE E("seen", 1, "timeout"))},

    {INVALID, "the signal 1 was dropped", ENDS(PAID SEND("signal", "1", "ok"), "COMMITTED", WHOLE)},
    {INVALID, "the signal 0 was dropped",
     ENDS(SEND("signal", "0", "info"), "ROLLED_BACK", FIRST USED FIRST_UNDONE)},
    {INVALID, "the signal 0 has counted twice", ENDS(PAID, "COMMITTED", WHOLE REFUND(0))},
    {INVALID, "the signal 0 has counted twice", ENDS(PAID, "ROLLED_BACK", REFUND(0) REFUND(0) FIRST_UNDONE)},
    {INVALID, "never accepted", ENDS(SEND("signal", "0", "fail"), "COMMITTED", WHOLE)},

    {INVALID, "was cancelled", ENDS(PAID SEND("cancel", "null", "ok"), "COMMITTED", WHOLE)},
    {INVALID, "its start was undone 0 times", ENDS("", "ROLLED_BACK", E("cancel", 0, "a"))},
    {INVALID, "its start was undone 2 times", ENDS("", "ROLLED_BACK", FIRST_UNDONE UNSTART)},
    {INVALID, "did not end", ENDS("", "ACTIVE", FIRST)},
};

static void wrong_histories_are_found(void **)
{
    int wrong = 0;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        wrong += workload_rows_wrong(
            &(struct workload_row){&workload_process, rows[i].valid, rows[i].why, rows[i].history}, 1);
    assert_int_equal(wrong, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(wrong_histories_are_found)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
