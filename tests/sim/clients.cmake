# Clients, participants and what they are held against.
set(sim_clients clients.c clients_transactions.c clients_operator.c clients_asynchronous.c clients_workflow.c
    clients_nested.c clients_business.c clients_freeze.c clients_resource.c clients_database.c clients_seata.c
    clients_clocks.c clients_vectors.c clients_tso.c clients_sessions.c clients_process.c clients_subscription.c subscription.c
    participants.c oracle.c asked.c)
# It encodes the commands of subscriptions.
list(APPEND sim_clients ${CMAKE_SOURCE_DIR}/tests/lib/sm_harness.c)
# The client library's own numbers of a session.
list(APPEND sim_clients ${CMAKE_SOURCE_DIR}/client/lib/session.c)
