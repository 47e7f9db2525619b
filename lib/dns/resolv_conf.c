#include "lib/dns/resolv_conf.h"

struct tt_str tt_resolv_conf_strip_comment(struct tt_str line)
{
    size_t size = 0;
    while (size < line.len && strchr("#;", line.ptr[size]) == NULL) {
        size++;
    }
    return tt_str_head(line, size);
}
