# One file of rows per subject: foo.cmake holds the tests of foo.
file(GLOB parts CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cmake)
foreach(part ${parts})
    include(${part})
endforeach()

# ctest starts the tests with the highest COST, in seconds, first.
assent_test_cost(100 test_demo test_snapshot_install test_transcript)
assent_test_cost(60 test_operations test_disk_trouble test_bad_input)
assent_test_cost(40 test_clock_jump test_partition test_tls test_cluster_at test_cluster_databases test_databases_steps)
