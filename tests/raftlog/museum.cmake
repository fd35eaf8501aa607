# Planted bugs that a directed schedule finds: its test must fail, and by the named claim.
assent_switched(core_planted assent_raftlog "planted\\.h" ASSENT_MUSEUM EXCEPT storage/writer.c storage/logdb_open.c)
add_executable(test_figure8_planted consensus/test_figure8.c)
target_link_libraries(test_figure8_planted PRIVATE planted core_planted core_cluster PkgConfig::CMOCKA)
add_test(NAME museum_counted_commit COMMAND test_figure8_planted)
set_tests_properties(museum_counted_commit PROPERTIES ENVIRONMENT ASSENT_PLANTED=counted-commit LABELS raftlog TIMEOUT 120
    PASS_REGULAR_EXPRESSION "FAILED  . an_old_entry_on_a_majority_is_not_committed_by_counting")
add_test(NAME museum_figure8_healthy COMMAND test_figure8_planted)
set_tests_properties(museum_figure8_healthy PROPERTIES LABELS raftlog TIMEOUT 120)
