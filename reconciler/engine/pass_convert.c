/* Marks the pass as pending whenever a webhook must be called, which discards its writes. */
#include "reconciler/engine/pass_convert.h"

#include "api/admission/convert.h"
#include "model/crd/conversion.h"

const struct tt_kind *pass_stored_kind(const struct tt_pass *pass, const struct tt_view *view,
                                       struct tt_arena *arena)
{
    const struct tt_kind *kind = tt_pass_kind(pass, &view->ref);
    return kind != NULL && !tt_versions_available(kind, view->item->value.bytes)
               ? tt_versions_source(kind, arena, view->item->value.bytes)
               : kind;
}

int tt_pass_convert(struct tt_pass *pass, const struct tt_kind *kind, struct tt_arena *arena,
                    struct tt_str *text, struct tt_err *err)
{
    struct tt_admission admission = {.arena = arena, .reviews = pass->reviews};
    int r = tt_convert_stored(&admission, kind, TT_CONVERT_CACHED, text, err);
    if (r != TT_EPENDING) {
        return r;
    }
    pass->is_pending = true;
    return TT_FAIL(err, TT_EBUSY, "waiting for the conversion webhook");
}

int tt_pass_edit(struct tt_pass *pass, const struct tt_view *view, struct tt_object *ret_object,
                 struct tt_err *err)
{
    return pass_copy_as(pass, view, NULL, ret_object, err);
}

int tt_pass_edit_as(struct tt_pass *pass, const struct tt_view *view, const struct tt_kind *kind,
                    struct tt_object *ret_object, struct tt_err *err)
{
    if (kind->conversion == NULL || view->item == NULL) {
        return pass_copy_as(pass, view, kind, ret_object, err);
    }
    struct tt_str text = view->item->value.bytes;
    int r = tt_pass_convert(pass, kind, pass->arena, &text, err);
    return r != TT_OK ? r : tt_object_stored(kind, pass->arena, text, 0, ret_object, err);
}

int pass_convert_written(struct tt_pass *pass, const struct tt_item *stored,
                         struct tt_object *object, struct tt_err *err)
{
    struct tt_admission admission = {.arena = pass->arena, .reviews = pass->reviews};
    int r = tt_admit_convert(&admission, object, stored, err);
    pass->is_pending |= r == TT_EPENDING;
    return r == TT_EPENDING ? TT_OK : r;
}
