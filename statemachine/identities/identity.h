/* Who may log in, and what they may do then.  They are the whole cluster's.  Private
 * to statemachine/.
 *
 * IDENTITIES, every key begins with its kind
 *   NAME     name     -> grants, hashes of tokens, subject of a certificate
 *   TOKEN    SHA-256  -> name: no two identities share a token,
 *   SUBJECT  subject  -> name: nor a certificate
 *
 * Tokens themselves never come here.  They are long random texts, so nobody finds one by its hash. */
#ifndef STATEMACHINE_IDENTITY_H
#define STATEMACHINE_IDENTITY_H

#include "statemachine/shared/apply.h"

enum identity_key { IDENTITY_KEY_NAME = 1, IDENTITY_KEY_TOKEN = 2, IDENTITY_KEY_SUBJECT = 3 };

/* A row; `changed_us`: when it was last put.  All borrowed from `value`. */
struct sm_identity identity_decode(struct assent_bytes value, int64_t *changed_us);
/* Move to the first identity after `after`.  False: there is none. */
bool identity_seek(struct store_cursor *c, struct assent_bytes after, struct assent_bytes *value);
bool identity_step(struct store_cursor *c, struct assent_bytes *value);
/* First digits of a token's hash, by which people name it. */
#define IDENTITY_TOKEN_DIGITS 12
void identity_token_name(const uint8_t *hash, char out[IDENTITY_TOKEN_DIGITS + 1]);

#endif /* STATEMACHINE_IDENTITY_H */
