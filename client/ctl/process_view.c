/* Reads a process and its story. */
#include "client/ctl/process_view.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* GET the process of `txn`, followed by `rest`.  False: there is nothing to show, and `out` is closed. */
static bool fetch(const struct ctl *ctl, struct piece txn, const char *rest, struct answer *out)
{
    char base[1024] = "/api/v1/process/", path[sizeof base + 64];
    size_t size;
    char *xid = piece_text(piece_member(txn, "xid"), &size);
    *out = (struct answer){.code = EXIT_USAGE, .error = "INVALID", .message = "the xid is too long"};
    if (api_escape(base, sizeof base, xid) &&
        (size_t)snprintf(path, sizeof path, "%s%s", base, rest) < sizeof path)
        api_call(ctl, "GET", path, NULL, false, out);
    const bool is_found = out->code == EXIT_DONE;
    if (!is_found && strcmp(out->error, "TXN_NOT_FOUND") != 0)
        show_error("cannot read %s: %s", xid, out->message);
    if (!is_found)
        api_close(out);
    free(xid);
    return is_found;
}

static void fetch_story(const struct ctl *ctl, struct piece txn, struct process_view *view)
{
    char rest[64] = "/story";
    while (view->pages_n < PROCESS_VIEW_PAGES_MAX && fetch(ctl, txn, rest, &view->pages[view->pages_n])) {
        const struct piece next = piece_member(view->pages[view->pages_n++].shown, "next");
        if (!piece_is(next, '"') || next.size < 2)
            return;
        (void)snprintf(rest, sizeof rest, "/story?after=%.*s", (int)next.size - 2, next.at + 1);
    }
    if (view->pages_n == PROCESS_VIEW_PAGES_MAX)
        show_error("only the first events are shown; 'process story' lists all");
}

void process_view_fetch(const struct ctl *ctl, struct piece txn, struct process_view *out)
{
    *out = (struct process_view){};
    if (piece_member(txn, "process").size == 0 || !fetch(ctl, txn, "", &out->response))
        return;
    out->shown = out->response.shown;
    if (!ctl->json)
        fetch_story(ctl, txn, out);
}

void process_view_close(struct process_view *view)
{
    for (size_t i = 0; i < view->pages_n; i++)
        api_close(&view->pages[i]);
    if (view->shown.size > 0)
        api_close(&view->response);
}
