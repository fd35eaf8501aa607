/* Faults that a call of a demonstration asks for, as rows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "client/demo/fault.h"

static const struct row {
    const char *fault, *op, *attempt;
    enum fault_kind kind;
    unsigned int ms;
} rows[] = {
    {"{\"op\":\"confirm\",\"kind\":\"lose\"}", "confirm", "0", FAULT_LOSE, 4000},
    {"{\"op\":\"confirm\",\"kind\":\"lose\"}", "confirm", NULL, FAULT_LOSE, 4000},
    {"{\"op\":\"confirm\",\"kind\":\"lose\"}", "confirm", "1", FAULT_NONE, 0},
    {"{\"op\":\"confirm\",\"kind\":\"lose\",\"times\":3}", "confirm", "2", FAULT_LOSE, 4000},
    {"{\"op\":\"confirm\",\"kind\":\"lose\"}", "cancel", "0", FAULT_NONE, 0},
    {"{\"op\":\"try\",\"kind\":\"refuse\"}", "try", "0", FAULT_REFUSE, 4000},
    {"{\"op\":\"try\",\"kind\":\"hold\",\"ms\":50}", "try", "0", FAULT_HOLD, 50},
    {"{\"op\":\"try\",\"kind\":\"hold\",\"ms\":9999999999}", "try", "0", FAULT_HOLD, 10000},
    {"{\"op\":\"try\",\"kind\":\"explode\"}", "try", "0", FAULT_NONE, 0},
    {"{\"op\":7,\"kind\":[]}", "try", "0", FAULT_NONE, 0},
    {"\"lose\"", "try", "0", FAULT_NONE, 0},
    {"null", "try", "0", FAULT_NONE, 0},
};

static void each_row_is_struck_as_written(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        json_t *body = json_object();
        json_object_set_new(body, "fault", json_loads(rows[i].fault, JSON_DECODE_ANY, NULL));
        const struct fault f = fault_of(body, rows[i].op, rows[i].attempt);
        if (f.kind != rows[i].kind || f.ms != rows[i].ms)
            fail_msg("%s of %s, attempt %s: %d, %u ms", rows[i].fault, rows[i].op,
                     rows[i].attempt != NULL ? rows[i].attempt : "-", f.kind, f.ms);
        json_decref(body);
    }
    assert_int_equal(fault_of(NULL, "try", "0").kind, FAULT_NONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_row_is_struck_as_written)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
