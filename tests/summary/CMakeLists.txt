# The summary at the end of each pass, which names everything that was skipped.
add_executable(skipping_cases skipping_cases.c)
target_include_directories(skipping_cases PRIVATE ${CMAKE_SOURCE_DIR}/tests/lib)
target_link_libraries(skipping_cases PRIVATE PkgConfig::CMOCKA)
add_test(NAME summary_names_skips
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/test_summary.py $<TARGET_FILE:skipping_cases>)
set_tests_properties(summary_names_skips PROPERTIES TIMEOUT 120 LABELS tools)

# Tests that need an optional library are not built without it.  A test that skips stands in for them.
function(assent_report_unbuilt name package)
    if(NOT (${ARGN}))
        add_test(NAME unbuilt_${name} COMMAND sh -c
            "echo 'SKIPPED: this build is without ${package}, so the tests that need it do not exist' && exit 77")
        set_tests_properties(unbuilt_${name} PROPERTIES SKIP_RETURN_CODE 77 LABELS tools)
    endif()
endfunction()
assent_report_unbuilt(postgresql libpq-dev TARGET assent_xa_pq AND TARGET PkgConfig::GUARD_POSTGRESQL)
assent_report_unbuilt(mariadb libmariadb-dev TARGET assent_xa_mariadb AND TARGET PkgConfig::GUARD_MARIADB)
assent_report_unbuilt(redis libhiredis-dev TARGET assent_guard_redis)
assent_report_unbuilt(broker librabbitmq-dev BROKER_FOUND)
assent_report_unbuilt(brokers "librdkafka-dev or librabbitmq-dev"
    TARGET PkgConfig::BROKERS_KAFKA AND TARGET PkgConfig::BROKERS_RABBITMQ)
assent_report_unbuilt(jwt "libjwt-gnutls-dev 1.10 to 2.x" TARGET test_node_signed)
assent_report_unbuilt(charts libjs-chart.js ASSENT_CHART_JS)
