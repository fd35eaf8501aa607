/* The CPU time of each thread of a process, and the rate that follows from the busiest one. */
#include "assent_bench.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define SHOWN_US_MIN 0.5

static void read_line(pid_t pid, pid_t thread, const char *name, char *line, int size)
{
    char path[96];
    (void)snprintf(path, sizeof path, "/proc/%d/task/%d/%s", (int)pid, (int)thread, name);
    FILE *f = fopen(path, "re");
    if (f == NULL || fgets(line, size, f) == NULL)
        line[0] = '\0';
    if (f != NULL)
        (void)fclose(f);
    line[strcspn(line, "\n")] = '\0';
}

static void add_thread(struct bench_threads *all, pid_t pid, pid_t id)
{
    char ns[96];
    struct bench_thread *t = &all->of[all->n++];
    *t = (struct bench_thread){.id = id, .name = "loop"};
    if (id != pid)
        read_line(pid, id, "comm", t->name, sizeof t->name);
    read_line(pid, id, "schedstat", ns, sizeof ns);
    t->us = strtod(ns, NULL) / 1e3;
}

void bench_read_threads(pid_t pid, struct bench_threads *out)
{
    char path[64];
    out->n = 0;
    add_thread(out, pid, pid);
    (void)snprintf(path, sizeof path, "/proc/%d/task", (int)pid);
    DIR *tasks = opendir(path);
    if (tasks == NULL)
        return;
    for (const struct dirent *entry; out->n < BENCH_THREADS_MAX && (entry = readdir(tasks)) != NULL;) {
        const pid_t id = (pid_t)strtol(entry->d_name, NULL, 10);
        if (id != 0 && id != pid)
            add_thread(out, pid, id);
    }
    closedir(tasks);
}

void bench_divide_threads(const struct bench_threads *before, const struct bench_threads *after,
                          double transactions, struct bench_threads *out)
{
    *out = *after;
    for (struct bench_thread *t = out->of; t < out->of + out->n; t++) {
        for (uint32_t i = 0; i < before->n; i++)
            t->us -= before->of[i].id == t->id ? before->of[i].us : 0;
        t->us /= transactions;
    }
}

void bench_print_threads(const struct bench_options *o, const struct bench_threads *threads)
{
    double busiest_us = 0, total_us = 0;
    const char *separator = "";
    if (threads->n == 0)
        return;
    printf(o->json ? "{\"bench\":\"leader threads\",\"threads\":[" : "  leader's threads, us       ");
    for (const struct bench_thread *t = threads->of; t < threads->of + threads->n; t++) {
        busiest_us = MAX(busiest_us, t->us);
        total_us += t->us;
        if (t->us < SHOWN_US_MIN)
            continue;
        printf(o->json ? "%s{\"name\":\"%s\",\"us\":%.1f}" : "%s%s %.1f", separator, t->name, t->us);
        separator = ", ";
    }
    printf(o->json ? "],\"derivedPerSecond4Cores\":%.0f,\"derivedPerSecond8Cores\":%.0f}\n"
                   : "; derived: %.0f/s on 4 cores, %.0f/s on 8\n",
           1e6 / MAX(MAX(busiest_us, total_us / 4), SHOWN_US_MIN),
           1e6 / MAX(MAX(busiest_us, total_us / 8), SHOWN_US_MIN));
}
