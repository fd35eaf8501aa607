# Figures of a running cluster, for figures.py.  Never a timed test.
add_executable(assent-bench assent_bench.c assent_bench_http.c assent_bench_native.c assent_bench_tso.c
    assent_bench_cluster.c assent_bench_etcd.c
    assent_bench_loop.c assent_bench_txn.c assent_bench_cost.c
    assent_bench_table.c assent_bench_threads.c assent_bench_tls.c assent_bench_peers.c assent_bench_share.c
    assent_bench_brokers.c assent_bench_participants.c assent_bench_sagas.c assent_bench_service.c
    assent_bench_capacity.c assent_bench_steady_load.c)
target_link_libraries(assent-bench PRIVATE test_cluster certs assent assent_codec PkgConfig::LIBUV PkgConfig::JANSSON
    PkgConfig::LIBNGHTTP2 m)
target_compile_definitions(assent-bench PRIVATE BUILT_ASSENTD="$<TARGET_FILE:assentd>")
if(TARGET assent_xa_pq AND TARGET assent_xa_mariadb)
    target_sources(assent-bench PRIVATE assent_bench_databases.c assent_bench_bank.c assent_bench_transfer.c
        assent_bench_orphan.c assent_bench_at.c assent_bench_steady.c assent_bench_steady_archive.c
        assent_bench_steady_run.c assent_bench_steady_closed.c)
    target_link_libraries(assent-bench PRIVATE guard_server assent_xa_pq assent_xa_mariadb assent_at)
else()
    target_sources(assent-bench PRIVATE assent_bench_no_databases.c)
endif()
