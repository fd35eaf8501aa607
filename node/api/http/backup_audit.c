/* The steps before a backup is downloaded: the node's own snapshot, and the audit row. */
#include "node/api/http/backup_audit.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "node/api/http/local.h"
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

static void prepare_audit(struct request *r)
{
    static const struct request_face face = {.ended = on_recorded, .closed = on_closed};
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
    r->member = 0;
    r->face = &face;
}

void backup_audit_begin(struct request *r)
{
    prepare_audit(r);
    request_begin(r);
}

static enum request_next on_taken(struct request *r, int code, const struct codec_node *data,
                                  struct assent_bytes detail)
{
    if (code == ASSENT_OK)
        local_open_backup(r->node, codec_as_uint(codec_get(data, "index")), &r->response);
    else
        response_error(&r->response, code, detail);
    if (r->response.file == NULL)
        return REQUEST_ANSWERED;
    prepare_audit(r);
    return REQUEST_AGAIN;
}

void backup_take_begin(struct request *r)
{
    static const struct request_face face = {.ended = on_taken, .closed = on_closed};
    struct codec_writer args;
    codec_writer_init(&args);
    codec_list(&args, 1);
    codec_uint(&args, r->captured);
    if (request_step(r, ROUTE_LEADER, codec_written(&args)) != ASSENT_OK)
        abort();
    codec_writer_close(&args);
    r->special = SPECIAL_OWN_SNAPSHOT;
    r->member = r->node->config->id;
    r->face = &face;
    request_begin(r);
}
