/* Where raftlog, the executor and the state machine meet.  Private to node.c. */
#ifndef NODE_NODE_APP_H
#define NODE_NODE_APP_H

#include "node/databases/databases.h"
#include "node/executor/executor.h"
#include "node/executor/transport/caller.h"
#include "node/node.h"

/* The callbacks for raftlog_open(), executor_open() and databases_open(). */
struct raftlog_app node_app(struct node *node);
struct executor_config node_app_executor(struct node *node);
/* In node_brokers.c; needs `node->networks`. */
struct brokers *node_open_brokers(struct node *node);
struct databases_config node_app_databases(struct node *node);
/* How the node posts what it tells by itself: alerts, spans. */
struct caller_config node_app_caller(const struct node *node);
/* For sm_on_broken(), `data` a struct node: ends the process.  LMDB reports a write that was
 * cut short by a full disk as EIO, so it looks what it was. */
void node_app_state_broken(void *data, const char *sentence);
/* Was the state replaced by a snapshot since the last entry?  Then what happened in between
 * is unknown. */
void node_app_restored(struct node *node);

#endif /* NODE_NODE_APP_H */
