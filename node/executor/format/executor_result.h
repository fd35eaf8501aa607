/* Step results at the executor: taking one from a response, and passing stored ones to a call
 * (docs/modes/participants.md#results). */
#ifndef NODE_EXECUTOR_RESULT_H
#define NODE_EXECUTOR_RESULT_H

#include "node/executor/format/executor_form.h"

/* The field of a gRPC request that carries results: the largest number with a tag of two bytes. */
#define RESULTS_GRPC_FIELD 2047u

/* During the callback of a successful call: write its response as a step result into the empty `out`. */
enum sm_result_kind call_read_result(const struct caller_call *http, bool grpc, bool jsonrpc,
                                     struct text *out);

/* Replace the payload of `work` with one that carries its results; `f` owns the new one.  False: a result
 * cannot be decrypted, and `f->why` says why. */
bool call_form_pass_results(struct call_form *f, const struct call_form_options *options,
                            struct sm_work *work);

#endif /* NODE_EXECUTOR_RESULT_H */
