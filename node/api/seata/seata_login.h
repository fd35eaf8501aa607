/* Logins of Seata's clients.  A transaction manager that has an access key and a secret key sends with its
 * registration the access key, and an HMAC over its group, address and time that the secret key has made.
 * The file of --seata-login-file says which token of ours that secret key is: one line for each access key,
 * "ACCESS-KEY TOKEN".  The identity of the token is then who asks. */
#ifndef NODE_SEATA_LOGIN_H
#define NODE_SEATA_LOGIN_H

#include <stddef.h>
#include <stdint.h>

#include "assent/types.h"

struct seata_logins;

/* Read the file; NULL: there is none, and nobody can log in.  ASSENT_INVALID: `err` says what is wrong. */
int seata_logins_open(struct seata_logins **out, const char *path, char *err, size_t err_size);
void seata_logins_close(struct seata_logins *l);

/* The token that has signed the `extra` data of a registration, borrowed; empty: `why` says what is wrong
 * with it, static. */
struct assent_bytes seata_logins_find(const struct seata_logins *l, struct assent_bytes extra, int64_t now_s,
                                      const char **why);
/* The signature in the `extra` data; it differs for each login. */
struct assent_bytes seata_login_get_digest(struct assent_bytes extra);

#endif /* NODE_SEATA_LOGIN_H */
