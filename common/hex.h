/* Hexadecimal digits.  Inline, so that libraries with their own symbol lists can use them too. */
#ifndef COMMON_HEX_H
#define COMMON_HEX_H

/* The value of a digit 0-9 or a-f; -1 for any other character.  For formats with one spelling. */
static inline int hex_decode_lowercase(int c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* The same, for either letter case. */
static inline int hex_decode_digit(int c)
{
    return c >= 'A' && c <= 'F' ? c - 'A' + 10 : hex_decode_lowercase(c);
}

#endif /* COMMON_HEX_H */
