/* Fuzzer of what says who asks, and of what decides whether they may.
 *
 * Input: a byte that chooses, then
 *   0  a principal as another node writes it: what is read is written again in the same bytes
 *   1  a command, 2 a query, as clients send them: where the head tells a need, it is the one of what is
 *      decoded afterwards, in the same namespace; and what is signed names the login
 *   3  a signed token: nobody gets in without the key; the same bytes as a certificate's subject */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "node/security/access/principal.h"
#include "node/security/access/signed.h"
#include "node/security/access/subject.h"
#include "text_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_principal(struct assent_bytes in)
{
    struct principal p;
    uint64_t applied;
    uint8_t room[PRINCIPAL_BYTES_MAX];
    if (!principal_read(in, &p, &applied))
        return;
    const size_t size = principal_write(&p, applied, room);
    /* a name may hold a NUL, which ends it; flags are 0 or another */
    assert(size <= in.size && p.grants <= PRINCIPAL_GRANTS_MAX);
    assert(principal_read((struct assent_bytes){room, size}, &p, &applied));
}

static void check_signed(struct codec_arena *a, const struct command *c, struct assent_bytes bytes)
{
    char why[128];
    struct command again;
    void *copy = command_sign(c, "the login", &bytes);
    if (copy == NULL)
        return;
    int status = command_decode(a, bytes, false, true, &again, why, sizeof why);
    assert(status == ASSENT_OK);
    const struct field *f = command_schema(again.type)->fields;
    uint32_t at = 0;
    while (strcmp(f[at].name, "by") != 0)
        at++;
    assert(bytes_equal(arg_bytes(&again, at), bytes_of("the login")));
    free(copy);
}

static void try_command(struct assent_bytes in, bool query)
{
    char why[128];
    struct codec_arena a;
    struct command c;
    struct assent_bytes ns;
    const struct need need = command_needs(in, query, &ns);
    codec_arena_init(&a);
    if (command_decode(&a, in, query, true, &c, why, sizeof why) == ASSENT_OK && need.role != ROLE_UNSET) {
        const struct schema *schema = query ? query_schema(c.type) : command_schema(c.type);
        assert(need.role == schema->needs.role && bytes_equal(ns, c.session.ns));
        assert(need.reach == schema->needs.reach || need.reach == REACH_CLUSTER);
        if (query && c.type == QUERY_TXN_COUNTS && arg_bool(&c, QUERY_TXN_COUNTS_ALL, false))
            assert(need.reach == REACH_CLUSTER);
        if (!query)
            check_signed(&a, &c, in);
    }
    codec_arena_close(&a);
}

static void try_token(struct assent_bytes in)
{
    static struct signed_keys *keys;
    static char claim[] = "assent", path[] = "/tmp/assent-fuzz-XXXXXX";
    static struct config config = {.jwt_roles_claim = claim};
    if (keys == NULL) {
        char err[256];
        text_file(path, "a secret that no input of this fuzzer will ever guess");
        config.jwt_secret_file.item[config.jwt_secret_file.n++] = path;
        keys = signed_keys_open(&config, err, sizeof err);
        assert(keys != NULL);
        unlink(path);
    }
    struct principal p = {.known = false};
    (void)subject_hash(in, p.proof);
    signed_login(keys, &config, in, 1, &p);
    assert(!p.known && p.refusal != NULL && p.grants == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2)
        return 0;
    uint8_t *copy = malloc(size - 1); /* so that a byte too many is seen */
    assert(copy != NULL);
    memcpy(copy, data + 1, size - 1);
    const struct assent_bytes in = {copy, size - 1};
    switch (data[0] % 4) {
    case 0:
        try_principal(in);
        break;
    case 1:
    case 2:
        try_command(in, data[0] % 4 == 2);
        break;
    default:
        try_token(in);
    }
    free(copy);
    return 0;
}
