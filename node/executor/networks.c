/* Which networks calls out may go to. */
#include "node/executor/networks.h"

#include <arpa/inet.h>
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/base/range.h"

#define TEXT_MAX (INET6_ADDRSTRLEN + 4) /* with "/128" */

struct network {
    struct range range;
    bool allow, own; /* own: no option says it */
    char text[TEXT_MAX];
};

struct networks {
    uint32_t n;
    struct network row[];
};

static const struct network link_local[] = {
    {{{{[10] = 0xff, 0xff, 169, 254}}, RANGE_IPV4_BITS + 16}, false, true, "169.254.0.0/16"},
    {{{{0xfe, 0x80}}, 10}, false, true, "fe80::/10"},
};
#define LINK_LOCAL_NR (sizeof(link_local) / sizeof(link_local[0]))

/* Whom it reaches: who connects to 0.0.0.0 or :: gets this machine. */
static struct range_place reached(struct range_place at)
{
    static const struct range_place nobody[] = {{{[10] = 0xff, 0xff}}, {{0}}},
                                    here[] = {{{[10] = 0xff, 0xff, 127, 0, 0, 1}}, {{[15] = 1}}};
    for (int i = 0; i < 2; i++)
        if (memcmp(&at, &nobody[i], sizeof(at)) == 0)
            return here[i];
    return at;
}

/* ---- reading ---- */

static bool network_read(const char *text, struct network *out)
{
    if (strlen(text) >= sizeof(out->text) || !range_read(text, &out->range))
        return false;
    memcpy(out->text, text, strlen(text) + 1);
    return range_is_exact(&out->range);
}

static bool add(struct networks *n, const char *text, bool allow, char *err, size_t err_size)
{
    struct network *row = &n->row[n->n];
    if (strcmp(text, "all") == 0) {
        row[0] = (struct network){{{{[10] = 0xff, 0xff}}, RANGE_IPV4_BITS}, .allow = allow, .text = "all"};
        row[1] = (struct network){.allow = allow, .text = "all"};
        n->n += 2;
        return true;
    }
    row->allow = allow;
    if (network_read(text, row)) {
        n->n++;
        return true;
    }
    snprintf(
        err, err_size,
        "--call-%s takes a network as 10.0.0.0/8 or fd00::/8 (nothing set behind the prefix), an address, "
        "or all, not '%.80s'",
        allow ? "allow" : "deny", text);
    return false;
}

bool networks_open(struct networks **out, char *const *allow, uint32_t allow_n, char *const *deny,
                   uint32_t deny_n, char *err, size_t err_size)
{
    size_t room = LINK_LOCAL_NR + 2 * ((size_t)allow_n + deny_n);
    struct networks *n = calloc(1, sizeof(*n) + room * sizeof(n->row[0]));
    assert(n != NULL);
    bool ok = true;
    for (uint32_t i = 0; ok && i < deny_n; i++)
        ok = add(n, deny[i], false, err, err_size);
    for (uint32_t i = 0; ok && i < allow_n; i++)
        ok = add(n, allow[i], true, err, err_size);
    memcpy(&n->row[n->n], link_local, sizeof(link_local)); /* last: of equal ones the first decides */
    n->n += LINK_LOCAL_NR;
    *out = n;
    if (!ok) {
        networks_close(n);
        *out = NULL;
    }
    return ok;
}

void networks_close(struct networks *networks)
{
    free(networks);
}

/* ---- deciding ---- */

/* Networks of IPv6, however wide, say nothing about IPv4. */
static bool holds(const struct network *n, const struct range_place *at)
{
    return range_is_ipv4(&n->range.place) == range_is_ipv4(at) && range_holds(&n->range, at);
}

static const struct network *narrowest(const struct network *row, uint32_t n, const struct range_place *at)
{
    const struct network *best = NULL;
    for (uint32_t i = 0; i < n; i++)
        if (holds(&row[i], at) && (best == NULL || row[i].range.bits > best->range.bits))
            best = &row[i];
    return best;
}

bool networks_permit(const struct networks *networks, const struct sockaddr *address, char *why,
                     size_t why_size)
{
    struct range_place at;
    char text[INET6_ADDRSTRLEN] = "?";
    if (!range_place_of(address, &at)) {
        snprintf(why, why_size, "calls go to IPv4 and IPv6 addresses only");
        return false;
    }
    at = reached(at);
    const struct network *rule = networks != NULL ? narrowest(networks->row, networks->n, &at)
                                                  : narrowest(link_local, LINK_LOCAL_NR, &at);
    if (rule == NULL || rule->allow)
        return true;
    const bool old = range_is_ipv4(&at);
    inet_ntop(old ? AF_INET : AF_INET6, old ? at.byte + 12 : at.byte, text, sizeof(text));
    if (rule->own)
        snprintf(why, why_size, "calls to %s are refused: %s is link-local, and no call-allow opens it", text,
                 rule->text);
    else
        snprintf(why, why_size, "calls to %s are refused by call-deny %s", text, rule->text);
    return false;
}
