/* What the operations of a run share.  Private to this folder. */
#ifndef STATEMACHINE_PROCESS_ADVANCE_H
#define STATEMACHINE_PROCESS_ADVANCE_H

#include "statemachine/transactions/process/rows.h"

/* The members of an object of the command, read like the arguments of a command. */
static inline struct command process_get_object(const struct apply *a, uint32_t field)
{
    return (struct command){.args = codec_at(codec_at(a->command->args, field), 0)};
}

static inline struct assent_bytes process_get_message(const struct command *object, uint32_t field)
{
    return text_cut(arg_bytes(object, field), PROCESS_MESSAGE_BYTES_MAX);
}

/* ---- advance.c ---- */

/* The caller writes `more` further pairs. */
int process_write_response(struct apply *a, const struct process *p, uint32_t more);
int process_refuse_position(struct apply *a, const struct process *p);
/* The response has the entry of the open position if that gets its outcome at once.  Saves. */
int process_proceed_and_respond(struct apply *a, struct process *p);
[[nodiscard]] int process_check_no_wait(struct apply *a, const struct process *p);
/* May a call or a commit take the open position? */
[[nodiscard]] int process_check_position(struct apply *a, const struct process *p);

/* ---- commit.c ---- */

[[nodiscard]] int process_commit(struct apply *a, struct process *p);
[[nodiscard]] int process_restart(struct apply *a, struct process *p);

/* ---- attempts.c ---- */

/* These two are false if the run must not go on, because the process is not where the run believes it is. */
bool process_take_committed(struct apply *a, struct process *p, enum process_mover mover);
bool process_take_failed(struct apply *a, struct process *p);
[[nodiscard]] int process_begin_call(struct apply *a, struct process *p);
[[nodiscard]] int process_begin_step(struct apply *a, struct process *p);
/* Changed code has another operation in the place of an idle call of one step.  Cancel that, and refuse. */
[[nodiscard]] int process_replace_step_call(struct apply *a, struct process *p);

#endif /* STATEMACHINE_PROCESS_ADVANCE_H */
