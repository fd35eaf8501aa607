# The SQL of AT mode, carried inside the program.
set(install ${CMAKE_CURRENT_BINARY_DIR}/at_install.h)
add_custom_command(OUTPUT ${install} VERBATIM
    COMMAND ${CMAKE_COMMAND} -DFROM=${CMAKE_CURRENT_SOURCE_DIR} -DOUT=${install} -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake
    DEPENDS embed.cmake postgresql.sql postgresql_enrol.sql postgresql_restore.sql postgresql_seata.sql
        mariadb.sql mariadb_enrol.sql mariadb_cascade.sql mariadb_restore.sql mariadb_seata.sql mysql.sql
        mariadb_unrecorded.sql mariadb_unchecked.sql)
add_custom_target(at_install DEPENDS ${install})
add_dependencies(generated at_install)
add_library(assent_at STATIC at.c ${install})
target_include_directories(assent_at PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(assent_at PUBLIC assent_headers)
