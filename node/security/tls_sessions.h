/* The open TLS connections of clients, of all protocols.
 *
 * When the client CAs change, each connection's certificate is verified again, and the socket of one
 * that fails is shut down.  Its listener sees that like any other closed connection.  Loop thread
 * only. */
#ifndef NODE_TLS_SESSIONS_H
#define NODE_TLS_SESSIONS_H

#include <sys/queue.h>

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

/* References `identity`, the one that new connections get. */
struct tls_sessions *tls_sessions_open(struct node *node, struct tls_identity *identity);
/* Frees while the loop runs empty.  Entries may still be removed afterwards. */
void tls_sessions_close(struct tls_sessions *sessions);
/* New connections get this identity from now on; referenced. */
void tls_sessions_set_identity(struct tls_sessions *sessions, struct tls_identity *identity);

/* A handshake begins with `identity`.  Borrows `session`, `fd` and `peer` ("ip:port") until
 * tls_sessions_remove(). */
void tls_sessions_add(struct node *node, struct tls_sessions_entry *entry,
                      const struct tls_identity *identity, struct gnutls_session_int *session, int fd,
                      const char *peer);
/* Call before the socket is closed.  Does nothing if the entry was not added. */
void tls_sessions_remove(struct tls_sessions_entry *entry);

/* Logs that a client's certificate was refused; at most one line every ten seconds. */
void tls_sessions_log_refusal(struct node *node, const char *peer, const char *why);

#endif /* NODE_TLS_SESSIONS_H */
