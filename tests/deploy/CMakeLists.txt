# What is deployed around a cluster: alerts, dashboard, images, charts.

# assent_deploy_test(NAME SCRIPT [PROPERTY VALUE...]): SCRIPT gets the sources and the build; it ends with 77 when a program
# that it needs is missing.
function(assent_deploy_test name script)
    add_test(NAME ${name} COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/${script} ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
    set_tests_properties(${name} PROPERTIES LABELS deploy TIMEOUT 240 SKIP_RETURN_CODE 77 ${ARGN})
endfunction()

assent_deploy_test(deploy_metrics_exist metrics_exist.py COST 10)
assent_deploy_test(deploy_pods pods.py TIMEOUT 600 COST 40)
assent_deploy_test(deploy_broker broker.py TIMEOUT 600 COST 40 LABELS integration)

add_test(NAME deploy_pods_mutual
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/pods.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} mutual)
set_tests_properties(deploy_pods_mutual PROPERTIES LABELS integration TIMEOUT 600 SKIP_RETURN_CODE 77)

# `make test-alerts` runs the other incidents.
add_test(NAME deploy_live_alerts
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/live_alerts.py ${CMAKE_BINARY_DIR} outage dead_participant)

add_test(NAME deploy_chart COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/chart.sh ${CMAKE_SOURCE_DIR})

add_test(NAME deploy_alerts COMMAND sh -c
    "command -v promtool >/dev/null || { echo 'SKIPPED: promtool is not installed (prometheus)' && exit 77; }
     promtool test rules '${CMAKE_CURRENT_SOURCE_DIR}/alerts.yaml'")
set_tests_properties(deploy_alerts deploy_live_alerts deploy_chart PROPERTIES LABELS integration TIMEOUT 240 SKIP_RETURN_CODE 77)
