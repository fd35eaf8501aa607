/* TLS of connections that libmicrohttpd drives: each gets the newest certificate of the node, and
 * what moves on it is counted. */
#ifndef NODE_HTTP_TLS_H
#define NODE_HTTP_TLS_H

#include <gnutls/gnutls.h>
#include <stdint.h>

struct tls_identity;

/* What TLS keeps of a connection. */
struct tls_session;

/* Of all connections. */
struct tls {
    uint32_t handshakes; /* under way */
    uint64_t moves;      /* grows whenever something came or went on any connection */
};

/* TLS 1.2 and later, in the words of GnuTLS. */
#define TLS_PRIORITIES "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2"

/* Prepare the session of a connection on `fd` before its handshake.  What is returned must live
 * as long as the connection, until tls_leave(). */
struct tls_session *tls_admit(struct tls *tls, struct tls_identity *identity, gnutls_session_t gnutls,
                              int fd);
/* The connection has ended.  NULL: nothing happens. */
void tls_leave(struct tls_session *session);

#endif /* NODE_HTTP_TLS_H */
