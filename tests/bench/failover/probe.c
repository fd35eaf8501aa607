/* For run.py: one write through libassent for each line of the input. */
#include <stdio.h>

#include "assent/client.h"

int main(int argc, char **argv)
{
    struct assent_options options;
    struct assent_client *client;
    char line[16];
    assent_options_init(&options);
    options.endpoints = argc > 1 ? argv[1] : NULL;
    if (assent_open(&client, &options) != ASSENT_OK)
        return 1;
    while (fgets(line, sizeof line, stdin) != NULL) {
        uint64_t value;
        const int code = assent_clock_lamport_tick(client, "c", 1, &value);
        puts(code == ASSENT_OK ? "ok" : assent_error_name(code));
        fflush(stdout);
    }
    assent_close(client);
    return 0;
}
