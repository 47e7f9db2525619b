/* Kubernetes' libraries for IP addresses, CIDR ranges and URLs.
 * Failure modes: as in Kubernetes, addresses with a zone, IPv4-mapped addresses and parts with
 * leading zeros are invalid. */
#include <arpa/inet.h>

#include "lib/cel/library.h"

enum { IPV4_SIZE = 4, IPV6_SIZE = 16, PARSE_COST = 5 };
enum address_class {
    UNSPECIFIED,
    LOOPBACK,
    LINK_LOCAL_MULTICAST,
    LINK_LOCAL_UNICAST,
    GLOBAL_UNICAST,
    OTHER
};
enum url_part { SCHEME, HOST, HOSTNAME, PORT, PATH, QUERY, URL_PARTS };

/* ---- addresses and ranges ---- */

/* Parses an address into `out` and returns its size, or 0 if it is invalid. */
static size_t parse_address(struct tt_str text, uint8_t out[IPV6_SIZE])
{
    static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};
    char copy[INET6_ADDRSTRLEN] = "";
    if (text.len == 0 || text.len >= sizeof copy || tt_str_find(text, '\0') >= 0) {
        return 0;
    }
    memcpy(copy, text.ptr, text.len);
    if (inet_pton(AF_INET, copy, out) == 1) {
        return IPV4_SIZE;
    }
    return inet_pton(AF_INET6, copy, out) == 1 && memcmp(out, mapped, sizeof mapped) != 0
               ? IPV6_SIZE
               : 0;
}

/* Parses `text` as a TT_CEL_IP or a TT_CEL_CIDR. */
static int parse(struct cel_run *run, enum tt_cel_type type, struct tt_str text,
                 struct tt_cel_value *ret)
{
    uint8_t bytes[IPV6_SIZE];
    struct tt_str length = text;
    uint64_t bits = 0;
    int r = cel_spend(run, PARSE_COST + text.len / 64);
    bool is_valid =
        type == TT_CEL_IP || (tt_str_cut(&length, '/', &text) && tt_str_to_u64(length, &bits) &&
                              (length.len == 1 || length.ptr[0] != '0'));
    size_t size = is_valid ? parse_address(text, bytes) : 0;
    if (r == TT_OK && (size == 0 || bits > 8 * size)) {
        return cel_fail(run, "cannot convert the string to %s",
                        type == TT_CEL_IP ? "an IP address" : "a CIDR range");
    }
    r = r ? r : cel_text_copy(run, tt_str((const char *)bytes, size), ret);
    ret->type = type;
    ret->u = bits;
    return r;
}

int cel_address_string(struct cel_run *run, const struct tt_cel_value *value,
                       struct tt_cel_value *ret)
{
    char text[INET6_ADDRSTRLEN] = "";
    (void)inet_ntop(value->text.len == IPV4_SIZE ? AF_INET : AF_INET6, value->text.ptr, text,
                    sizeof text);
    return value->type == TT_CEL_IP ? cel_printf(run, ret, "%s", text)
                                    : cel_printf(run, ret, "%s/%d", text, (int)value->i);
}

/* The variant is the type of the result. */
static int fn_parse(const struct cel_call *call, struct tt_cel_value *ret)
{
    return parse(call->run, (enum tt_cel_type)call->variant, call->args[0].text, ret);
}

static int fn_is_valid(const struct cel_call *call, struct tt_cel_value *ret)
{
    int r = fn_parse(call, ret);
    *ret = cel_bool(r == TT_OK);
    return r == TT_EINVALID ? TT_OK : r;
}

static int fn_is_canonical(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_cel_value address = {.type = TT_CEL_NULL}, text = {.type = TT_CEL_NULL};
    int r = parse(call->run, TT_CEL_IP, call->args[0].text, &address);
    r = r ? r : cel_address_string(call->run, &address, &text);
    *ret = cel_bool(tt_str_eq(text.text, call->args[0].text));
    return r;
}

static bool has_prefix(struct tt_str address, const char *prefix, size_t bits)
{
    size_t whole = bits / 8;
    return memcmp(address.ptr, prefix, whole) == 0 &&
           (bits % 8 == 0 || (uint8_t)(address.ptr[whole] ^ prefix[whole]) >> (8 - bits % 8) == 0);
}

static enum address_class classify(struct tt_str address)
{
    static const struct {
        size_t size;
        char prefix[IPV6_SIZE];
        size_t bits;
        enum address_class class;
    } ranges[] = {{IPV4_SIZE, "", 32, UNSPECIFIED},
                  {IPV4_SIZE, "\x7f", 8, LOOPBACK},
                  {IPV4_SIZE, "\xe0", 24, LINK_LOCAL_MULTICAST},
                  {IPV4_SIZE, "\xa9\xfe", 16, LINK_LOCAL_UNICAST},
                  {IPV4_SIZE, "\xe0", 4, OTHER},
                  {IPV4_SIZE, "\xff\xff\xff\xff", 32, OTHER},
                  {IPV6_SIZE, "", 128, UNSPECIFIED},
                  {IPV6_SIZE, {[15] = 1}, 128, LOOPBACK},
                  {IPV6_SIZE, "\xfe\x80", 10, LINK_LOCAL_UNICAST},
                  {IPV6_SIZE, "\xff", 8, OTHER}};
    if (address.len == IPV6_SIZE && address.ptr[0] == '\xff' && (address.ptr[1] & 0x0f) == 2) {
        return LINK_LOCAL_MULTICAST;
    }
    for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++) {
        if (ranges[i].size == address.len &&
            has_prefix(address, ranges[i].prefix, ranges[i].bits)) {
            return ranges[i].class;
        }
    }
    return GLOBAL_UNICAST;
}

static int fn_is_class(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = cel_bool((int)classify(call->args[0].text) == call->variant);
    return TT_OK;
}

static int fn_family(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = cel_int(call->args[0].text.len == IPV4_SIZE ? 4 : 6);
    return TT_OK;
}

/* The variant is the type of the argument, which may also be given as a string. */
static int fn_contains(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value *range = call->args;
    struct tt_cel_value other = call->args[1];
    int r = other.type == TT_CEL_STRING
                ? parse(call->run, (enum tt_cel_type)call->variant, other.text, &other)
                : TT_OK;
    *ret = cel_bool(r == TT_OK && other.text.len == range->text.len &&
                    (other.type == TT_CEL_IP || other.i >= range->i) &&
                    has_prefix(other.text, range->text.ptr, range->u));
    return r;
}

static int fn_address(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = (struct tt_cel_value){.type = TT_CEL_IP, .text = call->args[0].text};
    return TT_OK;
}

static int fn_masked(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value *range = call->args;
    uint8_t bytes[IPV6_SIZE] = {0};
    for (size_t bit = 0; bit < range->u; bit++) {
        bytes[bit / 8] |= (uint8_t)(range->text.ptr[bit / 8] & 0x80 >> bit % 8);
    }
    int r = cel_text_copy(call->run, tt_str((const char *)bytes, range->text.len), ret);
    ret->type = TT_CEL_CIDR;
    ret->i = range->i;
    return r;
}

static int fn_prefix_length(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = cel_int(call->args[0].i);
    return TT_OK;
}

/* ---- URLs ---- */

/* Reports whether `c` is a letter, a digit or one of `others`. */
static bool is_one_of(char c, const char *others)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           (c != '\0' && strchr(others, c) != NULL);
}

static bool consists_of(struct tt_str text, const char *others, bool allows_unicode)
{
    for (size_t i = 0; i < text.len; i++) {
        if (!is_one_of(text.ptr[i], others) && !(allows_unicode && (uint8_t)text.ptr[i] >= 0x80)) {
            return false;
        }
    }
    return true;
}

/* Decodes the percent escape at text[at] into *ret_byte. Returns false if there is none. */
static bool read_escape(struct tt_str text, size_t at, char *ret_byte)
{
    return text.ptr[at] == '%' &&
           tt_hex_decode(tt_str_head(tt_str_skip(text, at + 1), 2), ret_byte, 1) == 1;
}

static bool has_valid_escapes(struct tt_str text)
{
    char byte;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '%' && !read_escape(text, i, &byte)) {
            return false;
        }
    }
    return true;
}

/* Cuts *text at the first `separator`, and returns what follows it. */
static struct tt_str cut_after(struct tt_str *text, char separator)
{
    size_t at = (size_t)tt_str_find(*text, separator);
    struct tt_str rest = at < text->len ? tt_str_skip(*text, at + 1) : TT_STR("");
    *text = tt_str_head(*text, at);
    return rest;
}

static bool parse_authority(struct tt_str text, struct tt_str parts[URL_PARTS])
{
    size_t at = text.len;
    uint64_t port;
    while (at > 0 && text.ptr[at - 1] != '@') {
        at--;
    }
    struct tt_str host = tt_str_skip(text, at), name = host, rest;
    if (tt_str_starts(host, TT_STR("["))) {
        name = tt_str_skip(host, 1);
        rest = cut_after(&name, ']');
        parts[PORT] = cut_after(&rest, ':');
        if (name.len + 1 == host.len || rest.len > 0) {
            return false;
        }
    } else {
        parts[PORT] = cut_after(&name, ':');
    }
    parts[HOST] = host;
    parts[HOSTNAME] = name;
    return (parts[PORT].len == 0 || tt_str_to_u64(parts[PORT], &port)) &&
           consists_of(tt_str_head(text, at), "-._:~!$&'()*+,;=%@", false) &&
           consists_of(name, "-._:~!$&'()*+,;=%<>\"", true) && has_valid_escapes(text);
}

/* Splits an absolute URL or an absolute path. Returns false if `text` is neither. */
static bool parse_url(struct tt_str text, struct tt_str parts[URL_PARTS])
{
    memset(parts, 0, URL_PARTS * sizeof *parts);
    for (size_t i = 0; i < text.len; i++) {
        if ((uint8_t)text.ptr[i] < ' ' || text.ptr[i] == 0x7f) {
            return false;
        }
    }
    (void)cut_after(&text, '#');
    parts[QUERY] = cut_after(&text, '?');
    if (!tt_str_starts(text, TT_STR("/"))) {
        parts[SCHEME] = text;
        if (tt_str_find(text, ':') <= 0 || text.ptr[0] < 'A') {
            return false;
        }
        text = cut_after(&parts[SCHEME], ':');
    }
    if (tt_str_starts(text, TT_STR("//"))) {
        struct tt_str authority = tt_str_skip(text, 2);
        (void)cut_after(&authority, '/');
        text = tt_str_skip(text, 2 + authority.len);
        if (!parse_authority(authority, parts)) {
            return false;
        }
    }
    parts[PATH] = tt_str_starts(text, TT_STR("/")) ? text : TT_STR("");
    return consists_of(parts[SCHEME], "+-.", false) && has_valid_escapes(parts[PATH]);
}

bool cel_is_url(struct tt_str text)
{
    struct tt_str parts[URL_PARTS];
    return parse_url(text, parts);
}

/* Implements url and, with variant 1, isURL. */
static int fn_url(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str text = call->args[0].text;
    int r = cel_spend(call->run, PARSE_COST + text.len / 4);
    bool is_valid = r == TT_OK && cel_is_url(text);
    *ret = call->variant == 1 ? cel_bool(is_valid)
                              : (struct tt_cel_value){.type = TT_CEL_URL, .text = text};
    return r || is_valid || call->variant == 1
               ? r
               : cel_fail(call->run, "cannot convert the string to a URL");
}

static int fn_url_part(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str parts[URL_PARTS];
    TT_AUTO_BUF struct tt_buf out;
    (void)parse_url(call->args[0].text, parts); /* validated by url() */
    struct tt_str part = parts[call->variant];
    int r = cel_spend(call->run, PARSE_COST + call->args[0].text.len / 4);
    cel_text_begin(call->run, &out);
    for (size_t i = 0; r == TT_OK && i < part.len; i++) {
        char c = part.ptr[i];
        if (call->variant == PATH && !is_one_of(c, "-._~!$&'()*+,;=:@[]/%")) {
            tt_buf_printf(&out, "%%%02X", (uint8_t)c);
        } else {
            tt_buf_char(&out, (char)(call->variant == SCHEME ? c | 0x20 : c));
        }
    }
    return cel_text_end(call->run, r, &out, ret);
}

static int decode_query(struct cel_run *run, struct tt_str text, struct tt_cel_value *ret)
{
    TT_AUTO_BUF struct tt_buf out;
    cel_text_begin(run, &out);
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i] == '+' ? ' ' : text.ptr[i];
        i += read_escape(text, i, &c) ? 2 : 0;
        tt_buf_char(&out, c);
    }
    int r = cel_text_end(run, TT_OK, &out, ret);
    return r || tt_utf8_valid(ret->text) ? r : cel_fail(run, "invalid UTF-8 in the query");
}

/* Appends the decoded names and values of a query to `pairs`. Skips malformed parameters. */
static int read_query(struct cel_run *run, struct tt_str query, struct cel_list *pairs)
{
    struct tt_str name;
    int r = TT_OK;
    while (r == TT_OK && tt_str_cut(&query, '&', &name)) {
        struct tt_cel_value key, value;
        if (name.len > 0 && tt_str_find(name, ';') < 0 && has_valid_escapes(name)) {
            r = decode_query(run, cut_after(&name, '='), &value);
            r = r ? r : decode_query(run, name, &key);
            r = r ? r : cel_list_add_entry(run, pairs, key, value);
        }
    }
    return r;
}

static int fn_query(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_run *run = call->run;
    struct tt_str parts[URL_PARTS];
    struct cel_list pairs = {0}, entries = {0}, values = {0};
    (void)parse_url(call->args[0].text, parts); /* validated by url() */
    int r = cel_spend(run, PARSE_COST + call->args[0].text.len / 4);
    r = r ? r : read_query(run, parts[QUERY], &pairs);
    r = r ? r : cel_list_sort(run, &pairs, 2);
    for (size_t i = 0; r == TT_OK && i < pairs.count; i += 2) {
        const struct tt_cel_value *pair = &pairs.items[i];
        r = cel_list_add(run, &values, pair[1]);
        if (r == TT_OK && (i + 2 == pairs.count || !tt_str_eq(pair[0].text, pair[2].text))) {
            r = cel_list_add_entry(run, &entries, pair[0], cel_list_value(&values, TT_CEL_LIST));
            values = (struct cel_list){0};
        }
    }
    *ret = cel_list_value(&entries, TT_CEL_MAP);
    return r;
}

const struct cel_function cel_address_functions[] = {
    {"ip", "s:I", fn_parse, TT_CEL_IP, CEL_COST_TEXT},
    {"cidr", "s:C", fn_parse, TT_CEL_CIDR, CEL_COST_TEXT},
    {"isIP", "s:b", fn_is_valid, TT_CEL_IP, CEL_COST_TEXT},
    {"isCIDR", "s:b", fn_is_valid, TT_CEL_CIDR, CEL_COST_TEXT},
    {"ip.isCanonical", "s:b", fn_is_canonical, 0, CEL_COST_TEXT},
    {"family", ".I:i", fn_family, 0, CEL_COST_FIXED},
    {"isUnspecified", ".I:b", fn_is_class, UNSPECIFIED, CEL_COST_FIXED},
    {"isLoopback", ".I:b", fn_is_class, LOOPBACK, CEL_COST_FIXED},
    {"isLinkLocalMulticast", ".I:b", fn_is_class, LINK_LOCAL_MULTICAST, CEL_COST_FIXED},
    {"isLinkLocalUnicast", ".I:b", fn_is_class, LINK_LOCAL_UNICAST, CEL_COST_FIXED},
    {"isGlobalUnicast", ".I:b", fn_is_class, GLOBAL_UNICAST, CEL_COST_FIXED},
    {"containsIP", ".CI:b", fn_contains, TT_CEL_IP, CEL_COST_FIXED},
    {"containsIP", ".Cs:b", fn_contains, TT_CEL_IP, CEL_COST_FIXED},
    {"containsCIDR", ".CC:b", fn_contains, TT_CEL_CIDR, CEL_COST_FIXED},
    {"containsCIDR", ".Cs:b", fn_contains, TT_CEL_CIDR, CEL_COST_FIXED},
    {"ip", ".C:I", fn_address, 0, CEL_COST_FIXED},
    {"masked", ".C:C", fn_masked, 0, CEL_COST_FIXED},
    {"prefixLength", ".C:i", fn_prefix_length, 0, CEL_COST_FIXED},
    {"url", "s:U", fn_url, 0, CEL_COST_TEXT},
    {"isURL", "s:b", fn_url, 1, CEL_COST_FIXED},
    {"getScheme", ".U:s", fn_url_part, SCHEME, CEL_COST_FIXED},
    {"getHost", ".U:s", fn_url_part, HOST, CEL_COST_FIXED},
    {"getHostname", ".U:s", fn_url_part, HOSTNAME, CEL_COST_FIXED},
    {"getPort", ".U:s", fn_url_part, PORT, CEL_COST_FIXED},
    {"getEscapedPath", ".U:s", fn_url_part, PATH, CEL_COST_FIXED},
    {"getQuery", ".U:{s[s", fn_query, 0, CEL_COST_FIXED},
    {.name = NULL},
};
