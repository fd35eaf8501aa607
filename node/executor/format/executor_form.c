/* What a call looks like: its URL, headers and body, from a loaded piece of work.
 *
 * Native style: POST, the operation in Assent-* headers.  DTM's style
 * (docs/modes/participants.md): query
 * parameters, GET without a payload.  DTM's participants get the Assent-* headers too: they pass them
 * by, and a guard may use the token.  A JSON-RPC branch gets one object in either style. */
#include <assert.h>
#include <nettle/base64.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "assent/error.h"
#include "common/call/url.h"
#include "common/codec/broker_url.h"
#include "common/codec/bytes.h"
#include "common/codec/trace.h"
#include "common/percent.h"
#include "node/base/grpc_wire.h"
#include "node/executor/format/executor_process.h"
#include "node/executor/format/executor_result.h"
#include "node/executor/format/jsonrpc.h"
#include "node/seal/seal.h"

static_assert(STORED_XID_BYTES_MAX + ASSENT_NAME_BYTES_MAX <= CALL_IDS_BYTES_MAX, "ids fit the headers");

/* ---- names on the wire ---- */

static const char *trans_type(struct assent_bytes mode)
{
    static const struct {
        const char *mode, *name;
    } rows[] = {
        {"TCC", "tcc"},   {"XA", "xa"},       {"AT", "tcc"},
        {"SAGA", "saga"}, {"MESSAGE", "msg"}, {"WORKFLOW", "workflow"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        if (bytes_equal(mode, bytes_of(rows[i].mode)))
            return rows[i].name;
    assert(false);
    return NULL;
}

static struct assent_bytes op_name(const struct sm_work *work)
{
    bool xa = bytes_equal(work->mode, bytes_of("XA"));
    if (work->style == SM_STYLE_NATIVE)
        return bytes_of(sm_op_name(work->op));
    switch (work->op) {
    case SM_OP_CONFIRM:
        return bytes_of(xa ? "commit" : "confirm");
    case SM_OP_CANCEL:
        return bytes_of(xa ? "rollback" : "cancel");
    case SM_OP_QUERY:
        return bytes_of("msg");
    case SM_OP_CALLBACK:
        return work->callback_name;
    case SM_OP_ACTION:
    case SM_OP_COMPENSATE:
    case SM_OP_TRY:
    case SM_OP_NR:
        break;
    }
    return bytes_of(sm_op_name(work->op));
}

/* ---- headers ---- */

/* The first of a name stays. */
void call_form_header(struct call_form *f, struct assent_bytes name, struct assent_bytes value)
{
    for (uint32_t i = 0; i < f->request.n_headers; i++) {
        const struct assent_bytes *have = &f->headers[i].name;
        if (have->size == name.size &&
            strncasecmp((const char *)have->base, (const char *)name.base, name.size) == 0)
            return;
    }
    if (f->request.n_headers < CALLER_HEADERS_MAX)
        f->headers[f->request.n_headers++] = (struct caller_header){name, value};
}

bool call_is_broker_step(const struct sm_work *work)
{
    return broker_url_is(work->url) && bytes_equal(work->mode, bytes_of("SAGA"));
}

/* The header Assent-Body, which tells a payload from results, and at a broker a step from other messages. */
static const char *describe_body(const struct call_form *f, const struct sm_work *work)
{
    return f->envelope.size > 0 ? "envelope" : work->content.base64 ? "binary" : "payload";
}

static void put_own(struct call_form *f, const struct sm_work *work)
{
    const bool is_delegated = work->op == SM_OP_QUERY && work->signing_key.size > 0;
    struct call_identity identity = {.branch = is_delegated || work->of_process ? work->callback_name : work->branch,
                                     .incarnation = work->incarnation,
                                     .op = sm_op_name(work->op),
                                     .token = work->token,
                                     .attempt = work->attempt};
    identity.xid = sm_work_xid(work, &identity.ns);
    if (!broker_url_is(work->url) || call_is_broker_step(work)) /* other consumers cannot refuse anyway */
        identity.mode = work->mode;
    call_headers_fill(&f->own, &identity);
    for (uint32_t i = 0; i < f->own.count; i++)
        call_form_header(f, bytes_of(f->own.header[i].name), f->own.header[i].value);
    if (broker_url_is(work->url) ? call_is_broker_step(work) : !f->request.grpc && !f->jsonrpc)
        call_form_header(f, bytes_of("Assent-Body"), bytes_of(describe_body(f, work)));
    if (work->prepared_id.size > 0)
        call_form_header(f, bytes_of("Assent-Prepared-Id"), work->prepared_id);
    if (work->action_succeeded)
        call_form_header(f, bytes_of("Assent-Action"), bytes_of("SUCCESS"));
    if (work->only_waited)
        call_form_header(f, bytes_of("Assent-Acknowledged"), bytes_of("true"));
    if (trace_parent_valid(work->traceparent)) { /* the body of the begin may say anything */
        call_form_header(f, bytes_of("traceparent"), work->traceparent);
        if (trace_state_valid(work->tracestate))
            call_form_header(f, bytes_of("tracestate"), work->tracestate);
    }
}

bool call_unseal(const struct seal *seal, struct assent_bytes ns, struct assent_bytes *text, uint8_t *out,
                 char *why, size_t why_size)
{
    size_t size;
    uint32_t key;
    switch (seal_untext(seal, ns, *text, out, &size, &key)) {
    case SEAL_IS_NONE:
        return true;
    case SEAL_OPENED:
        *text = (struct assent_bytes){out, size};
        return true;
    case SEAL_NO_KEY:
        snprintf(why, why_size, "key %u, which it is sealed with, is not on this node (seal-key-file)", key);
        return false;
    case SEAL_BROKEN:
        break;
    }
    snprintf(why, why_size, "a sealed text is damaged");
    return false;
}

static bool put_list(struct call_form *f, const struct call_form_options *options, struct assent_bytes ns,
                     struct assent_bytes list)
{
    struct assent_bytes name, value;
    while (sm_work_header(&list, &name, &value)) {
        uint8_t *out = (uint8_t *)f->secrets + f->secrets_size;
        if (!call_unseal(options->seal, ns, &value, out, f->why, sizeof(f->why)))
            return false;
        f->secrets_size += value.base == out ? value.size : 0;
        call_form_header(f, name, value);
    }
    return true;
}

/* Of the branch, then of the transaction. */
static bool put_lists(struct call_form *f, const struct call_form_options *options,
                      const struct sm_work *work)
{
    size_t size = work->headers.size + work->txn_headers.size;
    if (size == 0)
        return true;
    f->secrets = malloc(size);
    assert(f->secrets != NULL);
    struct assent_bytes ns;
    (void)sm_work_xid(work, &ns);
    return put_list(f, options, ns, work->headers) && put_list(f, options, ns, work->txn_headers);
}

/* ---- the key and value of a message ---- */

/* `text` then points into `out`, which has as many bytes. */
static bool decode_base64(struct call_form *f, struct assent_bytes *text, uint8_t *out)
{
    struct base64_decode_ctx context;
    size_t size = text->size;
    base64_decode_init(&context);
    const bool valid = base64_decode_update(&context, &size, out, text->size, (const char *)text->base) &&
                       base64_decode_final(&context);
    *text = (struct assent_bytes){out, valid ? size : 0};
    if (!valid)
        snprintf(f->why, sizeof(f->why), "the key or the payload is not valid base64");
    return valid;
}

static bool decode_content(struct call_form *f, const struct call_form_options *options, struct sm_work *work)
{
    const struct sm_content *content = &work->content;
    const size_t key_size = content->key_base64.size;
    struct assent_bytes ns;
    f->decoded = malloc(2 * key_size + (content->base64 ? work->payload.size : 0) + 1);
    assert(f->decoded != NULL);
    if (content->base64 && !decode_base64(f, &work->payload, f->decoded + 2 * key_size))
        return false;
    if (!content->has_key)
        return true;
    (void)sm_work_xid(work, &ns);
    f->key = content->key_base64;
    return call_unseal(options->seal, ns, &f->key, f->decoded, f->why, sizeof(f->why)) &&
           decode_base64(f, &f->key, f->decoded + key_size);
}

/* Brokers have their own place for the key. */
static void put_content(struct call_form *f, const struct sm_work *work)
{
    size_t size = 0;
    if (work->content.tombstone)
        call_form_header(f, bytes_of("Assent-Tombstone"), bytes_of("true"));
    if (f->key.base == NULL || broker_url_is(work->url))
        return;
    const bool fits =
        percent_append(f->key, percent_is_unreserved, f->escaped_key, sizeof(f->escaped_key), &size);
    assert(fits);
    call_form_header(f, bytes_of("Assent-Key"), (struct assent_bytes){(const uint8_t *)f->escaped_key, size});
}

/* ---- URL ---- */

static bool url_text(struct call_form *f, const char *text, size_t size)
{
    if (f->url_size + size > sizeof(f->url))
        return false;
    memcpy(f->url + f->url_size, text, size);
    f->url_size += size;
    return true;
}

/* A query parameter; as Go's url.QueryEscape() writes it. */
static bool url_parameter(struct call_form *f, const char *name, struct assent_bytes value)
{
    bool ok = url_text(f, name, strlen(name));
    for (size_t i = 0; ok && i < value.size; i++) {
        char escaped[3];
        size_t n = percent_encode_byte(value.base[i], percent_is_unreserved(value.base[i]), escaped);
        ok = value.base[i] == ' ' ? url_text(f, "+", 1) : url_text(f, escaped, n);
    }
    return ok;
}

static bool dtm_url(struct call_form *f, const struct sm_work *work)
{
    struct assent_bytes url = work->url;
    const uint8_t *fragment = memchr(url.base, '#', url.size);
    if (fragment != NULL) /* never sent */
        url.size = (size_t)(fragment - url.base);
    const uint8_t *query = memchr(url.base, '?', url.size);
    const char *glue = query == NULL ? "?" : query + 1 == url.base + url.size ? "" : "&";
    bool ok = url_text(f, (const char *)url.base, url.size) && url_text(f, glue, strlen(glue)) &&
              url_parameter(f, "branch_id=", work->branch) &&
              url_parameter(f, "&gid=", sm_work_xid(work, NULL)) && url_parameter(f, "&op=", op_name(work)) &&
              url_parameter(f, "&trans_type=", bytes_of(trans_type(work->mode)));
    f->request.url = (struct assent_bytes){(const uint8_t *)f->url, f->url_size};
    return ok;
}

/* ---- the whole ---- */

static int jsonrpc_form(struct call_form *f, const struct sm_work *work, const char **why)
{
    struct jsonrpc_call call = {
        .url = work->url,
        .payload = work->payload,
        .gid = sm_work_xid(work, NULL),
        .trans_type = trans_type(work->mode),
        .branch_id = work->branch,
        .op = op_name(work),
        .token = work->token,
        .attempt = work->attempt,
        .envelope = f->envelope.size > 0,
    };
    f->jsonrpc = true;
    f->request.keep_max = CALLER_BODY_MAX;
    f->body = jsonrpc_request(&call, &f->request.body.size, why);
    f->request.body.base = (const uint8_t *)f->body;
    return f->body != NULL ? ASSENT_OK : ASSENT_INVALID;
}

/* With a key of the transaction, which may be encrypted.  False: a sentence in the form's `why`. */
static bool sign_with_key(struct call_form *f, const struct call_form_options *options,
                          const struct signature_call *call, struct assent_bytes key, const char *header,
                          char value[SIGNATURE_BYTES_MAX])
{
    uint8_t opened[STEP_KEY_BYTES_MAX];
    assert(key.size <= sizeof opened);
    if (!call_unseal(options->seal, call->ns, &key, opened, f->why, sizeof f->why))
        return false;
    if (signature_make_with_key(key, call, options->signed_ms, value))
        call_form_header(f, bytes_of(header), bytes_of(value));
    return true;
}

/* Behind our own headers, which they cover.  False: a sentence in the form's `why`. */
static bool put_signature(struct call_form *f, const struct call_form_options *options,
                          const struct sm_work *work)
{
    const struct caller_request *r = &f->request;
    const bool signs_for_sender = work->sender_key.size > 0 && !r->grpc && !broker_url_is(work->url);
    struct assent_bytes ns;
    if (options->keys == NULL && work->signing_key.size == 0 && !signs_for_sender)
        return true;
    (void)sm_work_xid(work, &ns);
    struct signature_call call = {.url = r->url, .ns = ns, .method = r->get ? "GET" : "POST"};
    if (!r->get)
        call.body = r->body;
    if (r->grpc) { /* participants see the message without its frame */
        call.url = work->url;
        call.body = grpc_message_of(r->body);
    }
    if (call_is_broker_step(work)) {
        call.method = "PUBLISH";
        call.target = describe_body(f, work);
    }
    call_headers_select_signed(&f->own, &call);
    if (work->signing_key.size > 0)
        return sign_with_key(f, options, &call, work->signing_key, "Assent-Signature", f->signature);
    if (signature_make(options->keys, &call, options->signed_ms, f->signature))
        call_form_header(f, bytes_of("Assent-Signature"), bytes_of(f->signature));
    return !signs_for_sender ||
           sign_with_key(f, options, &call, work->sender_key, "Assent-Sender-Signature", f->sender_signature);
}

/* What a branch of DTM's clients reads of its call when that comes by gRPC. */
static void put_metadata(struct call_form *f, const struct sm_work *work)
{
    const struct caller_header rows[] = {
        {bytes_of("dtm-gid"), sm_work_xid(work, NULL)},
        {bytes_of("dtm-trans_type"), bytes_of(trans_type(work->mode))},
        {bytes_of("dtm-branch_id"), work->branch},
        {bytes_of("dtm-op"), op_name(work)},
        {bytes_of("dtm-dtm"), bytes_of("")},
    };
    for (size_t i = 0; work->style == SM_STYLE_DTM && i < sizeof(rows) / sizeof(rows[0]); i++)
        call_form_header(f, rows[i].name, rows[i].value);
}

/* URL and body of the style. */
static int style_form(struct call_form *f, const struct sm_work *work, const char **why)
{
    if (f->request.grpc) {
        put_metadata(f, work);
        return grpc_form(f, work, why);
    }
    if (work->protocol == SM_PROTOCOL_JSON_RPC && jsonrpc_wanted(work->url))
        return jsonrpc_form(f, work, why);
    if (work->style == SM_STYLE_NATIVE)
        return ASSENT_OK;
    f->request.get = work->payload.size == 0 && !bytes_equal(work->mode, bytes_of("XA"));
    *why = "the URL is too long";
    return dtm_url(f, work) ? ASSENT_OK : ASSENT_INVALID;
}

int call_form_open(struct call_form *f, const struct call_form_options *options, const struct sm_work *work,
                   const char **why)
{
    bool dtm = work->style == SM_STYLE_DTM;
    struct sm_work decoded, wrapped;
    f->url_size = f->secrets_size = 0;
    f->body = f->secrets = NULL;
    f->envelope = (struct text){0};
    f->jsonrpc = false;
    f->decoded = NULL;
    f->key = work->op == SM_OP_ACTION && work->ordering_key.size > 0 ? work->ordering_key
                                                                     : (struct assent_bytes){NULL, 0};
    f->request = (struct caller_request){
        .url = work->url,
        .body = work->payload,
        .headers = f->headers,
        .timeout_ms = options->timeout_ms,
        .redirects = dtm ? CALLER_REDIRECTS_ANY : CALLER_REDIRECTS_SAME,
        .keep_max = dtm ? 0 : CALLER_BODY_MAX,
        .read_all = dtm || (work->op != SM_OP_CONFIRM && work->op != SM_OP_CANCEL), /* the body counts */
        .grpc = grpc_url(work->url),
    };
    if (work->content.base64 || work->content.has_key) {
        decoded = *work;
        work = &decoded;
        *why = f->why;
        if (!decode_content(f, options, &decoded))
            return ASSENT_INVALID;
        f->request.body = work->payload;
    }
    if (work->of_process) {
        decoded = *work;
        work = &decoded;
        *why = f->why;
        if (!call_form_write_process(f, options, &decoded))
            return ASSENT_INVALID;
        f->request.body = work->payload;
    }
    if (work->result != NULL || work->n_sources > 0) {
        wrapped = *work;
        work = &wrapped;
        *why = f->why;
        if (!call_form_pass_results(f, options, &wrapped))
            return ASSENT_INVALID;
        f->request.body = work->payload;
    }
    int rv = style_form(f, work, why);
    if (rv != ASSENT_OK)
        return rv;
    if (work->keep_result && f->request.keep_max == 0)
        f->request.keep_max = RESULT_BYTES_MAX + (f->request.grpc ? GRPC_FRAME_BYTES : 0);
    if (work->keep_result && work->op == SM_OP_QUERY) /* the result of a call is a member of the response */
        f->request.keep_max = 2 * RESULT_BYTES_MAX;
    put_own(f, work);
    put_content(f, work);
    *why = f->why;
    if (!put_signature(f, options, work) || !put_lists(f, options, work))
        return ASSENT_INVALID;
    const bool binary =
        (work->content.base64 || work->content.tombstone) && !f->jsonrpc && f->envelope.size == 0;
    call_form_header(f, bytes_of("Content-Type"),
                     bytes_of(binary ? "application/octet-stream" : "application/json"));
    if (dtm && !f->request.grpc)
        call_form_header(f, bytes_of("Accept"), bytes_of("application/json"));
    return ASSENT_OK;
}

void call_form_close(struct call_form *f)
{
    free(f->body);
    free(f->secrets);
    free(f->decoded);
    f->decoded = NULL;
    text_close(&f->envelope);
    f->body = f->secrets = NULL;
}
