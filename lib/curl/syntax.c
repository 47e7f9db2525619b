#include "lib/curl/syntax.h"

bool syntax_is_token(struct tt_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (!((c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') ||
              (c != '\0' && strchr("!#$%&'*+-.^_`|~", c) != NULL))) {
            return false;
        }
    }
    return text.len > 0;
}

bool syntax_is_printable(struct tt_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        if ((unsigned char)text.ptr[i] < ' ' || text.ptr[i] == 0x7f) {
            return false;
        }
    }
    return true;
}

bool syntax_is_reserved_header(struct tt_str name)
{
    static const char *const names[] = {"host",    "content-length",      "transfer-encoding",
                                        "expect",  "connection",          "upgrade",
                                        "trailer", "proxy-authorization", "te"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (tt_str_eq_nocase(name, tt_str_c(names[i]))) {
            return true;
        }
    }
    return false;
}
