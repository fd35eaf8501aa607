# One transaction over two databases that the test starts itself; 77: a server is not installed, skipped.  The
# files of the library are compiled in, with a scripted cluster in place of coordinator.c.
if(TARGET assent_xa_pq AND TARGET assent_xa_mariadb)
    set(xa ${CMAKE_SOURCE_DIR}/client/xa)
    assent_test(test_xa test_xa.c xa_faults.c xa_misuse.c xa_fixture.c xa_cluster.c
        ${xa}/xa.c ${xa}/postgresql.c ${xa}/mariadb.c
        LIBS guard_server assent_guard_pq assent_guard_mariadb assent_codec assent_pure LABEL database)
    target_link_options(test_xa PRIVATE -Wl,--wrap=PQsendQuery -Wl,--wrap=mysql_send_query)
    set_tests_properties(test_xa PROPERTIES SKIP_RETURN_CODE 77)
    assent_test_on_mysql(test_xa_mysql test_xa)
else()
    message(STATUS "tests of transactions over several databases: not built, a client library is missing")
endif()
