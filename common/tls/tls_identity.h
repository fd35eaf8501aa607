/* What one side of TLS shows and whom it trusts: a certificate, its key and authorities, read
 * from PEM files once.
 *
 * Each connection holds the identity that was the newest when it began, so that exchanging files
 * breaks none.  References are counted without locks: they are taken and given back on one
 * thread, while reading may happen on another. */
#ifndef TLS_IDENTITY_H
#define TLS_IDENTITY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct gnutls_certificate_credentials_st;
struct gnutls_session_int;
struct tls_identity;

/* A file and what errors call it, for example an option.  Path NULL: not given. */
struct tls_file {
    const char *name, *path;
};

struct tls_files {
    struct tls_file cert, key;   /* both or none */
    struct tls_file authorities; /* who signs the certificates of others */
    bool system;                 /* without `authorities`, trust those of the system */
    const char *priority;        /* a priority string of GnuTLS; NULL: its default */
};

/* Read the files; the caller holds the one reference.  NULL: `err` says which file cannot be
 * used, and why. */
struct tls_identity *tls_identity_read(const struct tls_files *files, char *err, size_t err_size);
struct tls_identity *tls_identity_ref(struct tls_identity *identity);
/* The last one frees.  NULL: nothing happens. */
void tls_identity_unref(struct tls_identity *identity);

/* Were authorities given?  Then a door asks its clients for certificates. */
bool tls_identity_asks(const struct tls_identity *identity);
/* When the first certificate of the chain expires, in seconds since 1970; 0: there is none.  The chain
 * is the certificate's file, continued by its issuers among the authorities. */
int64_t tls_identity_expires_s(const struct tls_identity *identity);
/* The subject of that certificate; borrowed. */
const char *tls_identity_expiring(const struct tls_identity *identity);
/* The priority string for a session: TLS 1.3 only, or also 1.2 unless that is excluded.  Borrowed. */
const char *tls_identity_priority(const struct tls_identity *identity, bool also_tls12);

/* Were both read from the same text of authorities? */
bool tls_identity_same_authorities(const struct tls_identity *a, const struct tls_identity *b);
enum tls_trust { TLS_NO_CERTIFICATE, TLS_TRUSTED, TLS_UNTRUSTED };
/* Do these authorities sign the certificate of the other side of a session that began with another
 * identity?  Dates are ignored: they count at the handshake. */
enum tls_trust tls_identity_verify(const struct tls_identity *identity, struct gnutls_session_int *session);
/* Why the handshake refused the other side's certificate, with its subject and issuer. */
void tls_identity_explain(struct gnutls_session_int *session, unsigned int status, char *out, size_t size);

/* For sessions that somebody else makes; borrowed. */
struct gnutls_certificate_credentials_st *tls_identity_credentials(const struct tls_identity *identity);

#endif /* TLS_IDENTITY_H */
