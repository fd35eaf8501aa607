/* The brokers module as it is built without the client libraries. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "node/executor/brokers/brokers.h"

static void a_missing_library_is_named(void **state)
{
    static const char *const rows[][2] = {{"kafka", "librdkafka-dev"}, {"rabbitmq", "librabbitmq-dev"}};
    uv_loop_t loop;
    (void)state;
    assert_int_equal(uv_loop_init(&loop), 0);
    struct brokers *brokers = brokers_open(&(struct brokers_config){.loop = &loop});
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        const struct sm_resource resource = {.name = bytes_of("events"), .kind = bytes_of(rows[i][0])};
        const struct broker_message message = {.body = bytes_of("{}")};
        const char *published = "", *tested = "";
        assert_null(brokers_publish(brokers, &resource, &message, 1000, NULL, NULL, &published));
        assert_null(brokers_test(brokers, &resource, 1000, NULL, NULL, &tested));
        assert_non_null(strstr(published, rows[i][1]));
        assert_string_equal(tested, published);
    }
    brokers_close(brokers);
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_missing_library_is_named)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
