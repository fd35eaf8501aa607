/* The commands that are one call of the REST API: a table of them, and one function that runs a
 * row. */
#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/ctl/ctl.h"
#include "client/ctl/help.h"
#include "common/codec/text.h"

#define BASE "/api/v1"

#define PAGE  "limit after"
#define RETRY "retryBaseMs: retryCapMs: retryFactor: retryJitter:"
/* What every transaction that is submitted whole takes. */
#define HEAD                                                                                                 \
    "businessType businessKey owner timeoutMs# customData: parent headers: callTimeoutMs# protocol " RETRY " "

/* One command.  Positional arguments are named in order; '#' a number, '@' JSON, '?' may be
 * left out.  What follows them is field=text or field:=json; `fields` are those the help names,
 * with a ':' where JSON is wanted and a '#' where field=5 is a number. */
struct row {
    const char *group, *verb, *method, *path, *positional, *says, *columns, *fields, *example;
    bool once;  /* no Idempotency-Key: a lost answer is of unknown outcome */
    bool looks; /* changes nothing, although it is no GET: nobody puts it on record */
    bool waits; /* takes waitMs=, which stands in the query string */
    bool acts;  /* goes on record with who and why, as those of recorded() do */
};

/* What a row leaves out is absent. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"
static const struct row rows[] = {
    {"member", "list", "GET", BASE "/cluster", "", "members of the cluster",
     .columns = "id name role voter state raftAddress httpAddress matchIndex"},
    {"member", "add", "POST", BASE "/cluster/members", "id# address",
     "let a node that was started with --join take part, without a vote", .once = true},
    {"member", "promote", "POST", BASE "/cluster/members/{id}/promote", "id",
     "give it a vote, once it has caught up", .once = true},
    {"member", "demote", "POST", BASE "/cluster/members/{id}/demote", "id", "take its vote", .once = true},
    {"member", "remove", "POST", BASE "/cluster/members/{id}/remove", "id", "remove a node for good",
     .once = true},
    {"member", "transfer", "POST", BASE "/cluster/transfer", "id#?",
     "hand leadership to a node, or to the best one", .once = true},
    {"snapshot", "take", "POST", BASE "/cluster/snapshot", "",
     "take a snapshot on the leader and say where it is", .once = true},
    {"txn", "list", "GET", BASE "/transactions", "", "transactions, the newest first",
     .columns =
         "xid status mode businessType businessKey branchCount pendingCount failures createdUs lastError",
     .fields = "status outcome mode businessType businessKey errorText failing fromUs toUs "
               "olderThanMs order " PAGE},
    {"txn", "show", "GET", BASE "/transaction/{xid}", "xid",
     "a transaction with its branches and its timeline"},
    {"txn", "tree", "GET", BASE "/transaction/{xid}/tree", "xid", "a transaction and those nested in it"},
    {"txn", "evidence", "GET", BASE "/transaction/{xid}/evidence", "xid",
     "what the registered databases know of its branches"},
    {"txn", "status", "GET", BASE "/transaction/status/{xid}", "xid", "the status of a transaction"},
    {"txn", "freezes", "GET", BASE "/transaction/{xid}/freezes", "xid",
     "what a transaction holds and waits for", .columns = "resource status mode waitingFor deadlineUs",
     .fields = PAGE},
    {"txn", "counts", "GET", BASE "/transactions/counts", "", "how many transactions by mode and status"},
    {"txn", "begin", "POST", BASE "/transaction/begin", "xid?", "begin a transaction",
     .fields = "mode businessType businessKey owner timeoutMs: customData: branches: execute: "
               "parent headers: callTimeoutMs: " RETRY " order protocol waitMs",
     .waits = true},
    {"txn", "branch", "POST", BASE "/transaction/branch", "xid branch confirmUrl? cancelUrl? payload@?",
     "register a branch", .fields = "resource tryUrl headers: timeoutMs: retryLimit: " RETRY " protocol"},
    {"txn", "commit", "POST", BASE "/transaction/commit", "xid", "decide to commit", .fields = "waitMs",
     .waits = true},
    {"txn", "rollback", "POST", BASE "/transaction/rollback", "xid reason?", "decide to roll back",
     .fields = "waitMs", .waits = true},
    {"txn", "resolve", "POST", BASE "/transaction/resolve", "preparedId?",
     "ask what is to become of a prepared branch; an unknown xid cannot commit afterwards",
     .fields = "xid branch"},
    {"txn", "acknowledge", "POST", BASE "/transaction/acknowledge", "xid branch outcome error?",
     "say what became of an asynchronous step: success or failure"},
    {"txn", "finished", "POST", BASE "/transaction/finished", "xid",
     "say that the application has committed its prepared branches itself"},
    {"audit", "", "GET", BASE "/audit", "xid?", "what operators did, the newest first",
     .columns = "timeUs act by xid branch subject before after reason", .fields = PAGE},
    {"settings", "show", "GET", BASE "/settings", "", "what is set for the whole cluster"},
    {"settings", "set", "POST", BASE "/settings", "",
     "how long finished transactions and the record of acts are kept",
     .fields = "retentionMs: auditRetentionMs: presumeAbort:"},
    {"saga", "submit", "POST", BASE "/transaction/saga", "steps@ xid?", "submit a saga with all its steps",
     .fields = HEAD "concurrent: onFailure retryLimit# waitMs", .waits = true,
     .example = "'[{\"actionUrl\":\"http://127.0.0.1:9001/action\",\n"
                "      \"compensateUrl\":\"http://127.0.0.1:9001/compensate\"}]' waitMs=9000"},
    {"message", "prepare", "POST", BASE "/transaction/message/prepare", "steps@ xid?",
     "prepare a message; it is sent when it is submitted, or when its query says so",
     .fields = HEAD "concurrent: queryUrl delayMs#"},
    {"message", "submit", "POST", BASE "/transaction/message", "xid?",
     "send a message: whole, or by the xid of one that was prepared",
     .fields = "steps: " HEAD "concurrent: delayMs# waitMs", .waits = true},
    {"workflow", "prepare", "POST", BASE "/transaction/workflow/prepare", "xid? name?",
     "begin a workflow, or get what it has recorded", .fields = "callbackUrl data: " HEAD},
    {"workflow", "step", "POST", BASE "/transaction/workflow/step", "xid branch op status data@?",
     "record what a step came to: SUCCEEDED or FAILED"},
    {"workflow", "end", "POST", BASE "/transaction/workflow/end", "xid status result@?",
     "end a workflow: SUCCEEDED or FAILED", .fields = "reason"},
    {"freeze", "list", "GET", BASE "/freezes", "prefix?", "frozen resources",
     .columns = "resource mode holders waiters", .fields = PAGE},
    {"freeze", "take", "POST", BASE "/freeze", "xid resource mode?", "freeze a resource for a transaction",
     .fields = "waitMs#", .looks = true},
    {"freeze", "release", "DELETE", BASE "/freeze/{xid}/{resource}", "xid resource",
     "take a resource from a transaction"},
    {"freeze", "show", "GET", BASE "/freezes/{resource}", "resource",
     "who holds a resource and who waits for it"},
    {"freeze", "state", "GET", BASE "/freeze/{xid}/{resource}", "xid resource",
     "how a transaction stands to a resource"},
    {"business", "list", "GET", BASE "/business", "", "the business catalogue",
     .columns = "businessType mode description", .fields = PAGE},
    {"business", "show", "GET", BASE "/business/{businessType}", "businessType", "what a business type is"},
    {"business", "put", "POST", BASE "/business/{businessType}", "businessType mode",
     "say what a business type is",
     .fields = "description parameters: steps: branches: timeoutMs: concurrent: onFailure retryLimit: "
               "delayMs: headers: callTimeoutMs: " RETRY " order protocol"},
    {"business", "execute", "POST", BASE "/business/{businessType}/execute",
     "businessType businessData@? xid?", "execute a business type, whatever its mode",
     .fields = "businessKey owner timeoutMs# customData: parent waitMs", .looks = true, .waits = true},
    {"business", "remove", "DELETE", BASE "/business/{businessType}", "businessType",
     "remove a business type; what was executed continues"},
    {"statistics", "", "GET", BASE "/statistics", "",
     "totals, rates and times of transactions, by mode and business type", .fields = "mode businessType"},
    {"participants", "", "GET", BASE "/participants", "", "how the hosts answer that were called lately",
     .columns = "participant breaker calls failures recentUs longestUs inFlight queued"},
    {"topic", "list", "GET", BASE "/topics", "", "topics and their subscribers",
     .columns = "topic version urlCount urls", .fields = PAGE},
    {"topic", "show", "GET", BASE "/topics/{topic}", "topic", "the subscribers of one topic", .fields = PAGE},
    {"topic", "subscribe", "POST", BASE "/topics/{topic}", "topic url remark?",
     "deliver the messages of a topic to a URL"},
    {"topic", "unsubscribe", "POST", BASE "/topics/{topic}/unsubscribe", "topic url",
     "deliver them to the URL no longer"},
    {"topic", "remove", "DELETE", BASE "/topics/{topic}", "topic", "remove a topic with all its subscribers"},
    {"resource", "list", "GET", BASE "/resources", "", "registered databases",
     .columns = "resource kind address database user tls pool changedUs", .fields = PAGE},
    {"resource", "show", "GET", BASE "/resource/{resource}", "resource",
     "where a database is, and how the nodes log in"},
    {"resource", "add", "POST", BASE "/resource/{resource}", "resource",
     "register a database, or say anew what it is",
     .fields = "kind address database user passwordFile passwordVariable tls pool#",
     .example = "bank-a kind=postgresql address=127.0.0.1:5432 database=bank user=assent \\\n"
                "      passwordFile=/etc/assent/bank-a.pw"},
    {"resource", "test", "POST", BASE "/resource/{resource}/test", "resource",
     "log in from every node, and see whether it can take part in transactions", .looks = true},
    {"resource", "prepared", "GET", BASE "/resource/{resource}/prepared", "resource",
     "the branches that are prepared there now", .columns = "preparedId ageMs owner database status next"},
    {"resource", "remove", "DELETE", BASE "/resource/{resource}", "resource",
     "forget a database that nothing uses; with force=true also another, whose branches then wait",
     .fields = "force:"},
    {"identity", "list", "GET", BASE "/identities", "", "who may log in, and what they may do",
     .columns = "identity role grants tokens subject changedUs", .fields = PAGE},
    {"identity", "show", "GET", BASE "/identities/{identity}", "identity", "what an identity may do"},
    {"identity", "remove", "DELETE", BASE "/identities/{identity}", "identity",
     "let somebody in no more, or only one of their tokens", .fields = "token"},
    {"whoami", "", "GET", BASE "/whoami", "", "who you are by your login, and what you may do"},
    {"at", "enrol", "POST", BASE "/resource/{resource}/at/enrol", "resource table",
     "let branches in AT mode change a table", .once = true},
    {"at", "verify", "GET", BASE "/resource/{resource}/at", "resource", "what is wrong with enrolled tables"},
    {"at", "drop", "POST", BASE "/resource/{resource}/at/drop", "resource table",
     "remove the triggers of AT mode from a table", .once = true},
    {"clock", "list", "GET", BASE "/clocks/{kind}", "kind",
     "names of that kind: lamport, vector, version or sequence", .columns = "name value",
     .fields = "prefix " PAGE},
    {"clock", "remove", "DELETE", BASE "/clocks/{kind}/{name}", "kind name",
     "remove one of them with all that is known of it", .acts = true},
    {"clock", "tick", "POST", BASE "/lamport/tick", "clock? count#?", "advance a Lamport clock"},
    {"clock", "sync", "POST", BASE "/lamport/sync", "clock received#", "take up a received stamp"},
    {"clock", "current", "GET", BASE "/lamport/current", "clock?", "read a Lamport clock"},
    {"clock", "vector-tick", "POST", BASE "/vector-clock/tick", "clock node", "count an event of a member"},
    {"clock", "vector-sync", "POST", BASE "/vector-clock/sync", "clock node received@",
     "a member has received {\"member\":count,...}", .fields = "epoch:"},
    {"clock", "vector-current", "GET", BASE "/vector-clock/current", "clock", "read a vector clock",
     .fields = "node"},
    {"clock", "vector-compare", "POST", BASE "/vector-clock/compare", "a@ b@", "the order of two stamps",
     .fields = "clock node epochA: epochB:"},
    {"clock", "vector-join", "POST", BASE "/vector-clock/join", "clock node", "add a member"},
    {"clock", "vector-retire", "POST", BASE "/vector-clock/retire", "clock node", "retire a member"},
    {"clock", "vector-observe", "POST", BASE "/vector-clock/observe", "clock node seen@",
     "report what a member has seen", .fields = "epoch:"},
    {"clock", "version-increment", "POST", BASE "/version/increment", "object node value@?",
     "write a version of an object", .fields = "context:"},
    {"clock", "version-current", "GET", BASE "/version/current", "object",
     "version, siblings and values of an object"},
    {"clock", "version-history", "GET", BASE "/version/history", "object", "past versions of an object",
     .fields = "limit"},
    {"clock", "version-merge", "POST", BASE "/version/merge", "object version@", "take up a version",
     .fields = "node value: dot:"},
    {"clock", "version-resolve", "POST", BASE "/version/resolve", "object node value@", "close a conflict",
     .fields = "context:"},
    {"clock", "version-declare", "POST", BASE "/version/declare", "object resolution?",
     "how conflicts are resolved, and how much history is kept", .fields = "history#"},
    {"clock", "version-compare", "POST", BASE "/version/compare", "a@ b@", "the order of two versions",
     .fields = "dotA: dotB:"},
    {"clock", "event", "POST", BASE "/timestamp/event", "node eventId?", "record an event",
     .fields = "type business data:"},
    {"clock", "event-sync", "POST", BASE "/timestamp/sync", "node eventId timeUs#",
     "record an event that another system has stamped", .fields = "lamport# type business data:"},
    {"clock", "events", "GET", BASE "/timestamp/events", "", "recorded events",
     .columns = "eventId node type business timeUs lamport",
     .fields = "node type business fromUs toUs " PAGE},
    {"clock", "event-compare", "GET", BASE "/timestamp/compare", "eventId1 eventId2",
     "the order of two events"},
    {"tso", "get", "POST", BASE "/tso", "count#?", "strictly increasing timestamps", .once = true},
    {"sequence", "next", "POST", BASE "/sequence/{name}", "name count#?", "the next numbers of a sequence"},
    {"sequence", "current", "GET", BASE "/sequence/{name}", "name", "the last number given"},
    {"node", "list", "GET", BASE "/nodes", "", "application nodes",
     .columns = "node address status heartbeatUs"},
    {"node", "register", "POST", BASE "/nodes", "node address?", "register an application node",
     .fields = "metadata: inactiveMs: failedMs:"},
    {"node", "heartbeat", "POST", BASE "/nodes/{node}/heartbeat", "node", "say that it lives"},
    {"node", "remove", "DELETE", BASE "/nodes/{node}", "node", "forget it"},
};
#pragma GCC diagnostic pop
#define ROWS (sizeof rows / sizeof *rows)

/* "xid confirmUrl payload@?" -> "XID CONFIRM_URL [PAYLOAD]" */
static void name_arguments(const char *positional, char *out, size_t size)
{
    size_t at = 0;
    for (const char *p = positional; *p != '\0'; p += *p == ' ') {
        size_t n = strcspn(p, " ");
        bool optional = p[n - 1] == '?';
        at += (size_t)snprintf(out + at, size - at, "%s%s", at > 0 ? " " : "", optional ? "[" : "");
        for (; n > 0; n--, p++) {
            assert(at + 4 < size);
            if (*p >= 'A' && *p <= 'Z')
                out[at++] = '_';
            if (*p != '#' && *p != '@' && *p != '?')
                out[at++] = (char)toupper(*p);
        }
        at += (size_t)snprintf(out + at, size - at, "%s", optional ? "]" : "");
    }
    out[at] = '\0';
}

/* A request on its way: the path with its parameters, and the fields of a command. */
struct build {
    const struct row *row;
    char path[4096];
    bool query;   /* the path has a '?' already */
    json_t *body; /* of each field its JSON as text, so that numbers stay as they were typed */
};

/* What an argument stands for. */
struct value {
    const char *text; /* borrowed; NULL: not of its kind */
    bool json;        /* the text is JSON */
};

/* The value of an argument ('#' number, '@' JSON, else text). */
static struct value value_of(const char *text, char kind)
{
    while (kind == '#' && text[0] == '0' && text[1] != '\0')
        text++; /* JSON has no leading zeros */
    struct assent_bytes bytes = {(const uint8_t *)text, strlen(text)};
    bool good = kind == '@'   ? text_is_json(bytes)
                : kind == '#' ? bytes.size > 0 && bytes.size <= 20 && strspn(text, "0123456789") == bytes.size
                              : text_is_utf8(bytes);
    return (struct value){good ? text : NULL, kind != ' '};
}

/* Put a value into the path's {name} or into the query. */
static bool put_path(struct build *b, const char *name, const char *value)
{
    char hole[80], text[2048] = "", rest[512] = "";
    (void)snprintf(hole, sizeof hole, "{%s}", name);
    char *at = strstr(b->path, hole);
    if (!api_escape(text, sizeof text, value))
        return false;
    if (at != NULL) {
        (void)snprintf(rest, sizeof rest, "%s", at + strlen(hole));
        *at = '\0';
    }
    size_t size = strlen(b->path), room = sizeof b->path - size;
    int written = at != NULL ? snprintf(b->path + size, room, "%s%s", text, rest)
                             : snprintf(b->path + size, room, "%c%s=%s", b->query ? '&' : '?', name, text);
    b->query |= at == NULL;
    return (size_t)written < room;
}

static bool put(struct build *b, const char *name, struct value value)
{
    char hole[80];
    (void)snprintf(hole, sizeof hole, "{%s}", name);
    const bool query = strcmp(b->row->method, "POST") != 0 || /* the others have no body */
                       (b->row->waits && strcmp(name, "waitMs") == 0);
    if (strstr(b->path, hole) != NULL || query)
        return put_path(b, name, value.text);
    json_t *string = json_string(value.text);
    char *quoted = value.json ? NULL : json_dumps(string, JSON_ENCODE_ANY);
    bool good =
        json_object_set_new(b->body, name, value.json ? json_incref(string) : json_string(quoted)) == 0;
    json_decref(string);
    free(quoted);
    return good;
}

/* The body as it is sent; free() it. */
static char *body_text(const json_t *body)
{
    char *text = NULL;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    const char *name;
    json_t *value;
    if (out == NULL)
        abort();
    (void)fputc('{', out);
    json_object_foreach((json_t *)(uintptr_t)body, name, value)
    {
        json_t *key = json_string(name);
        (void)fputs(ftell(out) > 1 ? "," : "", out);
        (void)json_dumpf(key, out, JSON_ENCODE_ANY);
        (void)fprintf(out, ":%s", json_string_value(value));
        json_decref(key);
    }
    (void)fputc('}', out);
    (void)fclose(out);
    return text;
}

/* Is field=5 a number? */
static bool is_number(const struct row *row, const char *field)
{
    const size_t size = strlen(field);
    for (const char *p = row->fields; p != NULL && *p != '\0'; p += strcspn(p, " "), p += *p == ' ')
        if (strncmp(p, field, size) == 0 && p[size] == '#')
            return true;
    return false;
}

/* field=text or field:=json. */
static enum exit_code put_named(struct build *b, char *argument)
{
    char *equals = strchr(argument, '=');
    if (equals == NULL || equals == argument) {
        return usage_error("'%s' is one argument too many for '%s %s', or lacks its '='", argument,
                           b->row->group, b->row->verb);
    }
    bool json = equals[-1] == ':';
    *equals = '\0';
    equals[json ? -1 : 0] = '\0';
    bool number = !json && is_number(b->row, argument);
    struct value value = value_of(equals + 1, json ? '@' : number ? '#' : ' ');
    if (value.text == NULL) {
        return usage_error("%s: '%s' is not %s", argument, equals + 1,
                           json     ? "valid JSON"
                           : number ? "a number"
                                    : "valid UTF-8");
    }
    return put(b, argument, value) ? EXIT_DONE : usage_error("'%s' is too long", argument);
}

/* Does it begin as field=text and field:=json do? */
static bool is_named(const char *argument)
{
    size_t size = strspn(argument, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789");
    return size > 0 && argument[size + (argument[size] == ':')] == '=';
}

static enum exit_code put_arguments(struct build *b, int argc, char **argv)
{
    const char *p = b->row->positional;
    while (*p != '\0') {
        size_t size = strcspn(p, " #@?");
        char name[64], kind = p[size] == '#' || p[size] == '@' ? p[size] : ' ';
        (void)snprintf(name, sizeof name, "%.*s", (int)size, p);
        p += size + (kind != ' ');
        bool optional = *p == '?';
        p += optional;
        p += *p == ' ';
        bool given = argc > 0 && (kind == '@' ? !is_named(argv[0]) : strchr(argv[0], '=') == NULL);
        if (!given && !optional)
            return usage_error("'%s %s' needs %s", b->row->group, b->row->verb, name);
        if (given) {
            struct value value = value_of(argv[0], kind);
            if (value.text == NULL) {
                return usage_error("%s: '%s' is not %s", name, argv[0],
                                   kind == '@'   ? "JSON"
                                   : kind == '#' ? "a number"
                                                 : "UTF-8");
            }
            if (!put(b, name, value))
                return usage_error("%s is too long", name);
            argc--;
            argv++;
        }
    }
    for (; argc > 0; argc--, argv++) {
        enum exit_code code = put_named(b, argv[0]);
        if (code != EXIT_DONE)
            return code;
    }
    return EXIT_DONE;
}

/* Does what it changes go on record, with who and why? */
static bool recorded(const struct row *row)
{
    static const char *const groups[] = {"member", "snapshot", "business", "topic",   "settings",
                                         "freeze", "resource", "at",       "identity"};
    for (size_t i = 0; i < sizeof groups / sizeof *groups; i++)
        if (strcmp(groups[i], row->group) == 0)
            return strcmp(row->method, "GET") != 0 && !row->looks;
    return row->acts;
}

struct who {
    const char *by, *reason; /* NULL: not given */
};

/* --by and --reason, out of the arguments; who is logged in when nobody is named. */
static struct who take_who(int *argc, char **argv)
{
    struct who who = {NULL, NULL};
    const char *value;
    int left = 0;
    bool named = false;
    for (int i = 0; i < *argc; i++) {
        if ((value = ctl_option(*argc, argv, &i, "--by")) != NULL) {
            who.by = value;
        } else if ((value = ctl_option(*argc, argv, &i, "--reason")) != NULL) {
            who.reason = value;
        } else {
            named = named || strncmp(argv[i], "by=", 3) == 0;
            argv[left++] = argv[i];
        }
    }
    *argc = left;
    if (who.by == NULL && !named)
        who.by = ctl_login();
    return who;
}

/* Behind the other arguments: names in the path are in their places then. */
static enum exit_code put_who(struct build *b, const struct who *who)
{
    bool good = (who->by == NULL || who->by[0] == '\0' || put(b, "by", value_of(who->by, ' '))) &&
                (who->reason == NULL || put(b, "reason", value_of(who->reason, ' ')));
    return good ? EXIT_DONE : usage_error("--by or --reason is too long or not UTF-8");
}

static enum exit_code run(const struct ctl *ctl, const struct row *row, int argc, char **argv)
{
    struct build b = {.row = row, .body = json_object()};
    (void)snprintf(b.path, sizeof b.path, "%s", row->path);
    struct who who = recorded(row) ? take_who(&argc, argv) : (struct who){NULL, NULL};
    enum exit_code code = put_arguments(&b, argc, argv);
    if (code == EXIT_DONE)
        code = put_who(&b, &who);
    if (code == EXIT_DONE) {
        struct answer a;
        char *body = strcmp(row->method, "POST") == 0 ? body_text(b.body) : NULL;
        api_call(ctl, row->method, b.path, body, row->once, &a);
        free(body);
        code = show_answer(ctl, &a, row->columns);
        api_close(&a);
    }
    json_decref(b.body);
    return code;
}

bool commands_help(size_t i, struct help *out, char *room, size_t size)
{
    if (i >= ROWS)
        return false;
    name_arguments(rows[i].positional, room, size);
    *out =
        (struct help){.group = rows[i].group,
                      .verb = rows[i].verb,
                      .arguments = room,
                      .says = rows[i].says,
                      .fields = rows[i].fields,
                      .example = rows[i].example,
                      .more = recorded(&rows[i]) ? "It goes on record: --by WHO (default: who is logged in) "
                                                   "and --reason WHY."
                                                 : NULL};
    return true;
}

enum exit_code commands_run(const struct ctl *ctl, const char *group, int argc, char **argv)
{
    for (size_t i = 0; i < ROWS; i++) {
        if (strcmp(rows[i].group, group) != 0)
            continue;
        if (rows[i].verb[0] == '\0') /* the group is the command */
            return run(ctl, &rows[i], argc, argv);
        if (argc > 0 && strcmp(rows[i].verb, argv[0]) == 0)
            return run(ctl, &rows[i], argc - 1, argv + 1);
    }
    return help_unknown(group, argc > 0 ? argv[0] : NULL);
}
