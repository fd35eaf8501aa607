# The operator's tool; it knows the cluster by HTTP only.
add_executable(assentctl main.c audit.c help.c commands.c status.c unassigned.c events.c follow.c acts.c operate.c own.c
    namespaces.c quota.c identity.c login.c local/local.c local/local_certs.c local/local_nodes.c local/local_ports.c
    local/local_start.c local/process.c local/ports.c outbox.c waits.c bulk.c restore.c restore_changes.c
    actions.c process_view.c story.c transaction.c request.c
    move/check.c move/move.c move/mover.c move/settings.c move/transfer.c
    dtm_import.c participant/calls.c participant/checks.c participant/participant.c participant/state.c
    archive.c arguments.c business.c cluster.c faults.c fields.c resource.c api.c piece.c show.c cert.c certificate.c key.c)
target_link_libraries(assentctl PRIVATE assent_call assent_codec assent_chain assent_image assent_value
    PkgConfig::JANSSON PkgConfig::LIBCURL PkgConfig::GNUTLS PkgConfig::NETTLE Threads::Threads)

# AUTO: built if pkg-config finds librabbitmq; ON: an error if it does not; OFF: not built.
set(ASSENT_BROKER AUTO CACHE STRING "Events to a broker by AMQP (assentctl events --amqp): AUTO, ON or OFF")
set_property(CACHE ASSENT_BROKER PROPERTY STRINGS AUTO ON OFF)
if(ASSENT_BROKER STREQUAL "AUTO" OR ASSENT_BROKER)
    pkg_check_modules(BROKER QUIET IMPORTED_TARGET librabbitmq)
endif()
if(BROKER_FOUND)
    target_sources(assentctl PRIVATE broker.c)
    set_property(SOURCE main.c APPEND PROPERTY COMPILE_DEFINITIONS ASSENT_BROKER)
    target_link_libraries(assentctl PRIVATE PkgConfig::BROKER)
elseif(ASSENT_BROKER STREQUAL "AUTO" OR NOT ASSENT_BROKER)
    target_sources(assentctl PRIVATE broker_missing.c)
    message(STATUS "events to a broker: no (Debian: librabbitmq-dev)")
else()
    message(FATAL_ERROR "ASSENT_BROKER=ON needs librabbitmq: apt-get install librabbitmq-dev")
endif()
install(TARGETS assentctl RUNTIME)

# Its manual page takes the commands from the program.
set(man ${CMAKE_SOURCE_DIR}/client/man)
set_property(TARGET assentctl APPEND PROPERTY LINK_DEPENDS ${man}/assentctl.1 ${man}/assentctl.cmake)
add_custom_command(TARGET assentctl POST_BUILD VERBATIM
    COMMAND ${CMAKE_COMMAND} -DASSENTCTL=$<TARGET_FILE:assentctl> -DPAGE=${man}/assentctl.1
            -DOUT=${CMAKE_CURRENT_BINARY_DIR}/assentctl.1 -P ${man}/assentctl.cmake)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/assentctl.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
