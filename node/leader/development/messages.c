/* The messages that a development node has sent since its start or its last reset. */
#include "node/leader/development/private.h"

#include <nettle/base64.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/executor/format/executor_form.h"

static constexpr size_t LIST_BYTES_MAX = 16 * 1024 * 1024;

static void write_base64(struct codec_writer *w, const char *name, struct assent_bytes bytes)
{
    const size_t size = BASE64_ENCODE_RAW_LENGTH(bytes.size);
    char *encoded = malloc(size + 1);
    if (encoded == nullptr)
        abort();
    base64_encode_raw(encoded, bytes.size, bytes.base);
    codec_pair_text(w, name, (struct assent_bytes){(const uint8_t *)encoded, size});
    free(encoded);
}

static bool is_binary(struct assent_bytes bytes)
{
    return bytes.size > 0 && !text_is_utf8(bytes);
}

static void write_text(struct codec_writer *w, struct assent_bytes text)
{
    if (text.base == nullptr || is_binary(text))
        codec_nil(w);
    else
        codec_text(w, text);
}

static bool is_own_header(const struct caller_header *header)
{
    return bytes_have_prefix(header->name, bytes_of("Assent-"));
}

static void write_headers(struct codec_writer *w, const struct call_form *form)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < form->request.n_headers; i++)
        n += !is_own_header(&form->headers[i]);
    codec_map(w, n);
    for (uint32_t i = 0; i < form->request.n_headers; i++) {
        if (is_own_header(&form->headers[i]))
            continue;
        codec_text(w, form->headers[i].name);
        write_text(w, form->headers[i].value);
    }
}

static void write_message(struct codec_writer *w, const struct sm_work *work, const struct call_form *form)
{
    const struct assent_bytes payload =
        work->content.tombstone ? (struct assent_bytes){} : form->request.body;
    codec_map(w, 5u + is_binary(form->key) + is_binary(payload));
    codec_pair_text(w, "xid", sm_work_xid(work, nullptr));
    codec_pair_text(w, "url", work->url);
    codec_cstr(w, "key");
    write_text(w, form->key);
    codec_cstr(w, "payload");
    if (payload.size > 0 && !is_binary(payload) && json_valid(payload))
        codec_json(w, payload);
    else
        write_text(w, payload);
    codec_cstr(w, "headers");
    write_headers(w, form);
    if (is_binary(form->key))
        write_base64(w, "keyBase64", form->key);
    if (is_binary(payload))
        write_base64(w, "payloadBase64", payload);
}

void development_record_message(struct development *dev, const struct sm_work *work)
{
    struct messages *messages = &dev->messages;
    struct sm_work native = *work;
    struct call_form form;
    const char *why;
    messages->has_overflowed |= codec_written(&messages->rows).size > LIST_BYTES_MAX;
    if (messages->has_overflowed)
        return;
    native.style = SM_STYLE_NATIVE;
    native.protocol = SM_PROTOCOL_HTTP;
    if (call_form_open(&form, &(struct call_form_options){}, &native, &why) == ASSENT_OK) {
        write_message(&messages->rows, work, &form);
        messages->n++;
    }
    call_form_close(&form);
}

void messages_clear(struct messages *messages)
{
    codec_writer_reset(&messages->rows);
    messages->n = 0;
    messages->has_overflowed = false;
}

int messages_write(const struct messages *messages, struct codec_writer *out, char *why, size_t why_size)
{
    if (messages->has_overflowed) {
        (void)snprintf(why, why_size, "more than 16 MiB of messages were sent since the last reset");
        return ASSENT_LIMIT;
    }
    codec_cstr(out, "messages");
    codec_list(out, messages->n);
    if (messages->n > 0)
        codec_raw(out, codec_written(&messages->rows));
    return ASSENT_OK;
}
