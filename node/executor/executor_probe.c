/* Calls a service's URL in the way of a step's callback, so that the service learns whether it is reached. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/error.h"
#include "common/call/members.h"
#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/executor/executor_private.h"

#define PATH           "/assent/steps/assent-probe"
#define TIMEOUT_MS     3000u
#define BODY_BYTES_MAX 1024u

struct probe {
    struct caller_call http;
    LIST_ENTRY(probe) link;
    executor_probe_cb cb;
    void *data;
};

static void end_probe(struct probe *p, struct assent_bytes service, const char *error)
{
    LIST_REMOVE(p, link);
    p->cb(p->data, service, error);
    free(p);
}

/* Nothing else of the response is passed on, because the URL may lead anywhere. */
static void on_response(struct caller_call *http, int status, const char *error)
{
    struct assent_bytes service = {NULL, 0};
    char text[96];
    if (status == 200 && members_find(members_trim(caller_answer(http)), "service", &service) &&
        service.size > 2 && service.base[0] == '"') {
        end_probe(http->data, (struct assent_bytes){service.base + 1, service.size - 2}, NULL);
        return;
    }
    snprintf(text, sizeof text, "the response, with the status %d, is not that of a service with steps",
             status);
    end_probe(http->data, bytes_of(""), status == 0 ? error : text);
}

static bool is_base_url(const char *url)
{
    for (size_t i = 0; url[i] != 0; i++)
        if ((uint8_t)url[i] <= ' ' || url[i] == 0x7f || url[i] == '?' || url[i] == '#')
            return false;
    return strncmp(url, "http://", 7) == 0 || strncmp(url, "https://", 8) == 0;
}

int executor_probe_service(struct executor *ex, struct assent_bytes base, executor_probe_cb cb, void *data)
{
    char url[ASSENT_URL_BYTES_MAX + sizeof PATH];
    snprintf(url, sizeof url, "%.*s" PATH, (int)base.size, (const char *)base.base);
    if (!text_is_utf8(base) || strlen(url) != base.size + strlen(PATH) || !is_base_url(url))
        return ASSENT_INVALID;
    if (ex->closing)
        return ASSENT_SHUTDOWN;
    if (!ex->running) /* the state may not show yet that the cluster is closed */
        return ASSENT_NO_LEADER;
    struct probe *p = malloc(sizeof *p);
    if (p == NULL)
        return ASSENT_NOMEM;
    *p = (struct probe){.http.data = p, .cb = cb, .data = data};
    const struct caller_header headers[] = {{bytes_of("Assent-Op"), bytes_of("probe")},
                                            {bytes_of("Content-Type"), bytes_of("application/json")}};
    const struct caller_request request = {.url = bytes_of(url),
                                           .body = bytes_of("{}"),
                                           .headers = headers,
                                           .n_headers = sizeof headers / sizeof headers[0],
                                           .timeout_ms = TIMEOUT_MS,
                                           .keep_max = BODY_BYTES_MAX};
    const int status = caller_start(ex->caller, &p->http, &request, on_response);
    if (status == ASSENT_OK)
        LIST_INSERT_HEAD(&ex->probes, p, link);
    else
        free(p);
    return status;
}

void probe_cancel_all(struct executor *ex)
{
    for (struct probe *next, *p = LIST_FIRST(&ex->probes); p != NULL; p = next) {
        next = LIST_NEXT(p, link);
        caller_drop(&p->http);
        end_probe(p, bytes_of(""), "the node is stopping");
    }
}
