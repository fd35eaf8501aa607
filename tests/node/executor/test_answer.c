/* What the body of an answer says, by rows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "node/executor/answer.h"

static void a_word_counts_where_it_is_the_answer(void **state)
{
    static const struct {
        const char *answer;
        enum sm_outcome outcome;
    } rows[] = {
        {"FAILURE", SM_OUTCOME_FAILURE},
        {" ONGOING\r\n", SM_OUTCOME_ONGOING},
        {"\"FAILURE\"", SM_OUTCOME_FAILURE},
        {"{\"dtm_result\":\"FAILURE\",\"message\":\"no stock\"}", SM_OUTCOME_FAILURE},
        {"{\"n\":18446744073709551616,\"s\":\"\\u0000\",\"result\":\"ONGOING\"}", SM_OUTCOME_ONGOING},
        {"{\"dtm_result\":\"SUCCESS\",\"note\":\"FAILURE\"}", SM_OUTCOME_SUCCESS},
        {"{\"history\":[\"PAYMENT_FAILURE_RESOLVED\"],\"result\":{\"result\":\"FAILURE\"}}",
         SM_OUTCOME_SUCCESS},
        {"{\"result\":\"FAILURE: none\"}", SM_OUTCOME_SUCCESS},
        {"[\"FAILURE\"]", SM_OUTCOME_SUCCESS},
        {"no FAILURE", SM_OUTCOME_SUCCESS},
        {"failure", SM_OUTCOME_SUCCESS},
        {"{\"result\":\"FAILURE\"", SM_OUTCOME_SUCCESS},
        {"", SM_OUTCOME_SUCCESS},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        assert_int_equal(answer_word(bytes_of(rows[i].answer)), rows[i].outcome);
}

static void json_rpc_answers_have_four_meanings(void **state)
{
    static const struct {
        const char *answer;
        enum sm_outcome outcome;
    } rows[] = {
        {"{\"jsonrpc\":\"2.0\",\"id\":1,\"result\":null}", SM_OUTCOME_SUCCESS},
        {"{\"error\":null,\"result\":{\"error\":{\"code\":-32901}}}", SM_OUTCOME_SUCCESS},
        {"{\"error\":{\"code\":-32901,\"message\":\"no\"}}", SM_OUTCOME_FAILURE},
        {"{\"error\":{\"code\":-32902}}", SM_OUTCOME_ONGOING},
        {"{\"error\":{\"code\":-32603}}", SM_OUTCOME_ERROR},
        {"{\"error\":{\"code\":\"-32901\"}}", SM_OUTCOME_ERROR},
        {"{\"error\":\"x\"}", SM_OUTCOME_ERROR},
        {"{\"result\":[9223372036854775808,-9223372036854775809,\"\\u0000\"]}", SM_OUTCOME_SUCCESS},
        {"{\"error\":{\"code\":-32901,\"data\":18446744073709551616}}", SM_OUTCOME_FAILURE},
        {"[]", SM_OUTCOME_ERROR},
        {"{\"result\":", SM_OUTCOME_ERROR},
        {"", SM_OUTCOME_ERROR},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        assert_int_equal(answer_jsonrpc(bytes_of(rows[i].answer)), rows[i].outcome);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_word_counts_where_it_is_the_answer),
        cmocka_unit_test(json_rpc_answers_have_four_meanings),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
