/* The key file of sealed texts, read again when it changes. */
#include "node/replica/seal_watch.h"

#include "node/replica/context.h"
#include "node/replica/restore_files.h"
#include "node/seal/seal.h"

#define LOOK_MS 1000

static void tell(struct node *node)
{
    uint32_t newest, n = seal_keys(node->seal, &newest);
    log_write(&node->logger, LOG_INFO, "seal_keys_read", "keys=%u newest=%u", n, newest);
}

/* Reads a file only while a restored backup's keys have not been seen. */
static void check_restored_keys(struct seal_watch *w)
{
    w->missing_key = restore_files_check_keys(w->node->config->data, w->node->seal);
    if (w->missing_key != 0)
        log_write(&w->node->logger, LOG_ERROR, "seal_key_missing", "key=%u reason=%s", w->missing_key,
                  "the restored backup needs this encryption key in seal-key-file");
}

static void read_file(uv_work_t *work)
{
    struct seal_watch *w = work->data;
    w->good = seal_reload(w->node->seal, w->missing_key != 0, w->err, sizeof w->err);
}

static void start(struct seal_watch *w);

static void on_read(uv_work_t *work, int status)
{
    struct seal_watch *w = work->data;
    w->busy = false;
    if (status == 0 && w->good)
        tell(w->node);
    else if (status == 0)
        log_write(&w->node->logger, LOG_ERROR, "seal_keys_refused", "reason=%s", w->err);
    if (status == 0 && w->good && w->missing_key != 0)
        check_restored_keys(w);
    if (w->again && w->open)
        start(w);
}

static void start(struct seal_watch *w)
{
    w->again = w->busy;
    if (w->busy)
        return;
    w->work.data = w;
    w->busy = uv_queue_work(w->node->loop, &w->work, read_file, on_read) == 0;
}

/* Also when the file is gone: then that is logged, and the keys stay. */
static void on_change(uv_fs_poll_t *poll, int status, const uv_stat_t *before, const uv_stat_t *now)
{
    (void)status, (void)before, (void)now;
    start(poll->data);
}

int seal_watch_open(struct seal_watch *w, struct node *node, char *err, size_t err_size)
{
    const char *path = node->config->seal_key_file;
    *w = (struct seal_watch){.node = node};
    if (path != NULL && !seal_open(&node->seal, path, err, err_size))
        return ASSENT_INVALID;
    check_restored_keys(w);
    if (path == NULL)
        return ASSENT_OK;
    tell(node);
    uv_fs_poll_init(node->loop, &w->poll);
    w->poll.data = w;
    w->open = true;
    return uv_fs_poll_start(&w->poll, on_change, path, LOOK_MS) == 0 ? ASSENT_OK : ASSENT_NOMEM;
}

void seal_watch_close(struct seal_watch *w)
{
    if (w->open)
        uv_close((uv_handle_t *)&w->poll, NULL);
    w->open = false;
}
