/* Searches in text that examine eight bytes at a time (Anderson, Bit Twiddling Hacks). */
#ifndef COMMON_WORDS_H
#define COMMON_WORDS_H

#include <endian.h>
#include <stdint.h>
#include <string.h>

#define WORD_OF(byte) (UINT64_MAX / 255 * (byte))

/* The first byte is the least significant. */
static inline uint64_t word_load(const uint8_t *p)
{
    uint64_t x;
    memcpy(&x, p, sizeof x);
    return le64toh(x);
}

/* Sets the high bit of the first byte below `least`, which is at most 0x80, and possibly of later bytes. */
static inline uint64_t word_mark_below(uint64_t x, uint8_t least)
{
    return (x - WORD_OF(least)) & ~x & WORD_OF(0x80);
}

/* Returns the first quote, backslash, control character or byte beyond ASCII, or `end`. */
static inline const uint8_t *word_skip_plain(const uint8_t *at, const uint8_t *end)
{
    for (; end - at >= 8; at += end - at > 8 && end - at < 16 ? end - at - 8 : 8) { /* the last two overlap */
        const uint64_t x = word_load(at);
        const uint64_t marks = word_mark_below(x, 0x20) | word_mark_below(x ^ WORD_OF('"'), 1) |
                               word_mark_below(x ^ WORD_OF('\\'), 1) |
                               ((x | (x + WORD_OF(1))) & WORD_OF(0x80));
        if (marks != 0)
            return at + __builtin_ctzll(marks) / 8;
    }
    while (at < end && *at >= 0x20 && *at < 0x7f && *at != '"' && *at != '\\')
        at++;
    return at;
}

#endif /* COMMON_WORDS_H */
