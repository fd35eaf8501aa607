# The Debian packages of an installed tree.  build.sh runs it for `make package`, a test runs it for its lists.
#   cmake -S deploy/debian -B OUT -DTREE=DIR [-DPACKAGE_VERSION=VERSION] [-DLISTS_ONLY=ON]; cd OUT && cpack
# TREE is the folder that `cmake --install --prefix` has filled.  OUT/root/PACKAGE holds what goes into each package.
# LISTS_ONLY leaves out what takes time: stripping, and the search for the packages that the programs need.
cmake_minimum_required(VERSION 4.4)
project(assent_packages LANGUAGES NONE)

set(source ${CMAKE_CURRENT_SOURCE_DIR}/../..)
if(NOT IS_DIRECTORY "${TREE}/bin")
    message(FATAL_ERROR "-DTREE=DIR has to name a folder that cmake --install has filled, not '${TREE}'")
endif()
include(version.cmake)
# Whoever builds packages for others says who answers for them, as for all tools of Debian.
set(CPACK_PACKAGE_CONTACT "the assent authors <assent@packages.invalid>")
if(DEFINED ENV{DEBEMAIL})
    set(CPACK_PACKAGE_CONTACT "$ENV{DEBFULLNAME} <$ENV{DEBEMAIL}>")
endif()
# The manual and the files for monitoring, in the folders where the manual looks for them.
file(GLOB_RECURSE PAGES RELATIVE ${source} ${source}/docs/*.md ${source}/spec/*.md
    ${source}/deploy/prometheus/* ${source}/deploy/grafana/*)
list(APPEND PAGES README.md ARCHITECTURE.md CONTRIBUTING.md SECURITY.md)
list(TRANSFORM PAGES REPLACE "(.+)" "../../\\1=usr/share/doc/assentd/\\1")
include(package.cmake)
include(packages.cmake)
package_leftovers()

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME assent)
set(CPACK_PACKAGING_INSTALL_PREFIX /)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_COMPONENTS_GROUPING ONE_PER_GROUP)
set(CPACK_COMPONENTS_ALL ${PACKAGES})
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS
    OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SOURCE assent)
set(CPACK_DEBIAN_PACKAGE_VERSION ${PACKAGE_VERSION})
set(CPACK_DEBIAN_PACKAGE_ARCHITECTURE ${ARCHITECTURE})
set(CPACK_DEBIAN_COMPRESSION_TYPE xz)
# What is packed has the time of the commit, so that the same sources make the same bytes.
set(CPACK_PROJECT_CONFIG_FILE ${CMAKE_CURRENT_BINARY_DIR}/time.cmake)
file(WRITE ${CPACK_PROJECT_CONFIG_FILE} "set(ENV{SOURCE_DATE_EPOCH} ${PACKAGE_TIME})\n")
include(CPack)
