# libassent-tx and libassent-xa at a real node: LABEL cluster.
assent_test(test_tx_decisions databases/test_tx_decisions.c LIBS test_cluster assent_tx assent LABEL cluster)
add_dependencies(test_tx_decisions assentd)

# With databases that the test starts itself; 77: a server is not installed, skipped.  The files of the libraries
# that call the node are compiled in, so that the program can kill itself between two calls.
if(TARGET assent_xa_pq AND TARGET assent_xa_mariadb)
    set(xa ${CMAKE_SOURCE_DIR}/client/xa)
    assent_test(test_xa_programs databases/test_xa_programs.c databases/money.c
        ${xa}/xa.c ${xa}/coordinator.c ${CMAKE_SOURCE_DIR}/client/tx/decision.c
        LIBS test_cluster guard_server assent_tx assent_xa_pq assent_xa_mariadb assent assent_codec LABEL cluster)
    target_link_options(test_xa_programs PRIVATE
        -Wl,--wrap=assent_call -Wl,--wrap=assent_xa_coordinator_commit -Wl,--wrap=assent_workflow_prepare)
    set_target_properties(test_xa_programs PROPERTIES ENABLE_EXPORTS ON) # its functions replace those of the libraries
    add_dependencies(test_xa_programs assentd assent-example-databases assent-example-tx)

    assent_test(test_xa_failover databases/test_xa_failover.c databases/money.c
        LIBS test_cluster guard_server assent_xa_pq assent_xa_mariadb assent LABEL cluster)
    add_dependencies(test_xa_failover assentd)

    assent_test(test_restore databases/test_restore.c databases/money.c ${xa}/coordinator.c
        LIBS test_cluster guard_server assent_tx assent_xa_pq assent_xa_mariadb assent LABEL cluster)
    add_dependencies(test_restore assentd assentctl)

    assent_test(test_databases_steps databases/test_databases_steps.c databases/money.c
        LIBS test_cluster guard_server assent_xa_pq assent_xa_mariadb assent LABEL cluster)
    add_dependencies(test_databases_steps assentd)
endif()

# Transactions over real database servers, which the test starts itself; 77: not installed, skipped.
pkg_check_modules(CLUSTER_PQ QUIET IMPORTED_TARGET libpq)
pkg_check_modules(CLUSTER_MARIADB QUIET IMPORTED_TARGET libmariadb)
if(CLUSTER_PQ_FOUND AND CLUSTER_MARIADB_FOUND)
    assent_test(test_cluster_databases databases/test_databases.c
        LIBS test_cluster guard_server assent PkgConfig::CLUSTER_PQ PkgConfig::CLUSTER_MARIADB
        LABEL cluster)
    target_compile_definitions(test_cluster_databases PRIVATE MANUAL="${CMAKE_SOURCE_DIR}/docs/operate/databases.md")
    add_dependencies(test_cluster_databases assentd assentctl)
endif()
