/* Claims are identified by their names, TEMPLATE-SET-ORDINAL. Only owner references to the set and
 * its pods are changed. */
#include "reconciler/containers/workloads/retention.h"

#include <stdio.h>
#include <stdlib.h>

#include "lib/json/build.h"
#include "model/cost/scaling.h"
#include "reconciler/engine/admission/reviewed.h"

enum { NEEDLE_SIZE_MAX = 1024 };

static int by_text(const void *a, const void *b)
{
    return tt_str_cmp(*(const struct tt_str *)a, *(const struct tt_str *)b);
}

static bool index_templates(struct retention *retention)
{
    yyjson_val *list = tt_json_get(retention->set->root, "spec.volumeClaimTemplates"), *template;
    size_t i, n;
    retention->templates =
        tt_arena_alloc(retention->pass->arena, (yyjson_arr_size(list) + 1) * sizeof(struct tt_str));
    if (retention->templates == NULL) {
        return false;
    }
    yyjson_arr_foreach(list, i, n, template)
    {
        retention->templates[retention->template_count++] =
            tt_json_get_str(template, "metadata.name");
    }
    qsort(retention->templates, retention->template_count, sizeof(struct tt_str), by_text);
    return true;
}

const struct tt_str *retention_find_template(const struct retention *retention, struct tt_str name)
{
    return bsearch(&name, retention->templates, retention->template_count, sizeof name, by_text);
}

bool retention_init(struct retention *retention, struct tt_pass *pass, const struct tt_view *set)
{
    struct tt_str deleted =
        tt_view_str(set, "spec.persistentVolumeClaimRetentionPolicy.whenDeleted");
    struct tt_str scaled = tt_view_str(set, "spec.persistentVolumeClaimRetentionPolicy.whenScaled");
    int64_t first = tt_view_i64(set, "spec.ordinals.start", 0);
    *retention = (struct retention){.pass = pass,
                                    .set = set,
                                    /* Or Retain. */
                                    .deletes_with_set = tt_str_eq_c(deleted, "Delete"),
                                    .deletes_with_pod = tt_str_eq_c(scaled, "Delete"),
                                    .first = first,
                                    .end = first + tt_view_i64(set, "spec.replicas", 1)};
    return index_templates(retention);
}

static yyjson_mut_val *reference(const struct tt_pass *pass, yyjson_mut_doc *doc,
                                 const struct tt_view *owner)
{
    const struct tt_kind *kind = tt_pass_kind(pass, &owner->ref);
    return TT_JSON_BUILD(doc, "{apiVersion: %, kind: %, name: %, uid: %}", TT_IN(kind->api_version),
                         TT_IN(kind->kind), TT_IN(owner->ref.name), TT_IN(tt_view_uid(owner)));
}

bool retention_init_claim(const struct retention *retention, yyjson_mut_doc *claim)
{
    yyjson_mut_val *list = yyjson_mut_arr(claim);
    return !retention->deletes_with_set ||
           (yyjson_mut_arr_append(list, reference(retention->pass, claim, retention->set)) &&
            tt_json_set(claim, yyjson_mut_doc_get_root(claim), "metadata.ownerReferences", list));
}

/* Parses a claim name: "data-web-3" of template "data" and set "web" belongs to pod "web-3".
 * Returns false if the claim is not the set's. */
static bool read_name(const struct retention *retention, struct tt_str name, struct tt_str *ret_pod,
                      int64_t *ret_ordinal)
{
    struct tt_str set = retention->set->ref.name, head = name;
    while (head.len > 0 && head.ptr[head.len - 1] != '-') {
        head.len--;
    }
    if (head.len < set.len + 2 || !tt_str_to_i64(tt_str_skip(name, head.len), ret_ordinal)) {
        return false;
    }
    struct tt_str template = tt_str_head(name, head.len - set.len - 2);
    *ret_pod = tt_str_skip(name, template.len + 1);
    return name.ptr[template.len] == '-' && tt_str_starts(*ret_pod, set) &&
           retention_find_template(retention, template) != NULL;
}

/* Reports whether an owner reference points to the set or to the claim's pod. */
static bool is_managed(const struct retention *retention, struct tt_str pod, struct tt_str kind,
                       struct tt_str name, struct tt_str uid)
{
    return tt_str_eq(uid, tt_view_uid(retention->set)) ||
           (tt_str_eq_c(kind, "Pod") && tt_str_eq(name, pod));
}

/* Reports whether `owner` is the claim's only managed owner or, if owner is NULL, whether it has
 * none. */
static bool has_desired_owner(const struct retention *retention, const struct tt_view *claim,
                              struct tt_str pod, const struct tt_view *owner)
{
    size_t i, n, managed = 0;
    yyjson_val *one;
    bool has_owner = owner == NULL;
    yyjson_arr_foreach(tt_json_get(claim->root, "metadata.ownerReferences"), i, n, one)
    {
        struct tt_str uid = tt_json_get_str(one, "uid");
        managed += is_managed(retention, pod, tt_json_get_str(one, "kind"),
                              tt_json_get_str(one, "name"), uid);
        has_owner |= owner != NULL && tt_str_eq(uid, tt_view_uid(owner));
    }
    return has_owner && managed == (owner != NULL ? 1 : 0);
}

static int set_owner(struct retention *retention, const struct tt_view *claim, struct tt_str pod,
                     const struct tt_view *owner, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(retention->pass, claim, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *list = tt_json_mut_get(object.root, "metadata.ownerReferences"), *one;
    list = list != NULL ? list : yyjson_mut_arr(object.doc);
    yyjson_mut_arr_iter iter = yyjson_mut_arr_iter_with(list);
    while ((one = yyjson_mut_arr_iter_next(&iter)) != NULL) {
        if (is_managed(retention, pod, tt_json_mut_get_str(one, "kind"),
                       tt_json_mut_get_str(one, "name"), tt_json_mut_get_str(one, "uid"))) {
            tt_json_remove_item(&iter);
        }
    }
    bool ok =
        owner == NULL || yyjson_mut_arr_append(list, reference(retention->pass, object.doc, owner));
    if (yyjson_mut_arr_size(list) == 0) {
        (void)tt_json_remove_path(object.root, "metadata.ownerReferences"); /* may be absent */
    } else {
        ok = ok && tt_json_set(object.doc, object.root, "metadata.ownerReferences", list);
    }
    if (!ok) {
        return TT_FAIL(err, TT_ETOOLARGE, "set the claim's owner: memory limit exceeded");
    }
    bool is_blocked;
    r = tt_reviewed_update(retention->pass, retention->set, claim, &object, &is_blocked, err);
    retention->is_blocked |= is_blocked;
    return r;
}

/* Reports whether a pod of this name owns the claim, so that the claim is deleted after it. */
static bool is_owned_by_pod(const struct tt_view *claim, struct tt_str pod)
{
    size_t i, n;
    yyjson_val *one;
    yyjson_arr_foreach(tt_json_get(claim->root, "metadata.ownerReferences"), i, n, one)
    {
        if (tt_str_eq_c(tt_json_get_str(one, "kind"), "Pod") &&
            tt_str_eq(tt_json_get_str(one, "name"), pod)) {
            return true;
        }
    }
    return false;
}

/* Reports whether the pod exists and the set controls it. */
static bool has_pod(const struct retention *retention, const struct tt_view *pod)
{
    struct tt_str kind, name, uid;
    return pod->item != NULL && tt_view_controller(pod, &kind, &name, &uid) &&
           tt_str_eq(uid, tt_view_uid(retention->set));
}

/* Reconciles one claim. A claim beyond the desired ordinals may be left from an earlier set of the
 * same name, so it gets an owner only while this set has its pod. */
static int reconcile_claim(void *ctx, const struct tt_view *claim, struct tt_err *err)
{
    struct retention *retention = ctx;
    struct tt_object_ref ref = {.resource = TT_STR("pods"), .ns = claim->ref.ns};
    const struct tt_view *owner = retention->deletes_with_set ? retention->set : NULL;
    struct tt_view pod = {.item = NULL};
    int64_t ordinal;
    int r = TT_OK;
    if (tt_view_is_deleting(claim) || !read_name(retention, claim->ref.name, &ref.name, &ordinal)) {
        return TT_OK;
    }
    if (ordinal < retention->first || ordinal >= retention->end) { /* condemned */
        r = tt_pass_get(retention->pass, &ref, &pod, err);
        bool pod_exists = r == TT_OK && has_pod(retention, &pod);
        if (r != TT_OK ||
            (!pod_exists && (retention->deletes_with_set || is_owned_by_pod(claim, ref.name)))) {
            return r;
        }
        owner = pod_exists && retention->deletes_with_pod ? &pod : owner;
    }
    if (has_desired_owner(retention, claim, ref.name, owner)) {
        return TT_OK;
    }
    return tt_pass_is_full(retention->pass)
               ? TT_FAIL(err, TT_EBUSY, "more claims will be updated in the next pass")
               : set_owner(retention, claim, ref.name, owner, err);
}

static void apply_minimum(struct retention *retention, yyjson_val *bound)
{
    int64_t min = tt_scaling_bound_read(bound).min;
    int64_t end = retention->first + (min < INT32_MAX ? min : INT32_MAX);
    retention->end = end > retention->end ? end : retention->end;
}

static int read_bound(void *ctx, const struct tt_view *bound, struct tt_err *err)
{
    struct retention *retention = ctx;
    (void)err; /* cannot fail */
    if (tt_str_eq_c(tt_view_str(bound, "spec.targetRef.kind"), "StatefulSet") &&
        tt_str_eq(tt_view_str(bound, "spec.targetRef.name"), retention->set->ref.name)) {
        apply_minimum(retention, yyjson_obj_get(bound->root, "spec"));
    }
    return TT_OK;
}

/* Extends the desired ordinals to the highest minimum of the set's ScalingBounds. An overruled
 * minimum counts too, because a maximum must not delete claims. A recreated set can adopt pods
 * before the arbiter has recorded its bounds. */
static int apply_minimums(struct retention *retention, struct tt_err *err)
{
    const struct tt_view *set = retention->set;
    const struct tt_object_ref bounds = {TT_STR(TT_COST_GROUP), TT_STR(TT_SCALING_BOUNDS),
                                         set->ref.ns, TT_STR("")};
    const struct tt_pass_search search = {&bounds, set->ref.name, read_bound, retention};
    yyjson_val *record = tt_json_get(set->root, "status.scaling");
    yyjson_arr_iter entries = yyjson_arr_iter_with(yyjson_obj_get(record, "bounds"));
    for (yyjson_val *entry; (entry = yyjson_arr_iter_next(&entries)) != NULL;) {
        apply_minimum(retention, entry);
    }
    return record == NULL && retention->deletes_with_pod
               ? tt_pass_search(retention->pass, &search, err)
               : TT_OK;
}

int retention_reconcile(struct retention *retention, struct tt_err *err)
{
    const struct tt_object_ref claims = {.resource = TT_STR("persistentvolumeclaims"),
                                         .ns = retention->set->ref.ns};
    char needle[NEEDLE_SIZE_MAX];
    bool may_need_owners = retention->deletes_with_set || retention->deletes_with_pod;
    (void)snprintf(needle, sizeof needle, "-%.*s-", TT_STR_ARG(retention->set->ref.name));
    const struct tt_pass_search search = {.prefix = &claims,
                                          .needle = may_need_owners ? tt_str_c(needle)
                                                                    : TT_STR("\"ownerReferences\""),
                                          .each = reconcile_claim,
                                          .ctx = retention};
    int r = apply_minimums(retention, err);
    return r == TT_OK && retention->template_count > 0
               ? tt_pass_search(retention->pass, &search, err)
               : r;
}
