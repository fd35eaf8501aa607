# The steady benchmark works at tiny sizes; no time is tested.
if(TARGET assent_xa_pq AND TARGET assent_xa_mariadb)
    add_test(NAME bench_steady COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/steady.py ${CMAKE_BINARY_DIR})
    set_tests_properties(bench_steady PROPERTIES TIMEOUT 300 COST 40 LABELS slow SKIP_RETURN_CODE 77)
endif()
