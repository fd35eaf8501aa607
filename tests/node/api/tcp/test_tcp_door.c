/* Claims about what all doors on TCP do alike, by one that answers lines. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "certs.h"
#include "common/tls/tls_identity.h"
#include "harness.h"
#include "node/api/tcp/tcp_door.h"
#include "node/base/json.h"

#define LOUD_BYTES (32u * 1024 * 1024)

/* ---- a door for lines: "bad" ends the connection, "loud" gets a long answer, others come back ---- */

struct line_connection {
    struct tcp_connection link;
    struct text out[2];
    unsigned gathering;
};

struct line_door {
    struct tcp_door door;
    uv_check_t turn;
    bool *gone;
};

static void let_in(struct tcp_connection *link)
{
    text_init(&((struct line_connection *)link)->out[0], 2 * LOUD_BYTES);
    text_init(&((struct line_connection *)link)->out[1], 2 * LOUD_BYTES);
}

static void refuse(struct tcp_connection *link, const char *why)
{
    struct line_connection *c = (struct line_connection *)link;
    text_printf(&c->out[c->gathering], "refused: %s\n", why);
    link->ending = true;
    tcp_connection_mark(link);
}

static size_t take(struct tcp_connection *link, struct assent_bytes in)
{
    struct line_connection *c = (struct line_connection *)link;
    struct text *out = &c->out[c->gathering];
    size_t done = 0;
    for (const uint8_t *end; (end = memchr(in.base + done, '\n', in.size - done)) != NULL;) {
        const char *line = (const char *)in.base + done;
        const size_t size = (size_t)(end - in.base) + 1 - done;
        if (size == 4 && memcmp(line, "bad", 3) == 0)
            refuse(link, "bad");
        else if (size == 5 && memcmp(line, "loud", 4) == 0)
            for (uint32_t i = 0; i < LOUD_BYTES / 8; i++)
                text_put(out, "loudest\n", 8);
        else
            text_put(out, line, size);
        done += size;
        if (link->ending)
            break;
    }
    tcp_connection_mark(link);
    return done;
}

static struct assent_bytes gathered(struct tcp_connection *link)
{
    const struct line_connection *c = (const struct line_connection *)link;
    const struct text *t = &c->out[c->gathering];
    return (struct assent_bytes){(const uint8_t *)t->base, t->size};
}

static void passed_on(struct tcp_connection *link, bool kept)
{
    struct line_connection *c = (struct line_connection *)link;
    c->gathering ^= kept;
    text_reset(&c->out[c->gathering]);
}

static bool is_over(const struct tcp_connection *link)
{
    return link->ending;
}

static void free_connection(struct tcp_connection *link)
{
    text_close(&((struct line_connection *)link)->out[0]);
    text_close(&((struct line_connection *)link)->out[1]);
}

static void gone(struct tcp_door *door)
{
    *((struct line_door *)door)->gone = true;
    free(door);
}

static const struct tcp_door_kind lines = {
    .what = "tests",
    .connection_bytes = sizeof(struct line_connection),
    .tls = TLS_DOOR,
    .in = {.read = 16, .kept = 64, .max = 256},
    .let_in = let_in,
    .take = take,
    .refuse = refuse,
    .gathered = gathered,
    .passed_on = passed_on,
    .is_over = is_over,
    .free = free_connection,
    .gone = gone,
};

static void on_turn(uv_check_t *check)
{
    tcp_door_turn(check->data);
}

static struct line_door *door_new(struct harness *h, const struct tcp_door_kind *kind, bool *is_gone)
{
    struct line_door *d = calloc(1, sizeof *d);
    assert_non_null(d);
    d->door.kind = kind;
    d->door.node = &h->node[0];
    d->door.connections_max = 1;
    d->gone = is_gone;
    uv_check_init(&h->loop, &d->turn);
    uv_check_start(&d->turn, on_turn);
    d->turn.data = d;
    tcp_door_hold(&d->door);
    return d;
}

static void on_turn_closed(uv_handle_t *handle)
{
    tcp_door_let_go(handle->data);
}

static void door_close(struct line_door *d)
{
    tcp_door_close(&d->door);
    uv_close((uv_handle_t *)&d->turn, on_turn_closed);
}

static void hear(struct client *c, const char *text)
{
    while ((c->size == 0 || strstr(c->in, text) == NULL) && client_more(c))
        ;
    assert_has(c->in, text);
}

/* ---- claims ---- */

static void a_port_is_chosen_and_a_taken_one_is_named(void **state)
{
    (void)state;
    struct harness h;
    bool over[3] = {false};
    char err[256] = "", expected[256], host[32];
    uint16_t port;
    harness_start(&h, 1, NULL);
    struct line_door *first = door_new(&h, &lines, &over[0]), *second = door_new(&h, &lines, &over[1]),
                     *third = door_new(&h, &lines, &over[2]);

    struct config_list where = {.item = {(char *)(uintptr_t) "127.0.0.1:0"}, .n = 1};
    assert_int_equal(tcp_door_open(&first->door, &where, err, sizeof err), ASSENT_OK);
    assert_null(tcp_door_address(&first->door, 1));
    assert_true(address_split(tcp_door_address(&first->door, 0), host, sizeof host, &port));
    assert_string_equal(host, "127.0.0.1");
    assert_int_not_equal(port, 0);

    where.item[0] = first->door.listener[0].address;
    assert_int_equal(tcp_door_open(&second->door, &where, err, sizeof err), ASSENT_IO);
    snprintf(expected, sizeof expected, "cannot serve tests on %s: address already in use", where.item[0]);
    assert_string_equal(err, expected);

    where.item[0] = (char *)(uintptr_t) "no port";
    assert_int_equal(tcp_door_open(&third->door, &where, err, sizeof err), ASSENT_IO);
    assert_string_equal(err, "'no port' is not host:port");

    door_close(first);
    door_close(second);
    door_close(third);
    harness_stop(&h);
    assert_true(over[0] && over[1] && over[2]);
}

static void lines_come_back_whole_and_a_longer_one_than_there_is_room_for_closes(void **state)
{
    (void)state;
    struct harness h;
    struct client c, second;
    bool over = false;
    char err[256], longer[1024];
    harness_start(&h, 1, NULL);
    struct line_door *d = door_new(&h, &lines, &over);
    const struct config_list where = {.item = {(char *)(uintptr_t) "127.0.0.1:0"}, .n = 1};
    assert_int_equal(tcp_door_open(&d->door, &where, err, sizeof err), ASSENT_OK);
    client_open_at(&c, &h, tcp_door_address(&d->door, 0));
    client_send(&c, "one\ntw", 6);
    hear(&c, "one\n");
    client_send(&c, "o\n", 2);
    hear(&c, "one\ntwo\n");
    assert_int_equal(d->door.metrics.accepted, 1);
    assert_int_equal(d->door.metrics.bytes_in, 8);
    assert_int_equal(d->door.metrics.bytes_out, 8);

    client_open_at(&second, &h, tcp_door_address(&d->door, 0)); /* one more than the door takes */
    assert_false(client_more(&second));
    assert_true(second.closed);
    assert_int_equal(d->door.metrics.refused, 1);
    client_close(&second);

    memset(longer, 'x', sizeof longer);
    client_send(&c, longer, sizeof longer);
    assert_false(client_more(&c));
    assert_true(c.closed);
    assert_int_equal(d->door.metrics.connections, 0);
    client_close(&c);
    door_close(d);
    harness_stop(&h);
    assert_true(over);
}

/* Send what `tls` has to say. */
static void speak(struct client *c, struct tls_channel *tls)
{
    const struct assent_bytes out = tls_channel_output(tls);
    if (out.size == 0)
        return;
    client_send(c, out.base, out.size);
    tls_channel_sent(tls);
}

static void say(struct tls_channel *tls, const char *text)
{
    const struct iovec piece = {(void *)(uintptr_t)text, strlen(text)};
    assert_true(tls_channel_write(tls, &piece, 1));
}

static void shake_hands(struct client *c, struct tls_channel *tls)
{
    char none[1];
    for (int i = 0; i < 20 && !tls_channel_ready(tls); i++) {
        speak(c, tls);
        assert_true(client_more(c));
        tls_channel_input(tls, c->in, c->size);
        assert_int_equal(tls_channel_read(tls, none, sizeof none), 0);
        c->size = 0;
    }
    speak(c, tls);
    assert_true(tls_channel_ready(tls));
}

/* It ends only when its answers are taken: until then more may come, over TLS in the middle of a record. */
static void what_comes_behind_the_end_is_not_heard(void **state)
{
    (void)state;
    struct harness h;
    struct client c;
    struct certs certs;
    bool over = false;
    char err[256];
    certs_make(&certs);
    certs_issue(&certs, "door", "localhost", "ca", 1);
    const char *options[] = {"--tls-cert-file", certs_cert(&certs, "door"), "--tls-key-file",
                             certs_key(&certs, "door"), NULL};
    harness_start(&h, 1, options);
    struct tcp_door_kind at_once = lines;
    memset(&at_once.in, 0, sizeof at_once.in);
    struct line_door *d = door_new(&h, &at_once, &over);
    d->door.with_tls = true;
    const struct config_list where = {.item = {(char *)(uintptr_t) "127.0.0.1:0"}, .n = 1};
    assert_int_equal(tcp_door_open(&d->door, &where, err, sizeof err), ASSENT_OK);

    struct tls_identity *identity = certs_identity(&certs, NULL, "ca");
    struct tls_channel *tls = tls_channel_new(identity, TLS_CLIENT, "localhost");
    client_open_at(&c, &h, tcp_door_address(&d->door, 0));
    shake_hands(&c, tls);
    say(tls, "loud\n");
    speak(&c, tls);
    harness_until(&h, d->door.connections->writing);
    say(tls, "bad\n");
    say(tls, "behind it\n");
    speak(&c, tls);
    harness_until(&h, d->door.connections->ending);
    say(tls, "and later\n");
    speak(&c, tls);
    harness_settle(&h);
    while (client_more(&c))
        c.size = 0;
    assert_true(c.closed);
    assert_int_equal(d->door.metrics.connections, 0);

    client_close(&c);
    tls_channel_free(tls);
    tls_identity_unref(identity);
    door_close(d);
    harness_stop(&h);
    assert_true(over);
    certs_remove(&certs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_port_is_chosen_and_a_taken_one_is_named),
        cmocka_unit_test(lines_come_back_whole_and_a_longer_one_than_there_is_room_for_closes),
        cmocka_unit_test(what_comes_behind_the_end_is_not_heard),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
