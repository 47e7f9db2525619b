/* The CustomResourceDefinition controller.
 *
 * It reports the registry's result in the conditions NamesAccepted and Established. When a
 * definition is being deleted, it deletes the custom objects as DELETE requests would (respecting
 * finalizers), and then removes the finalizer that admission added.
 *
 * Creating an object compares the definition's row (api/admission/object.c), so none can be created
 * after the last scan. The engine runs this controller only while the registry matches the pass's
 * version. */
#include "model/crd/crd.h"
#include "reconciler/core/core.h"
#include "reconciler/core/deletion.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/deputy.h"

enum { DELETE_MAX = 100, CONFLICT_RESYNC_MS = 5000 };

struct definition_pass {
    struct tt_pass *pass; /* borrowed */
    struct tt_view definition;
    size_t left; /* objects that still exist */
};

static int delete_one(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct definition_pass *rec = ctx;
    rec->left++;
    if (rec->pass->write_count >= DELETE_MAX) {
        return TT_FAIL(err, TT_EBUSY, "more objects will be deleted in the next pass");
    }
    int r = tt_pass_check_protection(rec->pass, view, NULL);
    if (r == TT_ECONFLICT) {
        return TT_OK; /* it was protected after the deletion had been admitted */
    }
    return r == TT_OK
               ? tt_pass_delete(rec->pass, view, -1, err)
               : TT_FAIL(err, r, "check whether %.*s is protected", TT_STR_ARG(view->ref.name));
}

static int reconcile_deletion(struct definition_pass *rec, struct tt_err *err)
{
    const struct tt_object_ref objects = {.group = tt_view_str(&rec->definition, "spec.group"),
                                          .resource =
                                              tt_view_str(&rec->definition, "spec.names.plural")};
    struct tt_object object;
    int r = tt_pass_each(rec->pass, &objects, delete_one, rec, err);
    if (r != TT_OK || rec->left > 0) {
        rec->pass->requeue_after_ms = deletion_poll_ms(rec->pass); /* for their finalizers */
        return r;
    }
    if (!tt_view_has_finalizer(&rec->definition, TT_DEFINITION_FINALIZER)) {
        return TT_OK; /* only other finalizers remain */
    }
    r = tt_pass_edit(rec->pass, &rec->definition, &object, err);
    if (r != TT_OK) {
        return r;
    }
    return tt_pass_remove_finalizer(rec->pass, &rec->definition, &object, TT_DEFINITION_FINALIZER,
                                    err);
}

static bool put_conditions(struct definition_pass *rec, struct tt_object *object,
                           const char *problem, bool is_served)
{
    bool ok = problem[0] == '\0';
    const struct tt_condition accepted = {.type = "NamesAccepted",
                                          .status = ok ? "True" : "False",
                                          .reason = ok ? "NoConflicts" : "NotAccepted",
                                          .message = ok ? TT_STR("no conflicts found")
                                                        : tt_str_c(problem)};
    const struct tt_condition established = {
        .type = "Established",
        .status = is_served ? "True" : "False",
        .reason = is_served ? "InitialNamesAccepted" : "NotAccepted",
        .message = is_served ? TT_STR("the initial names have been accepted")
                             : TT_STR("the resource is not served")};
    return tt_object_set_condition(object, &accepted, rec->pass->now_ms, false) &&
           tt_object_set_condition(object, &established, rec->pass->now_ms, false);
}

static int reconcile_status(struct definition_pass *rec, struct tt_err *err)
{
    struct tt_object object;
    const char *problem = "";
    if (!tt_kinds_defined(rec->pass->kinds, rec->definition.ref.name, &problem)) {
        return TT_FAIL(err, TT_EBUSY, "the registry has not loaded the definition yet");
    }
    int r = tt_pass_edit(rec->pass, &rec->definition, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *names = tt_json_copy(object.doc, tt_json_mut_get(object.root, "spec.names"));
    bool is_served = problem[0] == '\0';
    const char *other = tt_kinds_name_conflict(rec->pass->kinds, rec->definition.ref.name);
    TT_AUTO_FREE char *conflict =
        other != NULL
            ? tt_xasprintf("%s has one of the same names; change it in either definition", other)
            : NULL;
    problem = conflict != NULL ? conflict : problem;
    if (problem[0] != '\0') { /* a change of another definition can resolve it */
        tt_pass_requeue_after(rec->pass, CONFLICT_RESYNC_MS);
    }
    bool ok = put_conditions(rec, &object, problem, is_served);
    if (ok && problem[0] == '\0') {
        ok = tt_json_set(object.doc, object.root, "status.acceptedNames", names);
    }
    return ok ? tt_pass_update_status(rec->pass, &rec->definition, &object, err)
              : TT_FAIL(err, TT_ETOOLARGE, "write status: memory limit exceeded");
}

static int reconcile_definition(struct tt_controller *self, struct tt_pass *pass,
                                const struct tt_view *view, struct tt_err *err)
{
    struct definition_pass rec = {.pass = pass, .definition = *view};
    (void)self; /* the controller has no state */
    return tt_view_is_deleting(&rec.definition) ? reconcile_deletion(&rec, err)
                                                : reconcile_status(&rec, err);
}

static const struct tt_controller declaration = {
    .name = "definition",
    .resource = {.group = TT_DEFINITION_GROUP,
                 .plural = TT_DEFINITION_RESOURCE,
                 .is_cluster_scoped = true},
    .reconcile_object = reconcile_definition,
    .reconciles_deleting = true, /* admission adds the finalizer */
    .needs_all_kinds = true,
};

struct tt_controller *tt_definition_controller_new(void)
{
    return tt_controller_new(&declaration);
}
