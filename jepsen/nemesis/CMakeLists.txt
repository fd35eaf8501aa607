# Faults: what will happen (plans, pure values), and the nodes it happens to.
add_library(jepsen_plans STATIC schedule.c shapes.c ${CMAKE_SOURCE_DIR}/jepsen/harness/crash.c)
target_include_directories(jepsen_plans PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/jepsen/harness)
target_sources(assent-jepsen PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/faults.c ${CMAKE_CURRENT_SOURCE_DIR}/process.c
    ${CMAKE_CURRENT_SOURCE_DIR}/clock.c ${CMAKE_CURRENT_SOURCE_DIR}/network.c ${CMAKE_CURRENT_SOURCE_DIR}/packet.c
    ${CMAKE_CURRENT_SOURCE_DIR}/disk.c ${CMAKE_CURRENT_SOURCE_DIR}/flip.c ${CMAKE_CURRENT_SOURCE_DIR}/hang.c
    ${CMAKE_CURRENT_SOURCE_DIR}/slow.c ${CMAKE_CURRENT_SOURCE_DIR}/member.c
    ${CMAKE_CURRENT_SOURCE_DIR}/install.c ${CMAKE_CURRENT_SOURCE_DIR}/restore.c
    ${CMAKE_CURRENT_SOURCE_DIR}/volume.c ${CMAKE_CURRENT_SOURCE_DIR}/refuse.c)
target_include_directories(assent-jepsen PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(assent-jepsen PRIVATE jepsen_plans)
