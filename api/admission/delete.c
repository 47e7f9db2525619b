/* Admission of DELETE requests: options, preconditions and protected Namespaces. The effect on the
 * object is implemented in model/object/deletion.h.
 *
 * Failure: a failed precondition is a conflict. The built-in Namespaces cannot be deleted. */
#include "api/admission/chain.h"
#include "api/admission/protection.h"
#include "base/intmath.h"
#include "model/object/strategy.h"

static int read_preconditions(yyjson_mut_val *root, struct tt_delete_options *options,
                              struct tt_err *err)
{
    options->uid = tt_json_mut_get_str(root, "preconditions.uid");
    struct tt_str revision = tt_json_mut_get_str(root, "preconditions.resourceVersion");
    if (revision.len > 0) {
        if (!tt_str_to_u64(revision, &options->revision)) {
            return TT_FAIL(err, TT_EBADREQUEST, "preconditions.resourceVersion is not a number");
        }
        options->has_revision = true;
    }
    return TT_OK;
}

enum tt_propagation tt_propagation_parse(struct tt_str name)
{
    return tt_str_eq_c(name, "Orphan")       ? TT_PROPAGATE_ORPHAN
           : tt_str_eq_c(name, "Foreground") ? TT_PROPAGATE_FOREGROUND
           : tt_str_eq_c(name, "Background") ? TT_PROPAGATE_BACKGROUND
                                             : TT_PROPAGATE_DEFAULT;
}

static int read_propagation(struct tt_str policy, struct tt_delete_options *options,
                            struct tt_err *err)
{
    options->propagation = tt_propagation_parse(policy);
    if (policy.len > 0 && options->propagation == TT_PROPAGATE_DEFAULT) {
        return TT_FAIL(err, TT_EINVALID,
                       "DeleteOptions.meta.k8s.io \"\" is invalid: propagationPolicy: Unsupported "
                       "value: \"%.*s\": supported values: \"Foreground\", \"Background\", "
                       "\"Orphan\"",
                       TT_STR_ARG(policy));
    }
    return TT_OK;
}

int tt_delete_options_read(yyjson_mut_val *root, struct tt_delete_options *ret_options,
                           struct tt_err *err)
{
    struct tt_delete_options options = {0};
    int r = read_preconditions(root, &options, err);
    if (r == TT_OK) {
        r = read_propagation(tt_json_mut_get_str(root, "propagationPolicy"), &options, err);
    }
    if (r) {
        return r;
    }
    int64_t grace = 0;
    if (tt_json_mut_to_i64(tt_json_mut_get(root, "gracePeriodSeconds"), &grace)) {
        options.has_grace = true;
        options.grace_s = grace < 0 ? 1 : (uint64_t)grace;
    }
    yyjson_mut_val *orphan = tt_json_mut_get(root, "orphanDependents");
    if (orphan && tt_json_mut_get_str(root, "propagationPolicy").len > 0) {
        return TT_FAIL(err, TT_EINVALID,
                       "DeleteOptions.meta.k8s.io \"\" is invalid: propagationPolicy: Invalid "
                       "value: orphanDependents and propagationPolicy cannot be both set");
    }
    if (yyjson_mut_is_bool(orphan)) {
        options.propagation =
            yyjson_mut_get_bool(orphan) ? TT_PROPAGATE_ORPHAN : TT_PROPAGATE_BACKGROUND;
    }
    yyjson_mut_val *dry_run = tt_json_mut_get(root, "dryRun");
    if (yyjson_mut_arr_size(dry_run) > 0) {
        if (!tt_str_eq_c(tt_json_mut_str_of(yyjson_mut_arr_get_first(dry_run)), "All")) {
            return TT_FAIL(err, TT_EBADREQUEST, "dryRun must be All");
        }
        options.dry_run = true;
    }
    *ret_options = options;
    return TT_OK;
}

static int check_preconditions(const struct tt_object *object, uint64_t mod_revision,
                               const struct tt_delete_options *options, struct tt_err *err)
{
    const struct tt_kind *kind = object->kind;
    const char *dot = kind->group.len > 0 ? "." : "";
    struct tt_str uid = tt_object_uid(object);
    if (options->uid.len > 0 && !tt_str_eq(options->uid, uid)) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "Operation cannot be fulfilled on %.*s%s%.*s \"%.*s\": Precondition failed: "
                       "UID in precondition: %.*s, UID in object meta: %.*s",
                       TT_STR_ARG(kind->plural), dot, TT_STR_ARG(kind->group),
                       TT_STR_ARG(tt_object_name(object)), TT_STR_ARG(options->uid),
                       TT_STR_ARG(uid));
    }
    if (options->has_revision && options->revision != mod_revision) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "Operation cannot be fulfilled on %.*s%s%.*s \"%.*s\": Precondition failed: "
                       "ResourceVersion in precondition: %llu, ResourceVersion in object meta: "
                       "%llu",
                       TT_STR_ARG(kind->plural), dot, TT_STR_ARG(kind->group),
                       TT_STR_ARG(tt_object_name(object)), (unsigned long long)options->revision,
                       (unsigned long long)mod_revision);
    }
    return TT_OK;
}

static int check_protected(const struct tt_object *object, struct tt_err *err)
{
    struct tt_str name = tt_object_name(object);
    const char *const *undeletable = tt_kind_strategy(object->kind)->protected_names;
    for (size_t i = 0; undeletable != NULL && undeletable[i] != NULL; i++) {
        if (tt_str_eq_c(name, undeletable[i])) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "%.*s \"%.*s\" is forbidden: this %.*s may not be deleted",
                           TT_STR_ARG(object->kind->plural), TT_STR_ARG(name),
                           TT_STR_ARG(object->kind->singular));
        }
    }
    return TT_OK;
}

int tt_admit_removal(struct tt_admission *admission, const struct tt_object_ref *ref,
                     struct tt_err *err)
{
    return admission_chain_check_unused(admission, ref, err);
}

int tt_admit_delete(struct tt_admission *admission, struct tt_object *object, uint64_t mod_revision,
                    const struct tt_delete_options *options, enum tt_deletion *ret_outcome,
                    struct tt_err *err)
{
    struct tt_delete_options resolved = *options;
    if (resolved.propagation == TT_PROPAGATE_DEFAULT) {
        resolved.propagation = tt_object_propagation(object, TT_PROPAGATE_BACKGROUND);
    }
    int r = check_preconditions(object, mod_revision, options, err);
    if (r == TT_OK) {
        r = check_protected(object, err);
    }
    if (r == TT_OK && !tt_object_is_deleting(object)) {
        r = tt_admit_cascade(admission, object, options->propagation == TT_PROPAGATE_ORPHAN, err);
    }
    if (r == TT_OK) {
        r = admission_chain_delete(admission, object, &resolved, err);
    }
    if (r) {
        return r;
    }
    struct tt_deletion_options deletion = {
        .now_ms = admission->now_ms,
        .grace_seconds = options->has_grace ? (int64_t)tt_u64_min(options->grace_s, INT64_MAX) : -1,
        .propagation = resolved.propagation,
    };
    return tt_object_prepare_delete(object, &deletion, ret_outcome, err);
}
