# What assentctl shows of a node's answer.
assent_fuzzer(fuzz_reply fuzz_reply.c ${CMAKE_SOURCE_DIR}/client/ctl/show.c ${CMAKE_SOURCE_DIR}/client/ctl/piece.c
    LIBS assent_codec PkgConfig::JANSSON PkgConfig::LIBCURL)
