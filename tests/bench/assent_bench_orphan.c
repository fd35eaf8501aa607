/* An application that dies while its branches are prepared: how long do their locks stay? */
#include "assent_bench_databases.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define PATIENCE_NS 60000000000ull

/* The name to prepare a branch under, from the answer of the begin. */
static void name_take(const char *answer, const char *branch, char out[160])
{
    char key[32];
    snprintf(key, sizeof key, "\"%s\":\"assent:", branch);
    const char *at = strstr(answer, key);
    if (at == NULL || sscanf(at + strlen(branch) + 4, "%159[^\"]", out) != 1)
        bench_die("no name for the branch %s: %.500s", branch, answer);
}

static void ask(const struct bank *b, const char *path, const char *body, char answer[4096])
{
    if (bench_request(b->cluster->nodes[b->leader].http.text, "POST", path, body, 10000, answer, 4096) != 200)
        bench_die("%s: %.500s", path, answer);
}

/* Begin, work and prepare, as docs/modes/xa.md shows it; perhaps commit. */
static void application(const struct bank *b, bool decided)
{
    char xid[48], text[512], answer[4096], debit[160], credit[160];
    PGconn *pg = bank_pq(b);
    MYSQL *my = bank_my(b);
    snprintf(xid, sizeof xid, "orphan-%llu", (unsigned long long)bench_now());
    snprintf(
        text, sizeof text,
        "{\"xid\":\"%s\",\"mode\":\"XA\",\"timeoutMs\":%d,\"branches\":[{\"branch\":\"debit\",\"resource\":"
        "\"bank-a\"},{\"branch\":\"credit\",\"resource\":\"bank-b\"}]}",
        xid, decided ? 60000 : BANK_LIMIT_MS);
    ask(b, "/api/v1/transaction/begin", text, answer);
    name_take(answer, "debit", debit);
    name_take(answer, "credit", credit);
    bank_pq_do(pg, "begin; update account set balance = balance - 1 where id = 0");
    snprintf(text, sizeof text, "prepare transaction '%s'", debit);
    bank_pq_do(pg, text);
    char *colon = strrchr(credit, ':');
    *colon = '\0';
    static const char *const verbs[] = {"start", "end", "prepare"};
    for (int i = 0; i < 3; i++) {
        snprintf(text, sizeof text, "xa %s '%s','%s',1634956148", verbs[i], credit, colon + 1);
        bank_my_do(my, text);
        if (i == 0)
            bank_my_do(my, "update account set balance = balance + 1 where id = 0");
    }
    snprintf(text, sizeof text, "{\"xid\":\"%s\"}", xid);
    if (decided)
        ask(b, "/api/v1/transaction/commit", text, answer);
}

double bench_orphaned(struct bank *b, bool decided)
{
    int ready[2];
    char byte;
    PGconn *pg = bank_pq(b);
    MYSQL *my = bank_my(b);
    if (pipe(ready) != 0)
        bench_die("no pipe");
    pid_t pid = fork();
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        application(b, decided);
        if (write(ready[1], "", 1) == 1)
            pause();
        _exit(1);
    }
    close(ready[1]);
    if (read(ready[0], &byte, 1) != 1)
        bench_die("the application failed");
    close(ready[0]);
    kill(pid, SIGKILL);
    uint64_t start = bench_now();
    waitpid(pid, NULL, 0);
    while (bank_pq_number(pg, "select count(*) from pg_prepared_xacts") != 0 ||
           bank_my_number(my, "xa recover") != 0) {
        if (bench_now() - start > PATIENCE_NS || bench_stopped())
            bench_die("the branches of a dead application are still prepared");
        usleep(1000);
    }
    double ms = (double)(bench_now() - start) / 1e6;
    PQfinish(pg);
    mysql_close(my);
    return ms;
}
