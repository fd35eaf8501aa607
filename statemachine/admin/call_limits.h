/* What call limits and pauses share.  Private to statemachine/. */
#ifndef STATEMACHINE_CALL_LIMITS_H
#define STATEMACHINE_CALL_LIMITS_H

#include "statemachine/shared/apply_admin.h"

/* Check the command's first field, a URL prefix, and copy it with its scheme and host in lower case. */
int call_limit_parse_prefix(struct apply *a, char text[CALL_LIMIT_PREFIX_BYTES_MAX + 1]);

#endif /* STATEMACHINE_CALL_LIMITS_H */
