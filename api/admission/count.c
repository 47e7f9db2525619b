#include "api/admission/count.h"

uint64_t tt_object_count(const struct tt_version *version, const struct tt_object_ref *list)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    if (tt_key_list_prefix(&from, list, NULL) != TT_OK) {
        return 0;
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    return tt_version_count_range(version, tt_buf_view(&from), tt_buf_view(&to));
}
