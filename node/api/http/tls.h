/* TLS of connections that libmicrohttpd drives: each gets the newest certificate of the node, and
 * what moves on it is counted. */
#ifndef NODE_HTTP_TLS_H
#define NODE_HTTP_TLS_H

#include <gnutls/gnutls.h>
#include <stdint.h>

struct tls_identity;
struct tls_sessions;

/* What TLS keeps of a connection. */
struct tls_session;

/* Of all connections of one thread. */
struct tls {
    struct tls_sessions *sessions;
    uint32_t handshakes; /* under way */
    uint64_t moves;      /* grows whenever something came or went on any connection */
};

/* Prepare the session of a connection on `fd` before its handshake.  What is returned must live
 * as long as the connection, until tls_leave(); so must `identity` and `peer`. */
struct tls_session *tls_admit(struct tls *tls, struct tls_identity *identity, gnutls_session_t gnutls, int fd,
                              const char *peer);
/* The connection has ended.  NULL: nothing happens. */
void tls_leave(struct tls_session *session);

#endif /* NODE_HTTP_TLS_H */
