assent_test(test_retry test_retry.c LIBS assent_client_objects assent_codec assent_pure Threads::Threads)
assent_test(test_client test_client.c stub.c LIBS assent_client_objects assent_codec assent_pure virtual_clock)
assent_test(test_client_transport test_client_transport.c LIBS assent_client_objects assent_codec assent_pure Threads::Threads)
assent_test(test_blocking test_blocking.c stub.c LIBS assent_client_objects assent_codec assent_pure Threads::Threads
    LABEL threads)
# The archive carries the instrumentation of its build into the programs that use it.
set(install_flags)
if(ASSENT_SANITIZE)
    set(install_flags -fsanitize=${ASSENT_SANITIZE})
elseif(ASSENT_COVERAGE)
    set(install_flags --coverage)
endif()
add_test(NAME client_install COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/install.sh ${CMAKE_BINARY_DIR}
    ${CMAKE_C_COMPILER} c++ "${install_flags}")
set_tests_properties(client_install PROPERTIES TIMEOUT 120 LABELS packages)
add_test(NAME clone_install COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/clone.sh ${CMAKE_SOURCE_DIR} ${CMAKE_C_COMPILER} c++)
set_tests_properties(clone_install PROPERTIES TIMEOUT 1800 COST 200 LABELS "packages;integration" PROCESSORS 2
    SKIP_RETURN_CODE 77)
add_library(ctl_run STATIC ctl_run.c)
target_link_libraries(ctl_run PUBLIC PkgConfig::CMOCKA Threads::Threads)
foreach(test test_ctl test_ctl_audit test_ctl_local test_ctl_shown test_ctl_watch)
    assent_test(${test} ${test}.c LIBS ctl_run PkgConfig::JANSSON)
    add_dependencies(${test} assentctl)
endforeach()
