/* What the files of assentctl share: exit codes, options, and the calls of the REST API. */
#ifndef CTL_H
#define CTL_H

#include <curl/curl.h>
#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "client/ctl/piece.h"

/* Documented in assentctl(1). */
enum exit_code {
    EXIT_DONE = 0,
    EXIT_REFUSED = 1,     /* the cluster, or this machine, says no */
    EXIT_USAGE = 2,       /* the command line makes no sense; nothing was sent */
    EXIT_UNREACHABLE = 3, /* no node answers, or no leader is known; nothing happened */
    EXIT_UNKNOWN = 4,     /* the command may or may not have been carried out */
};

#define ENDPOINTS_MAX     64
#define ENDPOINTS_DEFAULT "127.0.0.1:8080,127.0.0.1:8081,127.0.0.1:8082"

struct ctl {
    char *endpoints[ENDPOINTS_MAX];
    uint32_t endpoints_n;
    bool endpoints_given; /* false: they are ENDPOINTS_DEFAULT */
    bool json;
    uint32_t timeout_ms;
    const char *ns; /* namespace of all requests, "": the default one */
    bool https;     /* how all nodes are called */
    /* PEM files, or NULL: authorities of the nodes in place of the system's; the certificate that
     * we show, and its key. */
    const char *ca_file, *cert_file, *key_file;
    bool unverified;              /* any certificate of a node is accepted; only without a token */
    const char *token;            /* who calls; NULL: nobody says */
    const char *cluster_identity; /* the only cluster to use; NULL: that of the endpoints */
    bool is_second;               /* of the two clusters of a run: the target of `namespace move` */
};

struct arguments; /* arguments.h; a function that takes them is the `run` of a row in commands.c */

/* ---- api.c ---- */

/* Milliseconds on a clock that nobody sets. */
int64_t ctl_now_ms(void);
void ctl_pause(uint32_t ms);

struct answer {
    enum exit_code code;
    json_t *data;       /* of a success, for reading; NULL when a number in it is too large */
    struct piece shown; /* the same as the node wrote it, for showing */
    char error[64];     /* name of the error, "" on success */
    char message[1024]; /* a sentence, "" on success */
    char endpoint[256]; /* who answered, "" when nobody did */
    uint64_t index;     /* place in the log that it reflects; 0: it does not say */
    bool is_stored;     /* the refusal is the command's result, and so that of earlier attempts too */
    char *text;         /* private: what the node wrote */
};

/* Call until one node gives a definite answer or the time is up: nodes that do not answer and
 * 503 are passed over. `body` (may be NULL) is borrowed.  `once`: never send again what may
 * have been carried out; otherwise an Idempotency-Key makes a repetition harmless. */
void api_call(const struct ctl *ctl, const char *method, const char *path, const char *body, bool once,
              struct answer *out);
/* A POST with these fields. */
void api_command(const struct ctl *ctl, const char *path, const json_t *fields, bool once,
                 struct answer *out);
/* No node answers: say which were tried.  `why` of the last one may be empty. */
void api_nobody(const struct ctl *ctl, const char *why, struct answer *out);
/* Aim at this path of a node ("host:port"), by HTTP or HTTPS as `ctl` says. */
void api_aim(const struct ctl *ctl, CURL *curl, const char *endpoint, const char *path);
/* One GET of one node, no second try. */
void api_get(const struct ctl *ctl, const char *endpoint, const char *path, uint32_t timeout_ms,
             struct answer *out);
/* What came of a transfer: fills code, error, message and, borrowing `text`, what is to be
 * shown.  True: the request was sent and nobody knows what became of it. */
bool api_judge(CURL *curl, CURLcode rc, const char *text, size_t size, struct answer *a);
/* Why a transfer got no response. */
const char *api_describe_failure(CURLcode rc);
void api_close(struct answer *a);
/* Append `text` to `out` with everything but unreserved characters as %XX.  False: it does not
 * fit. */
bool api_escape(char *out, size_t size, const char *text);

/* ---- show.c ---- */

/* Once, before anything is shown. */
void show_init(void);
/* Print for people: a list of objects as a table with the named columns (space separated; NULL:
 * all of the first row), an object as lines. */
void show_piece(struct piece v, const char *columns);
void show_value(const json_t *v, const char *columns);
/* These three break their lines at the width of the terminal.  A member of an object; a text of several lines,
 * indented; and a sentence, which may begin with an empty line, and keeps its indentation. */
void show_field(const char *name, int name_width, struct piece v);
void show_block(const char *text, size_t size);
__attribute__((format(printf, 1, 2))) void show_wrapped(const char *format, ...);
/* As show_field(), of a plain text. */
void show_labelled(const char *label, int label_width, const char *text);
#define SHOW_TIME_BYTES 64
/* Returns `out`. */
const char *show_format_time(long long us, char out[SHOW_TIME_BYTES]);
/* Print as JSON; `compact`: in one line. */
void show_piece_json(struct piece v, bool compact);
void show_json(const json_t *v);
/* Print an answer, or its failure, as people or programs want it; its exit code. */
enum exit_code show_answer(const struct ctl *ctl, const struct answer *a, const char *columns);
/* Print the failure on stderr (or as JSON on stdout) and return its exit code. */
enum exit_code show_failure(const struct ctl *ctl, const struct answer *a);
/* One line on stdout, one on stderr; texts of others in them are harmless. */
__attribute__((format(printf, 1, 2))) void show_line(const char *format, ...);
__attribute__((format(printf, 1, 2))) void show_error(const char *format, ...);
__attribute__((format(printf, 1, 2))) enum exit_code usage_error(const char *format, ...);

/* ---- status.c, events.c ---- */

enum exit_code status_main(const struct ctl *ctl, const struct arguments *args);
enum exit_code members_main(const struct ctl *ctl, const struct arguments *args);
/* The view of the node that leads, or else of any that answers. */
void status_view(const struct ctl *ctl, struct answer *best);
enum exit_code events_main(const struct ctl *ctl, const struct arguments *args);

/* ---- help.c ---- */

/* Is --help among the arguments? */
bool help_wanted(int argc, char **argv);
/* Help on what the first words name: everything, a group, a command. */
enum exit_code help_main(int argc, char **argv);
enum exit_code help_run(const struct ctl *ctl, const struct arguments *args);
/* There is no such command: say what may have been meant.  `verb` NULL: the group alone was
 * typed. */
enum exit_code help_unknown(const char *group, const char *verb);

/* ---- operate.c: `snapshot save|restore`, `member replace` */

enum exit_code snapshot_run_save(const struct ctl *ctl, const struct arguments *args);
enum exit_code snapshot_run_restore(const struct ctl *ctl, const struct arguments *args);
/* Take a snapshot that holds all that is acknowledged now, waiting up to an hour.  `body`: who and why. */
void snapshot_take(const struct ctl *ctl, const char *body, struct answer *a);
/* Take a back-up into the file; `quiet`: say only what went wrong. */
enum exit_code snapshot_save(const struct ctl *ctl, const char *path, bool quiet);
enum exit_code replace_main(const struct ctl *ctl, const struct arguments *args);

/* ---- own.c: `ready`, `member step-down` */

enum exit_code ready_main(const struct ctl *ctl, const struct arguments *args);
enum exit_code step_down_main(const struct ctl *ctl, const struct arguments *args);

/* ---- acts.c: `txn retry|skip|force|pause|resume|back|correct` */

bool act_known(const char *verb);
enum exit_code act_main(const struct ctl *ctl, const struct arguments *args);

/* ---- cert.c: `cert init` ---- */

enum exit_code cert_main(const struct ctl *ctl, const struct arguments *args);
/* Make in `dir` what is missing of an authority, a client's certificate and those of nodes 1 to
 * `hosts_n`.  Each node is called by the names in its text (separated by commas) and, from its
 * own machine, as localhost; `hosts` may be NULL. */
enum exit_code cert_make(const char *dir, int days, char *const *hosts, int hosts_n, bool quiet);

/* ---- audit.c: `audit verify` */

enum exit_code audit_verify_main(const struct ctl *ctl, const struct arguments *args);

/* ---- login.c ---- */

/* Find the token: in `token_file` (NULL: none is named), in ASSENT_TOKEN, or where `login` keeps it. */
enum exit_code login_find(struct ctl *ctl, const char *token_file);
enum exit_code login_main(const struct ctl *ctl, const struct arguments *args);
enum exit_code logout_main(const struct ctl *ctl, const struct arguments *args);

/* ---- identity.c: `identity add|token` ---- */

enum exit_code identity_main(const struct ctl *ctl, const struct arguments *args);

/* ---- key.c: `key new`, `key status` ---- */

enum exit_code key_run_new(const struct ctl *ctl, const struct arguments *args);
enum exit_code key_run_status(const struct ctl *ctl, const struct arguments *args);
/* Make the file with its first key when it is missing; says only what went wrong. */
enum exit_code key_ensure(const char *path);

/* ---- resource.c: `resource test`, `at enrol` */

enum exit_code resource_test_main(const struct ctl *ctl, const struct arguments *args);
enum exit_code resource_enrol(const struct ctl *ctl, const struct arguments *args);

/* ---- faults.c: `faults show|set|clear` */

enum exit_code faults_show(const struct ctl *ctl, const struct arguments *args);
enum exit_code faults_set(const struct ctl *ctl, const struct arguments *args);
enum exit_code faults_replace(const struct ctl *ctl, const struct arguments *args);

/* ---- arguments.c ---- */

/* Who is logged in, for the record; "" when nobody knows. */
const char *ctl_login(void);

/* Parse a list as --endpoints takes it.  The caller frees the endpoints, also after a failure. */
enum exit_code ctl_set_endpoints(struct ctl *ctl, const char *list);
enum exit_code ctl_check_namespace(const char *ns);

/* ---- local/local.c ---- */

enum exit_code local_run_up(const struct ctl *ctl, const struct arguments *args);
enum exit_code local_run_down(const struct ctl *ctl, const struct arguments *args);
enum exit_code local_run_status(const struct ctl *ctl, const struct arguments *args);
enum exit_code local_run_endpoints(const struct ctl *ctl, const struct arguments *args);
enum exit_code local_run_kill(const struct ctl *ctl, const struct arguments *args);

#endif /* CTL_H */
