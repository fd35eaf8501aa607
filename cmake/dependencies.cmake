# Every library assent uses, found by pkg-config; deploy/packages.txt lists the Debian packages that hold them.
find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)

include(${CMAKE_CURRENT_LIST_DIR}/raft.cmake)

# assent_require(NAME MODULE...): the target PkgConfig::NAME, from the first module that is found.
macro(assent_require name)
    pkg_search_module(${name} IMPORTED_TARGET ${ARGN})
    if(NOT ${name}_FOUND)
        string(JOIN " or " modules ${ARGN})
        message(FATAL_ERROR "assent needs ${modules}: run 'make setup' (it installs deploy/packages.txt)")
    endif()
endmacro()

foreach(module libuv lmdb rocksdb libbsd libmicrohttpd jansson libcurl zlib liblz4 libzstd yaml-0.1 libisal libnghttp2
        libprotobuf-c libxxhash nettle gnutls openssl libbrotlidec)
    string(TOUPPER ${module} name)
    string(REGEX REPLACE "[^A-Z0-9]" "_" name ${name})
    assent_require(${name} ${module})
endforeach()

# Version 6 renamed the module.  Debian 13's msgpack-c.pc has the relative path -Iinclude, which CMake refuses.
assent_require(MSGPACK msgpack-c msgpack)
list(FILTER MSGPACK_INCLUDE_DIRS INCLUDE REGEX "^/")
set_target_properties(PkgConfig::MSGPACK PROPERTIES INTERFACE_INCLUDE_DIRECTORIES "${MSGPACK_INCLUDE_DIRS}")
list(TRANSFORM MSGPACK_LIBRARIES PREPEND -l OUTPUT_VARIABLE MSGPACK_PC_LIBS) # for assent.pc
list(JOIN MSGPACK_PC_LIBS " " MSGPACK_PC_LIBS)

function(assent_bound_version name found lowest below reason)
    if(found VERSION_LESS lowest OR NOT found VERSION_LESS below)
        message(FATAL_ERROR "assent needs ${name} >= ${lowest} and < ${below}, not ${found}: ${reason}")
    endif()
endfunction()
assent_bound_version(RocksDB "${ROCKSDB_VERSION}" 7.8 12 "other versions have other options")
# 0.9.70 and above are what LMDB's development branches report.
assent_bound_version(LMDB "${LMDB_VERSION}" 0.9.24 0.9.70 "it reads LMDB's pages, whose layout differs in other versions")
assent_bound_version(libmicrohttpd "${LIBMICROHTTPD_VERSION}" 0.9.75 2 "other versions have another API")

# The allocator of assentd; builds with sanitizers have those of the sanitizers.
set(ASSENT_MIMALLOC "")
if(NOT ASSENT_SANITIZE)
    find_package(mimalloc CONFIG QUIET)
    if(NOT mimalloc_FOUND)
        message(FATAL_ERROR "assent needs mimalloc: run 'make setup' (it installs deploy/packages.txt)")
    endif()
    set(ASSENT_MIMALLOC mimalloc)
endif()
