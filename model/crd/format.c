/* One check per format. Numeric formats (int32, double) only specify a width and are checked in
 * validate.c. */
#include "model/crd/format.h"

#include <arpa/inet.h>

#include "base/clock.h"
#include "base/intmath.h"
#include "model/schema/format.h"
#include "model/schema/quantity.h"

static bool is_address(struct tt_str text, int family)
{
    char copy[INET6_ADDRSTRLEN + 1];
    uint8_t address[16];
    if (text.len >= sizeof copy) {
        return false;
    }
    memcpy(copy, text.ptr, text.len);
    copy[text.len] = '\0';
    return inet_pton(family, copy, address) == 1;
}

static bool is_ipv4(struct tt_str text)
{
    return is_address(text, AF_INET);
}

static bool is_ipv6(struct tt_str text)
{
    return is_address(text, AF_INET6);
}

static bool is_cidr(struct tt_str text)
{
    ptrdiff_t slash = tt_str_find(text, '/');
    uint64_t bits = 0;
    if (slash < 0 || !tt_str_to_u64(tt_str_skip(text, (size_t)slash + 1), &bits)) {
        return false;
    }
    struct tt_str address = tt_str_head(text, (size_t)slash);
    return (bits <= 32 && is_ipv4(address)) || (bits <= 128 && is_ipv6(address));
}

/* Reports whether text is an RFC 3339 time that Go can parse, which excludes a lower-case T or Z
 * and a leap second. */
static bool is_time(struct tt_str text)
{
    struct tt_time ignored;
    return tt_time_read(text, &ignored) && text.ptr[10] == 'T' && text.ptr[17] != '6' &&
           text.ptr[text.len - 1] != 'z';
}

/* Reports whether text is a date such as "2026-12-18". */
static bool is_date(struct tt_str text)
{
    char whole[] = "0000-00-00T00:00:00Z";
    if (text.len != 10) {
        return false;
    }
    memcpy(whole, text.ptr, 10);
    return is_time(tt_str(whole, sizeof whole - 1));
}

static bool is_duration(struct tt_str text)
{
    int64_t ignored;
    return tt_duration_parse(text, &ignored);
}

static bool is_hex(char c)
{
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f') || (c >= 'A' && c <= 'F');
}

/* Reports whether text matches mask, in which x is any hex digit and other characters are
 * literal. */
static bool matches_mask(struct tt_str text, const char *mask)
{
    bool ok = text.len == strlen(mask);
    for (size_t i = 0; ok && i < text.len; i++) {
        ok = mask[i] == 'x' ? is_hex(text.ptr[i]) : text.ptr[i] == mask[i];
    }
    return ok;
}

static bool is_uuid(struct tt_str text)
{
    return matches_mask(text, "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx") ||
           matches_mask(text, "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx");
}

static bool is_mac(struct tt_str text)
{
    return matches_mask(text, "xx:xx:xx:xx:xx:xx") || matches_mask(text, "xx-xx-xx-xx-xx-xx");
}

static bool is_hostname_part(struct tt_str part)
{
    for (size_t i = 0; i < part.len; i++) {
        char c = part.ptr[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
        bool is_inside = i > 0 && i + 1 < part.len;
        if (!is_letter && (c < '0' || c > '9') && (c != '-' || !is_inside)) {
            return false;
        }
    }
    return part.len > 0 && part.len <= 63;
}

static bool is_hostname(struct tt_str text)
{
    struct tt_str part;
    bool ok = text.len > 0 && text.len <= 253;
    while (ok && text.len > 0 && tt_str_cut(&text, '.', &part)) {
        ok = is_hostname_part(part);
    }
    return ok;
}

static bool is_email(struct tt_str text)
{
    ptrdiff_t at = tt_str_find(text, '@');
    return at > 0 && tt_str_find(text, ' ') < 0 && is_hostname(tt_str_skip(text, (size_t)at + 1));
}

/* Reports whether text is an absolute path, or a scheme followed by at least one character. */
static bool is_uri(struct tt_str text)
{
    ptrdiff_t colon = tt_str_find(text, ':');
    if (text.len > 0 && text.ptr[0] == '/') {
        return tt_str_find(text, ' ') < 0;
    }
    for (ptrdiff_t i = 0; i < colon; i++) {
        char c = text.ptr[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
        if (!is_letter && (i == 0 || strchr("0123456789+-.", c) == NULL)) {
            return false;
        }
    }
    return colon > 0 && (size_t)colon + 1 < text.len && tt_str_find(text, ' ') < 0;
}

static bool is_base64(struct tt_str text)
{
    size_t end = text.len;
    while (end > 0 && text.len - end < 2 && text.ptr[end - 1] == '=') {
        end--;
    }
    for (size_t i = 0; i < end; i++) {
        char c = text.ptr[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
        if (!is_letter && (c < '0' || c > '9') && c != '+' && c != '/') {
            return false;
        }
    }
    return text.len % 4 == 0;
}

static const struct {
    const char *name;
    bool (*check)(struct tt_str text); /* NULL: accepts every string */
} formats[] = {
    {"date-time", is_time},    {"datetime", is_time},     {"date", is_date},
    {"duration", is_duration}, {"ipv4", is_ipv4},         {"ipv6", is_ipv6},
    {"cidr", is_cidr},         {"uuid", is_uuid},         {"uuid4", is_uuid},
    {"mac", is_mac},           {"hostname", is_hostname}, {"email", is_email},
    {"uri", is_uri},           {"byte", is_base64},       {"password", NULL},
    {"int32", NULL},           {"int64", NULL},           {"float", NULL},
    {"double", NULL},
};

bool schema_format_check(struct tt_str format, struct tt_str text)
{
    for (size_t i = 0; i < sizeof formats / sizeof formats[0]; i++) {
        if (tt_str_eq_c(format, formats[i].name)) {
            return formats[i].check == NULL || formats[i].check(text);
        }
    }
    return true;
}

bool schema_format_is_known(struct tt_str format)
{
    for (size_t i = 0; i < sizeof formats / sizeof formats[0]; i++) {
        if (tt_str_eq_c(format, formats[i].name)) {
            return true;
        }
    }
    return false;
}
