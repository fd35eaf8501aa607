/* Reads a process and the transactions of its calls. */
#include "client/ctl/process_view.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr size_t CALLS_MAX = 50; /* each costs a request */

/* GET `base` and the `xid` of `row`.  False: there is nothing to show, and `out` is closed. */
static bool fetch_by_xid(const struct ctl *ctl, const char *base, struct piece row, struct answer *out)
{
    char path[1024];
    size_t size;
    char *xid = piece_text(piece_member(row, "xid"), &size);
    (void)snprintf(path, sizeof path, "%s", base);
    *out = (struct answer){.code = EXIT_USAGE, .error = "INVALID", .message = "the xid is too long"};
    if (api_escape(path, sizeof path, xid))
        api_call(ctl, "GET", path, NULL, false, out);
    const bool is_found = out->code == EXIT_DONE;
    if (!is_found && strcmp(out->error, "TXN_NOT_FOUND") != 0)
        show_error("cannot read %s: %s", xid, out->message);
    if (!is_found)
        api_close(out);
    free(xid);
    return is_found;
}

static bool is_call(struct piece entry)
{
    return piece_member(entry, "xid").size > 0;
}

static void add_call(const struct ctl *ctl, struct process_view *view, struct piece entry)
{
    struct process_call *call = &view->calls[view->calls_n];
    call->entry = entry;
    view->calls_n += fetch_by_xid(ctl, "/api/v1/transaction/", entry, &call->txn);
}

void process_view_fetch(const struct ctl *ctl, struct piece txn, struct process_view *out)
{
    *out = (struct process_view){.calls = NULL};
    if (piece_member(txn, "process").size == 0 || !fetch_by_xid(ctl, "/api/v1/process/", txn, &out->response))
        return;
    out->shown = out->response.shown;
    out->calls = calloc(CALLS_MAX, sizeof *out->calls);
    if (out->calls == NULL)
        abort();
    const struct piece journal = piece_member(out->shown, "journal"),
                       open = piece_member(out->shown, "current");
    struct piece key, entry;
    size_t left = is_call(open);
    for (struct piece rest = piece_enter(journal); piece_next(&rest, &key, &entry);)
        left += is_call(entry);
    if (left > CALLS_MAX && !ctl->json)
        show_error("only the steps of the latest %zu calls are shown", CALLS_MAX);
    for (struct piece rest = piece_enter(journal); !ctl->json && piece_next(&rest, &key, &entry);)
        if (is_call(entry) && left-- <= CALLS_MAX)
            add_call(ctl, out, entry);
    if (!ctl->json && is_call(open))
        add_call(ctl, out, open);
}

void process_view_close(struct process_view *view)
{
    for (size_t i = 0; i < view->calls_n; i++)
        api_close(&view->calls[i].txn);
    free(view->calls);
    if (view->shown.size > 0)
        api_close(&view->response);
}
