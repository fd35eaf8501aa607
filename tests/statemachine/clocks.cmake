# The clocks.  Two bounds are made small so that tests reach them: those files are built into the test.
assent_test(test_lamport clocks/test_lamport.c LIBS sm_harness)
assent_test(test_tso clocks/test_tso.c LIBS sm_harness)
assent_test(test_version clocks/test_version.c LIBS sm_harness)
assent_test(test_vector clocks/test_vector.c ${CMAKE_SOURCE_DIR}/statemachine/clocks/domain.c LIBS sm_harness)
target_compile_definitions(test_vector PRIVATE DOMAIN_EPOCHS_KEPT=8)
assent_test(test_event_vectors clocks/test_event_vectors.c LIBS sm_harness)
assent_test(test_timestamp clocks/test_timestamp.c ${CMAKE_SOURCE_DIR}/statemachine/clocks/timestamp.c LIBS sm_harness)
target_compile_definitions(test_timestamp PRIVATE TIMESTAMP_ROWS_MAX=12)
