# Private database servers, for demonstrations and tests.
add_library(guard_server STATIC guard_server.c mariadb_pair.c pooler.c postgresql_pair.c)
