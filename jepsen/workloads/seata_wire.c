/* Seata's protocol, as far as the judge speaks it. */
#include "seata_wire.h"

#include <arpa/inet.h>
#include <endian.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "common.h"

enum { AT_SIZE = 3, AT_KIND = 9, AT_ID = 12, KIND_ANSWER = 1 };

void seata_wire_put(struct seata_wire *f, uint64_t v, size_t width)
{
    const uint64_t wire = htobe64(v);
    memcpy(f->bytes + f->size, (const uint8_t *)&wire + sizeof wire - width, width);
    f->size += width;
}

void seata_wire_text(struct seata_wire *f, const char *text, size_t width)
{
    seata_wire_put(f, strlen(text), width);
    memcpy(f->bytes + f->size, text, strlen(text));
    f->size += strlen(text);
}

void seata_wire_begin(struct seata_wire *f, enum seata_wire_type type)
{
    static const uint8_t head[SEATA_WIRE_HEAD] = {0xda, 0xda, 1, 0, 0, 0, 0, 0, SEATA_WIRE_HEAD,
                                                  0,    1,    0, 0, 0, 0, 1};
    memcpy(f->bytes, head, sizeof head);
    f->size = sizeof head;
    seata_wire_put(f, type, 2);
}

void seata_wire_begin_answer(struct seata_wire *f, const struct seata_wire *request)
{
    seata_wire_begin(f, request->bytes[SEATA_WIRE_HEAD + 1] + 1);
    memcpy(f->bytes + AT_ID, request->bytes + AT_ID, 4);
    f->bytes[AT_KIND] = KIND_ANSWER;
    seata_wire_put(f, 1, 1); /* success, and no failure */
    seata_wire_put(f, 0, 1);
}

bool seata_wire_is_answer(const struct seata_wire *f)
{
    return f->bytes[AT_KIND] == KIND_ANSWER;
}

uint64_t seata_wire_get(const struct seata_wire *f, size_t *at, size_t width)
{
    uint64_t v = 0;
    for (size_t i = 0; i < width && *at + width <= f->size; i++)
        v = v << 8 | f->bytes[*at + i];
    *at += width;
    return v;
}

void seata_wire_get_text(const struct seata_wire *f, size_t *at, size_t width, char text[64])
{
    const size_t size = seata_wire_get(f, at, width);
    text[0] = 0;
    if (*at + size <= f->size)
        snprintf(text, 64, "%.*s", (int)size, (const char *)f->bytes + *at);
    *at += size;
}

uint32_t seata_wire_size(const struct seata_wire *f)
{
    uint32_t size = 0;
    if (f->size >= SEATA_WIRE_HEAD)
        memcpy(&size, f->bytes + AT_SIZE, sizeof size);
    return be32toh(size);
}

bool seata_wire_send(int fd, struct seata_wire *f)
{
    const uint32_t size = htobe32((uint32_t)f->size);
    memcpy(f->bytes + AT_SIZE, &size, sizeof size);
    return send(fd, f->bytes, f->size, MSG_NOSIGNAL) == (ssize_t)f->size;
}

bool seata_wire_receive(int fd, struct seata_wire *f)
{
    f->size = 0;
    for (size_t size = SEATA_WIRE_HEAD; f->size < size;
         size = f->size < SEATA_WIRE_HEAD ? size : seata_wire_size(f)) {
        const ssize_t n = size <= sizeof f->bytes ? recv(fd, f->bytes + f->size, size - f->size, 0) : -1;
        if (n <= 0)
            return false;
        f->size += (size_t)n;
    }
    return true;
}

enum http_outcome seata_wire_ask(int fd, struct seata_wire *f)
{
    if (!seata_wire_send(fd, f))
        return HTTP_REFUSED;
    return seata_wire_receive(fd, f) ? HTTP_DONE : HTTP_UNKNOWN;
}

int seata_wire_dial(const struct sut_node *node, const char *resource)
{
    const struct timeval limit = {.tv_sec = ASK_MS / 1000};
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(node->seata)};
    struct seata_wire hello;
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    seata_wire_begin(&hello, resource != NULL ? WIRE_REGISTER_RM : WIRE_REGISTER_TM);
    seata_wire_text(&hello, "2.6.0", 2);
    seata_wire_text(&hello, "judge", 2);
    seata_wire_text(&hello, "judge", 2);
    seata_wire_text(&hello, "", 2);
    if (resource != NULL)
        seata_wire_text(&hello, resource, 4);
    if (fd >= 0 && inet_pton(AF_INET, node->host, &at.sin_addr) == 1) {
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit); /* of connect() too */
        if (connect(fd, (const struct sockaddr *)&at, sizeof at) == 0 &&
            seata_wire_ask(fd, &hello) == HTTP_DONE)
            return fd;
    }
    if (fd >= 0)
        close(fd);
    return -1;
}

/* result, failure, xid */
void seata_wire_xid(const struct seata_wire *f, char xid[64])
{
    const uint8_t *body = f->bytes + SEATA_WIRE_HEAD;
    const size_t size = f->size > SEATA_WIRE_HEAD + 6 && body[2] == 1 ? (size_t)body[4] << 8 | body[5] : 0;
    memset(xid, 0, 64);
    if (size > 0 && size < 64 && f->size >= SEATA_WIRE_HEAD + 6 + size)
        snprintf(xid, 64, "%.*s", (int)size, (const char *)body + 6);
}

const char *seata_wire_status(const struct seata_wire *f)
{
    static const char *const names[] = {
        [1] = "ACTIVE",       [2] = "COMMITTING",   [3] = "COMMITTING",   [4] = "ROLLING_BACK",
        [5] = "ROLLING_BACK", [6] = "ROLLING_BACK", [7] = "ROLLING_BACK", [8] = "COMMITTING",
        [9] = "COMMITTED",    [11] = "ROLLED_BACK", [13] = "ROLLED_BACK", [15] = "none"};
    const uint8_t status = f->bytes[f->size - 1];
    return status < sizeof names / sizeof names[0] && names[status] != NULL ? names[status] : "unheard of";
}
