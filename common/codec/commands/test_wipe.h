/* The fields of COMMAND_TEST_WIPE. */
#ifndef COMMON_CODEC_COMMANDS_TEST_WIPE_H
#define COMMON_CODEC_COMMANDS_TEST_WIPE_H

enum {
    TEST_WIPE_DEVELOPMENT /* it is the reset of a development node: statemachine/development.h */
};

#endif /* COMMON_CODEC_COMMANDS_TEST_WIPE_H */
