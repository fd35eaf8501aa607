# The conformance suite, and the tests of the libraries that have no folder of their own.  `make conformance` runs all of it.
set(run ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/run.py ${PLAIN_BUILD} go java python typescript)
add_test(NAME conformance_postgresql COMMAND ${run} --share 1 4 --tls)
add_test(NAME conformance_mariadb COMMAND ${run} --share 3 4 --database mariadb)
add_test(NAME conformance_stacks COMMAND ${run} --stack first)
# One situation for each kind of statement that the libraries send.
string(JOIN "|" pooled a_commit_shows undoes_the_steps_in_reverse concurrent_copies_of query_finds_a_commit bars_the_row
    messages_follow is_consumed_once a_result_stays a_savepoint_undoes shows_its_progress needs_one_row more_orders_than)
add_test(NAME conformance_pooler COMMAND ${run} --pooler --only ${pooled})
add_test(NAME conformance_faults COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/faults.py ${PLAIN_BUILD}
    go java python typescript --share 1 4 --database postgresql)
add_test(NAME go_typescript_libraries COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/libraries.py ${PLAIN_BUILD})
add_test(NAME go_typescript_install COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/install_from_git.sh)
set_tests_properties(go_typescript_install PROPERTIES TIMEOUT 600 LABELS integration)
foreach(label Go TypeScript)
    string(TOLOWER ${label} language)
    add_test(NAME ${language}_tutorial COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/tutorial.py ${CMAKE_SOURCE_DIR}
        ${PLAIN_BUILD} "docs/start/quickstart.md#@${label}")
endforeach()
set_tests_properties(conformance_postgresql conformance_mariadb conformance_stacks conformance_pooler conformance_faults
    go_typescript_libraries go_tutorial typescript_tutorial PROPERTIES TIMEOUT 1200 COST 200 LABELS integration
    SKIP_RETURN_CODE 77)
set_tests_properties(conformance_postgresql conformance_mariadb conformance_pooler conformance_faults PROPERTIES
    PROCESSORS 2 FIXTURES_REQUIRED java)

add_test(NAME python_released COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/python/released.py ${PLAIN_BUILD})
set_tests_properties(python_released PROPERTIES TIMEOUT 600 COST 30 LABELS "python;integration" SKIP_RETURN_CODE 77
    FIXTURES_REQUIRED python)
