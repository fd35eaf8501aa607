/* The canonical form of a distinguished name. */
#include "node/security/access/subject.h"

#include <nettle/sha2.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/codec/bytes.h"
#include "common/hex.h"

#define VALUE_BYTES_MAX 1024
#define ATTRIBUTES_MAX  8 /* of one part, joined by '+' */

static const struct {
    const char *oid, *names[3];
} types[] = {
    {"2.5.4.3", {"CN", "commonName"}},
    {"2.5.4.4", {"SN", "surname"}},
    {"2.5.4.5", {"serialNumber"}},
    {"2.5.4.6", {"C"}},
    {"2.5.4.7", {"L"}},
    {"2.5.4.8", {"ST", "S"}},
    {"2.5.4.9", {"street"}},
    {"2.5.4.10", {"O"}},
    {"2.5.4.11", {"OU"}},
    {"2.5.4.12", {"title", "T"}},
    {"2.5.4.13", {"description"}},
    {"2.5.4.15", {"businessCategory"}},
    {"2.5.4.17", {"postalCode"}},
    {"2.5.4.42", {"GN", "givenName"}},
    {"2.5.4.97", {"organizationIdentifier"}},
    {"0.9.2342.19200300.100.1.1", {"UID"}},
    {"0.9.2342.19200300.100.1.25", {"DC"}},
    {"1.2.840.113549.1.9.1", {"emailAddress", "EMAIL", "E"}},
    {"1.2.840.113549.1.9.2", {"unstructuredName"}},
    {"1.3.6.1.4.1.311.60.2.1.1", {"jurisdictionL", "jurisdictionOfIncorporationLocalityName"}},
    {"1.3.6.1.4.1.311.60.2.1.2", {"jurisdictionST", "jurisdictionOfIncorporationStateOrProvinceName"}},
    {"1.3.6.1.4.1.311.60.2.1.3", {"jurisdictionC", "jurisdictionOfIncorporationCountryName"}},
};

struct cursor {
    const uint8_t *at, *end;
};

/* A known type becomes its OID; any other stays as it is written. */
static struct assent_bytes resolve_type(struct assent_bytes name)
{
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++)
        for (size_t k = 0; k < 3 && types[i].names[k] != NULL; k++)
            if (strlen(types[i].names[k]) == name.size &&
                strncasecmp(types[i].names[k], (const char *)name.base, name.size) == 0)
                return bytes_of(types[i].oid);
    return name;
}

static int take_hex_pair(struct cursor *in)
{
    if (in->end - in->at < 2 || hex_decode_digit(in->at[0]) < 0 || hex_decode_digit(in->at[1]) < 0)
        return -1;
    in->at += 2;
    return hex_decode_digit(in->at[-2]) * 16 + hex_decode_digit(in->at[-1]);
}

/* "#0c0161": DER in hex.  A short UTF8String, PrintableString or IA5String yields its text. */
static bool take_der_text(struct cursor *in, uint8_t out[VALUE_BYTES_MAX], size_t *size)
{
    struct cursor der = {in->at + 1, in->end};
    const int tag = take_hex_pair(&der), length = take_hex_pair(&der);
    if ((tag != 0x0c && tag != 0x13 && tag != 0x16) || length < 0 || length > 0x7f)
        return false;
    for (int i = 0; i < length; i++) {
        const int byte = take_hex_pair(&der);
        if (byte < 0)
            return false;
        out[i] = (uint8_t)byte;
    }
    *size = (size_t)length;
    *in = der;
    return true;
}

/* Up to the next separator, without escapes and without unescaped blanks at either end. */
static bool take_value(struct cursor *in, uint8_t out[VALUE_BYTES_MAX], size_t *size, bool *raw_der)
{
    *size = 0;
    while (in->at < in->end && *in->at == ' ')
        in->at++;
    *raw_der = in->at < in->end && *in->at == '#' && !take_der_text(in, out, size);
    for (size_t n = *size; in->at < in->end && *in->at != ',' && *in->at != '+';) {
        int byte = *in->at++;
        const bool escaped = byte == '\\';
        if (n == VALUE_BYTES_MAX || (escaped && in->at == in->end))
            return false;
        if (escaped) {
            byte = take_hex_pair(in);
            byte = byte >= 0 ? byte : *in->at++;
        }
        out[n++] = (uint8_t)byte;
        if (escaped || byte != ' ')
            *size = n;
    }
    return true;
}

static bool hash_attribute(struct cursor *in, uint8_t out[SHA256_DIGEST_SIZE])
{
    uint8_t value[VALUE_BYTES_MAX];
    size_t size;
    bool raw_der;
    const uint8_t *equals = in->at < in->end ? memchr(in->at, '=', (size_t)(in->end - in->at)) : NULL;
    if (equals == NULL)
        return false;
    const struct assent_bytes type =
        resolve_type(bytes_trimmed((struct assent_bytes){in->at, (size_t)(equals - in->at)}));
    in->at = equals + 1;
    if (type.size == 0 || !take_value(in, value, &size, &raw_der))
        return false;
    struct sha256_ctx ctx;
    sha256_init(&ctx);
    sha256_update(&ctx, type.size, type.base);
    sha256_update(&ctx, 2, (const uint8_t *)(raw_der ? "=#" : "=\""));
    sha256_update(&ctx, size, value);
    sha256_digest(&ctx, SHA256_DIGEST_SIZE, out);
    return true;
}

static int compare_hashes(const void *a, const void *b)
{
    return memcmp(a, b, SHA256_DIGEST_SIZE);
}

bool subject_hash(struct assent_bytes text, uint8_t out[PRINCIPAL_PROOF_BYTES])
{
    static const char label[] = "subject=";  /* as OpenSSL prints it */
    static const uint8_t domain[2] = {0, 0}; /* neither a token nor a subject as text begins so */
    if (text.size == 0)
        return false;
    struct cursor in = {text.base, text.base + text.size};
    if (text.size >= sizeof label && memcmp(text.base, label, sizeof label - 1) == 0)
        in.at += sizeof label - 1;
    struct sha256_ctx ctx;
    sha256_init(&ctx);
    sha256_update(&ctx, sizeof domain, domain);
    uint8_t part[ATTRIBUTES_MAX][SHA256_DIGEST_SIZE], n = 0;
    for (bool more = true; more; in.at += more) {
        if (n == ATTRIBUTES_MAX || !hash_attribute(&in, part[n++]))
            return false;
        more = in.at < in.end;
        if (more && *in.at == '+')
            continue;
        qsort(part, n, sizeof part[0], compare_hashes); /* the attributes of a part are a set */
        sha256_update(&ctx, 1, &n);
        sha256_update(&ctx, n * sizeof part[0], (const uint8_t *)part);
        n = 0;
    }
    sha256_digest(&ctx, PRINCIPAL_PROOF_BYTES, out);
    return true;
}
