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
struct tls_identity;

/* A file and what errors call it, for example an option.  Path NULL: not given. */
struct tls_file {
    const char *name, *path;
};

struct tls_files {
    struct tls_file cert, key;   /* both or none */
    struct tls_file authorities; /* who signs the certificates of others */
    bool system;                 /* without `authorities`, trust those of the system */
};

/* Read the files; the caller holds the one reference.  NULL: `err` says which file cannot be
 * used, and why. */
struct tls_identity *tls_identity_read(const struct tls_files *files, char *err, size_t err_size);
struct tls_identity *tls_identity_ref(struct tls_identity *identity);
/* The last one frees.  NULL: nothing happens. */
void tls_identity_unref(struct tls_identity *identity);

/* Were authorities given?  Then a door asks its clients for certificates. */
bool tls_identity_asks(const struct tls_identity *identity);
/* When the certificate expires, in seconds since 1970; 0: there is none. */
int64_t tls_identity_expires_s(const struct tls_identity *identity);
/* For sessions that somebody else makes; borrowed. */
struct gnutls_certificate_credentials_st *tls_identity_credentials(const struct tls_identity *identity);

#endif /* TLS_IDENTITY_H */
