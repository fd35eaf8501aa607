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
    const char *group, *verb, *method, *path, *positional, *says, *columns, *fields, *example, *more;
    bool once;  /* no Idempotency-Key: a lost answer is of unknown outcome */
    bool looks; /* changes nothing, although it is no GET: nobody puts it on record */
    bool waits; /* takes waitMs=, which stands in the query string */
    bool acts;  /* goes on record with who and why, as those of recorded() do */
};

/* What a row leaves out is absent. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"
static const struct row rows[] = {
    {"member", "list", "GET", BASE "/cluster", "", "list the members of the cluster",
     .columns = "id name role voter state raftAddress httpAddress matchIndex"},
    {"member", "add", "POST", BASE "/cluster/members", "id# address",
     "add a node started with --join as a non-voter", .once = true,
     .more = "ID must never have been used in this cluster."},
    {"member", "promote", "POST", BASE "/cluster/members/{id}/promote", "id",
     "make a non-voter that has caught up a voter", .once = true},
    {"member", "demote", "POST", BASE "/cluster/members/{id}/demote", "id", "make a voter a non-voter",
     .once = true},
    {"member", "remove", "POST", BASE "/cluster/members/{id}/remove", "id", "remove a node permanently",
     .once = true},
    {"member", "transfer", "POST", BASE "/cluster/transfer", "id#?",
     "transfer leadership, by default to the best candidate", .once = true},
    {"snapshot", "take", "POST", BASE "/cluster/snapshot", "", "take a snapshot on the leader", .once = true},
    {"txn", "list", "GET", BASE "/transactions", "", "list transactions, newest first",
     .columns =
         "xid status mode businessType businessKey branchCount pendingCount failures createdUs lastError",
     .fields = "status outcome mode businessType businessKey errorText failing fromUs toUs "
               "olderThanMs order " PAGE},
    {"txn", "show", "GET", BASE "/transaction/{xid}", "xid", "show a transaction's branches and timeline"},
    {"txn", "tree", "GET", BASE "/transaction/{xid}/tree", "xid",
     "show a transaction and its nested transactions"},
    {"txn", "evidence", "GET", BASE "/transaction/{xid}/evidence", "xid",
     "show the state of its branches in the databases, and the suggested decision"},
    {"txn", "status", "GET", BASE "/transaction/status/{xid}", "xid", "show the status of a transaction"},
    {"txn", "freezes", "GET", BASE "/transaction/{xid}/freezes", "xid",
     "list the locks it holds or waits for", .columns = "resource status mode waitingFor deadlineUs",
     .fields = PAGE},
    {"txn", "counts", "GET", BASE "/transactions/counts", "", "count transactions by mode and status"},
    {"txn", "begin", "POST", BASE "/transaction/begin", "xid?", "begin a transaction",
     .fields = "mode businessType businessKey owner timeoutMs: customData: branches: execute: "
               "parent headers: callTimeoutMs: " RETRY " order protocol waitMs",
     .waits = true},
    {"txn", "branch", "POST", BASE "/transaction/branch", "xid branch confirmUrl? cancelUrl? payload@?",
     "register a branch",
     .fields = "resource tryUrl headers: timeoutMs: retryLimit: " RETRY " protocol keepResult: useResults:"},
    {"txn", "commit", "POST", BASE "/transaction/commit", "xid", "decide to commit", .fields = "waitMs",
     .waits = true},
    {"txn", "rollback", "POST", BASE "/transaction/rollback", "xid reason?", "decide to roll back",
     .fields = "waitMs", .waits = true},
    {"txn", "resolve", "POST", BASE "/transaction/resolve", "preparedId?",
     "get the recovery decision for a prepared branch; an unknown xid cannot commit afterwards",
     .fields = "xid branch"},
    {"txn", "acknowledge", "POST", BASE "/transaction/acknowledge", "xid branch outcome error?",
     "report the outcome of an asynchronous step: success or failure", .fields = "result:"},
    {"txn", "finished", "POST", BASE "/transaction/finished", "xid",
     "report that the application has committed its prepared branches itself"},
    {"audit", "", "GET", BASE "/audit", "xid?", "show the audit log, newest first",
     .columns = "timeUs act by xid branch subject before after reason", .fields = PAGE},
    {"settings", "show", "GET", BASE "/settings", "", "show the cluster settings"},
    {"settings", "set", "POST", BASE "/settings", "", "change the cluster settings",
     .fields = "retentionMs: auditRetentionMs: presumeAbort:"},
    {"saga", "submit", "POST", BASE "/transaction/saga", "steps@ xid?", "submit a saga with all its steps",
     .fields = HEAD "concurrent: onFailure retryLimit# waitMs", .waits = true,
     .example = "'[{\"actionUrl\":\"http://127.0.0.1:9001/action\",\n"
                "      \"compensateUrl\":\"http://127.0.0.1:9001/compensate\"}]' waitMs=9000"},
    {"message", "prepare", "POST", BASE "/transaction/message/prepare", "steps@ xid?",
     "prepare a message for later submission", .fields = HEAD "concurrent: queryUrl delayMs#"},
    {"message", "submit", "POST", BASE "/transaction/message", "xid?", "submit a new or prepared message",
     .fields = "steps: " HEAD "concurrent: delayMs# waitMs", .waits = true},
    {"workflow", "prepare", "POST", BASE "/transaction/workflow/prepare", "xid? name?",
     "begin a workflow, or get its recorded steps", .fields = "callbackUrl data: " HEAD},
    {"workflow", "step", "POST", BASE "/transaction/workflow/step", "xid branch op status data@?",
     "record a step's result: SUCCEEDED or FAILED"},
    {"workflow", "end", "POST", BASE "/transaction/workflow/end", "xid status result@?",
     "end a workflow: SUCCEEDED or FAILED", .fields = "reason"},
    {"freeze", "list", "GET", BASE "/freezes", "prefix?", "list locked resources",
     .columns = "resource mode holders waiters", .fields = PAGE},
    {"freeze", "take", "POST", BASE "/freeze", "xid resource mode?", "lock a resource for a transaction",
     .fields = "waitMs#", .looks = true},
    {"freeze", "release", "DELETE", BASE "/freeze/{xid}/{resource}", "xid resource",
     "release a transaction's lock"},
    {"freeze", "show", "GET", BASE "/freezes/{resource}", "resource",
     "list the holders and waiters of a lock"},
    {"freeze", "state", "GET", BASE "/freeze/{xid}/{resource}", "xid resource",
     "show the state of a transaction's lock"},
    {"business", "list", "GET", BASE "/business", "", "list business types",
     .columns = "businessType mode description", .fields = PAGE},
    {"business", "show", "GET", BASE "/business/{businessType}", "businessType",
     "show a business type and its parameters"},
    {"business", "put", "POST", BASE "/business/{businessType}", "businessType mode",
     "create or replace a business type",
     .fields = "description parameters: steps: branches: timeoutMs: concurrent: onFailure retryLimit: "
               "delayMs: headers: callTimeoutMs: " RETRY " order protocol"},
    {"business", "execute", "POST", BASE "/business/{businessType}/execute",
     "businessType businessData@? xid?", "execute a business type of any mode",
     .fields = "businessKey owner timeoutMs# customData: parent waitMs", .looks = true, .waits = true},
    {"business", "remove", "DELETE", BASE "/business/{businessType}", "businessType",
     "remove a business type; its running transactions continue"},
    {"statistics", "", "GET", BASE "/statistics", "",
     "show totals, rates and durations by mode and business type", .fields = "mode businessType"},
    {"participants", "", "GET", BASE "/participants", "",
     "show call statistics and circuit breakers of participant hosts",
     .columns = "participant breaker calls failures recentUs longestUs inFlight queued"},
    {"limit", "list", "GET", BASE "/call-limits", "", "list the limits on participant calls",
     .columns = "prefix concurrency ratePerSecond"},
    {"limit", "set", "POST", BASE "/call-limits", "prefix", "limit the calls to URLs with a prefix",
     .fields = "concurrency# ratePerSecond#", .example = "https://pay.example/charge concurrency=20"},
    {"limit", "remove", "POST", BASE "/call-limits/remove", "prefix", "remove the limit of a prefix"},
    {"topic", "list", "GET", BASE "/topics", "", "list topics and their subscribers",
     .columns = "topic version urlCount urls", .fields = PAGE},
    {"topic", "show", "GET", BASE "/topics/{topic}", "topic", "list the subscribers of a topic",
     .fields = PAGE},
    {"topic", "subscribe", "POST", BASE "/topics/{topic}", "topic url remark?", "subscribe a URL to a topic"},
    {"topic", "unsubscribe", "POST", BASE "/topics/{topic}/unsubscribe", "topic url",
     "unsubscribe a URL from a topic"},
    {"topic", "remove", "DELETE", BASE "/topics/{topic}", "topic", "remove a topic with all its subscribers"},
    {"resource", "list", "GET", BASE "/resources", "", "list registered databases",
     .columns = "resource kind address database user tls pool changedUs", .fields = PAGE},
    {"resource", "show", "GET", BASE "/resource/{resource}", "resource",
     "show a database's connection settings"},
    {"resource", "add", "POST", BASE "/resource/{resource}", "resource",
     "register a database, or replace its registration",
     .fields = "kind address database user passwordFile passwordVariable tls pool#",
     .example = "bank-a kind=postgresql address=127.0.0.1:5432 \\\n"
                "      database=bank user=assent passwordFile=/etc/assent/bank-a.pw",
     .more = "kind is postgresql, mariadb or mysql. address is HOST:PORT, a comma-separated list of which "
             "the writable server is used, or the path of a Unix socket. Each node reads the password from "
             "passwordFile, or from the environment variable passwordVariable. tls is disable, prefer "
             "(default), require or verify. pool limits the connections per node (default 16)."},
    {"resource", "test", "POST", BASE "/resource/{resource}/test", "resource",
     "test a database's connection from every node", .looks = true,
     .more = "Any node may become the leader, so each needs the password. Warns of missing privileges and of "
             "settings that can lose branches."},
    {"resource", "prepared", "GET", BASE "/resource/{resource}/prepared", "resource",
     "list the prepared branches in a database", .columns = "preparedId ageMs owner database status next"},
    {"resource", "remove", "DELETE", BASE "/resource/{resource}", "resource", "unregister a database",
     .more = "Refused while a business type or an unfinished transaction uses it. With force=true its "
             "branches wait until it is registered again.",
     .fields = "force:"},
    {"identity", "list", "GET", BASE "/identities", "", "list identities and their roles",
     .columns = "identity role grants tokens subject changedUs", .fields = PAGE},
    {"identity", "show", "GET", BASE "/identities/{identity}", "identity", "show an identity and its roles"},
    {"identity", "remove", "DELETE", BASE "/identities/{identity}", "identity",
     "delete an identity, or revoke one of its tokens", .fields = "token"},
    {"whoami", "", "GET", BASE "/whoami", "", "show your identity and roles"},
    {"at", "enrol", "POST", BASE "/resource/{resource}/at/enrol", "resource table",
     "enrol a table for AT mode, or update its triggers after ALTER TABLE", .once = true},
    {"at", "verify", "GET", BASE "/resource/{resource}/at", "resource", "verify the enrolled tables"},
    {"at", "drop", "POST", BASE "/resource/{resource}/at/drop", "resource table",
     "remove the AT triggers from a table", .once = true},
    {"clock", "list", "GET", BASE "/clocks/{kind}", "kind",
     "list names; KIND is lamport, vector, version or sequence", .columns = "name value",
     .fields = "prefix " PAGE},
    {"clock", "remove", "DELETE", BASE "/clocks/{kind}/{name}", "kind name",
     "delete a clock, versioned object or sequence", .acts = true},
    {"clock", "tick", "POST", BASE "/lamport/tick", "clock? count#?", "advance a Lamport clock"},
    {"clock", "sync", "POST", BASE "/lamport/sync", "clock received#", "merge a received Lamport timestamp"},
    {"clock", "current", "GET", BASE "/lamport/current", "clock?", "read a Lamport clock"},
    {"clock", "vector-tick", "POST", BASE "/vector-clock/tick", "clock node", "count an event of a member"},
    {"clock", "vector-sync", "POST", BASE "/vector-clock/sync", "clock node received@",
     "merge a received vector {\"member\":count,...}", .fields = "epoch:"},
    {"clock", "vector-current", "GET", BASE "/vector-clock/current", "clock", "read a vector clock",
     .fields = "node"},
    {"clock", "vector-compare", "POST", BASE "/vector-clock/compare", "a@ b@",
     "compare two vector timestamps", .fields = "clock node epochA: epochB:"},
    {"clock", "vector-join", "POST", BASE "/vector-clock/join", "clock node",
     "add a member to a vector clock"},
    {"clock", "vector-retire", "POST", BASE "/vector-clock/retire", "clock node",
     "retire a member of a vector clock"},
    {"clock", "vector-observe", "POST", BASE "/vector-clock/observe", "clock node seen@",
     "report what a member has seen", .fields = "epoch:"},
    {"clock", "version-increment", "POST", BASE "/version/increment", "object node value@?",
     "write a version of an object", .fields = "context:"},
    {"clock", "version-current", "GET", BASE "/version/current", "object",
     "show an object's version, siblings and values"},
    {"clock", "version-history", "GET", BASE "/version/history", "object", "list past versions of an object",
     .fields = "limit"},
    {"clock", "version-merge", "POST", BASE "/version/merge", "object version@",
     "merge a version from elsewhere", .fields = "node value: dot:"},
    {"clock", "version-resolve", "POST", BASE "/version/resolve", "object node value@",
     "resolve a conflict with a value", .fields = "context:"},
    {"clock", "version-declare", "POST", BASE "/version/declare", "object resolution?",
     "set the conflict resolution and history length", .fields = "history#"},
    {"clock", "version-compare", "POST", BASE "/version/compare", "a@ b@", "compare two versions",
     .fields = "dotA: dotB:"},
    {"clock", "event", "POST", BASE "/timestamp/event", "node? eventId?", "record an event",
     .fields = "type business data:"},
    {"clock", "event-sync", "POST", BASE "/timestamp/sync", "node eventId? timeUs#?",
     "record an event with another system's timestamps",
     .fields = "lamport# vectorClock: versionVector: type business data:"},
    {"clock", "events", "GET", BASE "/timestamp/events", "", "list recorded events",
     .columns = "eventId node type business timeUs lamport",
     .fields = "node type business fromUs toUs " PAGE},
    {"clock", "event-compare", "GET", BASE "/timestamp/compare", "eventId1 eventId2",
     "compare the order of two events"},
    {"tso", "get", "POST", BASE "/tso", "count#?", "allocate strictly increasing timestamps", .once = true},
    {"sequence", "next", "POST", BASE "/sequence/{name}", "name count#?",
     "allocate the next numbers of a sequence"},
    {"sequence", "current", "GET", BASE "/sequence/{name}", "name", "show the last number of a sequence"},
    {"node", "list", "GET", BASE "/nodes", "", "list application nodes",
     .columns = "node address status heartbeatUs"},
    {"node", "register", "POST", BASE "/nodes", "node address?", "register an application node",
     .fields = "metadata: inactiveMs: failedMs:"},
    {"node", "heartbeat", "POST", BASE "/nodes/{node}/heartbeat", "node",
     "send an application node's heartbeat"},
    {"node", "remove", "DELETE", BASE "/nodes/{node}", "node", "remove an application node"},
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
    static const char *const groups[] = {"member", "snapshot", "business", "topic",    "settings",
                                         "freeze", "resource", "at",       "identity", "limit"};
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
    *out = (struct help){.group = rows[i].group,
                         .verb = rows[i].verb,
                         .arguments = room,
                         .says = rows[i].says,
                         .fields = rows[i].fields,
                         .more = rows[i].more,
                         .example = rows[i].example,
                         .audited = recorded(&rows[i])};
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
