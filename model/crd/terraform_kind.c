/* One pass copies the words of the type and skips letters until the rest fits. */
#include "model/crd/terraform_kind.h"

static bool is_separator(char c)
{
    return c == '_' || c == '.' || c == '-';
}

struct tt_str tt_terraform_kind(struct tt_str type, char out[TT_TERRAFORM_KIND_SIZE])
{
    size_t size = 0, total = 0;
    bool is_start = true, is_initial_only = false;
    for (size_t i = 0; i < type.len; i++) {
        total += !is_separator(type.ptr[i]);
    }
    for (size_t i = 0; i < type.len && size + 1 < TT_TERRAFORM_KIND_SIZE; i++) {
        char c = type.ptr[i];
        if (is_separator(c)) {
            is_initial_only = c == '_' && total >= TT_TERRAFORM_KIND_SIZE;
        } else if (is_start) {
            out[size++] = c >= 'a' && c <= 'z' ? (char)(c - 'a' + 'A') : c;
        } else if (is_initial_only) {
            total--;
        } else {
            out[size++] = c;
        }
        is_start = is_separator(c);
    }
    out[size] = '\0';
    return tt_str(out, size);
}
