/* The table of all commands, in the order in which `help` lists them. */
#include "client/ctl/commands.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "client/ctl/archive.h"
#include "client/ctl/business.h"
#include "client/ctl/dtm_import.h"
#include "client/ctl/move/move.h"
#include "client/ctl/outbox.h"
#include "client/ctl/participant/participant.h"
#include "client/ctl/quota.h"
#include "client/ctl/restore.h"
#include "client/ctl/transaction.h"
#include "client/ctl/waits.h"

#define BASE "/api/v1"

#define OWN_NAMESPACE "Without a role for all namespaces, it shows the part of --namespace."
#define PAGE          "limit after"
#define RETRY         "retryBaseMs retryCapMs retryFactor retryJitter"
/* What every transaction that is submitted whole takes. */
#define HEAD                                                                                                 \
    "businessType businessKey owner timeoutMs customData parent headers callTimeoutMs protocol " RETRY " "

/* What the actions of an operator share. */
#define ACT_OPTIONS "by= reason= dry-run state= override all all-namespaces only= yes"
#define FILTERS                                                                                              \
    "status outcome mode businessType businessKey errorText failing fromUs toUs olderThanMs order limit "    \
    "after"
#define RECORD                                                                                               \
    "--by WHO and --reason WHY are required for the audit log. --dry-run shows the calls that it would "     \
    "make, and a state. With --state STATE it is refused if the transaction has changed since."
#define STEP "NAME is a branch, or the name of a declared step. "
#define ON_ALL                                                                                               \
    RECORD                                                                                                   \
    " With --all FIELD=VALUE... instead of XID it applies to every unfinished transaction that "             \
    "matches; those that refuse are counted and skipped. -A (--all-namespaces) does so in each namespace. "  \
    "--dry-run then lists the matches that allow it. --only FILE "                                           \
    "limits the action to a list that a dry run or 'txn list' has printed with --json."
#define ASKS                                                                                                 \
    " On a terminal it lists the matches, asks, and then affects no others; --yes skips the question."
#define CHECKED                                                                                              \
    "An action that contradicts the evidence of the databases is refused. --override performs it and "       \
    "leaves a "                                                                                              \
    "heuristic outcome.\n\n"

/* What a row leaves out is absent. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"
const struct ctl_command commands_table[] = {
    {"status", "", .says = "show the nodes, their lag and the used capacity", .run = status_main},
    {"ready", "", .synopsis = "[--probe | --live]", .says = "succeed if every node of --endpoints is ready",
     .run = ready_main, .options = "probe live",
     .more =
         "For service managers and health checks. Probes each node once and needs no credentials. Otherwise "
         "prints the reason and exits with status 3. --probe tries both HTTP and HTTPS and accepts any "
         "certificate. --live does the same, but only asks whether the node is alive, as /livez does."},
    {"events", "", .synopsis = "[--xid XID] [--type TYPE,...] [--after ID] [--amqp URL]",
     .says = "stream transaction events", .run = events_main,
     .options = "xid= type= after= amqp= amqp-file= exchange= broker-ca-file= position=",
     .operands_max = INT_MAX, .fields = "businessType mode",
     .more =
         "Prints one line per event until Ctrl-C; with --json, one object per line. Types: transaction, "
         "branch, "
         "call (a failed call), act (an operator action); gap reports lost events. If a connection or node "
         "fails, the stream resumes on another node. --after ID starts after that event instead of now.\n\n"
         "--amqp URL publishes the events to a broker instead: amqp://USER:PASSWORD@HOST:5672/VHOST or "
         "amqps://. "
         "--amqp-file FILE reads the URL from a file. --exchange NAME is the topic exchange (default "
         "assent). "
         "--broker-ca-file FILE has the CAs for amqps. --position FILE is required, and stores the last "
         "event "
         "that the broker has "
         "confirmed; the next run resumes there."},
    {"txn", "retry", .synopsis = "XID", .says = "retry pending calls now; resume if suspended",
     .run = act_main, .options = ACT_OPTIONS, .operands_max = INT_MAX, .query = QUERY_TXN_LIST,
     .fields = FILTERS, .more = ON_ALL},
    {"txn", "skip", .synopsis = "XID --branch NAME", .says = "mark a failing branch as done", .run = act_main,
     .options = ACT_OPTIONS " branch=", .operands_max = INT_MAX, .query = QUERY_TXN_LIST,
     .more = CHECKED STEP RECORD},
    {"txn", "correct", .synopsis = "XID --branch NAME [--url URL] [--payload JSON]",
     .says = "change the URL or payload of a failing branch", .run = act_main,
     .options = ACT_OPTIONS " branch= url= payload=", .operands_max = INT_MAX, .query = QUERY_TXN_LIST,
     .more = STEP RECORD},
    {"txn", "pause", .synopsis = "XID", .says = "suspend a transaction's calls and timeout", .run = act_main,
     .options = ACT_OPTIONS, .operands_max = INT_MAX, .query = QUERY_TXN_LIST, .fields = FILTERS,
     .more = ON_ALL},
    {"txn", "resume", .synopsis = "XID", .says = "resume a suspended transaction and reset its retry counts",
     .run = act_main, .options = ACT_OPTIONS, .operands_max = INT_MAX, .query = QUERY_TXN_LIST,
     .fields = FILTERS, .more = ON_ALL},
    {"txn", "back", .synopsis = "XID",
     .says = "roll back an undecided transaction as an operator; unlike 'txn rollback', audited and checked "
             "against the databases",
     .run = act_main, .options = ACT_OPTIONS, .operands_max = INT_MAX, .query = QUERY_TXN_LIST,
     .fields = FILTERS,
     .more = "If its caller's commit decides it, the caller is asked, and it rolls back unless the caller "
             "has committed. --override does not ask, and leaves an unverified "
             "outcome.\n\n" CHECKED ON_ALL ASKS},
    {"txn", "force", .synopsis = "XID",
     .says = "stop a transaction permanently: it is neither committed nor rolled back", .run = act_main,
     .options = ACT_OPTIONS, .operands_max = INT_MAX, .query = QUERY_TXN_LIST, .fields = FILTERS,
     .more = CHECKED ON_ALL ASKS},
    {"txn", "settle", .synopsis = "XID --decision DECISION",
     .says = "resolve an in-doubt or heuristic transaction", .run = act_main,
     .options = ACT_OPTIONS " decision=", .operands_max = INT_MAX, .query = QUERY_TXN_LIST, .fields = FILTERS,
     .more = "For a transaction in doubt after a restore, DECISION is commit, rollback or continue (from the "
             "restored state). The decision reviewed clears a heuristic or unverified outcome once you have "
             "checked "
             "the data. Find them with 'txn list outcome=IN_DOUBT,HEURISTIC,UNVERIFIED'.\n\n" CHECKED ON_ALL
                 ASKS},
    {"txn", "list", "GET", BASE "/transactions", "", "list transactions, newest first",
     .columns = WAITS_LIST_COLUMNS, .show = waits_show_list,
     .fields = "status outcome mode kind businessType businessKey owner prefix text errorText failing fromUs "
               "toUs olderThanMs overdueMs waitingFor step resource order archive " PAGE,
     .more = "prefix matches the start of the xid or of the business key, and text a part of the reason or "
             "of the last error. kind=SAGA also finds sagas of declared steps, whose mode is TCC, "
             "and kind=PROCESS finds processes. "
             "--all-namespaces, or -A, lists the first page of each namespace that you may see.",
     .query = QUERY_TXN_LIST, .options = "all-namespaces"},
    {"txn", "show", "GET", BASE "/transaction/{xid}", "xid",
     "show what happened to a transaction, what it waits for, and what each action would do", .fields = "archive",
     .query = QUERY_TXN, .show = transaction_show},
    {"txn", "tree", "GET", BASE "/transaction/{xid}/tree", "xid",
     "show a transaction and its nested transactions", .query = QUERY_TXN_TREE},
    {"txn", "evidence", "GET", BASE "/transaction/{xid}/evidence", "xid",
     "show the state of its branches in the databases, and the suggested decision"},
    {"txn", "status", "GET", BASE "/transaction/status/{xid}", "xid", "show the status of a transaction",
     .query = QUERY_TXN_STATUS},
    {"txn", "freezes", "GET", BASE "/transaction/{xid}/freezes", "xid",
     "list the locks it holds or waits for", .columns = "resource status mode waitingFor deadlineUs",
     .fields = PAGE, .query = QUERY_FREEZE_TXN},
    {"txn", "counts", "GET", BASE "/transactions/counts", "", "count transactions by mode and status",
     .query = QUERY_TXN_COUNTS},
    {"txn", "begin", "POST", BASE "/transaction/begin", "xid?", "begin a transaction",
     .fields = "mode businessType businessKey owner timeoutMs customData branches execute "
               "parent headers callTimeoutMs " RETRY " order protocol waitMs#",
     .waits = true, .command = COMMAND_TXN_BEGIN},
    {"txn", "branch", "POST", BASE "/transaction/branch", "xid branch confirmUrl? cancelUrl? payload?",
     "register a branch",
     .fields = "resource tryUrl headers timeoutMs retryLimit " RETRY " protocol keepResult useResults",
     .command = COMMAND_TXN_BRANCH},
    {"txn", "commit", "POST", BASE "/transaction/commit", "xid", "decide to commit", .fields = "waitMs#",
     .waits = true, .command = COMMAND_TXN_COMMIT},
    {"txn", "rollback", "POST", BASE "/transaction/rollback", "xid reason?",
     "decide to roll back, as the application would; operators use 'txn back'", .fields = "waitMs#",
     .waits = true, .command = COMMAND_TXN_ROLLBACK},
    {"txn", "resolve", "POST", BASE "/transaction/resolve", "preparedId?",
     "get the recovery decision for a prepared branch; an unknown xid cannot commit afterwards",
     .fields = "xid branch", .command = COMMAND_TXN_RESOLVE},
    {"txn", "acknowledge", "POST", BASE "/transaction/acknowledge", "xid branch outcome error?",
     "report the outcome of an asynchronous step: success or failure",
     .fields = "result op incarnation token", .command = COMMAND_BRANCH_ACKNOWLEDGE},
    {"txn", "finished", "POST", BASE "/transaction/finished", "xid",
     "report that the application has committed its prepared branches itself",
     .fields = "branch outcome error",
     .more = "With branch: that one branch at an application resource has followed the decision, or has the "
             "outcome HEURISTIC or UNVERIFIED.",
     .command = COMMAND_TXN_FINISHED},
    {"member", "replace", .synopsis = "OLD NEW ADDRESS", .says = "replace a failed node", .run = replace_main,
     .operands_max = 3,
     .more =
         "Start NEW with --join first; ADDRESS is its peer address. It is added and promoted, then OLD is "
         "removed. Tries for ten minutes, or for --timeout if that is longer. After an interruption, repeat "
         "the "
         "command to resume."},
    {"member", "step-down", .synopsis = "[--wait-for-majority SECONDS]",
     .says = "transfer leadership away from the node of --endpoints", .run = step_down_main,
     .options = "wait-for-majority=",
     .more = "Run it before stopping a node. Waits until another node leads. Also succeeds if the node was "
             "not the "
             "leader. --wait-for-majority first waits until the other ready voters form a majority, and "
             "fails after "
             "SECONDS."},
    {"member", "list", .says = "list the members of the cluster", .run = members_main},
    {"member", "add", "POST", BASE "/cluster/members", "id# address",
     "add a node started with --join as a non-voter", .once = true,
     .more = "ID must never have been used in this cluster.", .audited = true},
    {"member", "promote", "POST", BASE "/cluster/members/{id}/promote", "id",
     "make a non-voter that has caught up a voter", .once = true, .audited = true},
    {"member", "demote", "POST", BASE "/cluster/members/{id}/demote", "id", "make a voter a non-voter",
     .once = true, .audited = true},
    {"member", "remove", "POST", BASE "/cluster/members/{id}/remove", "id", "remove a node permanently",
     .once = true, .audited = true},
    {"member", "transfer", "POST", BASE "/cluster/transfer", "id#?",
     "transfer leadership, by default to the best candidate", .once = true, .audited = true},
    {"snapshot", "save", .synopsis = "FILE", .says = "back up the cluster", .run = snapshot_run_save,
     .operands_max = 1,
     .more = "Takes a snapshot on the leader, downloads it to FILE.tmp, verifies its size and checksum, and "
             "renames "
             "it. If the leader cannot be reached directly, the node behind the endpoint supplies its own."},
    {"snapshot", "restore", .synopsis = "FILE --id N --data DIR --cluster LIST [--isolated]",
     .says = "create a data directory of a new cluster from a backup", .run = snapshot_run_restore,
     .forwards = FORWARDS_ALL,
     .more = "Runs 'assentd restore' offline, with the assentd of $ASSENTD or the one beside this program. "
             "'assentd restore --help' lists further options."},
    {"snapshot", "take", "POST", BASE "/cluster/snapshot", "", "take a snapshot on the leader",
     .call = snapshot_take, .audited = true},
    {"restore", "verify", .synopsis = "[FILE|DIGEST]",
     .says = "check a restored cluster, and list the steps that are due", .run = restore_verify,
     .operands_max = 1,
     .more = "Run it after each step of a restore or recovery. While the cluster is closed, it also lists "
             "what may "
             "have changed since the backup: identities, resources, subscribers and namespaces. Exits with "
             "status 1 "
             "unless the cluster was restored from this backup, all its members are up, and the nodes that "
             "can be "
             "reached have the backup's encryption keys. Needs the role viewer for all namespaces, and admin "
             "to list "
             "the identities."},
    {"clock", "advance", .synopsis = "[--margin N]",
     .says = "after a restore, skip the numbers that may have been issued", .run = restore_advance_clocks,
     .options = "margin=", .audited = true,
     .more = "Adds N to every sequence, clock and version counter, also to those that the backup lacks, and "
             "lets a "
             "restored cluster issue numbers again. The default is 10,000 for each lost second, plus the "
             "next power "
             "of ten "
             "above that, and at least a million. --margin 0 declares that no number was issued after the "
             "backup. "
             "After an interruption, repeat the command."},
    {"clock", "list", "GET", BASE "/clocks/{kind}", "kind",
     "list names; KIND is lamport, vector, version or sequence", .columns = "name value shared",
     .fields = "prefix " PAGE, .query = QUERY_INVENTORY},
    {"clock", "remove", "DELETE", BASE "/clocks/{kind}/{name}", "kind name",
     "delete a clock, versioned object or sequence", .audited = true, .command = COMMAND_INVENTORY_REMOVE},
    {"clock", "tick", "POST", BASE "/lamport/tick", "clock? count?", "advance a Lamport clock",
     .command = COMMAND_LAMPORT_TICK},
    {"clock", "sync", "POST", BASE "/lamport/sync", "clock received", "merge a received Lamport timestamp",
     .command = COMMAND_LAMPORT_SYNC},
    {"clock", "current", "GET", BASE "/lamport/current", "clock?", "read a Lamport clock",
     .query = QUERY_LAMPORT},
    {"clock", "vector-tick", "POST", BASE "/vector-clock/tick", "clock node", "count an event of a member",
     .command = COMMAND_VECTOR_TICK},
    {"clock", "vector-sync", "POST", BASE "/vector-clock/sync", "clock node received",
     "merge a received vector {\"member\":count,...}", .fields = "epoch", .command = COMMAND_VECTOR_SYNC},
    {"clock", "vector-current", "GET", BASE "/vector-clock/current", "clock", "read a vector clock",
     .fields = "node", .query = QUERY_VECTOR},
    {"clock", "vector-compare", "POST", BASE "/vector-clock/compare", "a b", "compare two vector timestamps",
     .fields = "clock node epochA epochB", .query = QUERY_VECTOR_COMPARE},
    {"clock", "vector-join", "POST", BASE "/vector-clock/join", "clock node",
     "add a member to a vector clock", .command = COMMAND_VECTOR_JOIN},
    {"clock", "vector-retire", "POST", BASE "/vector-clock/retire", "clock node",
     "retire a member of a vector clock", .command = COMMAND_VECTOR_RETIRE},
    {"clock", "vector-observe", "POST", BASE "/vector-clock/observe", "clock node seen",
     "report what a member has seen", .fields = "epoch", .command = COMMAND_VECTOR_OBSERVE},
    {"clock", "version-increment", "POST", BASE "/version/increment", "object node value?",
     "write a version of an object", .fields = "context", .command = COMMAND_VERSION_INCREMENT},
    {"clock", "version-current", "GET", BASE "/version/current", "object",
     "show an object's version, siblings and values", .query = QUERY_VERSION},
    {"clock", "version-history", "GET", BASE "/version/history", "object", "list past versions of an object",
     .fields = "limit", .query = QUERY_VERSION_HISTORY},
    {"clock", "version-merge", "POST", BASE "/version/merge", "object version",
     "merge a version from elsewhere", .fields = "node value dot", .command = COMMAND_VERSION_MERGE},
    {"clock", "version-resolve", "POST", BASE "/version/resolve", "object node value",
     "resolve a conflict with a value", .fields = "context", .command = COMMAND_VERSION_RESOLVE},
    {"clock", "version-declare", "POST", BASE "/version/declare", "object resolution?",
     "set the conflict resolution and history length", .fields = "history",
     .command = COMMAND_VERSION_DECLARE},
    {"clock", "version-compare", "POST", BASE "/version/compare", "a b", "compare two versions",
     .fields = "dotA dotB", .query = QUERY_VERSION_COMPARE},
    {"clock", "event", "POST", BASE "/timestamp/event", "node? eventId?", "record an event",
     .fields = "type business data", .command = COMMAND_TIMESTAMP_EVENT},
    {"clock", "event-sync", "POST", BASE "/timestamp/sync", "node eventId? timeUs?",
     "record an event with another system's timestamps",
     .fields = "lamport vectorClock versionVector type business data", .command = COMMAND_TIMESTAMP_SYNC},
    {"clock", "events", "GET", BASE "/timestamp/events", "", "list recorded events",
     .columns = "eventId node type business timeUs lamport",
     .fields = "node type business fromUs toUs archive " PAGE, .query = QUERY_TIMESTAMP_EVENTS},
    {"clock", "event-compare", "GET", BASE "/timestamp/compare", "eventId1 eventId2",
     "compare the order of two events", .query = QUERY_TIMESTAMP_COMPARE},
    {"login", "", .says = "store an access token, read from standard input", .run = login_main,
     .operands_max = 1,
     .more =
         "The token is stored in ~/.config/assent/login, which only you can read. It is sent only to these "
         "endpoints, and only over HTTPS. ASSENT_TOKEN and --token-file take precedence."},
    {"logout", "", .says = "delete the stored access token", .run = logout_main},
    {"identity", "add", .synopsis = "NAME --role ROLE[@NAMESPACE]... [--subject DN]",
     .says = "create an identity and print its token", .run = identity_main,
     .options = "role= subject= existing=", .operands_max = 1, .refuses_dash = true, .audited = true,
     .more =
         "Roles: viewer reads, client runs transactions, operator repairs them, admin does everything. "
         "Without "
         "@NAMESPACE a role applies to all namespaces. With --subject a client certificate authenticates the "
         "identity, or with jwt:SUB a JSON Web Token, and no token is created. "
         "An existing identity gets these roles and another token."},
    {"identity", "token", .synopsis = "NAME", .says = "create another token for an identity",
     .run = identity_main, .options = "existing=", .operands_max = 1, .refuses_dash = true, .audited = true,
     .more =
         "To revoke the old token, run 'identity remove NAME token=ID' with the ID from 'identity list'. "
         "Here "
         "and "
         "in 'identity add', --existing FILE takes a token that another cluster has issued, instead of a new "
         "one."},
    {"identity", "list", "GET", BASE "/identities", "", "list identities and their roles",
     .columns = "identity role grants tokens subject changedUs", .fields = PAGE, .query = QUERY_IDENTITIES},
    {"identity", "show", "GET", BASE "/identities/{identity}", "identity", "show an identity and its roles",
     .query = QUERY_IDENTITIES},
    {"identity", "remove", "DELETE", BASE "/identities/{identity}", "identity",
     "delete an identity, or revoke one of its tokens", .fields = "token", .command = COMMAND_IDENTITY_REMOVE,
     .audited = true},
    {"cert", "init", .synopsis = "[--dir DIR] [--days N] [HOST[,HOST...]...]",
     .says = "create a CA and certificates for the nodes and a client", .run = cert_main,
     .options = "dir= days=", .operands_max = INT_MAX, .refuses_dash = true,
     .more = "Each argument lists the host names and addresses of one node; the default is three nodes on "
             "localhost. "
             "DIR (default certs) receives ca, node-1 ... and client, each as NAME.pem and NAME-key.pem, "
             "readable "
             "only by their owner. Existing files are kept. New certificates are valid for --days (default "
             "365)."},
    {"key", "new", .synopsis = "FILE", .says = "add an encryption key to a key file", .run = key_run_new,
     .operands_max = 1,
     .more = "Creates the file if it is missing. Copy it to every node (seal-key-file). The nodes reload it "
             "within "
             "seconds and encrypt with the new key; older keys still decrypt."},
    {"key", "status", .synopsis = "[BACKUP]", .says = "show which encryption keys are still in use",
     .run = key_run_status, .operands_max = 1,
     .more = "Scans BACKUP, or a temporary backup taken now. A key that is not listed may be removed from "
             "the key "
             "file, unless you want to restore an older backup."},
    {"local", "up", .synopsis = "[--nodes N] [--port P] [--tls|--secure] [--dir DIR] [-- FLAG...]",
     .says = "start a local cluster, or its stopped nodes", .run = local_run_up,
     .options = "dir= nodes= tls secure port= http-port= rpc-port= raft-port= grpc-port= seata-port=",
     .forwards = FORWARDS_REST,
     .more =
         "Starts three nodes by default and waits for a leader. DIR (default .local) holds their data, logs "
         "and "
         "nodes.json. Flags after -- go to every node that is started, now and later; -- alone clears them. "
         "A "
         "node whose data is gone starts empty and catches up.\n\n"
         "The nodes use consecutive ports from 8080 (HTTP), 7080 (native protocol) and 9081 (peers); with "
         "--port, from P, P+10 and P+20. --http-port, --rpc-port and --raft-port set one of them; peer ports "
         "cannot change later. --grpc-port P and --seata-port P also serve DTM's gRPC clients and Seata's "
         "clients, where those ports are free.\n\n"
         "--tls enables TLS on all connections, with certificates in DIR/certs; later starts keep it. "
         "--secure "
         "also enables authentication (DIR/admin-token) and encryption at rest (DIR/seal.keys)."},
    {"local", "down", .synopsis = "[--wipe] [--dir DIR]",
     .says = "stop the local cluster; --wipe deletes its data", .run = local_run_down,
     .options = "dir= wipe"},
    {"local", "status", .synopsis = "[--dir DIR]", .says = "list the processes of the local cluster",
     .run = local_run_status, .options = "dir="},
    {"local", "endpoints", .synopsis = "[--dir DIR]", .says = "print its addresses for ASSENT_ENDPOINTS",
     .run = local_run_endpoints, .options = "dir="},
    {"local", "kill", .synopsis = "[--leader|N] [--signal S] [--dir DIR]",
     .says = "kill the leader or a node (default: SIGKILL)", .run = local_run_kill,
     .options = "dir= leader signal=", .operands_max = 1},
    {"participant", "check", .synopsis = "OPTION...", .says = "test a participant's idempotency",
     .run = participant_run_check,
     .options = "action= compensate= try= confirm= cancel= payload= refused-payload= state-url= "
                "state-command= secret-file= sender-signature header= rounds= yes",
     .more =
         "MAKES REAL CALLS, which change the participant's data: use a test instance. It asks first, unless "
         "you "
         "add --yes. It needs no cluster.\n\n"
         "Required are the URLs, a payload and a state:\n"
         "  --action URL --compensate URL, or --try URL --confirm URL --cancel URL\n"
         "  --payload JSON, or --payload @FILE\n"
         "  --state-url URL, or --state-command COMMAND\n\n"
         "The state must show the data that the calls change, and nothing else that changes. {{xid}}, "
         "{{branch}} "
         "and {{incarnation}} in the payload are replaced.\n\n"
         "--refused-payload JSON is a payload that the action refuses, such as an overdraft; without it no "
         "refusal "
         "is checked. --secret-file FILE signs the calls and checks bad signatures. --sender-signature "
         "does so as for a saga of a library, with the key in ASSENT_PROPAGATION_KEY. "
         "--header 'NAME: VALUE' adds a header. "
         "--rounds N repeats each race (default 10). Exits with status 1 if a check fails, or else 4 if one "
         "is "
         "inconclusive."},
    {"dtm", "import", .synopsis = "URL [--page-size N]",
     .says = "copy topics and finished transactions' outcomes from DTM", .run = dtm_run_import,
     .options = "page-size=", .operands_max = 1, .refuses_dash = true, .audited = true,
     .more =
         "URL is DTM's HTTP address, such as http://dtm:36789. DTM is only read, N transactions at a time "
         "(default 1000), and what the cluster has already is kept, so the command can be repeated. It lists "
         "the transactions that are still open at DTM and whatever it could not import, and exits with "
         "status 1 "
         "if there are any. Without --namespace it imports into the nodes' dtm-namespace."},
    {"namespace", "move", .synopsis = "NAME --to ENDPOINTS [OPTION...]",
     .says = "move a namespace to another cluster", .run = move_run,
     .options = "to= to-token-file= to-ca-file= to-cert-file= to-key-file= to-cluster-identity= "
                "dry-run sequences= follow no-follow announce= without= same= wait= abandon force discard",
     .operands_max = 1, .refuses_dash = true, .audited = true,
     .more = "Checks the target, copies the namespace while it is served, closes it for a moment, and opens "
             "it at "
             "the "
             "target. NAME '' is the default namespace. After an interruption, repeat the command. It needs "
             "the role "
             "admin in both clusters.\n\n"
             "  --dry-run          only check, and name what is missing\n"
             "  --sequences LIST   shared sequences that move too; the others stay\n"
             "  --follow           let the libraries switch by themselves, until --no-follow\n"
             "  --announce URLS    the target's endpoints for clients, if not those of --to\n"
             "  --without LIST     resources, identities and URL prefixes that it does not use\n"
             "  --same LIST        resources that are the same under other settings\n"
             "  --wait SECONDS     how long open transactions may take (default 10)\n"
             "  --abandon          keep it in the source; possible until the target opens\n"
             "  --force            repeat a move that a restored cluster has forgotten;\n"
             "                     with --abandon, the target is lost for good\n"
             "  --discard          with --force, give up the work accepted since the restore\n\n"
             "--to-token-file, --to-ca-file, --to-cert-file, --to-key-file and --to-cluster-identity apply "
             "to the "
             "target. By default it gets the source's certificates, and ASSENT_TOKEN.",
     .example = "shop --to b.example:8080 --sequences invoices"},
    {"namespace", "show", "GET", BASE "/namespace/move", "", "show in which cluster --namespace is",
     .query = QUERY_MOVE},
    {"namespace", "confirm", "POST", BASE "/namespace/confirm", "", "open --namespace after a restore",
     .fields = "all",
     .more = "First repeat the changes that the backup lacks; 'restore verify' lists what they may concern. "
             "all=true opens every namespace, also those that the backup does not have, and lets all stored "
             "identities log in again.",
     .command = COMMAND_NAMESPACE_CONFIRM, .audited = true},
    {"faults", "show", .says = "list the rules for simulated faults", .run = faults_show},
    {"faults", "set", .synopsis = "RULE...", .says = "replace the rules for simulated faults on every node",
     .run = faults_set, .operands_max = INT_MAX,
     .more =
         "The nodes must run with --allow-simulated-faults. A node that restarts has the rules of --simulate "
         "again.",
     .example = "op=confirm,fault=timeout,count=3"},
    {"faults", "clear", .says = "stop simulating faults", .run = faults_replace},
    {"audit", "verify", .synopsis = "[--noted LINK:HASH]", .says = "verify the hash chain of the audit log",
     .run = audit_verify_main, .options = "noted=",
     .more = "Names the first row that was changed or removed. Prints the last link and its hash: store them "
             "elsewhere and pass them to --noted later, to detect a chain that was rebuilt."},
    {"audit", "", "GET", BASE "/audit", "xid?", "show the audit log, newest first",
     .columns = "timeUs act by xid branch subject before after reason", .fields = "archive " PAGE,
     .more = "'audit list' is the same command.", .query = QUERY_AUDIT, .optional_verb = "list"},
    {"settings", "show", "GET", BASE "/settings", "", "show the cluster settings", .query = QUERY_SETTINGS},
    {"settings", "set", "POST", BASE "/settings", "", "change the cluster settings",
     .fields = "retentionMs auditRetentionMs presumeAbort", .command = COMMAND_SETTINGS_PUT, .audited = true},
    {"archive", "enable", "PUT", BASE "/archive", "resource", "archive history in a PostgreSQL resource",
     .more =
         "Also changes the options of an enabled archive. --schema NAME holds the tables (default "
         "assent_archive). --retention-days N drops older weeks (default 0: never). --keep-ms MS keeps "
         "written records in the cluster, to survive a failover of the database (default 60000). Waits for "
         "the first write, then acts as 'archive status'.",
     .command = COMMAND_ARCHIVE_PUT, .options = "schema= retention-days= keep-ms=",
     .take_options = archive_take_options, .show = archive_await_write, .audited = true},
    {"archive", "disable", "DELETE", BASE "/archive", "", "stop archiving; the tables stay",
     .command = COMMAND_ARCHIVE_REMOVE, .show = archive_show_status, .audited = true},
    {"archive", "status", "GET", BASE "/archive", "", "show the archive's backlog",
     .more = "Exits with status 1 if the archive cannot be written or has lost records.",
     .query = QUERY_ARCHIVE, .show = archive_show_status},
    {"saga", "submit", "POST", BASE "/transaction/saga", "steps xid?", "submit a saga with all its steps",
     .fields = HEAD "concurrent onFailure retryLimit waitMs#", .waits = true,
     .example = "'[{\"actionUrl\":\"http://127.0.0.1:9001/action\",\n"
                "      \"compensateUrl\":\"http://127.0.0.1:9001/compensate\"}]' waitMs=9000",
     .command = COMMAND_SAGA_SUBMIT},
    {"message", "prepare", "POST", BASE "/transaction/message/prepare", "steps xid?",
     "prepare a message for later submission", .fields = HEAD "concurrent queryUrl delayMs orderingKey",
     .command = COMMAND_MESSAGE_PREPARE},
    {"message", "submit", "POST", BASE "/transaction/message", "xid?", "submit a new or prepared message",
     .fields = "steps " HEAD "concurrent delayMs orderingKey waitMs#", .waits = true,
     .command = COMMAND_MESSAGE_SUBMIT},
    {"message", "cancel", "POST", BASE "/transaction/message/cancel", "xid reason?",
     "cancel a message whose delay has not ended", .command = COMMAND_MESSAGE_CANCEL},
    {"message", "requeue", "POST", BASE "/transaction/message/requeue", "xid",
     "move a prepared message to the end of its ordering key", .command = COMMAND_MESSAGE_REQUEUE},
    {"message", "keys", "GET", BASE "/ordering-keys", "orderingKey?",
     "list ordering keys with unfinished messages",
     .columns = "orderingKey messageCount blocked xid status failures lastError", .fields = "blocked " PAGE,
     .example = "blocked=true", .query = QUERY_ORDERING_KEYS},
    {"workflow", "prepare", "POST", BASE "/transaction/workflow/prepare", "xid? name?",
     "begin a workflow, or get its recorded steps", .fields = "callbackUrl data " HEAD,
     .command = COMMAND_WORKFLOW_PREPARE},
    {"workflow", "step", "POST", BASE "/transaction/workflow/step", "xid branch op status data?",
     "record a step's result: SUCCEEDED or FAILED", .command = COMMAND_WORKFLOW_STEP},
    {"workflow", "end", "POST", BASE "/transaction/workflow/end", "xid status result?",
     "end a workflow: SUCCEEDED or FAILED", .fields = "reason", .command = COMMAND_WORKFLOW_END},
    {"process", "signal", "POST", BASE "/process/signal", "xid name value?", "send a signal to a process",
     .fields = "id", .command = COMMAND_PROCESS_SIGNAL, .audited = true,
     .more = "VALUE is JSON. Signals with the same name and id count once. 'txn list kind=PROCESS' finds "
             "processes, and 'txn show' has their calls, waits and signals.",
     .example = "trip-7 approval true --reason \"approved by phone\""},
    {"process", "story", "GET", BASE "/process/{xid}/story", "xid",
     "list what has happened in a process, in order", .columns = "timeUs kind name step event message",
     .more = "'txn show' puts the same events into words.", .fields = PAGE, .query = QUERY_PROCESS_STORY},
    {"process", "cancel", "POST", BASE "/process/cancel", "xid", "cancel a process, which undoes it",
     .command = COMMAND_PROCESS_CANCEL, .audited = true,
     .more = "'txn back XID --dry-run' lists the calls that would follow."},
    {"process", "fail-call", "POST", BASE "/process/fail-call", "xid position",
     "stop repeating the call at a position", .command = COMMAND_PROCESS_FAIL_CALL, .audited = true,
     .more = "The function gets the failure. If it does not catch that, the process is undone.",
     .example = "trip-7 2 --reason \"the supplier has closed\""},
    {"process", "discard-signal", "POST", BASE "/process/discard-signal", "xid position",
     "discard the signal that the code cannot read", .command = COMMAND_PROCESS_DISCARD_SIGNAL,
     .audited = true,
     .more = "It must be the last entry of the journal. Its undo is not called, and the process waits again.",
     .example = "trip-7 1 --reason \"sent with the wrong type\""},
    {"process", "finish", "POST", BASE "/process/finish", "xid position", "end a process and keep its work",
     .command = COMMAND_PROCESS_FINISH, .audited = true,
     .more = "POSITION is the length of the journal. The calls are confirmed, and nothing is undone.",
     .example = "trip-7 1000 --reason \"the parcel has arrived\""},
    {"process", "retry", .synopsis = "XID", .says = "run a process now, instead of after its back-off",
     .run = act_main, .options = "by= reason= dry-run", .operands_max = 1, .query = QUERY_TXN_LIST},
    {"freeze", "list", "GET", BASE "/freezes", "prefix?", "list locked resources; a freeze is a lock",
     .columns = "resource mode holders waiters", .fields = PAGE, .query = QUERY_FREEZE_LIST},
    {"freeze", "take", "POST", BASE "/freeze", "xid resource mode?",
     "lock (freeze) a resource for a transaction", .fields = "waitMs#", .command = COMMAND_FREEZE},
    {"freeze", "release", "DELETE", BASE "/freeze/{xid}/{resource}", "xid resource",
     "release a transaction's lock", .command = COMMAND_UNFREEZE, .audited = true},
    {"freeze", "show", "GET", BASE "/freezes/{resource}", "resource",
     "list the holders and waiters of a lock", .query = QUERY_FREEZE_RESOURCE},
    {"freeze", "state", "GET", BASE "/freeze/{xid}/{resource}", "xid resource",
     "show the state of a transaction's lock", .query = QUERY_FREEZE},
    {"business", "list", "GET", BASE "/business", "", "list business types",
     .columns = "businessType mode description", .fields = PAGE, .query = QUERY_BUSINESS},
    {"business", "show", "GET", BASE "/business/{businessType}", "businessType",
     "print a business type as 'business put' takes it", .query = QUERY_BUSINESS, .show = business_show},
    {"business", "put", "POST", BASE "/business/{businessType}", "businessType mode",
     "create or replace a business type", .example = "fee @fee.json",
     .more = "A file with the output of 'business show' may stand for MODE and the fields.",
     .fields = "description parameters steps branches timeoutMs concurrent onFailure retryLimit "
               "delayMs headers callTimeoutMs " RETRY " order protocol",
     .command = COMMAND_BUSINESS_PUT, .adjust_fields = business_flatten, .audited = true},
    {"business", "execute", "POST", BASE "/business/{businessType}/execute",
     "businessType businessData? xid?", "execute a business type of any mode",
     .fields = "businessKey owner timeoutMs customData parent waitMs#", .waits = true,
     .command = COMMAND_BUSINESS_EXECUTE},
    {"business", "remove", "DELETE", BASE "/business/{businessType}", "businessType",
     "remove a business type; its running transactions continue", .command = COMMAND_BUSINESS_REMOVE,
     .audited = true},
    {"statistics", "", "GET", BASE "/statistics", "",
     "show totals, rates and durations by mode and business type", .fields = "mode businessType",
     .query = QUERY_STATISTICS},
    {"participants", "", "GET", BASE "/participants", "",
     "show call statistics and circuit breakers of participant hosts", .more = OWN_NAMESPACE,
     .own_path = BASE "/namespace/participants",
     .columns =
         "participant breaker failuresInRow calls failures recentUs longestUs inFlight queued openPaths"},
    {"limit", "list", "GET", BASE "/call-limits", "", "list the limits on participant calls",
     .columns = "prefix concurrency ratePerSecond", .query = QUERY_CALL_LIMITS},
    {"limit", "set", "POST", BASE "/call-limits", "prefix", "limit the calls to URLs with a prefix",
     .fields = "concurrency ratePerSecond", .example = "https://pay.example/charge concurrency=20",
     .command = COMMAND_CALL_LIMIT_PUT, .audited = true},
    {"limit", "remove", "POST", BASE "/call-limits/remove", "prefix", "remove the limit of a prefix",
     .command = COMMAND_CALL_LIMIT_REMOVE, .audited = true},
    {"pause", "list", "GET", BASE "/pauses", "", "list paused URL prefixes and business types",
     .query = QUERY_PAUSES, .show = quota_show_pauses},
    {"pause", "prefix", "POST", BASE "/calls/pause", "prefix", "pause the calls to URLs with a prefix",
     .more = "Paused calls use up no attempts. Timeouts keep running.", .command = COMMAND_CALL_PAUSE,
     .audited = true},
    {"pause", "type", "POST", BASE "/business/{businessType}/pause", "businessType",
     "pause the calls of a business type", .more = "Paused calls use up no attempts. Timeouts keep running.",
     .command = COMMAND_BUSINESS_PAUSE, .audited = true},
    {"resume", "prefix", "POST", BASE "/calls/resume", "prefix", "resume the calls to URLs with a prefix",
     .command = COMMAND_CALL_RESUME, .audited = true},
    {"resume", "type", "POST", BASE "/business/{businessType}/resume", "businessType",
     "resume the calls of a business type", .command = COMMAND_BUSINESS_RESUME, .audited = true},
    {"quota", "list", "GET", BASE "/quotas", "", "list the usage and quotas of all namespaces",
     .fields = "limited " PAGE, .query = QUERY_QUOTAS, .show = quota_show},
    {"quota", "show", "GET", BASE "/quota", "", "show the usage and quotas of --namespace",
     .query = QUERY_QUOTA, .show = quota_show},
    {"quota", "set", "POST", BASE "/quota", "", "set quotas of --namespace",
     .fields = "openTransactions storedBytes requestsPerSecond", .example = "openTransactions=1000",
     .more = "Quotas that are not given stay as they are; 0 removes one.", .command = COMMAND_QUOTA_PUT,
     .audited = true, .show = quota_show},
    {"quota", "remove", "DELETE", BASE "/quota", "", "remove all quotas of --namespace",
     .command = COMMAND_QUOTA_REMOVE, .audited = true, .show = quota_show},
    {"topic", "list", "GET", BASE "/topics", "", "list topics and their subscribers",
     .columns = "topic version urlCount urls", .fields = PAGE, .query = QUERY_TOPICS},
    {"topic", "show", "GET", BASE "/topics/{topic}", "topic", "list the subscribers of a topic",
     .fields = PAGE, .query = QUERY_TOPICS},
    {"topic", "subscribe", "POST", BASE "/topics/{topic}", "topic url remark?", "subscribe a URL to a topic",
     .command = COMMAND_TOPIC_SUBSCRIBE, .audited = true},
    {"topic", "unsubscribe", "POST", BASE "/topics/{topic}/unsubscribe", "topic url",
     "unsubscribe a URL from a topic", .command = COMMAND_TOPIC_UNSUBSCRIBE, .audited = true},
    {"topic", "remove", "DELETE", BASE "/topics/{topic}", "topic", "remove a topic with all its subscribers",
     .command = COMMAND_TOPIC_REMOVE, .audited = true},
    {"resource", "list", "GET", BASE "/resources", "", "list registered databases and brokers",
     .columns = "resource kind address database user tls pool changedUs", .fields = PAGE,
     .query = QUERY_RESOURCES},
    {"resource", "show", "GET", BASE "/resource/{resource}", "resource",
     "show a resource's connection settings", .query = QUERY_RESOURCES},
    {"resource", "add", "POST", BASE "/resource/{resource}", "resource",
     "register a database or broker, or replace its registration",
     .fields = "kind address database user passwordFile passwordVariable tls pool force sasl virtualHost "
               "fencing sharedWith",
     .example = "bank-a kind=postgresql address=127.0.0.1:5432 \\\n"
                "      database=bank user=assent passwordFile=/etc/assent/bank-a.pw",
     .more =
         "kind is postgresql, mariadb or mysql. address is HOST:PORT, a comma-separated list of which "
         "the writable server is used, or the path of a Unix socket. Each node reads the password from "
         "passwordFile, or from the environment variable passwordVariable. tls is disable, prefer, "
         "require or verify; the default is verify if a password goes to another machine, and otherwise "
         "prefer. pool limits the connections per node (default 16). "
         "kind=kafka and kind=rabbitmq register a broker for messages; its tls is verify (default), require "
         "or "
         "disable. sasl is Kafka's mechanism: plain (default with a user), scram-sha-256 or scram-sha-512. "
         "fencing is require (default) or disable: whether Kafka's transactions keep out a former "
         "leader. "
         "virtualHost is RabbitMQ's (default /). "
         "kind=application, without other fields, registers a resource that only applications connect to. "
         "A new resource belongs to the namespace of --namespace; sharedWith is as for 'resource assign'. "
         "force=true moves a resource although its open branches may be in another database.",
     .command = COMMAND_RESOURCE_PUT, .audited = true},
    {"resource", "assign", "POST", BASE "/resource/{resource}/assign", "resource",
     "give a database or broker to the namespace of --namespace", .fields = "sharedWith",
     .example = "bank-a sharedWith=billing,shop",
     .more = "sharedWith lists the other namespaces that may use it, with commas between them; * is all. "
             "Without it, no other namespace may.",
     .command = COMMAND_RESOURCE_ASSIGN, .audited = true},
    {"resource", "test", .synopsis = "RESOURCE", .says = "test a resource's connection from every node",
     .run = resource_test_main, .operands_max = 1,
     .more = "Any node may become the leader, so each needs the password. Warns of missing privileges and of "
             "unsafe settings."},
    {"resource", "prepared", "GET", BASE "/resource/{resource}/prepared", "resource",
     "list the prepared and AT branches in a database",
     .columns = "preparedId ageMs owner database status next mode"},
    {"resource", "prune", "POST", BASE "/resource/{resource}/prune", "resource",
     "delete the guard rows that no transaction needs any more",
     .more =
         "Deletes rows older than olderThanMs (30 days) and than every transaction that the cluster keeps. "
         "With exclusive=true, also those that do not name this cluster.",
     .fields = "olderThanMs# exclusive: after", .once = true, .repeats = true, .audited = true},
    {"resource", "remove", "DELETE", BASE "/resource/{resource}", "resource",
     "unregister a database or broker",
     .more =
         "Refused while a business type, a topic or an unfinished transaction uses it. With force=true its "
         "branches wait until it is registered again.",
     .fields = "force", .command = COMMAND_RESOURCE_REMOVE, .audited = true},
    {"outbox", "list", "GET", BASE "/outboxes", "", "list the outbox tables with their backlogs",
     .more = OWN_NAMESPACE, .own_path = BASE "/namespace/outboxes", .show = outbox_show_tables},
    {"outbox", "create", "POST", BASE "/resource/{resource}/outbox/create", "resource",
     "create the outbox table of --namespace, and drain it",
     .more = "The libraries do this with their first message."},
    {"outbox", "rows", "GET", BASE "/resource/{resource}/outbox/rows", "resource",
     "list the parked and waiting rows", .fields = "limit# after", .show = outbox_show_rows},
    {"outbox", "retry", "POST", BASE "/resource/{resource}/outbox/correct", "resource xid?",
     "submit a parked row again, or all of them", .once = true, .audited = true},
    {"outbox", "correct", "POST", BASE "/resource/{resource}/outbox/correct", "resource xid",
     "change a parked row, and submit it again",
     .fields = "url orderingKey payload: headers: options: stepOptions: parent",
     .example = "shop order-7 url=kafka://events/orders",
     .more = "An empty orderingKey or parent removes it.", .once = true, .audited = true},
    {"outbox", "skip", "POST", BASE "/resource/{resource}/outbox/skip", "resource xid",
     "delete a parked row, and release its key", .more = "Its message is never sent. --reason is required.",
     .once = true, .audited = true},
    {"outbox", "claim", "POST", BASE "/resource/{resource}/outbox/claim", "resource",
     "take the outbox table over from another cluster", .once = true, .audited = true},
    {"outbox", "remove", "POST", BASE "/resource/{resource}/outbox/remove", "resource",
     "stop draining an empty outbox table", .more = "Stop its senders first. The table is not dropped.",
     .once = true, .audited = true},
    {"whoami", "", "GET", BASE "/whoami", "", "show your identity and roles"},
    {"at", "enrol", "POST", BASE "/resource/{resource}/at/enrol", "resource table",
     "enrol a table for AT mode, or update its triggers after ALTER TABLE",
     .more = "With --all [SCHEMA] instead of TABLE it enrols every table of the default or the named schema, "
             "and reports those that cannot be enrolled.",
     .once = true, .audited = true, .run = resource_enrol, .options = "all"},
    {"at", "verify", "GET", BASE "/resource/{resource}/at", "resource", "verify the enrolled tables"},
    {"at", "drop", "POST", BASE "/resource/{resource}/at/drop", "resource table",
     "remove the AT triggers from a table", .once = true, .audited = true},
    {"at", "release", "POST", BASE "/resource/{resource}/at/release", "resource preparedId",
     "give up a rollback and release its rows",
     .more =
         "The rows stay as they are, and their images are kept for a repair by hand. --reason is required.",
     .once = true, .audited = true},
    {"tso", "get", "POST", BASE "/tso", "count#?", "allocate strictly increasing timestamps", .once = true},
    {"sequence", "next", "POST", BASE "/sequence/{name}", "name count?",
     "allocate the next numbers of a sequence", .command = COMMAND_SEQUENCE_NEXT},
    {"sequence", "current", "GET", BASE "/sequence/{name}", "name", "show the last number of a sequence",
     .query = QUERY_SEQUENCE},
    {"node", "list", "GET", BASE "/nodes", "",
     "list registered application instances; for the cluster's nodes, see 'member list'",
     .columns = "node address status heartbeatUs", .query = QUERY_NODES},
    {"node", "register", "POST", BASE "/nodes", "node address?", "register an application node",
     .fields = "metadata inactiveMs failedMs", .command = COMMAND_NODE_REGISTER},
    {"node", "heartbeat", "POST", BASE "/nodes/{node}/heartbeat", "node",
     "send an application node's heartbeat", .command = COMMAND_NODE_HEARTBEAT},
    {"node", "remove", "DELETE", BASE "/nodes/{node}", "node", "remove an application node",
     .command = COMMAND_NODE_REMOVE},
    {"help", "", .synopsis = "[COMMAND | --all]", .says = "list the commands, or describe one or all of them",
     .run = help_run, .forwards = FORWARDS_ALL},
};
#pragma GCC diagnostic pop
const size_t commands_count = sizeof commands_table / sizeof *commands_table;

const struct ctl_command *commands_find(int argc, char **argv, int *words)
{
    const struct ctl_command *found = NULL;
    for (const struct ctl_command *c = commands_table; c < commands_table + commands_count; c++) {
        if (strcmp(c->group, argv[0]) != 0)
            continue;
        const char *verb = c->optional_verb != NULL ? c->optional_verb : c->verb;
        if (argc > 1 && verb[0] != '\0' && strcmp(verb, argv[1]) == 0) {
            *words = 2;
            return c;
        }
        if (c->verb[0] == '\0')
            found = c;
    }
    *words = 1;
    return found;
}

const char *commands_format_name(const struct ctl_command *c, char name[COMMANDS_NAME_BYTES])
{
    (void)snprintf(name, COMMANDS_NAME_BYTES, "%s%s%s", c->group, c->verb[0] != '\0' ? " " : "", c->verb);
    return name;
}

const struct field *commands_find_schema(const struct ctl_command *c)
{
    return c->command != 0 ? command_schema(c->command)->fields
           : c->query != 0 ? query_schema(c->query)->fields
                           : NULL;
}
