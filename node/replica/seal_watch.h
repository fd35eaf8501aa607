/* The key file of sealed texts, read again when it changes: looked at and read on libuv's threads. */
#ifndef NODE_SEAL_WATCH_H
#define NODE_SEAL_WATCH_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

struct node;

struct seal_watch {
    struct node *node;
    uv_fs_poll_t poll;
    uv_work_t work;
    bool open, busy, again; /* busy: the file is being read; again: it has changed since */
    bool good;              /* of the last reading; else `err` says why not */
    char err[400];
    uint32_t missing_key; /* one that the restored backup needs and this node lacks; 0: none */
};

/* Read node->seal if the node has a key file, and watch it.  INVALID with a sentence in `err`. */
int seal_watch_open(struct seal_watch *w, struct node *node, char *err, size_t err_size);
/* Also after a failed open, or none.  node->seal stays until the loop has run empty. */
void seal_watch_close(struct seal_watch *w);

#endif /* NODE_SEAL_WATCH_H */
