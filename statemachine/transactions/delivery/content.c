/* Binary values, binary keys and tombstones in the steps of messages. */
#include "statemachine/transactions/delivery/content.h"

#include "statemachine/transactions/kind.h"

static bool has_field(const struct codec_node *step, uint32_t position)
{
    return codec_kind(codec_at(step, position)) != CODEC_NIL;
}

int content_parse_step(struct apply *a, const struct codec_node *step, struct branch_plan *plan)
{
    const struct sm_content content = {
        .key_base64 = codec_as_bytes(codec_at(step, SAGA_STEP_KEY_BASE64)),
        .has_key = has_field(step, SAGA_STEP_KEY_BASE64),
        .base64 = has_field(step, SAGA_STEP_PAYLOAD_BASE64),
        .tombstone = codec_as_bool(codec_at(step, SAGA_STEP_TOMBSTONE)),
    };
    if (has_field(step, SAGA_STEP_PAYLOAD) + content.base64 + content.tombstone > 1)
        return refuse(a, ASSENT_INVALID, "payload, payloadBase64, tombstone: a step has only one of them");
    if ((content.has_key || content.tombstone) && !arg_present(a->command, MESSAGE_ORDERING_KEY))
        return refuse(a, ASSENT_INVALID, "orderingKey: a message with keyBase64 or tombstone needs one");
    plan->content = content;
    plan->payload =
        codec_as_bytes(codec_at(step, content.base64 ? SAGA_STEP_PAYLOAD_BASE64 : SAGA_STEP_PAYLOAD));
    return ASSENT_OK;
}

int content_correct(struct apply *a, const struct txn *t, struct branch_plan *plan)
{
    const bool json = arg_present(a->command, TXN_CORRECT_PAYLOAD);
    const bool base64 = arg_present(a->command, TXN_CORRECT_PAYLOAD_BASE64);
    if (base64 && (json || !txn_get_traits(t)->delivers) && a->level < LEVEL_RELEASE_0_6)
        return refuse(a, ASSENT_INVALID, "payloadBase64: only for a message, and in place of payload");
    if (base64 && (json || (!txn_get_traits(t)->delivers && !txn_get_traits(t)->runs_steps)))
        return refuse(a, ASSENT_INVALID,
                      "payloadBase64: only for a message or a saga, and in place of payload");
    if (json || base64) {
        plan->payload = arg_bytes(a->command, base64 ? TXN_CORRECT_PAYLOAD_BASE64 : TXN_CORRECT_PAYLOAD);
        plan->content.base64 = base64;
        plan->content.tombstone = false;
    }
    return ASSENT_OK;
}

bool content_equal(const struct sm_content *a, const struct sm_content *b)
{
    return a->has_key == b->has_key && a->base64 == b->base64 && a->tombstone == b->tombstone &&
           bytes_equal(a->key_base64, b->key_base64);
}

void content_show(struct codec_writer *out, const struct branch_plan *plan)
{
    const struct sm_content *content = &plan->content;
    txn_pair_body(out, "payload", content->base64 ? (struct assent_bytes){NULL, 0} : plan->payload);
    if (content->base64)
        codec_pair_text(out, "payloadBase64", plan->payload);
    if (content->has_key)
        codec_pair_text(out, "keyBase64", content->key_base64);
    if (content->tombstone)
        codec_pair_bool(out, "tombstone", true);
}

uint32_t content_count_pairs(const struct branch_plan *plan)
{
    return (uint32_t)(plan->content.base64 + plan->content.has_key + plan->content.tombstone);
}
