/* The keys that JSON Web Tokens are checked by.  Private to signed.c and signed_keys.c. */
#ifndef NODE_SIGNED_KEYS_H
#define NODE_SIGNED_KEYS_H

#include "node/security/access/signed.h"

#define SIGNED_KEYS_MAX 64

enum signed_algorithm { SIGNED_HS256, SIGNED_RS256, SIGNED_ES256 };

struct signed_key {
    enum signed_algorithm alg; /* the only one it is for */
    char *id;                  /* "kid"; NULL: it has none, and fits every token of its algorithm */
    unsigned char *bytes;      /* the secret, or the public key as DER */
    size_t size;
    uint8_t hash[PRINCIPAL_PROOF_BYTES]; /* of `bytes` */
    uint32_t file;                       /* key files are counted first, then secret files */
};

struct signed_keys {
    uint32_t n;
    struct signed_key key[SIGNED_KEYS_MAX];
};

/* Bytes of a base64url text without padding; free() them.  NULL: it is none. */
unsigned char *signed_unbase64(const char *text, size_t size, size_t *out_size);

#endif /* NODE_SIGNED_KEYS_H */
