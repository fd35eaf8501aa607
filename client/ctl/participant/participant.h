/* `participant check`: tests a participant against the rules of the protocol, without a cluster. */
#ifndef CTL_PARTICIPANT_H
#define CTL_PARTICIPANT_H

#include "client/ctl/ctl.h"

/* `argv` begins with what follows the words of the command. */
enum exit_code participant_run_check(const struct ctl *ctl, int argc, char **argv);

#endif /* CTL_PARTICIPANT_H */
