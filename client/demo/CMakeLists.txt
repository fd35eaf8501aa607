# Participants and demonstrations; they know the cluster by HTTP only.
add_executable(assent-demo main.c play.c plays.c stage.c peers.c ending.c http.c service.c fault.c bank.c inventory.c
    application.c ledger.c)
target_link_libraries(assent-demo PRIVATE PkgConfig::LIBMICROHTTPD PkgConfig::JANSSON PkgConfig::LIBCURL PkgConfig::LMDB
                      Threads::Threads assent_guard_static)
install(TARGETS assent-demo RUNTIME)
install(FILES ${CMAKE_SOURCE_DIR}/client/man/assent-demo.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)

# Those with databases start private servers; one has an application that uses libassent-xa.
if(TARGET assent_xa_pq AND TARGET assent_xa_mariadb)
    target_sources(assent-demo PRIVATE plays_databases.c bank_db.c order_db.c databases.c mover.c)
    target_link_libraries(assent-demo PRIVATE guard_server assent_xa_pq_static assent_xa_mariadb_static)
    set_property(SOURCE main.c APPEND PROPERTY COMPILE_DEFINITIONS ASSENT_DATABASES)
    target_link_options(assent-demo PRIVATE -Wl,--wrap=assent_xa_coordinator_commit) # see mover.c
else()
    target_sources(assent-demo PRIVATE databases_missing.c)
endif()
