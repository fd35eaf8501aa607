/* The delivery of a message to a registered broker: the same slots, time limits, circuit breakers and reports
 * as over HTTP, and the same headers. */
#include <nettle/sha2.h>
#include <stdio.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "node/executor/brokers/brokers.h"
#include "node/executor/executor_private.h"

#define UUID_BYTES 16
#define ID_SIZE    (2 * UUID_BYTES + 4 + 1)

/* A UUID of version 8 (RFC 9562) that is the same on every node and in every attempt.  Consumers store it to
 * recognise duplicates, so the derivation must never change. */
static void derive_id(const struct sm_work *work, char out[ID_SIZE])
{
    char incarnation[INCARNATION_DIGITS + 1];
    struct assent_bytes parts[4];
    struct sha256_ctx hash;
    uint8_t uuid[SHA256_DIGEST_SIZE];
    parts[1] = sm_work_xid(work, &parts[0]);
    parts[2] = bytes_of(incarnation_write(incarnation, work->incarnation));
    parts[3] = work->branch;
    sha256_init(&hash);
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        if (parts[i].size > 0)
            sha256_update(&hash, parts[i].size, parts[i].base);
        sha256_update(&hash, 1, (const uint8_t *)"");
    }
    sha256_digest(&hash, sizeof(uuid), uuid);
    uuid[6] = (uuid[6] & 0x0f) | 0x80;
    uuid[8] = (uuid[8] & 0x3f) | 0x80;
    for (size_t i = 0; i < UUID_BYTES; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10)
            *out++ = '-';
        *out++ = "0123456789abcdef"[uuid[i] >> 4];
        *out++ = "0123456789abcdef"[uuid[i] & 15];
    }
    *out = 0;
}

/* Add a header unless the sender has given one of exactly that name.  Returns the value that is sent. */
static struct assent_bytes offer_header(struct call_form *form, const char *name, struct assent_bytes value)
{
    for (uint32_t i = 0; i < form->request.n_headers; i++)
        if (bytes_equal(form->headers[i].name, bytes_of(name)))
            return form->headers[i].value;
    assert(form->request.n_headers < CALLER_HEADERS_MAX);
    form->headers[form->request.n_headers++] = (struct caller_header){bytes_of(name), value};
    return value;
}

static void on_published(void *data, const struct broker_response *response)
{
    struct call *c = data;
    const bool acknowledged = response->outcome == BROKER_ACKNOWLEDGED;
    c->broker = NULL;
    host_judge(c->ex, c,
               response->outcome == BROKER_UNREACHABLE ? HOST_IS_GONE
               : response->outcome == BROKER_TIMED_OUT ? HOST_IS_SILENT
                                                       : HOST_ANSWERS);
    if (acknowledged && c->keeps_result)
        c->result_kind = SM_RESULT_EMPTY;
    call_answered(c, acknowledged ? SM_OUTCOME_SUCCESS : SM_OUTCOME_ERROR, response->text);
}

const char *broker_call(struct call *c, const struct sm_work *work, uint32_t timeout_ms, char *why,
                        size_t why_size)
{
    const struct executor_config *config = &c->ex->config;
    struct broker_message message = {.key = work->ordering_key, .body = work->payload};
    struct sm_resource resource;
    if (config->publish == NULL || !broker_url_parse(work->url, &message.url))
        return "this process cannot publish there";
    if (!sm_resource(config->sm, message.url.resource, &resource) ||
        !bytes_equal(resource.kind, message.url.kind)) {
        snprintf(why, why_size, "there is no %.*s resource %.*s", (int)message.url.kind.size,
                 (const char *)message.url.kind.base, (int)message.url.resource.size,
                 (const char *)message.url.resource.base);
        return why;
    }
    struct sm_work native = *work;
    struct call_form form;
    char id[ID_SIZE];
    const char *cause = "";
    native.style = SM_STYLE_NATIVE;
    native.protocol = SM_PROTOCOL_HTTP;
    c->keeps_result = work->keep_result;
    if (call_form_open(&form, &(struct call_form_options){.seal = config->seal}, &native, &cause) ==
        ASSENT_OK) {
        derive_id(work, id);
        message.id = offer_header(&form, "id", bytes_of(id));
        if (message.key.size > 0 && bytes_equal(resource.kind, bytes_of(BROKER_KIND_RABBITMQ)))
            (void)offer_header(&form, "key", message.key);
        message.headers = form.headers;
        message.n_headers = form.request.n_headers;
        c->broker =
            config->publish(config->brokers, &resource, &message, timeout_ms, on_published, c, &cause);
    }
    if (c->broker == NULL)
        snprintf(why, why_size, "%s", cause);
    call_form_close(&form);
    return c->broker == NULL ? why : NULL;
}
