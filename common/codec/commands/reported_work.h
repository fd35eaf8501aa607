/* The last field of a call's report: what a compensation has said in its header Assent-Work. */
#ifndef COMMON_CODEC_COMMANDS_REPORTED_WORK_H
#define COMMON_CODEC_COMMANDS_REPORTED_WORK_H

#include "common/codec/commands/transactions.h"

enum { BRANCH_REPORT_WORK = BRANCH_REPORT_RESULT + 1 };

/* Numbers are stored and never reused. */
enum reported_work { REPORTED_WORK_UNKNOWN = 0, REPORTED_WORK_UNDONE = 1, REPORTED_WORK_NONE = 2 };

#endif /* COMMON_CODEC_COMMANDS_REPORTED_WORK_H */
