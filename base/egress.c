#include "base/egress.h"

#define PLAIN  "http://"
#define SECURE "https://"
#define SSH    "ssh://"

static bool is_alnum(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

bool tt_egress_is_plain(struct tt_str url)
{
    return tt_str_starts(url, TT_STR(PLAIN));
}

/* Accepts only host names, numeric addresses and a port. */
struct tt_str tt_egress_host(struct tt_str url)
{
    bool is_plain = tt_egress_is_plain(url);
    struct tt_str rest = tt_str_skip(url, is_plain ? sizeof PLAIN - 1 : sizeof SECURE - 1);
    size_t size = 0;
    while (size < rest.len && strchr("/?#", rest.ptr[size]) == NULL) {
        char c = rest.ptr[size++];
        if (!is_alnum(c) && c != '.' && c != '-' && c != ':') {
            return TT_STR("");
        }
    }
    return is_plain || tt_str_starts(url, TT_STR(SECURE)) ? tt_str_head(rest, size) : TT_STR("");
}

static bool host_matches(struct tt_str host, struct tt_str allowed)
{
    struct tt_str tail = tt_str_skip(allowed, 1); /* ".example.com" for "*.example.com" */
    bool is_wildcard = tt_str_starts(allowed, TT_STR("*."));
    return is_wildcard ? host.len > tail.len &&
                             tt_str_eq_nocase(tt_str_skip(host, host.len - tail.len), tail)
                       : tt_str_eq_nocase(host, allowed);
}

bool tt_egress_allows(struct tt_str url, const char *allowed)
{
    struct tt_str host = tt_egress_host(url), rest = tt_str_c(allowed), entry;
    while (host.len > 0 && rest.len > 0 && tt_str_cut(&rest, ',', &entry)) {
        entry = tt_str_trim(entry);
        bool is_plain = tt_egress_is_plain(entry);
        if (is_plain == tt_egress_is_plain(url) &&
            host_matches(host, tt_str_skip(entry, is_plain ? sizeof PLAIN - 1 : 0))) {
            return true;
        }
    }
    return false;
}

bool tt_egress_allows_ssh(struct tt_str host, const char *allowed)
{
    struct tt_str rest = tt_str_c(allowed), entry;
    while (host.len > 0 && tt_str_cut(&rest, ',', &entry)) {
        entry = tt_str_trim(entry);
        if (tt_str_starts(entry, TT_STR(SSH)) &&
            host_matches(host, tt_str_skip(entry, sizeof SSH - 1))) {
            return true;
        }
    }
    return false;
}
