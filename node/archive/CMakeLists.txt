# The archive's stored formats and statements.  Its SQL is carried inside the program, as the bytes of an array.
set(sql "")
foreach(file schema.sql functions.sql)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${file})
    file(READ ${file} hex HEX)
    string(APPEND sql ${hex})
endforeach()
string(REGEX REPLACE "(..)" "0x\\1," sql ${sql})
file(CONFIGURE OUTPUT archive_sql.inc CONTENT "${sql}\n")

add_library(assent_history STATIC
    batch.c
    decisions.c
    document.c
    outcomes.c
    statements.c)
target_include_directories(assent_history PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(assent_history PUBLIC assent_databases assent_json PRIVATE PkgConfig::JANSSON PkgConfig::NETTLE)
