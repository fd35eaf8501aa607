# Order of the second phase, messages, topics, workflows.
assent_test(test_order transactions/test_order.c LIBS sm_harness_in_memory)
assent_test(test_txn_message transactions/test_message.c LIBS sm_harness)
assent_test(test_txn_message_any transactions/test_message_any.c LIBS sm_harness_in_memory)
assent_test(test_ordering transactions/test_ordering.c LIBS sm_harness)
assent_test(test_txn_broker transactions/test_broker.c LIBS sm_harness)
assent_test(test_workflow transactions/test_workflow.c LIBS sm_harness)
assent_test(test_topic transactions/test_topic.c LIBS sm_harness)
assent_test(test_result transactions/test_result.c LIBS sm_harness)
