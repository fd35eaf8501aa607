# The Python library, client/python.  The first run downloads requirements.txt from PyPI.
add_test(NAME python_environment COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/environment.sh ${CMAKE_BINARY_DIR})
set_tests_properties(python_environment PROPERTIES TIMEOUT 600 LABELS "python;integration" FIXTURES_SETUP python)

# Three parts run side by side.  python_library has every file that no other test takes.
set(steps "test_(step.*|announcements|deciding_callers|compensations|lookups|workers|processes|fixtures)")
set(participants "test_(adapters|consumers|frameworks|guard|handler_writes|held_blocks|.*_effects|outbox.*|refusals|responses)")
file(GLOB files RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS test_*.py)
list(REMOVE_ITEM files test_stacks.py test_interruptions.py)
set(library "test_.*")
foreach(part steps participants library)
    set(chosen ${files})
    list(FILTER chosen INCLUDE REGEX "^${${part}}[.]py$")
    list(REMOVE_ITEM files ${chosen})
    add_test(NAME python_${part} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run.sh ${PLAIN_BUILD} ${chosen})
    set_tests_properties(python_${part} PROPERTIES TIMEOUT 1800 COST 300 LABELS "python;integration" FIXTURES_REQUIRED python)
endforeach()

add_test(NAME python_stacks COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run.sh ${PLAIN_BUILD} test_stacks.py
    test_interruptions.py)
set_tests_properties(python_stacks PROPERTIES TIMEOUT 1200 COST 100 LABELS "python;integration" FIXTURES_REQUIRED python)

# The tutorial's pip installs the pinned versions, from the packages that python_environment has kept.
add_test(NAME python_tutorial COMMAND ${PYTHON3} ${CMAKE_SOURCE_DIR}/tests/docs/commands.py ${CMAKE_SOURCE_DIR}
    ${PLAIN_BUILD} "docs/modes/participants.md#a-saga-and-its-guard-in-python")
set_tests_properties(python_tutorial PROPERTIES TIMEOUT 300 COST 10 LABELS "python;docs;integration"
    FIXTURES_REQUIRED python ENVIRONMENT "PIP_NO_INDEX=1;PIP_FIND_LINKS=${PLAIN_BUILD}/python/wheels;PIP_COMPILE=0")

add_test(NAME outbox_tutorial COMMAND ${PYTHON3} ${CMAKE_SOURCE_DIR}/tests/docs/outbox.py ${CMAKE_SOURCE_DIR}
    ${PLAIN_BUILD})
set_tests_properties(outbox_tutorial PROPERTIES TIMEOUT 900 LABELS "python;docs;integration" FIXTURES_REQUIRED python
    SKIP_RETURN_CODE 77 ENVIRONMENT "PIP_NO_INDEX=1;PIP_FIND_LINKS=${PLAIN_BUILD}/python/wheels;PIP_COMPILE=0")

add_test(NAME python_steps_tutorial COMMAND ${PYTHON3} ${CMAKE_SOURCE_DIR}/tests/docs/commands.py ${CMAKE_SOURCE_DIR}
    ${PLAIN_BUILD} "docs/start/quickstart.md#@Python")
set_tests_properties(python_steps_tutorial PROPERTIES TIMEOUT 300 COST 10 LABELS "python;docs;integration"
    FIXTURES_REQUIRED python ENVIRONMENT "PIP_NO_INDEX=1;PIP_FIND_LINKS=${PLAIN_BUILD}/python/wheels;PIP_COMPILE=0")

add_test(NAME processes_tutorial COMMAND ${PYTHON3} ${CMAKE_SOURCE_DIR}/tests/docs/order_process.py ${CMAKE_SOURCE_DIR}
    ${PLAIN_BUILD})
set_tests_properties(processes_tutorial PROPERTIES TIMEOUT 300 COST 10 LABELS "python;docs;integration" SKIP_RETURN_CODE 77
    FIXTURES_REQUIRED python ENVIRONMENT "PIP_NO_INDEX=1;PIP_FIND_LINKS=${PLAIN_BUILD}/python/wheels;PIP_COMPILE=0")
