# The Java libraries, built by Maven and used from outside the checkout.
if(TARGET assentd)
    foreach(part tutorial suite chain steps brokers)
        add_test(NAME java_${part}
            COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/java.py ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR}/build/java ${part})
    endforeach()
    set_tests_properties(java_tutorial java_suite java_chain java_steps java_brokers PROPERTIES TIMEOUT 1200 COST 150 PROCESSORS 2
        LABELS integration SKIP_RETURN_CODE 77)
    # The suite takes as long as the others, and runs beside them.  The tutorial is last, because it locks the Maven
    # repository until its end.
    set_tests_properties(java_tutorial java_chain java_steps java_brokers PROPERTIES RESOURCE_LOCK java_client)
    set_tests_properties(java_suite PROPERTIES COST 600)
    set_tests_properties(java_tutorial PROPERTIES COST 140)
endif()
