/* The metrics of quotas and pauses. */
#ifndef NODE_QUOTA_METRICS_H
#define NODE_QUOTA_METRICS_H

struct node;
struct text;

void quota_metrics_put(struct node *node, struct text *out);

#endif /* NODE_QUOTA_METRICS_H */
