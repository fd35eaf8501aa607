#include "node/leader/admission.h"

#include "node/leader/checks/throttle.h"
#include "node/leader/orphans.h"
#include "node/replica/context.h"
#include "node/replica/room.h"
#include "statemachine/move.h"

int admission_check(struct node *node, struct assent_bytes command, const char **why)
{
    int status = throttle_check(node, command, why);
    if (status == ASSENT_OK)
        status = room_check(node, command, why);
    if (status == ASSENT_OK)
        status = sm_check_import(command, why);
    return status == ASSENT_OK ? orphans_check_command(node->orphans, command, why) : status;
}
