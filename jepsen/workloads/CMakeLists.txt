# What is asked and how it is judged.  The program takes the whole list; self-tests link the checkers.
add_library(jepsen_workloads STATIC common.c stub.c clocks.c tcc.c steps.c objects.c vector.c guarded.c follow.c lists.c
    sessions.c status.c deadline.c decide.c orphan.c trees.c workflow.c async.c seata.c seata_rows.c seata_wire.c
    process.c process_check.c process_service.c)
target_include_directories(jepsen_workloads PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/jepsen/harness)
target_link_libraries(jepsen_workloads PUBLIC jepsen_checkers jepsen_history PkgConfig::LIBCURL
    PkgConfig::LIBMICROHTTPD PkgConfig::JANSSON Threads::Threads
    assent_static) # of the product sessions.c links the C library, which is its subject
target_link_libraries(assent-jepsen PRIVATE jepsen_workloads)

# Real databases, where their client libraries are.
if(TARGET assent_guard_pq_static AND TARGET assent_guard_mariadb_static)
    target_sources(jepsen_workloads PRIVATE database.c database_server.c database_pq.c database_mariadb.c banks.c
        xfer.c orphan_db.c archive.c money/check.c money/ledger.c money/modes.c money/money.c money/operator.c
        money/careless.c money/seata_xa.c money/service.c)
    target_include_directories(jepsen_workloads PRIVATE ${CMAKE_SOURCE_DIR}/tests/lib)
    target_compile_definitions(jepsen_workloads PUBLIC JEPSEN_DATABASES)
    # The participants of the money workloads use the product's guard, which is part of what they test.
    target_link_libraries(jepsen_workloads PUBLIC guard_server assent_guard_pq_static assent_guard_mariadb_static)
else()
    message(STATUS "the judge's workloads with databases: not built, libpq-dev or libmariadb-dev is missing")
endif()
