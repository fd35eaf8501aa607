/* Compares distinguished names (RFC 4514) however a tool prints them.
 *
 * OpenSSL, GnuTLS and Java differ in the names of attributes (emailAddress, EMAIL, an OID), in
 * escapes (\E4\B8\AD for a non-ASCII letter) and in blanks.  The order of the parts and the letter
 * case of values remain significant. */
#ifndef NODE_SUBJECT_H
#define NODE_SUBJECT_H

#include "node/security/access/principal.h"

/* Computes a hash that is equal for all spellings of one name.  False: it is no distinguished name. */
bool subject_hash(struct assent_bytes text, uint8_t out[PRINCIPAL_PROOF_BYTES]);

#endif /* NODE_SUBJECT_H */
