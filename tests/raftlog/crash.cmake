# Crash images: production code over the real LMDB, with every write recorded and bugs that can be planted.
assent_test(test_crash_images storage/test_crash_images.c storage/crash_log.c
    ${CMAKE_SOURCE_DIR}/tests/lib/disk_trace.c
    LIBS planted planted_raftlog planted_statemachine sm_harness assent_raftlog PkgConfig::LMDB PkgConfig::LIBXXHASH
    LABEL raftlog TIMEOUT 600)
target_compile_definitions(test_crash_images PRIVATE ASSENT_MUSEUM)
add_test(NAME test_crash_journal COMMAND test_crash_images "journal_*")
set_tests_properties(test_crash_journal PROPERTIES TIMEOUT 600 LABELS raftlog)
assent_test(test_store_crash ${CMAKE_SOURCE_DIR}/tests/statemachine/store/test_store_crash.c
    LIBS planted planted_statemachine sm_harness LABEL raftlog TIMEOUT 600)
target_compile_definitions(test_store_crash PRIVATE ASSENT_MUSEUM)
