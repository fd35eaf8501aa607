# The C client of failover/run.py.
add_executable(failover-probe failover/probe.c)
target_link_libraries(failover-probe PRIVATE assent)
