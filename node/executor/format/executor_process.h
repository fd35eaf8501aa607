/* The bodies that the executor exchanges with a process's service. */
#ifndef NODE_EXECUTOR_PROCESS_H
#define NODE_EXECUTOR_PROCESS_H

#include "node/executor/format/executor_form.h"

/* Replace the payload of a run or undo by its JSON, with all values decrypted.  False: a sentence in the
 * form's `why`. */
[[nodiscard]] bool call_form_write_process(struct call_form *f, const struct call_form_options *options,
                                           struct sm_work *work);
/* Borrow the result from the response to the query of a call.  False: it has none that can be stored. */
[[nodiscard]] bool call_find_process_result(struct assent_bytes body, struct assent_bytes *value);

#endif /* NODE_EXECUTOR_PROCESS_H */
