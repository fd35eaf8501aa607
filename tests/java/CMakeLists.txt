# The Java libraries, built once by Maven and used from outside the checkout.
if(TARGET assentd)
    foreach(part install tutorial suite chain steps fixture brokers)
        set(build ${PLAIN_BUILD})
        if(part STREQUAL "brokers") # it is also the server's only test of sagas over brokers under faults
            set(build ${CMAKE_BINARY_DIR})
        endif()
        add_test(NAME java_${part}
            COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/java.py ${build} ${CMAKE_SOURCE_DIR}/build/java ${part})
    endforeach()
    set_tests_properties(java_install PROPERTIES TIMEOUT 900 COST 1000 LABELS integration SKIP_RETURN_CODE 77 FIXTURES_SETUP java)
    set_tests_properties(java_tutorial java_suite java_chain java_steps java_fixture java_brokers PROPERTIES TIMEOUT 1800
        COST 150 PROCESSORS 2 LABELS integration SKIP_RETURN_CODE 77 FIXTURES_REQUIRED java)
    set_tests_properties(java_suite PROPERTIES COST 600)
    set_tests_properties(java_steps PROPERTIES COST 300)
endif()
