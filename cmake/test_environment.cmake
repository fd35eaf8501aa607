# Read by ctest before it runs any test.  It makes programs visible that are not on a user's PATH:
# the servers in sbin, and what deploy/setup.sh installs from conda-forge.
set(tools /opt/assent-test/bin)
set(ENV{PATH} "$ENV{PATH}:/usr/sbin:/sbin:${tools}")
if(NOT DEFINED ENV{ASSENT_MYSQLD} AND EXISTS ${tools}/mysqld)
    set(ENV{ASSENT_MYSQLD} ${tools}/mysqld)
endif()
set(ENV{TSAN_OPTIONS} "suppressions=${CMAKE_CURRENT_LIST_DIR}/../tests/lib/tsan.supp $ENV{TSAN_OPTIONS}")
