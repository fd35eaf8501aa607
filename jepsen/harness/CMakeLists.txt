add_library(jepsen_report_files OBJECT report_files.c)
target_link_libraries(jepsen_report_files PRIVATE jepsen_checkers jepsen_history)
target_include_directories(jepsen_report_files PRIVATE ${CMAKE_SOURCE_DIR}/jepsen/workloads)
assent_bypass_compiler_cache(jepsen_report_files)

# The judge's program.
add_executable(assent-jepsen
    ${CMAKE_SOURCE_DIR}/jepsen/main.c run.c watch.c http.c nodes.c tracer.c network.c switch.c disks.c judge.c least.c
    report.c report_text.c report_plots.c report_timeline.c report_index.c report_intervals.c report_proof.c
    ${CMAKE_SOURCE_DIR}/jepsen/workloads/table.c)
target_include_directories(assent-jepsen PRIVATE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/jepsen/workloads
    ${CMAKE_SOURCE_DIR}/tests/lib)
target_link_libraries(assent-jepsen PRIVATE jepsen_report_files jepsen_checkers jepsen_history PkgConfig::LIBCURL
    PkgConfig::LIBMICROHTTPD PkgConfig::JANSSON Threads::Threads)
