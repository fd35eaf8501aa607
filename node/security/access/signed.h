/* Tokens that somebody else has signed (JSON Web Tokens, RFC 7519), checked by keys from files.
 *
 * A key says which algorithm it is for, never the token: one that names another algorithm than the
 * key's finds no key, and "none" finds none either.  A token must say when it expires. */
#ifndef NODE_SIGNED_H
#define NODE_SIGNED_H

#include "node/config/config.h"
#include "node/security/access/principal.h"

/* Tokens above this are refused unread. */
#define SIGNED_BYTES_MAX 8192

struct signed_keys;

/* Read --jwt-key-file and --jwt-secret-file.  NULL with an empty `err`: there are none.  NULL with a
 * sentence: it says which file cannot be used, and why. */
struct signed_keys *signed_keys_open(const struct config *config, char *err, size_t err_size);
/* Read the files again.  A deleted file loses its keys; one that cannot be used keeps them.  In both
 * cases the result is false and `err` names the first such file. */
bool signed_keys_reload(struct signed_keys **keys, const struct config *config, char *err, size_t err_size);
void signed_keys_close(struct signed_keys *keys);
/* Is the key that a principal's `source_hash` names among them? */
bool signed_keys_contain(const struct signed_keys *keys, const uint8_t hash[PRINCIPAL_PROOF_BYTES]);

/* Has it the form of one? */
bool signed_is(struct assent_bytes token);

/* Fill `out` when a key has signed the token and it is valid at `now_s` (seconds since 1970);
 * otherwise only its refusal. */
void signed_login(const struct signed_keys *keys, const struct config *config, struct assent_bytes token,
                  int64_t now_s, struct principal *out);

#endif /* NODE_SIGNED_H */
