/* What a node must have before a namespace moves to its cluster: the keys, and disk space. */
#ifndef NODE_LEADER_PREFLIGHT_H
#define NODE_LEADER_PREFLIGHT_H

#include "common/codec/codec.h"

struct node;

/* Write the response's map.  Equal keys have equal fingerprints, which tell no more about a key than any
 * value that it has encrypted or signed. */
void preflight_describe(struct node *node, struct codec_writer *w);

#endif /* NODE_LEADER_PREFLIGHT_H */
