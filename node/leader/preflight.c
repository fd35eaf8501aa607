/* Describes this node's keys by their fingerprints. */
#include "node/leader/preflight.h"

#include <assert.h>
#include <stdio.h>

#include "common/call/signature.h"
#include "common/codec/bytes.h"
#include "node/executor/executor.h"
#include "node/replica/context.h"
#include "node/seal/seal.h"

static void describe_encryption(const struct seal *seal, struct codec_writer *w)
{
    static const uint8_t place[SEAL_PLACE_BYTES];
    uint32_t keys[SEAL_KEYS_MAX], n = 0, key = 0;
    if (seal != NULL)
        (void)seal_keys(seal, &key);
    for (; key != 0 && n < SEAL_KEYS_MAX; key = seal_key_before(seal, key))
        keys[n++] = key;
    codec_map(w, n);
    for (uint32_t i = 0; i < n; i++) {
        char number[16], text[128];
        assert(seal_room(0) <= sizeof text);
        struct assent_bytes sealed = {(const uint8_t *)text, 0};
        sealed.size =
            seal_text(seal, (struct seal_form){.key = keys[i]}, bytes_of(""), place, bytes_of(""), text);
        for (int part = 0; part < 3; part++) /* with its mark it would count as an encrypted value */
            (void)bytes_take_to(&sealed, ':');
        (void)snprintf(number, sizeof number, "%u", keys[i]);
        codec_pair_text(w, number, sealed);
    }
}

static void describe_signing(const struct signature_keys *keys, struct codec_writer *w)
{
    char fingerprint[SIGNATURE_BYTES_MAX];
    uint32_t n = 0;
    while (signature_describe_key(keys, n, fingerprint) != NULL)
        n++;
    codec_map(w, n);
    for (uint32_t i = 0; i < n; i++) {
        const char *prefix = signature_describe_key(keys, i, fingerprint);
        codec_pair_cstr(w, prefix, fingerprint);
    }
}

void preflight_describe(struct node *node, struct codec_writer *w)
{
    struct raftlog_status status;
    raftlog_status(node->log, &status);
    codec_map(w, 4);
    codec_pair_uint(w, "node", node->config->id);
    codec_pair_uint(w, "diskFreeBytes", status.free_bytes);
    codec_cstr(w, "encryption");
    describe_encryption(node->seal, w);
    codec_cstr(w, "signing");
    describe_signing(node->executor != NULL ? executor_get_signing_keys(node->executor) : NULL, w);
}
