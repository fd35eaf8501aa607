/* The end of a replica that cannot go on. */
#include "statemachine/store/failure.h"

#include <stdio.h>
#include <stdlib.h>

#include "statemachine/store/store.h"

static void (*broken_callback)(void *data, const char *sentence);
static void *broken_data;
_Thread_local volatile bool store_in_live_file;

void store_on_broken(void (*callback)(void *data, const char *sentence), void *data)
{
    broken_callback = callback;
    broken_data = data;
}

void store_give_up(const char *sentence)
{
    if (broken_callback != NULL)
        broken_callback(broken_data, sentence);
    else
        fprintf(stderr, "assent: %s\n", sentence);
    abort();
}

void store_fail(const char *what, const char *why)
{
    char sentence[448];
    snprintf(sentence, sizeof sentence, "the state store cannot go on: %s: %.300s", what, why);
    store_give_up(sentence);
}

const char *store_explain_fault(void)
{
    return store_in_live_file ? "live.mdb is damaged, and the next start loads it again" : NULL;
}
