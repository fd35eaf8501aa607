# The file that carries a back-up.
assent_test(test_node_backup replica/test_backup.c LIBS assent_node)
