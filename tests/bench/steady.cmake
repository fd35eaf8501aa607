# The steady benchmark works at tiny sizes; no time is tested.
find_program(SYSTEM_PYTHON3 python3 PATHS /usr/bin NO_DEFAULT_PATH)
if(TARGET assent_xa_pq AND TARGET assent_xa_mariadb)
    add_test(NAME bench_steady COMMAND ${SYSTEM_PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/steady.py ${CMAKE_BINARY_DIR})
    set_tests_properties(bench_steady PROPERTIES TIMEOUT 300 COST 40 LABELS cluster SKIP_RETURN_CODE 77)
endif()
