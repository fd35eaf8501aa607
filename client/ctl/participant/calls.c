/* Calls to the participant under test.  Each call has a thread and a connection of its own. */
#include "client/ctl/participant/calls.h"

#include <assert.h>
#include <nettle/base16.h>
#include <nettle/hmac.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "common/call/call_headers.h"
#include "common/call/url.h"
#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "common/curl_pem.h"

#define BODY_BYTES_MAX (1u << 20)
#define BACKOFF_MS_MIN 20
#define BACKOFF_MS_MAX 500
#define EXPIRED_AGE_MS (60 * 60 * 1000)

static void *require_memory(void *memory)
{
    if (memory == NULL)
        abort();
    return memory;
}

static int64_t read_wall_clock_us(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static uint64_t draw_random(void)
{
    uint64_t random;
    if (getrandom(&random, sizeof random, 0) != sizeof random)
        abort();
    return random;
}

struct branch calls_create_branch(void)
{
    struct branch branch = {.name = "01"};
    (void)snprintf(branch.xid, sizeof branch.xid, "check-%016" PRIx64, draw_random());
    return calls_reuse_xid(branch);
}

struct branch calls_reuse_xid(struct branch branch)
{
    const uint64_t now_us = (uint64_t)read_wall_clock_us(), after_us = branch.incarnation.token + PHASE_NR;
    branch.incarnation = incarnation_make(draw_random(), now_us > after_us ? now_us : after_us);
    return branch;
}

bool calls_are_signed(const struct participant *participant)
{
    return participant->keys != NULL || participant->propagation_key.size > 0;
}

const char *calls_get_op(const struct participant *participant, enum phase phase)
{
    static const char *const ops[2][PHASE_NR] = {{"action", NULL, "compensate"},
                                                 {"try", "confirm", "cancel"}};
    return ops[participant->tcc][phase];
}

/* ---- transfers ---- */

void calls_append_body(struct body *body, const char *bytes, size_t size)
{
    if (size > BODY_BYTES_MAX - body->size) {
        size = BODY_BYTES_MAX - body->size;
        body->truncated = true;
    }
    body->text = require_memory(realloc(body->text, body->size + size + 1));
    memcpy(body->text + body->size, bytes, size);
    body->size += size;
    body->text[body->size] = '\0';
}

static size_t receive_body(char *bytes, size_t size, size_t count, void *body)
{
    calls_append_body(body, bytes, size * count);
    return size * count;
}

CURL *calls_open_transfer(const struct participant *participant, const char *url, struct body *body)
{
    const struct ctl *ctl = participant->ctl;
    CURL *curl = require_memory(curl_easy_init());
    char *encoded = require_memory(calloc(1, url_encode(bytes_of(url), NULL) + 1));
    url_encode(bytes_of(url), encoded);
    curl_easy_setopt(curl, CURLOPT_URL, encoded);
    free(encoded);
    calls_append_body(body, "", 0);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_USERAGENT, "assent");
    curl_easy_setopt(curl, CURLOPT_ACCEPT_ENCODING, "gzip");
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)ctl->timeout_ms);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, receive_body);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, body);
    pem_set_curl_option(curl, CURLOPT_CAINFO, ctl->ca_file);
    if (ctl->cert_file != NULL) {
        pem_set_curl_option(curl, CURLOPT_SSLCERT, ctl->cert_file);
        pem_set_curl_option(curl, CURLOPT_SSLKEY, ctl->key_file != NULL ? ctl->key_file : ctl->cert_file);
    }
    return curl;
}

/* ---- requests ---- */

/* Gives the payload with its placeholders replaced. */
static struct body expand_payload(const char *payload, const struct branch *branch)
{
    char incarnation[INCARNATION_DIGITS + 1];
    const char *const placeholders[][2] = {
        {"{{xid}}", branch->xid},
        {"{{branch}}", branch->name},
        {"{{incarnation}}", incarnation_write(incarnation, branch->incarnation)}};
    struct body body = {0};
    FILE *out = require_memory(open_memstream(&body.text, &body.size));
    while (*payload != '\0') {
        size_t i = 0;
        while (i < 3 && strncmp(payload, placeholders[i][0], strlen(placeholders[i][0])) != 0)
            i++;
        if (i < 3) {
            (void)fputs(placeholders[i][1], out);
            payload += strlen(placeholders[i][0]);
        } else {
            (void)fputc(*payload++, out);
        }
    }
    if (fclose(out) != 0)
        abort();
    return body;
}

/* The first header of a name wins, as in a node's calls. */
static void add_header(struct curl_slist **list, const char *name, struct assent_bytes value)
{
    const size_t name_size = strcspn(name, ":");
    for (const struct curl_slist *have = *list; have != NULL; have = have->next)
        if (strncasecmp(have->data, name, name_size) == 0 && have->data[name_size] == ':')
            return;
    char *line;
    if (asprintf(&line, "%.*s:%s%.*s", (int)name_size, name, value.size > 0 ? " " : "", (int)value.size,
                 (const char *)value.base) < 0)
        abort();
    *list = require_memory(curl_slist_append(*list, line));
    free(line);
}

/* Changes the first digit of each digest. */
static void corrupt_signature(char *signature)
{
    for (char *at = strstr(signature, ",v"); at != NULL; at = strstr(at + 1, ",v")) {
        char *digit = strchr(at, '=') + 1;
        *digit = *digit == '0' ? '1' : '0';
    }
}

/* With the key that a library derives for the xid (spec/core-protocol.md). */
static bool sign_as_sender(struct assent_bytes propagation_key, struct assent_bytes xid,
                           const struct signature_call *subject, int64_t now_ms,
                           char out[SIGNATURE_BYTES_MAX])
{
    const struct assent_bytes purpose = bytes_of("assent-sender\n");
    struct hmac_sha256_ctx context;
    uint8_t digest[SHA256_DIGEST_SIZE];
    char key[BASE16_ENCODE_LENGTH(sizeof digest)];
    hmac_sha256_set_key(&context, propagation_key.size, propagation_key.base);
    hmac_sha256_update(&context, purpose.size, purpose.base);
    hmac_sha256_update(&context, xid.size, xid.base);
    hmac_sha256_digest(&context, sizeof digest, digest);
    base16_encode_update(key, sizeof digest, digest);
    return signature_make_with_key((struct assent_bytes){(const uint8_t *)key, sizeof key}, subject, now_ms,
                                   out);
}

/* Most forgeries are the valid signature of a slightly different call. */
static void add_signature(struct curl_slist **list, const struct participant *participant,
                          const struct call *call, struct call_identity identity, struct assent_bytes body)
{
    if (!calls_are_signed(participant) || call->forgery == FORGERY_UNSIGNED)
        return;
    if (call->forgery == FORGERY_OTHER_XID)
        identity.xid.size--;
    if (call->forgery == FORGERY_OTHER_INCARNATION)
        identity.incarnation.token--;
    if (call->forgery == FORGERY_OTHER_BODY)
        body.size--;
    const int64_t now_ms =
        read_wall_clock_us() / 1000 - (call->forgery == FORGERY_EXPIRED ? EXPIRED_AGE_MS : 0);
    struct signature_call subject = {
        .url = bytes_of(participant->url[call->phase]), .body = body, .method = "POST"};
    struct call_headers headers;
    char signature[SIGNATURE_BYTES_MAX];
    call_headers_fill(&headers, &identity);
    call_headers_select_signed(&headers, &subject);
    const bool is_sender = participant->keys == NULL;
    if (!(is_sender ? sign_as_sender(participant->propagation_key, identity.xid, &subject, now_ms, signature)
                    : signature_make(participant->keys, &subject, now_ms, signature)))
        abort(); /* the URL was validated */
    if (call->forgery == FORGERY_WRONG_KEY)
        corrupt_signature(signature);
    add_header(list, is_sender ? "Assent-Sender-Signature" : "Assent-Signature", bytes_of(signature));
}

static struct curl_slist *make_headers(const struct participant *participant, const struct call *call,
                                       struct assent_bytes body)
{
    /* The decision follows the begin, so its calls have a larger token. */
    const struct call_identity identity = {.ns = bytes_of(participant->ctl->ns),
                                           .xid = bytes_of(call->branch.xid),
                                           .branch = bytes_of(call->branch.name),
                                           .incarnation = call->branch.incarnation,
                                           .op = calls_get_op(participant, call->phase),
                                           .token = call->branch.incarnation.token + call->phase,
                                           .attempt = call->attempt,
                                           .mode = bytes_of(participant->tcc ? "TCC" : "SAGA")};
    struct curl_slist *list = NULL;
    struct call_headers own;
    call_headers_fill(&own, &identity);
    for (uint32_t i = 0; i < own.count; i++)
        add_header(&list, own.header[i].name, own.header[i].value);
    add_header(&list, "Assent-Body", bytes_of("payload"));
    add_signature(&list, participant, call, identity, body);
    for (const struct curl_slist *user = participant->headers; user != NULL; user = user->next)
        add_header(&list, user->data, bytes_trimmed(bytes_of(strchr(user->data, ':') + 1)));
    add_header(&list, "Content-Type", bytes_of("application/json"));
    add_header(&list, "Expect", bytes_of("")); /* suppresses libcurl's */
    return list;
}

static enum call_outcome find_word(CURL *curl, struct assent_bytes body)
{
    char *type = NULL;
    curl_easy_getinfo(curl, CURLINFO_CONTENT_TYPE, &type);
    const bool is_text = type != NULL && call_outcome_is_text_type(bytes_of(type));
    if (!is_text && body.size > 0 && memchr(body.base, 0, body.size) != NULL)
        return CALL_SUCCESS;
    return call_outcome_find_word(body);
}

static void attempt_call(const struct participant *participant, struct call *call)
{
    const char *json = call->branch.refused ? participant->refused_payload : participant->payload;
    struct body payload = expand_payload(json, &call->branch), response = {0};
    struct curl_slist *headers = make_headers(participant, call, bytes_of(payload.text));
    CURL *curl = calls_open_transfer(participant, participant->url[call->phase], &response);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS, payload.text);
    const CURLcode rc = curl_easy_perform(curl);
    long status = 0;
    curl_off_t duration_us = 0;
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_getinfo(curl, CURLINFO_TOTAL_TIME_T, &duration_us);
    const struct assent_bytes body = {(const uint8_t *)response.text, response.size};
    call->status = rc == CURLE_OK ? (int)status : 0;
    call->lost = call->lost || rc == CURLE_OPERATION_TIMEDOUT;
    call->duration_us = duration_us;
    call->outcome = call_outcome_classify(call->status, find_word(curl, body),
                                          participant->tcc && call->phase != PHASE_ACTION);
    if (rc == CURLE_OK) {
        const size_t size = (size_t)snprintf(call->response, sizeof call->response, "HTTP %d%s", call->status,
                                             body.size > 0 ? " " : "");
        text_clean(call->response + size, sizeof call->response - size, body);
    } else {
        (void)snprintf(call->response, sizeof call->response, "%s", curl_easy_strerror(rc));
    }
    curl_easy_cleanup(curl);
    curl_slist_free_all(headers);
    free(response.text);
    free(payload.text);
}

struct job {
    const struct participant *participant;
    struct call *call;
    pthread_barrier_t *start;
    pthread_t thread;
};

static void *run_job(void *data)
{
    const struct job *job = data;
    struct call *call = job->call;
    const struct timespec delay = {call->delay_us / 1000000, call->delay_us % 1000000 * 1000};
    (void)pthread_barrier_wait(job->start);
    (void)nanosleep(&delay, NULL);
    const int64_t deadline_ms = ctl_now_ms() + job->participant->ctl->timeout_ms;
    for (uint32_t backoff_ms = BACKOFF_MS_MIN;; call->attempt++) {
        attempt_call(job->participant, call);
        if (call->outcome == CALL_SUCCESS || call->outcome == CALL_FAILURE || call->once ||
            ctl_now_ms() >= deadline_ms)
            return NULL;
        /* Jitter separates calls that have deadlocked with each other. */
        ctl_pause(backoff_ms / 2 + (uint32_t)(draw_random() % backoff_ms));
        backoff_ms = backoff_ms * 2 < BACKOFF_MS_MAX ? backoff_ms * 2 : BACKOFF_MS_MAX;
    }
}

void calls_run(const struct participant *participant, struct call *calls, size_t count)
{
    struct job jobs[CALLS_CONCURRENT_MAX];
    pthread_barrier_t start;
    assert(count > 0 && count <= CALLS_CONCURRENT_MAX);
    (void)pthread_barrier_init(&start, NULL, (unsigned)count);
    for (size_t i = 0; i < count; i++) {
        jobs[i] = (struct job){.participant = participant, .call = &calls[i], .start = &start};
        if (pthread_create(&jobs[i].thread, NULL, run_job, &jobs[i]) != 0) {
            show_error("a thread cannot be started; the check is incomplete");
            _exit(EXIT_UNKNOWN);
        }
    }
    for (size_t i = 0; i < count; i++)
        (void)pthread_join(jobs[i].thread, NULL);
    (void)pthread_barrier_destroy(&start);
}
