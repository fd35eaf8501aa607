# The target raft::raft: the release 0.22.1 of libraft, and no other.  0.15 commits entries of earlier terms
# by counting replicas (Raft, Figure 8).  Upstream's later commits change who owns memory, but still report
# 0.22.1, so the version in raft.pc proves nothing.
set(ASSENT_RAFT AUTO CACHE STRING
    "libraft: SOURCE builds it, SYSTEM trusts pkg-config, AUTO takes the Debian package of 0.22.1 or else the source")
set_property(CACHE ASSENT_RAFT PROPERTY STRINGS AUTO SOURCE SYSTEM)
set(ASSENT_RAFT_TARBALL "" CACHE FILEPATH "A local source archive of libraft 0.22.1, instead of a download")
option(ASSENT_RAFT_STATIC "Link an installed libraft statically; one built from source always is" OFF)
option(ASSENT_RAFT_ASSERTS "Build libraft from source with its assertions and our sanitizers" OFF)

set(raft_version 0.22.1)
# Of the files, because archives of one release differ in their bytes.  In the unpacked archive:
#   find include src -type f | LC_ALL=C sort | xargs sha256sum | sha256sum
set(raft_checksum 8843388337190e4fa4d55dbc342a8baedf68f1c0f9360c3e046c69cd92b3372b)
set(raft_dir ${CMAKE_BINARY_DIR}/libraft)

function(raft_compute_checksum out)
    file(GLOB_RECURSE files RELATIVE ${raft_dir}/source ${raft_dir}/source/include/* ${raft_dir}/source/src/*)
    set(lines "")
    foreach(file ${files})
        file(SHA256 ${raft_dir}/source/${file} sum)
        string(APPEND lines "${sum}  ${file}\n")
    endforeach()
    string(SHA256 sum "${lines}")
    set(${out} ${sum} PARENT_SCOPE)
endfunction()

# Sets `problem` to the reason why the archive is refused, or to nothing.
function(raft_unpack archive)
    file(REMOVE_RECURSE ${raft_dir}/source)
    file(MAKE_DIRECTORY ${raft_dir}/source)
    execute_process(COMMAND tar -xf ${archive} -C ${raft_dir}/source --strip-components=1 --no-same-owner
        RESULT_VARIABLE status ERROR_QUIET)
    raft_compute_checksum(sum)
    if(NOT status EQUAL 0)
        set(problem "it is not a readable tar archive" PARENT_SCOPE)
    elseif(NOT sum STREQUAL raft_checksum)
        set(problem "its sources are not those of libraft ${raft_version} (checksum ${sum})" PARENT_SCOPE)
    else()
        set(problem "" PARENT_SCOPE)
    endif()
endfunction()

# First from the Debian mirror that apt uses, where it is the source of Debian 13's package; then from upstream.
function(raft_download)
    execute_process(COMMAND apt-get indextargets --format "$(REPO_URI)" "Label: Debian"
        OUTPUT_VARIABLE mirrors ERROR_QUIET)
    string(REGEX MATCHALL "[^\n]+" urls "${mirrors}")
    list(REMOVE_DUPLICATES urls)
    list(TRANSFORM urls APPEND pool/main/r/raft/raft_${raft_version}.orig.tar.gz)
    set(archive ${raft_dir}/raft.tar.gz)
    set(problems "")
    file(MAKE_DIRECTORY ${raft_dir})
    foreach(url ${urls} https://github.com/cowsql/raft/archive/refs/tags/v${raft_version}.tar.gz)
        message(NOTICE "downloading the sources of libraft ${raft_version}")
        file(REMOVE ${archive})
        if(url IN_LIST urls) # with apt's proxies and transports
            execute_process(COMMAND /usr/lib/apt/apt-helper download-file ${url} ${archive}
                RESULT_VARIABLE status OUTPUT_QUIET ERROR_QUIET)
        else()
            file(DOWNLOAD ${url} ${archive} STATUS status TLS_VERIFY ON INACTIVITY_TIMEOUT 60)
        endif()
        set(problem "the download failed (${status})")
        if(status MATCHES "^0")
            raft_unpack(${archive})
        endif()
        if(problem STREQUAL "")
            return()
        endif()
        string(APPEND problems "  ${url}: ${problem}\n")
    endforeach()
    message(FATAL_ERROR "cannot get the sources of libraft ${raft_version}:\n${problems}"
        "Download the archive elsewhere and name it: make up ASSENT_RAFT_TARBALL=FILE")
endfunction()

# The core only: assent has its own storage and network.
function(raft_add_library tarball)
    raft_compute_checksum(sum)
    if(sum STREQUAL raft_checksum)
        # unpacked by an earlier run
    elseif(tarball STREQUAL "")
        raft_download()
    else()
        cmake_path(ABSOLUTE_PATH tarball BASE_DIRECTORY ${CMAKE_SOURCE_DIR})
        raft_unpack(${tarball})
        if(NOT problem STREQUAL "")
            message(FATAL_ERROR "ASSENT_RAFT_TARBALL=${tarball}: ${problem}")
        endif()
    endif()
    set(enable_v0 "") # as in Debian's package
    # Outside the checked directory; the sources' "../include/raft.h" is found through the include path.
    configure_file(${raft_dir}/source/include/raft.h.in ${raft_dir}/include/raft.h @ONLY)
    file(GLOB sources ${raft_dir}/source/src/*.c)
    list(FILTER sources EXCLUDE REGEX "/(uv[a-z_]*|compress|fixture|syscall)\\.c$")
    add_library(raft STATIC ${sources})
    target_include_directories(raft SYSTEM PUBLIC ${raft_dir}/include)
    set_target_properties(raft PROPERTIES EXPORT_COMPILE_COMMANDS OFF ARCHIVE_OUTPUT_DIRECTORY ${raft_dir})
    if(ASSENT_RAFT_ASSERTS)
        target_compile_options(raft PRIVATE -w)
    else()
        set_target_properties(raft PROPERTIES COMPILE_OPTIONS "-w;-O2;-DNDEBUG") # as upstream builds it
    endif()
    add_library(raft::raft ALIAS raft)
endfunction()

function(raft_find_installed)
    pkg_check_modules(RAFT IMPORTED_TARGET raft=${raft_version})
    if(NOT RAFT_FOUND)
        message(FATAL_ERROR "pkg-config finds no libraft ${raft_version}; -DASSENT_RAFT=SOURCE builds it")
    endif()
    if(ASSENT_RAFT_STATIC)
        find_library(ASSENT_RAFT_ARCHIVE libraft.a HINTS ${RAFT_LIBRARY_DIRS} REQUIRED)
        set_target_properties(PkgConfig::RAFT PROPERTIES INTERFACE_LINK_LIBRARIES ${ASSENT_RAFT_ARCHIVE})
    endif()
    add_library(raft::raft ALIAS PkgConfig::RAFT)
endfunction()

# True if dpkg has installed the release, and no other copy hides it from pkg-config.
function(raft_detect_package out)
    execute_process(COMMAND dpkg-query -W -f "\${db:Status-Status} \${Version}" libraft-dev
        OUTPUT_VARIABLE package ERROR_QUIET)
    execute_process(COMMAND ${PKG_CONFIG_EXECUTABLE} --variable=includedir raft
        OUTPUT_VARIABLE headers ERROR_QUIET OUTPUT_STRIP_TRAILING_WHITESPACE)
    if(package MATCHES "^installed ${raft_version}-" AND headers STREQUAL "/usr/include")
        set(${out} TRUE PARENT_SCOPE)
    else()
        set(${out} FALSE PARENT_SCOPE)
    endif()
endfunction()

if(NOT ASSENT_RAFT MATCHES "^(AUTO|SOURCE|SYSTEM)$")
    message(FATAL_ERROR "ASSENT_RAFT is AUTO, SOURCE or SYSTEM, not '${ASSENT_RAFT}'")
endif()
if(ASSENT_RAFT_TARBALL STREQUAL "" AND DEFINED ENV{ASSENT_RAFT_TARBALL})
    set_property(CACHE ASSENT_RAFT_TARBALL PROPERTY VALUE "$ENV{ASSENT_RAFT_TARBALL}")
endif()
raft_detect_package(raft_packaged)
if(ASSENT_RAFT STREQUAL "SYSTEM" OR
   (ASSENT_RAFT STREQUAL "AUTO" AND raft_packaged AND NOT ASSENT_RAFT_TARBALL AND NOT ASSENT_RAFT_ASSERTS))
    raft_find_installed()
else()
    raft_add_library("${ASSENT_RAFT_TARBALL}")
endif()
