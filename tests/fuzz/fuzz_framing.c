/* Fuzzer of the heads of HTTP requests: the library reads them, and the door judges what it made of them.
 *
 * Input: the bytes of a connection.  What the door lets through must be a head by RFC 9112, read here
 * from the bytes themselves. */
#include <assert.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "node/api/http/framing.h"

/* What the door's handlers keep; a run takes one request. */
struct seen {
    char *target;
    size_t target_size;
    bool judged, passed;
};

static struct seen seen;
static struct MHD_Daemon *daemon_of_all;
static struct MHD_Response *answer;

static void *on_uri(void *cls, const char *uri, struct MHD_Connection *mhd)
{
    (void)cls;
    (void)mhd;
    free(seen.target);
    seen.target = strdup(uri);
    assert(seen.target != NULL);
    seen.target_size = strlen(uri);
    return &seen;
}

static enum MHD_Result on_request(void *cls, struct MHD_Connection *mhd, const char *url, const char *method,
                                  const char *version, const char *data, size_t *data_size, void **context)
{
    const struct framing_line line = {method, url, version, seen.target_size};
    const char *path, *host;
    (void)cls;
    (void)data;
    (void)data_size;
    (void)context;
    seen.judged = true;
    seen.passed = framing_refusal(mhd, &line) == NULL && framing_target(seen.target, &path, &host);
    if (seen.passed) {
        assert(path >= seen.target && path <= seen.target + seen.target_size);
        assert(path[0] == '/' || strcmp(path, "*") == 0);
        assert(host == NULL || (host == seen.target && host + strlen(host) < path));
    }
    return MHD_queue_response(mhd, 400, answer); /* at once: the connection ends */
}

int LLVMFuzzerInitialize(int *argc, char ***argv);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerInitialize(int *argc, char ***argv)
{
    (void)argc;
    (void)argv;
    answer = MHD_create_response_from_buffer(0, (char[]){""}, MHD_RESPMEM_MUST_COPY);
    daemon_of_all = MHD_start_daemon(MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET, 0, NULL, NULL, on_request,
                                     NULL, MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)32768,
                                     MHD_OPTION_URI_LOG_CALLBACK, on_uri, NULL, MHD_OPTION_STRICT_FOR_CLIENT,
                                     framing_choose_strictness(), MHD_OPTION_END);
    assert(answer != NULL && daemon_of_all != NULL);
    return 0;
}

/* The next line without its end; false: there is none.  The library sees no difference between a NUL and a
 * CR ahead of the LF, and it makes none. */
static bool next_line(const uint8_t **at, const uint8_t *end, const uint8_t **line, size_t *size, bool *bare)
{
    const uint8_t *stop = memchr(*at, '\n', (size_t)(end - *at));
    if (stop == NULL)
        return false;
    *line = *at;
    *size = (size_t)(stop - *at);
    *at = stop + 1;
    *bare = *size == 0 || ((*line)[*size - 1] != '\r' && (*line)[*size - 1] != 0);
    if (!*bare)
        --*size;
    return true;
}

/* Lines that are fields, none folded, and no control character but tabs. */
static bool is_head(const uint8_t *at, const uint8_t *end)
{
    const uint8_t *line;
    size_t size;
    bool bare;
    do
        if (!next_line(&at, end, &line, &size, &bare))
            return false;
    while (size == 0); /* empty lines may come first */
    for (bool first = true; size > 0; first = false) {
        const uint8_t *colon = memchr(line, ':', size);
        for (size_t i = 0; i < size; i++)
            if ((line[i] < ' ' && line[i] != '\t') || line[i] == 0x7f)
                return false;
        if (!first && (colon == NULL || colon == line || line[0] == ' ' || line[0] == '\t' ||
                       colon[-1] == ' ' || colon[-1] == '\t'))
            return false;
        const bool before = bare;
        if (!next_line(&at, end, &line, &size, &bare))
            return false;
        if (before != bare && size == 1 && line[0] == ':')
            return true; /* framing.c says why */
    }
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct sockaddr_un address = {.sun_family = AF_UNIX};
    int pair[2];
    if (size > 30000) /* more than the library keeps of a head */
        return 0;
    seen.judged = seen.passed = false;
    int status = socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair);
    assert(status == 0);
    const ssize_t sent = send(pair[0], data, size, MSG_NOSIGNAL);
    assert(sent == (ssize_t)size);
    shutdown(pair[0], SHUT_WR);
    if (MHD_add_connection(daemon_of_all, pair[1], (const struct sockaddr *)&address, sizeof address) ==
        MHD_YES)
        for (int i = 0; i < 8 && !seen.judged; i++)
            MHD_run(daemon_of_all);
    close(pair[0]);
    for (int i = 0; i < 8; i++)
        MHD_run(daemon_of_all);
    assert(!seen.passed || is_head(data, data + size));
    free(seen.target);
    seen.target = NULL;
    return 0;
}
