/* The audit row of a backup download. */
#include "node/api/http/backup_audit.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "node/api/http/request_http.h"
#include "node/replica/context.h"

static enum request_next on_recorded(struct request *r, int code, const struct codec_node *data,
                                     struct assent_bytes detail)
{
    struct response_file *file = r->response.file;
    (void)data;
    if (code == ASSENT_UNAUTHENTICATED) { /* the credential was revoked meanwhile */
        close(file->fd);
        free(file);
        r->response.file = NULL;
        response_error(&r->response, code, detail);
    } else if (code != ASSENT_OK) {
        log_write(&r->node->logger, LOG_WARNING, "backup_not_audited", "index=%llu ?by=%s ?peer=%s error=%s",
                  (unsigned long long)file->snapshot.index, r->principal.name, r->principal.from,
                  assent_error_name(code));
    }
    return REQUEST_ANSWERED;
}

static void on_closed(struct request *r)
{
    (void)r; /* the listener owns the file */
}

void backup_audit_begin(struct request *r)
{
    static const struct request_face face = {.ended = on_recorded, .closed = on_closed, .repeatable = true};
    char subject[128];
    snprintf(subject, sizeof subject, "snapshot %llu of node %llu to %s",
             (unsigned long long)r->response.file->snapshot.index, (unsigned long long)r->node->config->id,
             r->principal.from);
    struct codec_writer args;
    codec_writer_init(&args);
    codec_list(&args, 2);
    codec_cstr(&args, subject);
    codec_cstr(&args, r->principal.name);
    if (request_step(r, ROUTE_LEADER, codec_written(&args)) != ASSENT_OK)
        abort();
    codec_writer_close(&args);
    r->special = SPECIAL_BACKUP_AUDIT;
    r->never_forward = false; /* the file is on this node, so a redirect would not lead to it */
    r->face = &face;
    request_begin(r);
}
