/* A deletion can take several passes, so a row that is already current is not written again. */
#include "reconciler/engine/pass_expiry.h"

#include "model/stack/expired.h"

int tt_pass_record_expiry(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err)
{
    struct tt_stack_id stack;
    int r = tt_expired_find_stack(pass->version, &view->ref, view->root, &pass->scanned_size,
                                  &stack, err);
    if (r != TT_OK || stack.name.len == 0 || tt_view_is_deleting(view)) {
        return r;
    }
    const struct tt_item *row = tt_expired_get(pass->version, &stack, &view->ref);
    if (row != NULL && tt_str_eq(row->value.bytes, view->item->value.bytes)) {
        return TT_OK;
    }
    TT_ASSERT(view->item->value.codec == TT_CODEC_JSON); /* neither kind is encrypted */
    TT_AUTO_BUF struct tt_buf id;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&json, TT_JSON_SIZE_MAX);
    tt_expired_id(&stack, &view->ref, &id);
    tt_buf_str(&json, view->item->value.bytes);
    return tt_pass_put_row(pass, TT_STR(TT_EXPIRED_TABLE), tt_buf_view(&id), &json, err);
}

void tt_pass_requeue_after(struct tt_pass *pass, uint64_t ms)
{
    if (ms > 0 && (pass->requeue_after_ms == 0 || ms < pass->requeue_after_ms)) {
        pass->requeue_after_ms = ms;
    }
}
