/* Finds applications' data in texts and results, and hides it. */
#include "common/codec/conceal.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/codec/bytes.h"

#define PLACEHOLDER "***"

static struct assent_bytes skip_bytes(struct assent_bytes text, size_t n)
{
    return (struct assent_bytes){text.base + n, text.size - n};
}

/* ---- queries ---- */

/* In the name of a row's lock, "^^^" follows the database's URL. */
static bool ends_url(struct assent_bytes text, size_t at)
{
    return at == text.size || text.base[at] <= ' ' ||
           bytes_have_prefix(skip_bytes(text, at), bytes_of("^^^"));
}

/* Copy the parameter at `*at` to `out`; returns how much was written.  One without a name is all value. */
static size_t conceal_parameter(struct assent_bytes text, size_t *at, uint8_t *out)
{
    const size_t start = *at;
    while (!ends_url(text, *at) && text.base[*at] != '&')
        (*at)++;
    const uint8_t *equals = memchr(text.base + start, '=', *at - start);
    const size_t name = equals != NULL ? (size_t)(equals - text.base) + 1 - start : 0;
    const size_t value = *at - start - name;
    const size_t stars = value < strlen(PLACEHOLDER) ? value : strlen(PLACEHOLDER);
    memmove(out, text.base + start, name);
    memset(out + name, '*', stars);
    return name + stars;
}

struct assent_bytes conceal_queries(struct assent_bytes text, void *out)
{
    enum { IN_TEXT, IN_URL, IN_QUERY } state = IN_TEXT;
    uint8_t *copy = out;
    size_t size = 0;
    for (size_t at = 0; at < text.size;) {
        const uint8_t b = text.base[at];
        if (state != IN_TEXT && ends_url(text, at))
            state = IN_TEXT;
        else if (state == IN_TEXT && b == ':' && bytes_have_prefix(skip_bytes(text, at), bytes_of("://")))
            state = IN_URL;
        else if (state == IN_URL && b == '?')
            state = IN_QUERY;
        copy[size++] = b;
        at++;
        if (state == IN_QUERY)
            size += conceal_parameter(text, &at, copy + size);
    }
    return (struct assent_bytes){out, size};
}

/* ---- responses ---- */

/* The executor writes one of these, then a status, then ": " and what the participant sent. */
static bool begins_status(struct assent_bytes text)
{
    const size_t word = strlen("HTTP ");
    const bool has_number = text.size > word && text.base[word] >= '0' && text.base[word] <= '9';
    return (has_number &&
            (bytes_have_prefix(text, bytes_of("HTTP ")) || bytes_have_prefix(text, bytes_of("gRPC ")))) ||
           bytes_have_prefix(text, bytes_of("the resource manager answered "));
}

struct assent_bytes conceal_response(struct assent_bytes text)
{
    bool has_status = false;
    for (size_t at = 0; at < text.size; at++) {
        if (has_status && text.base[at] == ':')
            return (struct assent_bytes){text.base, at};
        has_status = has_status || begins_status(skip_bytes(text, at));
    }
    return text;
}

/* ---- errors and reasons ---- */

static bool has_any_prefix(struct assent_bytes text, const char *const prefixes[])
{
    while (*prefixes != NULL && !bytes_have_prefix(text, bytes_of(*prefixes)))
        prefixes++;
    return *prefixes != NULL;
}

/* An error that is missing here is only hidden from viewers. */
static bool is_own_error(struct assent_bytes error)
{
    /* clang-format off */
    static const char *const prefixes[] = {
        /* of calls */
        "Failed to connect to ", "Could not resolve ", "Resolving timed out ",
        "Connection timed out after ", "Operation timed out after ", "Recv failure: ", "Send failure: ",
        "Empty reply from server", "SSL certificate ", "TLS connect error", "calls to ",
        "the URL cannot be called", "the HTTP/2 ", "the response is an HTML page",
        "the response has a NUL byte", "the response is not that of ",
        "the response is not one complete JSON", "the response is too large to ",
        "the work counts as unfinished ", "this node ", "simulated: ", "the broker did not respond ",
        "RabbitMQ closed the channel", "RabbitMQ rejected the message", "no acknowledgement within ",
        "acknowledged as failed", "waitFor: ", "the undo of the ",
        /* why there is an outcome */
        "an operator has ", "the evidence did not confirm ", "the outcome is that of ",
        "the caller's local ", "the caller's database ", "a branch has written to ",
        "the action has succeeded, but its ", "after a failover or restart",
        "the process has neither used nor undone ",
        "the process has a call with ", "the process has not moved ", "the process has been cancelled by ",
        "a restore may have lost ", "a compensation has sent ",
        "unfinished at a restore", "the lost cluster ", "cancelled after a restore",
        "delivered after a restore", "not delivered after a restore",
        NULL};
    /* clang-format on */
    return begins_status(error) || has_any_prefix(error, prefixes) ||
           (bytes_have_prefix(error, bytes_of("step ")) && bytes_contain(error, " was acknowledged as done"));
}

static struct assent_bytes conceal_message(struct assent_bytes message)
{
    return (struct assent_bytes){(const uint8_t *)PLACEHOLDER, MIN(message.size, strlen(PLACEHOLDER))};
}

struct assent_bytes conceal_error(struct assent_bytes error)
{
    return is_own_error(error) ? conceal_response(error) : conceal_message(error);
}

/* Is it one of the reasons that end with ": " and an error? */
static bool quotes_error(struct assent_bytes reason)
{
    static const char *const prefixes[] = {"step ",
                                           "try ",
                                           "confirm of ",
                                           "cancel of ",
                                           "action of ",
                                           "compensate of ",
                                           "query",
                                           "url:",
                                           "the process has failed",
                                           "the process was cancelled",
                                           NULL};
    return has_any_prefix(reason, prefixes);
}

/* DTM's reason, which begins with the URL, has the participant's response without its status. */
struct assent_bytes conceal_reason(struct assent_bytes reason)
{
    const uint8_t *colon = quotes_error(reason) ? memmem(reason.base, reason.size, ": ", 2) : NULL;
    if (colon == NULL)
        return conceal_response(reason);
    const size_t size = (size_t)(colon - reason.base);
    const bool is_own = !bytes_have_prefix(reason, bytes_of("url:")) &&
                        !bytes_have_prefix(reason, bytes_of("the process ")) &&
                        is_own_error(skip_bytes(reason, size + 2));
    return conceal_response(is_own ? reason : (struct assent_bytes){reason.base, size});
}

bool conceal_has_status(struct assent_bytes text)
{
    for (size_t at = 0; at < text.size; at++)
        if (begins_status(skip_bytes(text, at)))
            return true;
    return false;
}

bool conceal_may_have_changed(struct assent_bytes text)
{
    if (text.size > 0 && bytes_equal(text, conceal_message(text)))
        return true;
    if (conceal_has_status(text) || (quotes_error(text) && !bytes_contain(text, ": ")))
        return true;
    return bytes_contain(text, "://") && bytes_contain(text, "?") && bytes_contain(text, "*");
}

/* ---- results ---- */

static bool holds_data(struct assent_bytes key)
{
    static const char *const keys[] = {"headers",    "payload",      "payloadBase64", "keyBase64",
                                       "customData", "businessData", "data",          "result",
                                       "results",    "value",        "input",         "context"};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++)
        if (bytes_equal(key, bytes_of(keys[i])))
            return true;
    return false;
}

static const struct codec_node *get_member(const struct codec_node *tree, uint32_t i)
{
    return codec_kind(tree) == CODEC_MAP ? codec_value_at(tree, i) : codec_at(tree, i);
}

/* Whether `text` is {"sealedWithKey":N}, which stands in for a value that was not decrypted. */
static bool names_key(struct assent_bytes text)
{
    const struct assent_bytes prefix = bytes_of("{\"sealedWithKey\":");
    if (!bytes_have_prefix(text, prefix))
        return false;
    size_t at = prefix.size;
    while (at < text.size && text.base[at] >= '0' && text.base[at] <= '9')
        at++;
    return bytes_equal(skip_bytes(text, at), bytes_of("}"));
}

/* The names of headers and results stay, and so do the absence of a value and the number of its key. */
static void replace_data(struct codec_arena *arena, const struct codec_node *node)
{
    const enum codec_kind kind = codec_kind(node);
    if ((kind == CODEC_JSON || kind == CODEC_TEXT) && names_key(codec_as_bytes(node)))
        return;
    for (uint32_t i = 0; i < codec_size(node); i++)
        replace_data(arena, get_member(node, i));
    if (kind == CODEC_JSON)
        codec_replace(arena, node, CODEC_JSON, bytes_of("\"" PLACEHOLDER "\""));
    else if ((kind == CODEC_TEXT || kind == CODEC_BIN) && codec_as_bytes(node).size > 0)
        codec_replace(arena, node, CODEC_TEXT, bytes_of(PLACEHOLDER));
}

typedef struct assent_bytes (*shorten_fn)(struct assent_bytes text);

static void conceal_text(struct codec_arena *arena, const struct codec_node *node, shorten_fn shorten)
{
    const struct assent_bytes text = codec_as_bytes(node);
    if (text.size == 0 ||
        (shorten != conceal_error && shorten != conceal_message && memchr(text.base, ':', text.size) == NULL))
        return;
    void *copy = malloc(text.size);
    if (copy == NULL)
        abort();
    codec_replace(arena, node, CODEC_TEXT, conceal_queries(shorten(text), copy));
    free(copy);
}

static bool is_text(const struct codec_node *map, const char *key, const char *text)
{
    return bytes_equal(codec_as_bytes(codec_get(map, key)), bytes_of(text));
}

/* The rule for the text under `key`.  `parent` is the key of the map, or of its list.  The last error of an
 * outbox table or of the archive is no application's. */
static shorten_fn choose_rule(struct assent_bytes parent, const struct codec_node *map,
                              struct assent_bytes key)
{
    if (bytes_equal(key, bytes_of("message")) && is_text(map, "kind", "call"))
        return conceal_message;
    if (bytes_equal(key, bytes_of("error")) && codec_get(map, "journal") != NULL)
        return conceal_error;
    if (bytes_equal(key, bytes_of("reason")) &&
        (codec_get(map, "journal") != NULL || is_text(map, "act", "cancel") ||
         is_text(map, "event", "cancel")))
        return conceal_message;
    if (bytes_equal(key, bytes_of("id")) && bytes_equal(parent, bytes_of("signals")))
        return conceal_message;
    if (bytes_equal(key, bytes_of("reason")))
        return conceal_reason;
    if (bytes_equal(key, bytes_of("lastError")))
        return codec_get(map, "xid") != NULL || codec_get(map, "branch") != NULL ? conceal_error
                                                                                 : conceal_response;
    if (!bytes_equal(key, bytes_of("detail")) || codec_get(map, "detailCode") == NULL)
        return conceal_response;
    /* a reason or an error that statemachine/transactions/operator/cause.c has taken apart */
    if (is_text(map, "code", "OTHER"))
        return bytes_equal(parent, bytes_of("cause")) ? conceal_reason : conceal_error;
    if (is_text(map, "code", "PROCESS_FAILED") || is_text(map, "code", "PROCESS_CANCELLED"))
        return conceal_message;
    const bool is_error = is_text(map, "code", "STEP_FAILED") || is_text(map, "code", "RETRIES_EXHAUSTED") ||
                          is_text(map, "code", "SENDER_ROLLED_BACK");
    return is_error ? conceal_error : conceal_response;
}

/* codec_parse() bounds the depth.  Callers send cursors and xids back, so those stay. */
static void conceal_members(struct codec_arena *arena, struct assent_bytes parent,
                            const struct codec_node *tree)
{
    for (uint32_t i = 0; i < codec_size(tree); i++) {
        const struct assent_bytes key =
            codec_kind(tree) == CODEC_MAP ? codec_as_bytes(codec_key_at(tree, i)) : bytes_of("");
        const struct codec_node *member = get_member(tree, i);
        if (holds_data(key) || (bytes_equal(key, bytes_of("failure")) && codec_kind(member) == CODEC_TEXT))
            replace_data(arena, member);
        else if (codec_kind(member) != CODEC_TEXT)
            conceal_members(arena, codec_kind(tree) == CODEC_MAP ? key : parent, member);
        else if (!bytes_equal(key, bytes_of("next")) && !bytes_equal(key, bytes_of("xid")))
            conceal_text(arena, member, choose_rule(parent, tree, key));
    }
}

void conceal_tree(struct codec_arena *arena, const struct codec_node *tree)
{
    conceal_members(arena, bytes_of(""), tree);
}

bool conceal_result(struct assent_bytes result, struct codec_writer *out)
{
    struct codec_arena arena;
    codec_arena_init(&arena);
    const struct codec_node *tree = codec_parse(&arena, result);
    if (tree != NULL) {
        conceal_tree(&arena, tree);
        codec_value(out, tree);
    }
    codec_arena_close(&arena);
    return tree != NULL;
}
