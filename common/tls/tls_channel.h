/* One TLS 1.3 connection without its socket: the owner hands in the bytes that came, takes plain
 * text out, and sends what is to be sent.
 *
 *     socket --> tls_channel_input() --> tls_channel_read()  --> plain text
 *     socket <-- tls_channel_output() <-- tls_channel_write() <-- plain text
 *
 * Nothing waits, and no call does more than the bytes it was given ask for.  The handshake is
 * part of reading; its time limit is the owner's. */
#ifndef TLS_CHANNEL_H
#define TLS_CHANNEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "assent/types.h"

struct gnutls_session_int;
struct tls_channel;
struct tls_identity;

/* Who is at our end.  Nodes show each other the certificates of servers, both ways, so that a
 * client's certificate of the same authority makes nobody a node. */
enum tls_part {
    TLS_NODE_CALLS,   /* another node */
    TLS_NODE_ANSWERS, /* another node, which must show a certificate */
    TLS_CLIENT,       /* the native protocol */
    TLS_DOOR,         /* the native protocol; its clients show a certificate if the identity asks */
    TLS_GRPC,         /* HTTP/2; likewise */
    TLS_PARTS
};

/* The most plain text that one tls_channel_read() gives beyond what came last: a record that
 * was not complete before. */
#define TLS_RECORD_BYTES_MAX 16384

/* Does this first byte of a connection begin a TLS handshake?  No frame of ours begins so. */
bool tls_channel_begins(uint8_t first);

/* `identity` is referenced until the end.  `name`, a host name or address without brackets, is
 * what the certificate of the other side must hold; copied, NULL: any.  The calling side has
 * output at once.  NULL: out of memory. */
struct tls_channel *tls_channel_new(struct tls_identity *identity, enum tls_part part, const char *name);
/* NULL: nothing happens. */
void tls_channel_free(struct tls_channel *channel);

/* What came from the socket; borrowed until tls_channel_read() returns 0 or less. */
void tls_channel_input(struct tls_channel *channel, const void *bytes, size_t size);
/* Bytes of plain text; 0: no more until more comes; -1: the connection is of no use any more, see
 * tls_channel_error().  Either may leave output, also -1: it tells the other side why. */
ssize_t tls_channel_read(struct tls_channel *channel, void *out, size_t size);
/* A sentence on why it ended. */
const char *tls_channel_error(const struct tls_channel *channel);
/* Did it end because the other side said that it has no more to say? */
bool tls_channel_over(const struct tls_channel *channel);

/* Is the handshake complete?  Before that nothing may be written. */
bool tls_channel_ready(const struct tls_channel *channel);
/* Turn the pieces into output; they are copied.  False: as -1 above. */
bool tls_channel_write(struct tls_channel *channel, const struct iovec *pieces, size_t n);

/* What is to be sent next, or nothing.  It stays where it is until tls_channel_sent(),
 * whatever is written meanwhile. */
struct assent_bytes tls_channel_output(struct tls_channel *channel);
void tls_channel_sent(struct tls_channel *channel);

/* Does the certificate of the other side hold this host name or address?  True also if it has
 * shown none because nobody asked. */
bool tls_channel_names(const struct tls_channel *channel, const char *host);
/* The certificate of the other side in DER; empty: it has shown none.  Borrowed. */
struct assent_bytes tls_channel_certificate(const struct tls_channel *channel);
/* For tls_identity_verify(); borrowed. */
struct gnutls_session_int *tls_channel_session(const struct tls_channel *channel);

#endif /* TLS_CHANNEL_H */
