/* What all commands need to read their arguments: the value of an option, and the default of --by. */
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/ctl/ctl.h"

const char *ctl_login(void)
{
    const struct passwd *user = getpwuid(getuid());
    return user != NULL ? user->pw_name : "";
}

const char *ctl_option(int argc, char **argv, int *at, const char *name)
{
    size_t size = strlen(name);
    if (strncmp(argv[*at], name, size) != 0)
        return NULL;
    if (argv[*at][size] == '=')
        return argv[*at] + size + 1;
    if (argv[*at][size] != '\0')
        return NULL;
    const char *value = *at + 1 < argc ? argv[++*at] : NULL;
    return value != NULL ? value : "";
}

/* Of names in headers; what the nodes refuse need not be sent. */
#define NAMESPACE_BYTES_MAX 47

/* All nodes are called the same way.  An authority's file means HTTPS where no scheme is given,
 * so that nobody who names one talks in the clear. */
enum exit_code ctl_set_endpoints(struct ctl *ctl, const char *list)
{
    bool plain = false;
    while (*list != '\0' && ctl->endpoints_n < ENDPOINTS_MAX) {
        if (strncmp(list, "http://", 7) == 0) {
            plain = true;
            list += 7;
        } else if (strncmp(list, "https://", 8) == 0) {
            ctl->https = true;
            list += 8;
        }
        size_t size = strcspn(list, ",");
        char *one = strndup(list, size);
        list += size + (list[size] == ',');
        if (one == NULL || size == 0) {
            free(one);
            continue;
        }
        ctl->endpoints[ctl->endpoints_n++] = one; /* main() frees it */
        if (strpbrk(one, "/ @?#") != NULL || strchr(one, ':') == NULL)
            return usage_error("--endpoints takes host:port,host:port, not '%s'", one);
    }
    if (plain && ctl->https)
        return usage_error("--endpoints are all http:// or all https://");
    ctl->https = ctl->https || (!plain && ctl->ca_file != NULL);
    return ctl->endpoints_n > 0 ? EXIT_DONE : usage_error("--endpoints is empty");
}

enum exit_code ctl_check_namespace(const char *ns)
{
    return strlen(ns) <= NAMESPACE_BYTES_MAX && strpbrk(ns, "\r\n") == NULL
               ? EXIT_DONE
               : usage_error("a namespace has at most %d bytes in one line", NAMESPACE_BYTES_MAX);
}
