# Replicas that differ, backups that are damaged or incomplete, and the checks of restores and bulk actions.
foreach(name divergence verify_backup restores bulk_actions)
    add_test(NAME ${name} COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/${name}.py ${CMAKE_BINARY_DIR})
    set_tests_properties(${name} PROPERTIES TIMEOUT 600 LABELS cluster)
endforeach()
