# The archive's stored formats and statements.
add_library(assent_history STATIC
    batch.c
    decisions.c
    document.c
    outcomes.c
    statements.c)
assent_bypass_compiler_cache(assent_history)
target_link_libraries(assent_history PUBLIC assent_databases assent_json PRIVATE PkgConfig::JANSSON PkgConfig::NETTLE)
