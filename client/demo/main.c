/* assent-demo: participants and demonstrations, one command each. */
#include <stdio.h>
#include <string.h>

#include "client/demo/demo.h"
#include "common/version.h"

#ifdef ASSENT_DATABASES
#define FEATURES "postgresql mariadb"
#else
#define FEATURES "none"
#endif

static const struct {
    const char *name, *what;
    int (*run)(int argc, char **argv);
} participants[] = {
    {"bank", "accounts for TCC and saga transfers", bank_main},
    {"inventory", "stock and orders for sagas", inventory_main},
    {"application", "a transfer as a workflow, with a callback", application_main},
};

static void usage(FILE *out)
{
    fprintf(out, "usage: assent-demo [run] DEMONSTRATION [--kill-leader] [OPTION]...\n");
    play_list(out);
    fprintf(out, "       assent-demo PARTICIPANT [OPTION]...\n");
    for (size_t i = 0; i < sizeof(participants) / sizeof(participants[0]); i++)
        fprintf(out, "  %-18s %s\n", participants[i].name, participants[i].what);
}

int main(int argc, char **argv)
{
    int at = argc > 1 && strcmp(argv[1], "run") == 0 ? 2 : 1;
    for (size_t i = 0; argc > 1 && i < sizeof(participants) / sizeof(participants[0]); i++)
        if (strcmp(argv[1], participants[i].name) == 0)
            return participants[i].run(argc - 2, argv + 2);
    if (argc > 1 && (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "help") == 0)) {
        usage(stdout);
        return 0;
    }
    if (argc > 1 && strcmp(argv[1], "--version") == 0) {
        printf("assent-demo %s\ncommit: %s\nfeatures: %s\n", ASSENT_VERSION, version_commit, FEATURES);
        return 0;
    }
    int rc = argc > at ? play_main(argv[at], argc - at - 1, argv + at + 1) : -1;
    if (rc < 0)
        usage(stderr);
    return rc < 0 ? 2 : rc;
}
