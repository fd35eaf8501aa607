/* The delivery of a message or a saga's step to a registered broker: the same slots, time limits,
 * circuit breakers and reports as over HTTP, and the same headers. */
#include <nettle/base16.h>
#include <nettle/sha2.h>
#include <stdio.h>

#include "assent/error.h"
#include "common/call/url.h"
#include "common/codec/bytes.h"
#include "node/executor/brokers/brokers.h"
#include "node/executor/executor_private.h"

#define UUID_BYTES 16

static void hash_sized(struct sha256_ctx *hash, struct assent_bytes part)
{
    const uint8_t size[] = {(uint8_t)(part.size >> 24), (uint8_t)(part.size >> 16), (uint8_t)(part.size >> 8),
                            (uint8_t)part.size};
    sha256_update(hash, sizeof(size), size);
    if (part.size > 0)
        sha256_update(hash, part.size, part.base);
}

/* Version 8 (RFC 9562).  Consumers store these ids to find duplicates, so no derivation may change. */
static void write_uuid(struct sha256_ctx *hash, char out[BROKER_ID_SIZE])
{
    uint8_t uuid[UUID_BYTES];
    sha256_digest(hash, sizeof(uuid), uuid);
    uuid[6] = (uuid[6] & 0x0f) | 0x80;
    uuid[8] = (uuid[8] & 0x3f) | 0x80;
    for (size_t i = 0; i < UUID_BYTES; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10)
            *out++ = '-';
        base16_encode_single(out, uuid[i]);
        out += 2;
    }
    *out = 0;
}

/* The same on every node and in every attempt. */
static void derive_step_id(const struct sm_work *work, char out[BROKER_ID_SIZE])
{
    char incarnation[INCARNATION_DIGITS + 1];
    struct assent_bytes parts[4];
    struct sha256_ctx hash;
    parts[1] = sm_work_xid(work, &parts[0]);
    parts[2] = bytes_of(incarnation_write(incarnation, work->incarnation));
    parts[3] = work->branch;
    sha256_init(&hash);
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        if (parts[i].size > 0)
            sha256_update(&hash, parts[i].size, parts[i].base);
        sha256_update(&hash, 1, (const uint8_t *)"");
    }
    if (call_is_broker_step(work)) { /* its compensation, and a retry after a refusal, are other messages */
        const uint64_t token = htobe64(work->token);
        hash_sized(&hash, bytes_of(sm_op_name(work->op)));
        sha256_update(&hash, sizeof(token), (const uint8_t *)&token);
    }
    write_uuid(&hash, out);
}

/* Add the hash of a header to `sum`, so that the order of the headers does not matter. */
static void add_header_hash(uint8_t sum[SHA256_DIGEST_SIZE], const struct caller_header *header)
{
    struct sha256_ctx hash;
    uint8_t digest[SHA256_DIGEST_SIZE];
    sha256_init(&hash);
    hash_sized(&hash, header->name);
    hash_sized(&hash, header->value);
    sha256_digest(&hash, sizeof(digest), digest);
    for (size_t i = 0; i < sizeof(digest); i++)
        sum[i] ^= digest[i];
}

/* For a message whose sender has set the header `id`.  That may name the event, or merely its subject, so two
 * messages count as one event only if all that their senders gave is equal. */
static void derive_event_id(const struct sm_work *work, const struct call_form *form,
                            char out[BROKER_ID_SIZE])
{
    uint8_t headers[SHA256_DIGEST_SIZE] = {0};
    struct assent_bytes ns;
    struct sha256_ctx hash;
    for (uint32_t i = 0; i < form->request.n_headers; i++) {
        const struct assent_bytes name = form->headers[i].name;
        if (!bytes_have_prefix(name, bytes_of("Assent-")) && !header_is(name, "traceparent") &&
            !header_is(name, "tracestate"))
            add_header_hash(headers, &form->headers[i]);
    }
    (void)sm_work_xid(work, &ns);
    sha256_init(&hash);
    hash_sized(&hash, ns);
    hash_sized(&hash, work->url);
    hash_sized(&hash, form->key);
    hash_sized(&hash, form->request.body);
    hash_sized(&hash, bytes_of(work->content.tombstone ? "tombstone" : ""));
    sha256_update(&hash, sizeof(headers), headers);
    write_uuid(&hash, out);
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

/* The column `xid` of the branch's guard row. */
static struct assent_bytes write_guard_key(const struct sm_work *work, char key[INCARNATION_KEY_BYTES])
{
    char scope[INCARNATION_SCOPE_BYTES];
    struct assent_bytes ns;
    const struct assent_bytes xid = sm_work_xid(work, &ns);
    incarnation_write_scope(scope, work->incarnation, ns, xid);
    incarnation_write_key(key, xid, scope);
    return bytes_of(key);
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
    const enum sm_outcome confirmed = c->awaits_consumer ? SM_OUTCOME_ONGOING : SM_OUTCOME_SUCCESS;
    call_answered(c, acknowledged ? confirmed : SM_OUTCOME_ERROR, response->text);
}

const char *broker_call(struct call *c, const struct sm_work *work, uint32_t timeout_ms, char *why,
                        size_t why_size)
{
    const struct executor_config *config = &c->ex->config;
    struct broker_message message = {.tombstone = work->content.tombstone,
                                     .is_retry = work->attempt > 0,
                                     .is_step = call_is_broker_step(work)};
    struct sm_resource resource;
    if (config->publish == NULL || !broker_url_parse(work->url, &message.url))
        return "this process cannot publish there";
    c->awaits_consumer = message.is_step;
    c->keeps_result = work->keep_result && !message.is_step;
    const bool is_registered = sm_resource(config->sm, message.url.resource, &resource);
    if (!is_registered && config->sending != NULL) {
        on_published(c, &(struct broker_response){.outcome = BROKER_ACKNOWLEDGED, .text = ""});
        return NULL;
    }
    if (!is_registered || !bytes_equal(resource.kind, message.url.kind)) {
        snprintf(why, why_size, "there is no %.*s resource %.*s", (int)message.url.kind.size,
                 (const char *)message.url.kind.base, (int)message.url.resource.size,
                 (const char *)message.url.resource.base);
        return why;
    }
    struct sm_work native = *work;
    struct call_form form;
    char event_id[BROKER_ID_SIZE], guard_key[INCARNATION_KEY_BYTES];
    const char *cause = "";
    native.style = SM_STYLE_NATIVE;
    native.protocol = SM_PROTOCOL_HTTP;
    const struct call_form_options options = message.is_step
                                                 ? call_make_form_options(c->ex, work)
                                                 : (struct call_form_options){.seal = config->seal};
    if (call_form_open(&form, &options, &native, &cause) == ASSENT_OK) {
        const struct assent_bytes step_id = {(const uint8_t *)message.step_id, BROKER_ID_SIZE - 1};
        derive_step_id(work, message.step_id);
        message.id = offer_header(&form, "id", step_id);
        const bool names_event = message.id.base != step_id.base && !message.is_step;
        if (names_event)
            derive_event_id(work, &form, event_id);
        (void)offer_header(&form, "Assent-Message-Id", names_event ? bytes_of(event_id) : step_id);
        if (message.is_step)
            (void)offer_header(&form, "Assent-Guard-Key", write_guard_key(work, guard_key));
        message.key = form.key.base == NULL && message.is_step ? sm_work_xid(work, NULL) : form.key;
        message.has_key = message.key.base != NULL;
        message.body = form.request.body;
        if (message.has_key && bytes_equal(resource.kind, bytes_of(BROKER_KIND_RABBITMQ)))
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
