#include "lib/dns/resolv_conf.h"

struct tt_str tt_resolv_conf_next_word(struct tt_str *line)
{
    struct tt_str rest = tt_str_trim(*line);
    size_t size = 0;
    while (size < rest.len && strchr(" \t#;", rest.ptr[size]) == NULL) {
        size++;
    }
    *line = tt_str_skip(rest, size);
    return tt_str_head(rest, size);
}
