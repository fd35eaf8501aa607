/* Estimates how much a command expands when it is applied; see expansion.h. */
#include "statemachine/expansion.h"

#include "common/codec/bytes.h"
#include "common/codec/commands/all.h"
#include "statemachine/repeat.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/transactions/delivery/topic.h"

/* Writing a small branch takes about as long as copying so many bytes. */
#define BRANCH_WEIGHT_BYTES 1024
/* The sum need not be exact beyond this. */
#define ESTIMATE_BYTES_MAX (UINT64_C(16) << 20)

static uint64_t measure_step(const struct codec_node *step)
{
    const struct codec_node *headers = codec_at(step, SAGA_STEP_HEADERS);
    uint64_t bytes = BRANCH_WEIGHT_BYTES + codec_as_bytes(codec_at(step, SAGA_STEP_PAYLOAD)).size +
                     codec_as_bytes(codec_at(step, SAGA_STEP_PAYLOAD_BASE64)).size +
                     codec_as_bytes(codec_at(step, SAGA_STEP_KEY_BASE64)).size;
    for (uint32_t i = 0; i < codec_size(headers); i++)
        bytes +=
            codec_as_bytes(codec_key_at(headers, i)).size + codec_as_bytes(codec_value_at(headers, i)).size;
    return bytes;
}

static uint64_t estimate_copies(struct sm *sm, struct assent_bytes bytes)
{
    const uint32_t type = command_type(bytes);
    struct command command;
    struct apply a;
    char why[128];
    if ((type != COMMAND_MESSAGE_PREPARE && type != COMMAND_MESSAGE_SUBMIT) ||
        !bytes_contain(bytes, TOPIC_SCHEME) ||
        command_decode_committed(&sm->query_arena, bytes, &command, why, sizeof why) != ASSENT_OK)
        return 0;
    sm_begin_query(sm, &a);
    const struct codec_node *steps = codec_at(command.args, MESSAGE_STEPS);
    uint64_t total = 0;
    for (uint32_t i = 0; i < codec_size(steps) && total < ESTIMATE_BYTES_MAX; i++) {
        const struct codec_node *step = codec_at(steps, i);
        struct assent_bytes name;
        struct topic topic;
        if (topic_url(codec_as_bytes(codec_at(step, SAGA_STEP_ACTION_URL)), &name) &&
            topic_load(&a, command.session.ns, name, &topic)) {
            total += topic.n * measure_step(step);
            topic_close(&topic);
        }
    }
    return total;
}

uint64_t sm_estimate_expansion(struct sm *sm, struct assent_bytes command)
{
    if (command_type(command) != COMMAND_BUSINESS_EXECUTE)
        return estimate_copies(sm, command);
    struct codec_writer w;
    codec_writer_init(&w);
    sm_expand_execution(sm, command, &w);
    const struct assent_bytes expansion = codec_written(&w);
    const uint64_t total = expansion.size > 0 ? expansion.size + estimate_copies(sm, expansion) : 0;
    codec_writer_close(&w);
    return total;
}
