/* Adds TT_PLACED_RETENTION_FINALIZER to a placed object that gains a retention setting, so that a
 * deletion cannot erase the setting before it is in the object's Deliveries (ADR 0864). Only this
 * plugin adds the finalizer, because it postpones withdrawals. */
#include "api/admission/plugin.h"
#include "api/admission/plugins/site/withdrawal.h"
#include "model/kinds/site/retention.h"
#include "model/kinds/storage/stateful.h"

#define FINALIZER TT_STR(TT_PLACED_RETENTION_FINALIZER)

static int add_finalizer(struct tt_object *object, struct tt_err *err)
{
    return tt_object_add_finalizer(object, FINALIZER) ? TT_OK : TT_TOO_LARGE(err, "the request");
}

static int retention_create(struct tt_admission *admission, struct tt_object *object,
                            struct tt_err *err)
{
    bool is_removed;
    (void)admission; /* a new object has not been delivered */
    (void)err;       /* cannot fail */
    tt_object_remove_finalizer(object, FINALIZER, &is_removed);
    return TT_OK;
}

static int retention_update(struct tt_admission *admission, struct tt_object *object,
                            const struct tt_object *old, struct tt_err *err)
{
    if (tt_object_is_deleting(old)) {
        return TT_OK; /* validation rejects new finalizers */
    }
    bool is_pending = tt_object_has_finalizer(old, FINALIZER) ||
                      (tt_placed_has_retention(object->root) &&
                       tt_placed_adds_retention(object->root, old->root) &&
                       admission_may_be_placed(admission, object));
    return is_pending ? add_finalizer(object, err) : retention_create(admission, object, err);
}

/* Extends an orphan deletion to the sites. The plugins of Stacks and GitRepositories have set
 * spec.deletionPolicy. A site keeps another stateful object as a whole. */
static int retention_delete(struct tt_admission *admission, struct tt_object *object,
                            const struct tt_delete_options *options, struct tt_err *err)
{
    if (options->propagation != TT_PROPAGATE_ORPHAN || tt_object_is_deleting(object) ||
        !admission_may_be_placed(admission, object)) {
        return TT_OK;
    }
    if (tt_object_retains(object)) {
        return add_finalizer(object, err);
    }
    if (!tt_object_is_stateful(object->kind, admission_freeze(admission, object->root))) {
        return TT_OK;
    }
    return tt_placed_retain(object->doc, object->root) ? add_finalizer(object, err)
                                                       : TT_TOO_LARGE(err, "the request");
}

const struct tt_admission_plugin admission_placed_retention_plugin = {
    .name = "PlacedRetention",
    .is_global = true,
    .on_create = retention_create,
    .on_update = retention_update,
    .on_delete = retention_delete,
};
