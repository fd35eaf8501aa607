# Read by ctest before it runs any test.  It makes programs visible that are not on a user's PATH:
# the servers in sbin, and what deploy/setup.sh installs from conda-forge.
set(tools /opt/assent-test/bin)
set(ENV{PATH} "$ENV{PATH}:/usr/sbin:/sbin:${tools}")
# deploy/setup.sh says when and why it makes this copy.
if(EXISTS /opt/assent-mariadb/mariadbd)
    set(ENV{PATH} "/opt/assent-mariadb:$ENV{PATH}")
    set(ENV{MYSQLD_BOOTSTRAP} /opt/assent-mariadb/mariadbd)
endif()
if(NOT DEFINED ENV{ASSENT_MYSQLD} AND EXISTS ${tools}/mysqld)
    set(ENV{ASSENT_MYSQLD} ${tools}/mysqld)
endif()
# Container images often set this.  Each start of a service would then compile Django or SQLAlchemy again.
unset(ENV{PYTHONDONTWRITEBYTECODE})
set(ENV{TSAN_OPTIONS} "suppressions=${CMAKE_CURRENT_LIST_DIR}/../tests/lib/tsan.supp $ENV{TSAN_OPTIONS}")
# Fresh pages and long stack traces take a fifth of the time under AddressSanitizer.  A variable that is already set
# overrides these options: ASAN_OPTIONS=malloc_context_size=30 shows the whole trace of an allocation.
set(asan quarantine_size_mb=64:malloc_context_size=8:allocator_release_to_os_interval_ms=-1)
# Some tests load a library before the sanitizer's.
set(ENV{ASAN_OPTIONS} "${asan}:verify_asan_link_order=0:$ENV{ASAN_OPTIONS}")
