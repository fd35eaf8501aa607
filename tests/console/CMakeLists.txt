# The console in a real browser, where one is installed; tests/node/api/http/test_console.c needs none.
add_test(NAME console_browser COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/browser.py ${PLAIN_BUILD})
set_tests_properties(console_browser PROPERTIES LABELS integration TIMEOUT 1800 COST 400 PROCESSORS 2 SKIP_RETURN_CODE 77)

foreach(part buttons languages)
    add_test(NAME console_${part} COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/${part}.py ${PLAIN_BUILD})
    set_tests_properties(console_${part} PROPERTIES LABELS slow TIMEOUT 1800 PROCESSORS 2 SKIP_RETURN_CODE 77)
endforeach()
set_tests_properties(console_languages PROPERTIES FIXTURES_REQUIRED java)
