# The Debian packages, as far as seconds allow; `make test-packages` installs them in a clean root.
# Their lists are complete only where the clients of all databases are installed.
if(TARGET assentd AND TARGET assent_xa_pq AND TARGET assent_xa_mariadb AND TARGET assent_guard_redis)
    add_test(NAME packages_lists COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lists.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
    set_tests_properties(packages_lists PROPERTIES TIMEOUT 120 LABELS packages SKIP_RETURN_CODE 77)
else()
    message(STATUS "test of the packages: no (a client library of a database is missing)")
endif()

add_test(NAME packages_version
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/version.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} ${PROJECT_VERSION})
add_test(NAME packages_setup_plan COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/setup_plan.sh ${CMAKE_SOURCE_DIR})
add_test(NAME packages_raft_source COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/raft_source.sh ${CMAKE_SOURCE_DIR})
set_tests_properties(packages_version packages_setup_plan packages_raft_source
    PROPERTIES TIMEOUT 240 LABELS packages SKIP_RETURN_CODE 77)
assent_test_cost(10 packages_raft_source)

add_test(NAME packages_npm COMMAND ${PYTHON3} -B ${CMAKE_CURRENT_SOURCE_DIR}/npm.py ${PROJECT_VERSION})
set_tests_properties(packages_npm PROPERTIES TIMEOUT 240 LABELS "packages;integration" SKIP_RETURN_CODE 77)
