/* Maintains the annotation that keeps Stacks and site agents from resetting the replica count of
 * an autoscaler's target (model/object/autoscaled.h, ADR 0728). */
#include "model/object/autoscaled.h"
#include "model/patch/three_way.h"
#include "reconciler/autoscaling/hpa.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/engine/index.h"

bool hpa_mark(const struct tt_object *target, struct tt_str name)
{
    struct tt_str uid = tt_json_mut_get_str(target->root, "metadata.uid");
    const char *mark =
        tt_arena_printf(target->arena, "%.*s/%.*s", TT_STR_ARG(name), TT_STR_ARG(uid));
    yyjson_mut_val *annotations = tt_json_mut_get(target->root, "metadata.annotations");
    bool ok = annotations != NULL || tt_json_set(target->doc, target->root, "metadata.annotations",
                                                 annotations = yyjson_mut_obj(target->doc));
    return ok && mark != NULL &&
           tt_json_put_str(target->doc, annotations, TT_STR(TT_AUTOSCALER_ANNOTATION),
                           tt_str_c(mark));
}

bool hpa_should_claim(const struct hpa_pass *run, int64_t count)
{
    yyjson_val *annotations = tt_json_get(run->target.root, "metadata.annotations");
    struct tt_str manifest = tt_json_str_of(yyjson_obj_get(annotations, TT_LAST_APPLIED));
    const char *path = tt_replicas_path(run->kind, run->pass->arena);
    yyjson_doc *doc = NULL;
    return count > 0 && path != NULL && manifest.len > 0 &&
           yyjson_obj_get(annotations, TT_STACK_ANNOTATION) != NULL &&
           tt_autoscaler_of(run->target.root).len == 0 &&
           tt_json_read(run->pass->arena, manifest, &doc, NULL) == TT_OK &&
           tt_json_get_i64(yyjson_doc_get_root(doc), path, count) != count;
}

struct release {
    const struct hpa_pass *run;
    const struct tt_item *item;
    struct tt_view target; /* the parsed item */
    const char *successor; /* another autoscaler of the target, or NULL */
};

static void find_released(void *ctx, struct tt_str key)
{
    struct release *release = ctx;
    const struct tt_item *item = tt_version_get(release->run->pass->version, key);
    release->item = item != NULL && item != release->run->target.item ? item : release->item;
}

static int find_successor(void *ctx, const struct tt_view *other, struct tt_err *err)
{
    struct release *release = ctx;
    struct tt_pass *pass = release->run->pass;
    const struct tt_object_ref *ref = &release->target.ref;
    yyjson_val *reference = tt_json_get(other->root, "spec.scaleTargetRef");
    struct tt_str reason = tt_json_get_str(tt_view_condition(other, "AbleToScale"), "reason");
    if (release->successor != NULL || tt_view_is_deleting(other) ||
        tt_str_eq_c(reason, TT_REASON_PAUSED) ||
        !tt_str_eq(tt_json_get_str(reference, "name"), ref->name)) {
        return TT_OK;
    }
    const struct tt_kind *kind = tt_scale_target_kind(pass->kinds, reference);
    if (kind == NULL || !tt_str_eq(kind->group, ref->group) ||
        !tt_str_eq(kind->plural, ref->resource)) {
        return TT_OK;
    }
    release->successor = tt_arena_strndup(pass->arena, other->ref.name.ptr, other->ref.name.len);
    return release->successor != NULL ? TT_OK : TT_TOO_LARGE(err, "the autoscaler");
}

int hpa_release_former_target(struct tt_index *marked, struct hpa_pass *run, struct tt_err *err)
{
    struct release release = {.run = run};
    struct tt_object object;
    tt_index_each(marked, run->pass->key, find_released, &release);
    if (release.item == NULL) {
        return TT_OK;
    }
    int r = tt_pass_view(run->pass, release.item, &release.target, err);
    const struct tt_object_ref all = {TT_STR("autoscaling"), TT_STR("horizontalpodautoscalers"),
                                      release.target.ref.ns, TT_STR("")};
    const struct tt_pass_search search = {&all, release.target.ref.name, find_successor, &release};
    r = r ? r : tt_pass_search(run->pass, &search, err);
    r = r ? r : tt_pass_edit(run->pass, &release.target, &object, err);
    if (r != TT_OK) {
        return r;
    }
    (void)tt_json_remove(tt_json_mut_get(object.root, "metadata.annotations"),
                         TT_STR(TT_AUTOSCALER_ANNOTATION)); /* the index has seen it */
    return release.successor == NULL || hpa_mark(&object, tt_str_c(release.successor))
               ? tt_pass_update(run->pass, &release.target, &object, TT_PART_MAIN, err)
               : TT_TOO_LARGE(err, "the autoscaler's target");
}
