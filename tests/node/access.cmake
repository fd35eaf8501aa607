# Who may do what.
assent_test(test_node_principal security/access/test_principal.c LIBS assent_node)
assent_test(test_node_access security/access/test_access.c LIBS node_harness certs PkgConfig::GNUTLS PkgConfig::NETTLE)
# libjwt signs the tokens that the node verifies.  Its version 3 has another API.
pkg_check_modules(LIBJWT QUIET IMPORTED_TARGET libjwt-gnutls>=1.10)
if(LIBJWT_FOUND AND LIBJWT_VERSION VERSION_LESS 3)
    assent_test(test_node_signed security/access/test_signed.c
                LIBS assent_node certs PkgConfig::GNUTLS PkgConfig::JANSSON PkgConfig::LIBJWT PkgConfig::NETTLE)
endif()
