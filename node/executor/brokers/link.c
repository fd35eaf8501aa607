/* The thread of a link, and what its driver may call there; see link.h. */
#include "node/executor/brokers/link_private.h"

#include <assert.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include "common/codec/bytes.h"

/* ---- the copy of a message that the thread gets ---- */

static struct assent_bytes copy_bytes(uint8_t **at, struct assent_bytes bytes)
{
    const struct assent_bytes copy = {*at, bytes.size};
    if (bytes.size > 0)
        memcpy(*at, bytes.base, bytes.size);
    *at += bytes.size;
    return copy;
}

struct broker_request *link_copy_message(const struct broker_message *message)
{
    size_t size = message->url.query.size + message->key.size + message->id.size + message->body.size;
    for (uint32_t i = 0; i < message->n_headers; i++)
        size += sizeof(struct caller_header) + message->headers[i].name.size + message->headers[i].value.size;
    struct broker_request *request = malloc(sizeof(*request) + size);
    assert(request != NULL);
    struct caller_header *headers = (struct caller_header *)(request + 1);
    uint8_t *at = (uint8_t *)(headers + message->n_headers);
    *request = (struct broker_request){.message = *message};
    request->message.url.kind = request->message.url.resource = bytes_of("");
    request->message.headers = headers;
    request->message.url.query = copy_bytes(&at, message->url.query);
    request->message.key = copy_bytes(&at, message->key);
    request->message.id = copy_bytes(&at, message->id);
    request->message.body = copy_bytes(&at, message->body);
    for (uint32_t i = 0; i < message->n_headers; i++) {
        headers[i].name = copy_bytes(&at, message->headers[i].name);
        headers[i].value = copy_bytes(&at, message->headers[i].value);
    }
    return request;
}

/* ---- the thread ---- */

struct broker_request *link_take(struct link *link)
{
    pthread_mutex_lock(&link->brokers->mutex);
    struct broker_request *request = TAILQ_FIRST(&link->inbox);
    if (request != NULL) {
        TAILQ_REMOVE(&link->inbox, request, queue);
        request->queued = false;
    }
    pthread_mutex_unlock(&link->brokers->mutex);
    return request;
}

void link_finish(struct broker_request *request, enum broker_outcome outcome, const char *text)
{
    struct link *link = request->link;
    struct brokers *brokers = link->brokers;
    pthread_mutex_lock(&brokers->mutex);
    if (text == NULL)
        text = link->error[0] != 0 ? link->error : "the connection to the broker was closed";
    request->outcome = outcome;
    request->text = text[0] != 0 ? strdup(text) : NULL;
    TAILQ_INSERT_TAIL(&brokers->finished, request, queue);
    pthread_mutex_unlock(&brokers->mutex);
    uv_async_send(&brokers->async);
}

/* Has the link to end, or is a request waiting? */
static bool has_news(struct link *link, bool *stopping)
{
    pthread_mutex_lock(&link->brokers->mutex);
    *stopping = link->stopping;
    const bool news = link->stopping || !TAILQ_EMPTY(&link->inbox);
    pthread_mutex_unlock(&link->brokers->mutex);
    return news;
}

bool link_wait(struct link *link, int fd)
{
    struct pollfd fds[] = {{.fd = link->target.wake_fd, .events = POLLIN}, {.fd = fd, .events = POLLIN}};
    eventfd_t count;
    bool stopping;
    if (!has_news(link, &stopping) && poll(fds, 2, 1000) > 0 && fds[0].revents != 0)
        (void)eventfd_read(link->target.wake_fd, &count);
    return !stopping;
}

bool link_is_stopping(struct link *link)
{
    bool stopping;
    (void)has_news(link, &stopping);
    return stopping;
}

bool link_is_abandoned(const struct broker_request *request)
{
    pthread_mutex_lock(&request->link->brokers->mutex);
    const bool abandoned = request->abandoned;
    pthread_mutex_unlock(&request->link->brokers->mutex);
    return abandoned;
}

bool link_confirm_leadership(struct link *link)
{
    struct pollfd wake = {.fd = link->target.wake_fd, .events = POLLIN};
    eventfd_t count;
    pthread_mutex_lock(&link->brokers->mutex);
    link->leadership = LEADERSHIP_WANTED;
    uv_async_send(&link->brokers->async);
    while (!link->stopping && link->leadership < LEADERSHIP_CONFIRMED) {
        pthread_mutex_unlock(&link->brokers->mutex);
        if (poll(&wake, 1, 1000) > 0)
            (void)eventfd_read(wake.fd, &count);
        pthread_mutex_lock(&link->brokers->mutex);
    }
    const bool confirmed = !link->stopping && link->leadership == LEADERSHIP_CONFIRMED;
    pthread_mutex_unlock(&link->brokers->mutex);
    (void)eventfd_write(wake.fd, 1); /* for whatever else has woken the thread */
    if (!confirmed)
        link_note_error(link, "no majority has confirmed that this node leads");
    return confirmed;
}

void link_discard_on_close(int fd)
{
    const struct linger reset = {.l_onoff = 1, .l_linger = 0};
    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
}

void link_note_error(struct link *link, const char *format, ...)
{
    char text[BROKERS_ERROR_BYTES_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    pthread_mutex_lock(&link->brokers->mutex);
    memcpy(link->error, text, strlen(text) + 1);
    link->error_ms = link_now_ms();
    pthread_mutex_unlock(&link->brokers->mutex);
}

void link_refresh_error(struct link *link)
{
    pthread_mutex_lock(&link->brokers->mutex);
    link->error_ms = link_now_ms();
    pthread_mutex_unlock(&link->brokers->mutex);
}

void link_set_socket(struct link *link, int fd)
{
    pthread_mutex_lock(&link->brokers->mutex);
    link->socket = fd;
    pthread_mutex_unlock(&link->brokers->mutex);
}

bool link_read_password(struct link *link, char out[LINK_PASSWORD_SIZE])
{
    char error[CONN_ERROR_BYTES_MAX];
    if (conn_password(&link->target.conn, out, LINK_PASSWORD_SIZE, error))
        return true;
    link_note_error(link, "%s", error);
    return false;
}

/* One connection, from the first request until it fails.  Requests that wait then fail with it. */
static void run_session(struct link *link)
{
    struct broker_request *request = link->tests ? link_take(link) : NULL;
    link_note_error(link, "%s", "");
    if (!link->tests)
        link->driver->serve(link, &link->target);
    else if (request != NULL && !link->driver->test(link, &link->target, request))
        link_finish(request, BROKER_UNREACHABLE, NULL);
    while ((request = link_take(link)) != NULL)
        link_finish(request, BROKER_UNREACHABLE, NULL);
}

void *link_run_thread(void *data)
{
    struct link *link = data;
    bool stopping;
    while (link_wait(link, -1))
        if (has_news(link, &stopping) && !stopping)
            run_session(link);
    for (struct broker_request *request; (request = link_take(link)) != NULL;)
        link_finish(request, BROKER_UNREACHABLE, NULL);
    pthread_mutex_lock(&link->brokers->mutex);
    link->ended = true;
    pthread_mutex_unlock(&link->brokers->mutex);
    uv_async_send(&link->brokers->async); /* the handle stays open until this thread is joined */
    return NULL;
}
