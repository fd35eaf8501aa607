# HTTPS: real nodes, certificates made for the test.
assent_test(test_tls security/test_tls.c ${CMAKE_SOURCE_DIR}/client/ctl/certificate.c LIBS test_cluster PkgConfig::LIBCURL
            PkgConfig::GNUTLS LABEL cluster)
add_dependencies(test_tls assentd assentctl)
# The same for all other links.
assent_test(test_links security/test_links.c LIBS test_cluster certs assent LABEL cluster)
add_dependencies(test_links assentd assentctl)
# Closed nodes: a certificate in the place of a token.
assent_test(test_certificate_login security/test_certificate_login.c LIBS test_cluster certs assent LABEL cluster)
add_dependencies(test_certificate_login assentd assentctl)
# Certificates and tokens of other tools; revocation on open connections.
add_test(NAME credentials COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/credentials.py ${CMAKE_BINARY_DIR})
add_test(NAME config_check COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/config_check.py ${CMAKE_BINARY_DIR})
set_tests_properties(credentials config_check PROPERTIES TIMEOUT 300 LABELS cluster)
