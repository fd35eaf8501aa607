/* The page that Prometheus reads. */
#ifndef NODE_METRICS_H
#define NODE_METRICS_H

#include "node/base/json.h"

struct node;

/* The whole page, in Prometheus' text format. */
void metrics_page(struct node *node, struct text *out);

#endif /* NODE_METRICS_H */
