/* The leader checks businessData against the parameters of its business type; codec/parameters.h says why. */
#ifndef NODE_BUSINESS_CHECK_H
#define NODE_BUSINESS_CHECK_H

#include <stddef.h>

#include "node/leader/checks/proposal.h"

/* Does `data` match the declared `parameters`?  False: `why` names the member and the rule, never a value.
 * `secret`: nor the name of a member that is not declared. */
bool business_check_data(const struct codec_node *parameters, struct assent_bytes data, bool secret,
                         char *why, size_t why_size);

/* Add the verdict to a BUSINESS_EXECUTE whose type declares parameters.  BUSY: this node lacks the key of the
 * data.  If an entry before the command has changed the type, its data is checked again. */
int business_check_run(struct proposal *p);
bool business_check_end(struct proposal *p, int status, struct assent_bytes result);

#endif /* NODE_BUSINESS_CHECK_H */
