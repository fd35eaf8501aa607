/* Logs unknown ASSENT_ variables; see variables.h.  Their values may be secrets and are never read. */
#include "node/config/variables.h"

#include <ctype.h>
#include <stdio.h>

#include "common/spelling.h"
#include "node/base/log.h"
#include "node/config/config_private.h"

#define PREFIX "ASSENT_"

/* Copy at most `size` characters as a variable spells them: HTTP_IDLE_S for http-idle-s. */
static void spell_as_variable(const char *name, size_t size, char out[SPELLING_NAME_MAX])
{
    size_t i = 0;
    for (; i < size && name[i] != '\0' && i + 1 < SPELLING_NAME_MAX; i++)
        out[i] = (char)(name[i] == '-' ? '_' : toupper((unsigned char)name[i]));
    out[i] = '\0';
}

static size_t find_nearest(const char *typed, char nearest[SPELLING_NAME_MAX])
{
    size_t least = SIZE_MAX;
    for (uint32_t i = 0; i < config_options_n; i++) {
        char known[SPELLING_NAME_MAX] = "";
        spell_as_variable(config_options[i].name, SIZE_MAX, known);
        const size_t distance = spelling_measure_distance(typed, known);
        if (distance < least) {
            least = distance;
            memcpy(nearest, known, SPELLING_NAME_MAX);
        }
    }
    return least;
}

void variables_log_unknown(char **env, const struct log *logger)
{
    for (; env != NULL && *env != NULL; env++) {
        char typed[SPELLING_NAME_MAX], nearest[SPELLING_NAME_MAX] = "";
        if (strncmp(*env, PREFIX, strlen(PREFIX)) != 0)
            continue;
        const size_t size = strcspn(*env, "=");
        spell_as_variable(*env + strlen(PREFIX), size - strlen(PREFIX), typed);
        const size_t distance = find_nearest(typed, nearest);
        if (distance > 0)
            log_write(logger, distance <= (strlen(typed) + 2) / 4 ? LOG_WARNING : LOG_INFO,
                      "unknown_variable", "name=%.*s nearest=" PREFIX "%s reason=%s", (int)size, *env,
                      nearest, "it sets no option and is ignored");
    }
}
