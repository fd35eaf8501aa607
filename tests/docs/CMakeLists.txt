# The manual: what it names exists, and what it says to type does what it says.

add_test(NAME docs_citations COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/citations.py ${CMAKE_SOURCE_DIR})
# A small folder with wrong names: the same program must see each of them.
add_test(NAME docs_citations_sees COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/citations.py
    ${CMAKE_CURRENT_SOURCE_DIR}/wrong)
set_tests_properties(docs_citations_sees PROPERTIES PASS_REGULAR_EXPRESSION "files: 4 wrong names")

add_test(NAME docs_events COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/events.py ${CMAKE_SOURCE_DIR})

add_test(NAME docs_examples COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/examples.py ${CMAKE_SOURCE_DIR})

add_test(NAME docs_search COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/search.py ${CMAKE_SOURCE_DIR})

# The pages of the site, without the libraries' references.  It installs Zensical, so `make test` leaves it out.
add_test(NAME docs_site COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/site_pages.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
set_tests_properties(docs_site PROPERTIES LABELS "docs;integration" TIMEOUT 600)

add_test(NAME docs_reference COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/reference.py ${CMAKE_SOURCE_DIR}
    ${CMAKE_BINARY_DIR})
set_tests_properties(docs_reference PROPERTIES LABELS docs TIMEOUT 300)

add_test(NAME docs_commands COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/commands.py ${CMAKE_SOURCE_DIR}
    ${CMAKE_BINARY_DIR} README.md docs/modes/messages.md)
add_test(NAME docs_commands_tutorial COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/commands.py ${CMAKE_SOURCE_DIR}
    ${CMAKE_BINARY_DIR} "docs/modes/http.md#your-first-transactions")
add_test(NAME docs_commands_zh COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/commands.py ${CMAKE_SOURCE_DIR}
    ${CMAKE_BINARY_DIR} docs/zh/quickstart.md)
set_tests_properties(docs_citations docs_citations_sees docs_events docs_examples docs_search PROPERTIES LABELS docs)
set_tests_properties(docs_commands docs_commands_tutorial docs_commands_zh PROPERTIES LABELS docs TIMEOUT 300)

add_test(NAME docs_webhook COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/webhook.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
set_tests_properties(docs_webhook PROPERTIES LABELS docs TIMEOUT 300)

add_test(NAME docs_runbooks COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/runbooks.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
set_tests_properties(docs_runbooks PROPERTIES LABELS docs TIMEOUT 900 COST 40)
