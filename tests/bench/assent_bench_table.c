/* The printed table of figures. */
#include "assent_bench.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

static int by_size(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

double bench_median(double *values, uint32_t n)
{
    qsort(values, n, sizeof values[0], by_size);
    return n % 2 != 0 ? values[n / 2] : (values[n / 2 - 1] + values[n / 2]) / 2;
}

bool bench_plain_row(const struct bench_options *o, const char *what, double measured, const char *unit,
                     uint64_t errors, const char *note)
{
    if (o->json) {
        printf("{\"%s\":\"%s\",\"unit\":\"%s\",\"measured\":%g,\"errors\":%llu}\n",
               note[0] != '\0' ? note : "figure", what, unit, measured, (unsigned long long)errors);
    } else {
        printf("| %-36s |    %10s %-6s | %12.6g | %6llu | %-6s |\n", what, "", unit, measured,
               (unsigned long long)errors, note);
    }
    return errors == 0;
}

void bench_print_machine(void)
{
    char line[256], model[200] = "unknown";
    struct utsname kernel;
    uname(&kernel);
    FILE *f = fopen("/proc/cpuinfo", "r");
    while (f != NULL && fgets(line, sizeof line, f) != NULL)
        if (sscanf(line, "model name : %199[^\n]", model) == 1)
            break;
    if (f != NULL)
        fclose(f);
    printf("machine: %ld cores, %s, %s %s\nthe nodes and the load share them\n",
           sysconf(_SC_NPROCESSORS_ONLN), model, kernel.sysname, kernel.release);
}

void bench_head(const struct bench_options *o, const char *how)
{
    if (o->json)
        return;
    bench_print_machine();
    printf("%u runs of %g s each, medians; default durability; %s\n\n", o->runs, o->seconds, how);
    printf("| %-36s | %-20s |     measured | errors | %-6s |\n", "figure", "unit", "");
    printf(
        "|--------------------------------------|----------------------|--------------|--------|--------|\n");
}
