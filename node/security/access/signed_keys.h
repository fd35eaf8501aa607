/* The keys that JSON Web Tokens are checked by.  Private to signed.c and signed_keys.c. */
#ifndef NODE_SIGNED_KEYS_H
#define NODE_SIGNED_KEYS_H

#include <jwt.h>

#include "node/security/access/signed.h"

#define SIGNED_KEYS_MAX 64

struct signed_key {
    jwt_alg_t alg;        /* HS256, RS256 or ES256: the only one it is for */
    char *id;             /* "kid"; NULL: it has none, and fits every token of its algorithm */
    unsigned char *bytes; /* the secret, or the public key as PEM */
    int size;
};

struct signed_keys {
    uint32_t n;
    struct signed_key key[SIGNED_KEYS_MAX];
};

/* Bytes of a base64url text without padding; free() them.  NULL: it is none. */
unsigned char *signed_unbase64(const char *text, size_t size, size_t *out_size);

#endif /* NODE_SIGNED_KEYS_H */
