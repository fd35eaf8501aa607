/* What can be typed: the list of all commands, a page for each, and what somebody may have
 * meant. */
#include "client/ctl/help.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "client/ctl/ctl.h"

#define COMMANDS_MAX 160
#define WORD_MAX     64
#define LEFT         44 /* columns of the command in a list */

#define FILTERS                                                                                              \
    "status outcome mode businessType businessKey errorText failing fromUs toUs olderThanMs order limit "    \
    "after"
#define RECORD "--by WHO and --reason WHY are required: the act goes on record."
#define ON_ALL                                                                                               \
    RECORD "\n\n--all FIELD=VALUE... in place of XID: every unfinished transaction that the filters find, "  \
           "page by page.\n"                                                                                 \
           "One that refuses is counted and passed over."

/* What a row leaves out is absent. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"
/* Commands that are more than one call. */
static const struct help others[] = {
    {"status", "", "", "the nodes: roles, states, and how far each lags behind the leader", NULL, NULL},
    {"ready", "", "", "succeed when each node of --endpoints serves, or say why one does not", NULL,
     "For service managers and health checks: one look at each node, without a login."},
    {"events", "", "[--xid XID] [--type TYPE,...] [--after ID] [--amqp URL]",
     "follow what happens to transactions", "businessType mode",
     "Prints a line for each event until Ctrl-C; with --json an object in each line.\n"
     "Types: transaction, branch, call (one that did not succeed), act (of an operator).\n"
     "When a connection breaks or a node ends, another node continues after the last event.\n"
     "--after ID begins after that event; without it, with what happens from now on.\n"
     "--amqp URL publishes the events to a broker instead, as amqp://USER:PASSWORD@HOST:5672/VHOST or "
     "amqps://;\n"
     "--amqp-file FILE reads the URL there. --exchange NAME (assent) is the topic exchange, --broker-ca-file "
     "FILE\n"
     "has the authorities of amqps. --position FILE keeps the last event that the broker has confirmed, from "
     "which\n"
     "the next start goes on."},
    {"txn", "retry", "XID", "make the waiting calls now; continue it when it is suspended", FILTERS, ON_ALL},
    {"txn", "skip", "XID --branch NAME", "count a branch as done although its call has not succeeded", NULL,
     RECORD},
    {"txn", "correct", "XID --branch NAME [--url URL] [--payload JSON]",
     "call a branch whose call has not succeeded with another URL or payload", NULL, RECORD},
    {"txn", "pause", "XID", "suspend it: nothing is called, its time limit rests", FILTERS, ON_ALL},
    {"txn", "resume", "XID", "continue a suspended one, with its retries counted anew", FILTERS, ON_ALL},
    {"txn", "back", "XID", "turn back one that is not decided yet", FILTERS, ON_ALL},
    {"txn", "force", "XID", "stop it for good: nothing more is called or taken back", FILTERS, ON_ALL},
    {"txn", "settle", "XID --decision DECISION",
     "commit, rollback or continue one in doubt; reviewed clears a heuristic one", FILTERS, ON_ALL},
    {"member", "replace", "OLD NEW ADDRESS", "put a new node in the place of a dead one", NULL,
     "NEW runs already, started with --join; ADDRESS is where the other nodes reach it.\n"
     "After an interruption the same command continues where it stopped."},
    {"member", "step-down", "",
     "hand leadership over if the node of --endpoints has it, before it is stopped", NULL,
     "Waits until another node leads. Status 0 also when it did not lead."},
    {"snapshot", "save", "FILE", "back the cluster up: take a snapshot, download and verify it", NULL, NULL},
    {"snapshot", "restore", "FILE --id N --data DIR --cluster LIST",
     "build a member of a new cluster from a back-up (assentd restore)", NULL, NULL},
    {"login", "", "", "prove who you are: the token is read from standard input and kept", NULL,
     "The token is kept in ~/.config/assent/login, which only you can read, and is sent to these nodes by "
     "HTTPS\n"
     "only. ASSENT_TOKEN or --token-file count more."},
    {"logout", "", "", "forget the token that login has kept", NULL, NULL},
    {"identity", "add", "NAME --role ROLE[@NAMESPACE]... [--subject DN]",
     "let somebody log in, and print their token", NULL,
     "Roles: viewer reads, client is for applications, operator mends transactions, admin does everything.\n"
     "Without @NAMESPACE the role is for all namespaces. --subject: a client certificate proves the "
     "identity,\n"
     "and no token is made. An identity that exists gets these roles, and one more token.\n"
     "It goes on record: --by WHO (default: who is logged in) and --reason WHY."},
    {"identity", "token", "NAME", "print one more token of an identity", NULL,
     "Then remove the old one: identity remove NAME token=ID, with the ID that identity list shows."},
    {"cert", "init", "[--dir DIR] [--days N] [HOST[,HOST...]...]",
     "make an authority and certificates for nodes and a client", NULL,
     "One argument for each node: the names and addresses by which clients reach it, with commas.\n"
     "Without any there are three nodes, reached as localhost.  DIR (default certs) gets ca, node-1 ... and\n"
     "client, each as NAME.pem and NAME-key.pem.  What exists is kept; --days N (default 365) is for what is "
     "made."},
    {"key", "new", "FILE", "add a key for sealed payloads to the file of the keys", NULL,
     "Makes the file when it is missing.  Give every node the same one (seal-key-file): they read it\n"
     "again within seconds, and seal with the new key from then on.  Older keys open what they have sealed."},
    {"key", "status", "[BACKUP]", "which keys are still needed, and by how many sealed texts", NULL,
     "Looks through BACKUP, or through a back-up that it takes now and removes again.  A key that is\n"
     "not named can leave the file, unless you want to restore an older back-up."},
    {"local", "up", "[--nodes N] [--port P] [--tls|--secure] [--dir DIR] [-- FLAG...]",
     "start a cluster on this machine, or what is missing of it", NULL,
     "--port P: HTTP on P and the ports that follow, the native protocol on P+10, the nodes among each "
     "other\n"
     "on P+20.  --http-port, --rpc-port and --raft-port choose one of them.\n"
     "--grpc-port P: serve clients of DTM by gRPC too, on P and the ports that follow, where these are "
     "free.  --seata-port P: the same for clients of Seata.\n"
     "--tls: HTTPS, and TLS on all other links, with certificates in DIR/certs; all later starts keep to "
     "it.\n"
     "--secure: the same, who calls needs a token (DIR/admin-token may do everything), and payloads are "
     "sealed.\n"
     "What comes after -- is given to every node that is started."},
    {"local", "down", "[--wipe] [--dir DIR]", "stop it; --wipe also removes its data", NULL, NULL},
    {"local", "status", "[--dir DIR]", "its processes", NULL, NULL},
    {"local", "endpoints", "[--dir DIR]", "its HTTP addresses, as ASSENT_ENDPOINTS takes them", NULL, NULL},
    {"local", "kill", "[--leader|N] [--signal S] [--dir DIR]", "kill the leader or a node", NULL, NULL},
    {"audit", "verify", "[--noted LINK:HASH]", "prove that no row of the record was changed or removed", NULL,
     "Names the first broken row otherwise.  It prints the last link with its hash: note it elsewhere, and "
     "give\n"
     "it to --noted later, so that a chain that was made anew shows too."},
};
#pragma GCC diagnostic pop

struct all {
    struct help list[COMMANDS_MAX];
    char rooms[COMMANDS_MAX][128]; /* for texts that are put together */
    size_t n;
};

static void collect(struct all *all)
{
    all->n = 0;
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        all->list[all->n++] = others[i];
    for (size_t i = 0; commands_help(i, &all->list[all->n], all->rooms[all->n], sizeof all->rooms[0]); i++) {
        all->n++;
        assert(all->n < COMMANDS_MAX);
    }
}

/* The command as it is typed, without its arguments. */
static const char *name_of(const struct help *h, char name[WORD_MAX])
{
    (void)snprintf(name, WORD_MAX, "%s%s%s", h->group, h->verb[0] != '\0' ? " " : "", h->verb);
    return name;
}

static void put_rows(FILE *out, const struct all *all, const char *group)
{
    for (size_t i = 0; i < all->n; i++) {
        const struct help *h = &all->list[i];
        char left[256], name[WORD_MAX];
        if (strcmp(h->group, group) != 0)
            continue;
        int size = snprintf(left, sizeof left, "%s%s%s", name_of(h, name), h->arguments[0] != '\0' ? " " : "",
                            h->arguments);
        if (size > LEFT)
            (void)fprintf(out, "  %s\n  %*s  %s\n", left, LEFT, "", h->says);
        else
            (void)fprintf(out, "  %-*s  %s\n", LEFT, left, h->says);
    }
}

static bool first_of_group(const struct all *all, size_t i)
{
    for (size_t k = 0; k < i; k++)
        if (strcmp(all->list[k].group, all->list[i].group) == 0)
            return false;
    return true;
}

static void put_all(const struct all *all)
{
    (void)printf(
        "usage: assentctl [--endpoints HOST:PORT,...] [--namespace NAME] [--timeout SECONDS] [--json]\n"
        "                 COMMAND ...\n\n"
        "  --endpoints LIST   HTTP addresses of nodes (ASSENT_ENDPOINTS; default\n"
        "                     %s)\n"
        "  --ca-file FILE     authorities of nodes with HTTPS, in PEM (ASSENT_CA_FILE)\n"
        "  --cert-file FILE   certificate to show them, and --key-file FILE its key (ASSENT_CERT_FILE,\n"
        "                     ASSENT_KEY_FILE)\n"
        "  --token-file FILE  token that says who calls (ASSENT_TOKEN, or what 'login' has kept)\n"
        "  --namespace NAME   whose transactions, resources and topics (ASSENT_NAMESPACE)\n"
        "  --timeout SECONDS  how long to try (default 10)\n"
        "  --json             results as JSON\n\n"
        "'assentctl COMMAND --help' says more about a command and names the fields it takes.\n\n",
        ENDPOINTS_DEFAULT);
    for (size_t i = 0; i < all->n; i++)
        if (first_of_group(all, i))
            put_rows(stdout, all, all->list[i].group);
    (void)printf("\nexit: 0 done, 1 refused, 2 usage, 3 unreachable or no leader, 4 unknown outcome\n");
}

static void put_fields(const char *fields)
{
    int column = 0;
    while (*fields != '\0') {
        size_t size = strcspn(fields, " ");
        if (column > 80) {
            (void)printf("\n");
            column = 0;
        }
        const char kind = fields[size - 1];
        column += printf("  %.*s=%s", (int)(size - (kind == '#')), fields,
                         kind == ':'   ? "JSON"
                         : kind == '#' ? "NUMBER"
                                       : "VALUE");
        fields += size + (fields[size] == ' ');
    }
    (void)printf("\n");
}

static void put_one(const struct help *h)
{
    char name[WORD_MAX];
    (void)printf("usage: assentctl %s%s%s%s\n\n%s\n", name_of(h, name), h->arguments[0] != '\0' ? " " : "",
                 h->arguments, h->fields != NULL ? " [FIELD=VALUE...]" : "", h->says);
    if (h->more != NULL)
        (void)printf("\n%s\n", h->more);
    if (h->fields != NULL) {
        (void)printf("\nfields:\n");
        put_fields(h->fields);
    }
    if (h->example != NULL)
        (void)printf("\nfor example:\n  assentctl %s %s\n", name, h->example);
}

/* ---- words that are nearly right ---- */

/* Letters to change, add or drop (Levenshtein 1965). */
static size_t distance(const char *a, const char *b)
{
    size_t row[WORD_MAX + 1], n = strlen(b);
    if (n > WORD_MAX)
        return n;
    for (size_t k = 0; k <= n; k++)
        row[k] = k;
    for (size_t i = 1; *a != '\0'; a++, i++) {
        size_t corner = row[0];
        row[0] = i;
        for (size_t k = 1; k <= n; k++) {
            size_t best = corner + (*a != b[k - 1]);
            corner = row[k];
            best = row[k] + 1 < best ? row[k] + 1 : best;
            row[k] = row[k - 1] + 1 < best ? row[k - 1] + 1 : best;
        }
    }
    return row[n];
}

bool help_knows(const char *group, const char *verb)
{
    struct all all;
    collect(&all);
    for (size_t i = 0; i < all.n; i++)
        if (strcmp(all.list[i].group, group) == 0 && strcmp(all.list[i].verb, verb) == 0)
            return true;
    return false;
}

enum exit_code help_unknown(const char *group, const char *verb)
{
    char typed[WORD_MAX], name[WORD_MAX], best[WORD_MAX] = "";
    size_t least = 4; /* of more letters nothing can be guessed */
    bool known = false;
    struct all all;
    collect(&all);
    (void)snprintf(typed, sizeof typed, "%s%s%s", group, verb != NULL ? " " : "", verb != NULL ? verb : "");
    for (size_t i = 0; i < all.n; i++) {
        const struct help *h = &all.list[i];
        known = known || strcmp(h->group, group) == 0;
        size_t whole = distance(typed, name_of(h, name));
        /* one word may be meant for a group, or for a command whose group was left out */
        size_t part = verb == NULL ? distance(typed, h->group) : whole;
        size_t alone = verb == NULL ? distance(typed, h->verb) : whole;
        size_t d = part < whole ? part : whole;
        d = alone < d ? alone : d;
        if (d < least && d < strlen(typed) / 2 + 1) {
            least = d;
            (void)snprintf(best, sizeof best, "%s", part < whole && part <= alone ? h->group : name);
        }
    }
    if (known && verb == NULL) {
        show_error("'%s' needs one of its commands:", group);
        put_rows(stderr, &all, group);
        return EXIT_USAGE;
    }
    return usage_error("there is no command '%s'%s%s%s", typed, best[0] != '\0' ? "; did you mean '" : "",
                       best, best[0] != '\0' ? "'?" : "");
}

/* ---- asked for ---- */

bool help_wanted(int argc, char **argv)
{
    for (int i = 0; i < argc && strcmp(argv[i], "--") != 0; i++)
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)
            return true;
    return false;
}

enum exit_code help_main(int argc, char **argv)
{
    struct all all;
    collect(&all);
    const char *group = argc > 0 && argv[0][0] != '-' ? argv[0] : NULL;
    const char *verb = group != NULL && argc > 1 && argv[1][0] != '-' ? argv[1] : NULL;
    bool known = false;
    if (group == NULL) {
        put_all(&all);
        return EXIT_DONE;
    }
    for (size_t i = 0; i < all.n; i++) {
        const struct help *h = &all.list[i];
        if (strcmp(h->group, group) != 0)
            continue;
        known = true;
        if (h->verb[0] == '\0' || (verb != NULL && strcmp(h->verb, verb) == 0)) {
            put_one(h);
            return EXIT_DONE;
        }
    }
    if (!known || verb != NULL)
        return help_unknown(group, verb);
    (void)printf("usage: assentctl %s COMMAND ...\n\n", group);
    put_rows(stdout, &all, group);
    return EXIT_DONE;
}
