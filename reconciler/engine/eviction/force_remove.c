#include "reconciler/engine/eviction/force_remove.h"

int tt_pass_remove_unconditionally(struct tt_pass *pass, const struct tt_view *view,
                                   struct tt_err *err)
{
    int r = tt_pass_remove(pass, view, err);
    if (r == TT_OK) {
        pass->writes[pass->write_count - 1].mod_revision = PASS_ANY_REVISION;
    }
    return r;
}
