# Who may do what.
assent_test(test_node_principal security/access/test_principal.c LIBS assent_node)
assent_test(test_node_access security/access/test_access.c LIBS node_harness certs PkgConfig::GNUTLS PkgConfig::NETTLE)
assent_test(test_node_signed security/access/test_signed.c
            LIBS assent_node certs PkgConfig::GNUTLS PkgConfig::JANSSON PkgConfig::LIBJWT_GNUTLS PkgConfig::NETTLE)
