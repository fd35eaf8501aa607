/* Links to brokers, and the way of a request between the loop and a link's thread:
 *
 *   loop: brokers_publish() -> inbox -> thread: link_take() ... link_finish() -> finished -> loop: callback
 *
 * A request that times out or is dropped leaves the inbox at once.  If the driver has taken it, it only loses
 * its callback, and is freed when it comes back.  Until then it is abandoned: its retry adopts it, and
 * nothing else is sent with its key, so it cannot arrive after them.  One mutex guards all that the threads
 * share. */
#include <assert.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/codec/bytes.h"
#include "common/descriptors.h"
#include "node/executor/brokers/link_private.h"
#include "node/executor/transport/networks.h"

#define TICK_MS 100u /* how often deadlines are checked */
#define IDLE_MS 60000u
/* A transactional producer is slow to start. */
#define FENCED_IDLE_MS 3600000u
/* An older error explains no timeout.  librdkafka repeats a lasting one every 30 seconds. */
#define ERROR_AGE_MS_MAX 60000u
static constexpr uint32_t CREDENTIALS_CHECK_MS = 1000;
static constexpr uint32_t CREDENTIALS_RETRY_MS = 10000; /* after a login with new ones has failed */
/* How long a link with outdated credentials waits for a moment without requests. */
static constexpr uint32_t DRAIN_MS = 2000;

#ifdef ASSENT_KAFKA
#define KAFKA_DRIVER &kafka_driver
#else
#define KAFKA_DRIVER NULL
#endif
#ifdef ASSENT_RABBITMQ
#define RABBITMQ_DRIVER &rabbitmq_driver
#else
#define RABBITMQ_DRIVER NULL
#endif

#define MISSING(library)                                                                                     \
    "this assentd was built without " library "; install the package " library "-dev and build it again"

static const struct kind {
    const char *name, *missing;
    const struct broker_driver *driver; /* NULL: not built */
} kinds[] = {{BROKER_KIND_KAFKA, MISSING("librdkafka"), KAFKA_DRIVER},
             {BROKER_KIND_RABBITMQ, MISSING("librabbitmq"), RABBITMQ_DRIVER}};

bool brokers_has_driver(const char *kind)
{
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++)
        if (strcmp(kinds[i].name, kind) == 0)
            return kinds[i].driver != NULL;
    return false;
}

/* ---- requests ---- */

static void free_request(struct broker_request *request)
{
    free(request->text);
    free(request->warning);
    free(request);
}

static void stop_link(struct link *link)
{
    pthread_mutex_lock(&link->brokers->mutex);
    link->stopping = true;
    if (link->socket >= 0)
        (void)shutdown(link->socket, SHUT_RDWR);
    pthread_mutex_unlock(&link->brokers->mutex);
    (void)eventfd_write(link->target.wake_fd, 1);
}

/* Its requests fail, and their retries use a new link. */
static void retire_link(struct link *link)
{
    link->retired = true;
    stop_link(link);
    if (link->login != NULL)
        brokers_drop(link->login);
    link->login = NULL;
}

static void activate_request(struct broker_request *request, uint32_t timeout_ms, brokers_cb cb, void *data)
{
    struct link *link = request->link;
    request->timeout_ms = timeout_ms;
    request->deadline_ms = uv_now(link->brokers->config.loop) + timeout_ms;
    request->cb = cb;
    request->data = data;
    TAILQ_INSERT_TAIL(&link->brokers->active, request, active);
    link->requests++;
}

static void deactivate_request(struct broker_request *request)
{
    struct link *link = request->link;
    TAILQ_REMOVE(&link->brokers->active, request, active);
    request->cb = NULL;
    link->used_ms = uv_now(link->brokers->config.loop);
    if (--link->requests == 0 && link->retired)
        stop_link(link);
}

void brokers_drop(struct broker_request *request)
{
    struct link *link = request->link;
    pthread_mutex_lock(&link->brokers->mutex);
    const bool queued = request->queued;
    if (queued)
        TAILQ_REMOVE(&link->inbox, request, queue);
    request->abandoned = !queued;
    pthread_mutex_unlock(&link->brokers->mutex);
    deactivate_request(request);
    if (queued)
        free_request(request);
    else
        TAILQ_INSERT_TAIL(&link->abandoned, request, active);
}

static void expire_request(struct broker_request *request)
{
    struct link *link = request->link;
    const brokers_cb cb = request->cb;
    void *data = request->data;
    char text[BROKERS_ERROR_BYTES_MAX + 64];
    pthread_mutex_lock(&link->brokers->mutex);
    const bool explained = link->error[0] != 0 && link_now_ms() - link->error_ms < ERROR_AGE_MS_MAX;
    snprintf(text, sizeof(text), "the broker did not respond within %u ms%s%s", request->timeout_ms,
             explained ? ": " : "", explained ? link->error : "");
    pthread_mutex_unlock(&link->brokers->mutex);
    brokers_drop(request);
    cb(data, &(struct broker_response){BROKER_TIMED_OUT, text, ""});
}

static void check_credentials(struct link *link, uint64_t now_ms);

static bool has_expired(const struct link *link, uint64_t now_ms)
{
    const bool is_idle = link->requests == 0 && TAILQ_EMPTY(&link->abandoned);
    if (link->drained_ms != 0)
        return is_idle || now_ms >= link->drained_ms;
    return is_idle &&
           now_ms - link->used_ms > (link->target.transactional_id[0] != 0 ? FENCED_IDLE_MS : IDLE_MS);
}

/* NOLINTBEGIN(clang-analyzer-core.StackAddressEscape): TAILQ_REMOVE() unlinks the placeholder */
static void on_tick(uv_timer_t *timer)
{
    struct brokers *brokers = timer->data;
    const uint64_t now_ms = uv_now(timer->loop);
    struct link *link;
    /* A callback may drop any request, so the walk keeps its position by a placeholder. */
    struct broker_request position = {.deadline_ms = UINT64_MAX};
    for (struct broker_request *request = TAILQ_FIRST(&brokers->active); request != NULL;) {
        if (request->deadline_ms > now_ms) {
            request = TAILQ_NEXT(request, active);
            continue;
        }
        TAILQ_INSERT_AFTER(&brokers->active, request, &position, active);
        expire_request(request);
        request = TAILQ_NEXT(&position, active);
        TAILQ_REMOVE(&brokers->active, &position, active);
    }
    LIST_FOREACH (link, &brokers->links, next)
        if (!link->retired && has_expired(link, now_ms))
            retire_link(link);
        else if (!link->retired)
            check_credentials(link, now_ms);
    if (LIST_EMPTY(&brokers->links))
        uv_timer_stop(timer);
}
/* NOLINTEND(clang-analyzer-core.StackAddressEscape) */

static void deliver_finished(struct brokers *brokers)
{
    struct broker_queue finished = TAILQ_HEAD_INITIALIZER(finished);
    pthread_mutex_lock(&brokers->mutex);
    TAILQ_CONCAT(&finished, &brokers->finished, queue);
    pthread_mutex_unlock(&brokers->mutex);
    for (struct broker_request *next, *request = TAILQ_FIRST(&finished); request != NULL; request = next) {
        const brokers_cb cb = request->cb;
        next = TAILQ_NEXT(request, queue);
        if (cb != NULL) {
            deactivate_request(request);
            cb(request->data,
               &(struct broker_response){request->outcome, request->text != NULL ? request->text : "",
                                         request->warning != NULL ? request->warning : ""});
        } else {
            TAILQ_REMOVE(&request->link->abandoned, request, active);
        }
        free_request(request);
    }
}

static struct broker_request *submit_request(struct link *link, const struct broker_message *message,
                                             uint32_t timeout_ms, brokers_cb cb, void *data)
{
    struct brokers *brokers = link->brokers;
    struct broker_request *request = link_copy_message(message);
    request->link = link;
    request->queued = true;
    activate_request(request, timeout_ms, cb, data);
    pthread_mutex_lock(&brokers->mutex);
    const bool first = TAILQ_EMPTY(&link->inbox);
    TAILQ_INSERT_TAIL(&link->inbox, request, queue);
    pthread_mutex_unlock(&brokers->mutex);
    if (first)
        (void)eventfd_write(link->target.wake_fd, 1);
    return request;
}

static bool has_same_content(const struct broker_message *a, const struct broker_message *b)
{
    return strcmp(a->url.destination, b->url.destination) == 0 &&
           strcmp(a->url.routing_key, b->url.routing_key) == 0 && bytes_equal(a->url.query, b->url.query) &&
           a->tombstone == b->tombstone && bytes_equal(a->body, b->body);
}

/* An abandoned request that `message` must not overtake: an attempt of its step, else one with its key. */
static struct broker_request *find_abandoned(struct link *link, const struct broker_message *message)
{
    struct broker_request *request, *found = NULL;
    TAILQ_FOREACH (request, &link->abandoned, active) {
        const struct broker_message *m = &request->message;
        if (strcmp(m->step_id, message->step_id) == 0)
            return request;
        if (m->has_key && message->has_key && bytes_equal(m->key, message->key) &&
            strcmp(m->url.destination, message->url.destination) == 0)
            found = request;
    }
    return found;
}

static void adopt_request(struct broker_request *request, uint32_t timeout_ms, brokers_cb cb, void *data)
{
    struct link *link = request->link;
    pthread_mutex_lock(&link->brokers->mutex);
    request->abandoned = false;
    pthread_mutex_unlock(&link->brokers->mutex);
    TAILQ_REMOVE(&link->abandoned, request, active);
    activate_request(request, timeout_ms, cb, data);
}

/* ---- links ---- */

static bool copy_text(char *out, size_t size, struct assent_bytes text)
{
    if (text.size >= size)
        return false;
    if (text.size > 0)
        memcpy(out, text.base, text.size);
    out[text.size] = 0;
    return true;
}
#define COPY(out, text) copy_text(out, sizeof(out), text)

/* A registration from before 0.6 may have no `fencing`. */
static bool wants_fence(const struct sm_resource *resource)
{
    return bytes_equal(resource->kind, bytes_of(BROKER_KIND_KAFKA)) &&
           !bytes_equal(resource->fencing, bytes_of("disable"));
}

static bool define_link(struct link *link, const struct sm_resource *resource, bool fences)
{
    const struct brokers_config *config = &link->brokers->config;
    struct conn_target *conn = &link->target.conn;
    if (fences) /* a test must not fence the leader */
        snprintf(link->target.transactional_id, sizeof(link->target.transactional_id),
                 "assent-%012llx%s-%.*s", (unsigned long long)config->get_cluster_tag(config->data),
                 link->tests ? ".test" : "", (int)resource->name.size, (const char *)resource->name.base);
    link->revision = resource->revision;
    link->target.cert_file = config->cert_file;
    link->target.key_file = config->key_file;
    link->target.networks = link->brokers->networks;
    return COPY(link->name, resource->name) && COPY(conn->servers, resource->address) &&
           COPY(conn->database, resource->virtual_host) && COPY(conn->user, resource->user) &&
           COPY(conn->password_file, resource->password_file) &&
           COPY(conn->password_variable, resource->password_variable) && COPY(conn->tls, resource->tls) &&
           COPY(conn->ca_file, bytes_of(config->ca_file != NULL ? config->ca_file : "")) &&
           COPY(link->target.sasl, resource->sasl);
}

static bool start_thread(struct link *link)
{
    sigset_t all, before;
    if (!descriptors_admit_outbound(descriptors_find_next()))
        return false;
    link->target.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (link->target.wake_fd < 0)
        return false;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    const bool started = pthread_create(&link->thread, NULL, link_run_thread, link) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (!started)
        close(link->target.wake_fd);
    return started;
}

static struct credentials stamp_credentials(const struct link_target *target)
{
    struct credentials stamps = {.password = file_stamp_read(target->conn.password_file)};
    if (strcmp(target->conn.tls, "disable") != 0) {
        stamps.ca = file_stamp_read(target->conn.ca_file);
        stamps.cert = file_stamp_read(target->cert_file);
        stamps.key = file_stamp_read(target->key_file);
    }
    return stamps;
}

static struct link *allocate_link(struct brokers *brokers, const struct broker_driver *driver, bool tests)
{
    struct link *link = malloc(sizeof(*link));
    assert(link != NULL);
    *link =
        (struct link){.brokers = brokers, .driver = driver, .tests = tests, .retired = tests, .socket = -1};
    TAILQ_INIT(&link->inbox);
    TAILQ_INIT(&link->abandoned);
    return link;
}

/* Takes the link on success. */
[[nodiscard]] static bool start_link(struct link *link)
{
    struct brokers *brokers = link->brokers;
    link->credentials = stamp_credentials(&link->target);
    if (!start_thread(link))
        return false;
    LIST_INSERT_HEAD(&brokers->links, link, next);
    if (!uv_is_active((uv_handle_t *)&brokers->timer))
        uv_timer_start(&brokers->timer, on_tick, TICK_MS, TICK_MS);
    return true;
}

static struct link *open_link(struct brokers *brokers, const struct sm_resource *resource, bool tests,
                              bool fences, const char **why)
{
    const struct kind *kind = &kinds[!bytes_equal(resource->kind, bytes_of(kinds[0].name))];
    assert(bytes_equal(resource->kind, bytes_of(kind->name)) && !brokers->closing);
    if (kind->driver == NULL) {
        *why = kind->missing;
        return NULL;
    }
    struct link *link = allocate_link(brokers, kind->driver, tests);
    const bool defined = define_link(link, resource, fences);
    if (!defined || !start_link(link)) {
        *why = defined ? "the node has no thread or file descriptor left for a broker"
                       : "the address of the broker or the name of a file is too long";
        free(link);
        return NULL;
    }
    return link;
}

/* ---- new credentials ----
 *
 * librdkafka reconnects with the password and certificates that it began with, and a token in place of a
 * password expires on an open connection.  So a link is replaced when their files change.  That waits until a
 * login with them succeeds, because the files may change before the broker does. */

static const struct broker_message no_message; /* of a test */

static void on_login(void *data, const struct broker_response *response)
{
    struct link *link = data;
    const struct brokers_config *config = &link->brokers->config;
    link->login = NULL;
    link->retest_ms = uv_now(config->loop) + CREDENTIALS_RETRY_MS;
    if (response->outcome == BROKER_ACKNOWLEDGED)
        link->drained_ms = uv_now(config->loop) + DRAIN_MS;
    else
        config->report_login_failure(config->data, link->name, response->text);
}

static void check_credentials(struct link *link, uint64_t now_ms)
{
    if (link->login != NULL || link->drained_ms != 0 || now_ms < link->credentials_check_ms)
        return;
    link->credentials_check_ms = now_ms + CREDENTIALS_CHECK_MS;
    const struct credentials current = stamp_credentials(&link->target);
    if (memcmp(&current, &link->credentials, sizeof(current)) == 0 ||
        (memcmp(&current, &link->tested, sizeof(current)) == 0 && now_ms < link->retest_ms))
        return;
    link->tested = current;
    struct link *tester = allocate_link(link->brokers, link->driver, true);
    tester->target = link->target;
    tester->target.transactional_id[0] = 0; /* it would fence `link` */
    if (start_link(tester))
        link->login = submit_request(tester, &no_message, LINK_PATIENCE_MS, on_login, link);
    else
        free(tester);
}

/* ---- the interface ---- */

struct broker_request *brokers_publish(struct brokers *brokers, const struct sm_resource *resource,
                                       const struct broker_message *message, uint32_t timeout_ms,
                                       brokers_cb cb, void *data, const char **why)
{
    const bool fences = message->has_key && !message->is_step && wants_fence(resource);
    struct link *link = NULL, *other;
    LIST_FOREACH (other, &brokers->links, next) {
        if (other->retired || !bytes_equal(bytes_of(other->name), resource->name))
            continue;
        if (other->revision != resource->revision)
            retire_link(other);
        else if ((other->target.transactional_id[0] != 0) == fences)
            link = other;
    }
    if (link == NULL && (link = open_link(brokers, resource, false, fences, why)) == NULL)
        return NULL;
    struct broker_request *earlier = find_abandoned(link, message);
    if (earlier == NULL)
        return submit_request(link, message, timeout_ms, cb, data);
    if (strcmp(earlier->message.step_id, message->step_id) != 0 ||
        !has_same_content(&earlier->message, message)) {
        *why = "an earlier attempt of this step or key has timed out, and may still reach the broker";
        return NULL;
    }
    adopt_request(earlier, timeout_ms, cb, data);
    return earlier;
}

struct broker_request *brokers_test(struct brokers *brokers, const struct sm_resource *resource,
                                    uint32_t timeout_ms, brokers_cb cb, void *data, const char **why)
{
    struct link *link = open_link(brokers, resource, true, wants_fence(resource), why);
    return link != NULL ? submit_request(link, &no_message, timeout_ms, cb, data) : NULL;
}

void brokers_stop_publishing(struct brokers *brokers)
{
    struct link *link;
    LIST_FOREACH (link, &brokers->links, next)
        if (!link->retired)
            retire_link(link);
}

void brokers_report_leadership(struct brokers *brokers, uint64_t check, bool leads)
{
    struct link *link;
    LIST_FOREACH (link, &brokers->links, next) {
        if (link->check != check)
            continue;
        link->check = 0;
        pthread_mutex_lock(&brokers->mutex);
        link->leadership = leads ? LEADERSHIP_CONFIRMED : LEADERSHIP_DENIED;
        pthread_mutex_unlock(&brokers->mutex);
        (void)eventfd_write(link->target.wake_fd, 1);
    }
}

/* ---- open and close ---- */

static void on_timer_closed(uv_handle_t *handle)
{
    struct brokers *brokers = handle->data;
    networks_close(brokers->networks);
    pthread_mutex_destroy(&brokers->mutex);
    free(brokers);
}

static void on_async_closed(uv_handle_t *handle)
{
    struct brokers *brokers = handle->data;
    uv_close((uv_handle_t *)&brokers->timer, on_timer_closed);
}

/* Do what the thread has asked of the loop. */
static void serve_thread(struct link *link)
{
    struct brokers *brokers = link->brokers;
    pthread_mutex_lock(&brokers->mutex);
    const bool ended = link->ended, checks = !link->stopping && link->leadership == LEADERSHIP_WANTED;
    if (checks)
        link->leadership = LEADERSHIP_UNKNOWN;
    pthread_mutex_unlock(&brokers->mutex);
    if (checks) {
        link->check = ++brokers->checks;
        brokers->config.check_leadership(brokers->config.data, link->check);
    }
    if (ended) {
        pthread_join(link->thread, NULL);
        link->joined = true;
    }
}

/* A thread that has ended has finished all its requests, which refer to the link until they are delivered. */
static void on_async(uv_async_t *async)
{
    struct brokers *brokers = async->data;
    struct link *link, *next;
    LIST_FOREACH (link, &brokers->links, next)
        serve_thread(link);
    deliver_finished(brokers);
    for (link = LIST_FIRST(&brokers->links); link != NULL; link = next) {
        next = LIST_NEXT(link, next);
        if (!link->joined)
            continue;
        close(link->target.wake_fd);
        LIST_REMOVE(link, next);
        free(link);
    }
    if (brokers->closing && LIST_EMPTY(&brokers->links))
        uv_close((uv_handle_t *)async, on_async_closed);
}

struct brokers *brokers_open(const struct brokers_config *config)
{
    struct brokers *brokers = calloc(1, sizeof(*brokers));
    assert(brokers != NULL);
    brokers->config = *config;
    brokers->networks = networks_retain(config->networks);
    LIST_INIT(&brokers->links);
    TAILQ_INIT(&brokers->active);
    TAILQ_INIT(&brokers->finished);
    pthread_mutex_init(&brokers->mutex, NULL);
    const int status = uv_async_init(config->loop, &brokers->async, on_async);
    assert(status == 0);
    uv_timer_init(config->loop, &brokers->timer);
    brokers->async.data = brokers->timer.data = brokers;
    return brokers;
}

void brokers_close(struct brokers *brokers)
{
    struct link *link;
    brokers->closing = true;
    uv_timer_stop(&brokers->timer);
    LIST_FOREACH (link, &brokers->links, next)
        retire_link(link);
    while (!TAILQ_EMPTY(&brokers->active))
        brokers_drop(TAILQ_FIRST(&brokers->active)); /* NOLINT(clang-analyzer-unix.Malloc): it unlinks */
    uv_async_send(&brokers->async);
}
