/* The open TLS connections of clients, of all protocols.
 *
 * When the client CAs change, each connection's certificate is verified again, and the socket of one
 * that fails is shut down.  Its listener sees that like any other closed connection.  A set of
 * sessions belongs to the thread of its event loop.
 *
 * With at least four cores, a node computes HTTPS handshakes on its HTTP threads.  Otherwise they run on
 * its event loop, as those of the native protocol and between nodes always do.  An HTTPS handshake counts
 * toward http-connections, and toward the http-read-s of the first request.  A handshake times out after
 * 10 seconds in the native protocol, and after 2 seconds between nodes. */
#ifndef NODE_TLS_SESSIONS_H
#define NODE_TLS_SESSIONS_H

#include <sys/queue.h>
#include <uv.h>

struct gnutls_session_int;
struct node;
struct tls_identity;
struct tls_sessions;

/* Embed it, zeroed.  All private. */
struct tls_sessions_entry {
    LIST_ENTRY(tls_sessions_entry) link;
    struct gnutls_session_int *session; /* NULL: in no list */
    const char *peer;
    int fd;
};

/* Borrows `identity`, the one that new connections get, until it has another.  The first set is that of the
 * node's certificates; it must outlive the others, which share its rate limit for the log. */
struct tls_sessions *tls_sessions_open(struct node *node, uv_loop_t *loop, struct tls_identity *identity);
/* Frees while the loop runs empty.  Entries may still be removed afterwards. */
void tls_sessions_close(struct tls_sessions *sessions);
/* New connections get this identity from now on; borrowed. */
void tls_sessions_set_identity(struct tls_sessions *sessions, struct tls_identity *identity);

/* A handshake begins with `identity`.  Borrows `session`, `fd` and `peer` ("ip:port") until
 * tls_sessions_remove(). */
void tls_sessions_add(struct node *node, struct tls_sessions_entry *entry,
                      const struct tls_identity *identity, struct gnutls_session_int *session, int fd,
                      const char *peer);
/* The same for any set. */
void tls_sessions_insert(struct tls_sessions *sessions, struct tls_sessions_entry *entry,
                         const struct tls_identity *identity, struct gnutls_session_int *session, int fd,
                         const char *peer);
/* Call before the socket is closed.  Does nothing if the entry was not added. */
void tls_sessions_remove(struct tls_sessions_entry *entry);

/* Logs that a client's certificate was refused; at most one line every ten seconds. */
void tls_sessions_log_refusal(struct tls_sessions *sessions, const char *peer, const char *why);

#endif /* NODE_TLS_SESSIONS_H */
