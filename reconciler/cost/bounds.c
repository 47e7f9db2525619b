/* A bound's name is derived from its owner and its target, so each pair has at most one.
 * It ends in a checksum or, if another target has that name, in a SHA-256 digest (ADR 0664). */
#include "reconciler/cost/bounds.h"

#include "base/crc32c.h"
#include "base/intmath.h"
#include "lib/json/build.h"
#include "model/schema/format.h"
#include "reconciler/engine/cost/resize.h"
#include "reconciler/engine/pass_capacity.h"

#include <openssl/sha.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum { NAME_PART_SIZE_MAX = 63, TEXT_SIZE_MAX = 512, SCRATCH_CHUNK = 4 << 10 };

struct tt_str bounds_text(struct tt_pass *pass, const char *fmt, ...)
{
    char text[TEXT_SIZE_MAX + 8];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(text, sizeof text, fmt, args); /* may be truncated */
    va_end(args);
    struct tt_str head = tt_utf8_head(tt_str_c(text), TEXT_SIZE_MAX);
    const char *copy = tt_arena_strndup(pass->arena, head.ptr, head.len);
    return tt_str_c(copy != NULL ? copy : "");
}

struct tt_str bounds_time(struct tt_pass *pass, uint64_t ms)
{
    char text[TT_TIME_TEXT_SIZE];
    return bounds_text(pass, "%.*s", ms > 0 ? (int)tt_time_format(ms, text) : 0, text);
}

void bounds_requeue_at(struct tt_pass *pass, uint64_t at_ms)
{
    uint64_t wait_ms = at_ms > pass->now_ms ? at_ms - pass->now_ms : 0;
    tt_pass_requeue_after(pass, wait_ms < BOUNDS_POLL_MS ? wait_ms : BOUNDS_POLL_MS);
}

static bool is_owned(const struct tt_view *bound, const struct tt_view *owner)
{
    struct tt_str kind, name, uid;
    return tt_view_controller(bound, &kind, &name, &uid) && tt_str_eq(uid, tt_view_uid(owner));
}

/* Shortens a name to a prefix that a dash may follow. */
static struct tt_str name_part(struct tt_str name)
{
    name = tt_str_head(name, NAME_PART_SIZE_MAX);
    name.len -= tt_str_ends(name, TT_STR(".")) ? 1 : 0;
    return name;
}

int bounds_get(struct tt_pass *pass, const struct tt_view *owner,
               const struct tt_scaling_kind *kind, struct tt_str target,
               struct bound_slot *ret_slot, struct tt_err *err)
{
    const struct tt_instance_ref ref = {.kind = tt_str_c(kind->kind), .name = target};
    return bounds_get_instance(pass, owner, &ref, ret_slot, err);
}

static bool has_target(const struct tt_view *bound, const struct tt_instance_ref *target)
{
    yyjson_val *ref = tt_json_get(bound->root, "spec.targetRef");
    return tt_str_eq(tt_json_get_str(ref, "kind"), target->kind) &&
           tt_str_eq(tt_json_get_str(ref, "name"), target->name) &&
           (target->region.len == 0 ||
            (tt_str_eq(tt_json_get_str(ref, "region"), target->region) &&
             tt_str_eq(tt_json_get_str(ref, "secretName"), target->secret)));
}

/* Moves the slot to its collision-resistant name if a bound has that name, or if *view, the bound
 * with the short name, exists for another target. Sets *view to the slot's bound. */
static int resolve_collision(struct tt_pass *pass, struct bound_slot *slot, struct tt_view *view,
                             struct tt_err *err)
{
    const struct tt_instance_ref *target = &slot->target;
    const struct tt_str parts[] = {tt_view_uid(slot->owner), target->kind, target->name,
                                   target->region, target->secret};
    uint8_t digests[5][SHA256_DIGEST_LENGTH], digest[SHA256_DIGEST_LENGTH];
    for (size_t i = 0; i < 5; i++) {
        (void)SHA256((const uint8_t *)parts[i].ptr, parts[i].len, digests[i]); /* cannot fail */
    }
    (void)SHA256((const uint8_t *)digests, sizeof digests, digest); /* cannot fail */
    struct tt_str name = bounds_text(pass, "%.*s%016llx%016llx", TT_STR_ARG(slot->name),
                                     (unsigned long long)tt_le64_get(digest),
                                     (unsigned long long)tt_le64_get(digest + 8));
    const struct tt_object_ref ref = {TT_STR(TT_COST_GROUP), TT_STR(TT_SCALING_BOUNDS),
                                      slot->owner->ref.ns, name};
    bool is_taken = view->item != NULL;
    int r =
        name.len > 0 ? tt_pass_peek_object(pass, &ref, view, err) : TT_TOO_LARGE(err, "the pass");
    if (is_taken || view->item != NULL) {
        slot->name = name;
    }
    return r;
}

int bounds_get_instance(struct tt_pass *pass, const struct tt_view *owner,
                        const struct tt_instance_ref *target, struct bound_slot *ret_slot,
                        struct tt_err *err)
{
    struct tt_str id = bounds_text(pass, "%.*s/%.*s/%.*s", TT_STR_ARG(tt_view_uid(owner)),
                                   TT_STR_ARG(target->kind), TT_STR_ARG(target->name));
    if (target->region.len > 0) {
        id = bounds_text(pass, "%.*s/%.*s/%.*s", TT_STR_ARG(id), TT_STR_ARG(target->region),
                         TT_STR_ARG(target->secret));
    }
    struct tt_str name =
        bounds_text(pass, "%.*s-%.*s-%08x", TT_STR_ARG(name_part(owner->ref.name)),
                    TT_STR_ARG(name_part(target->name)), tt_crc32c(0, id.ptr, id.len));
    const struct tt_object_ref ref = {TT_STR(TT_COST_GROUP), TT_STR(TT_SCALING_BOUNDS),
                                      owner->ref.ns, name};
    *ret_slot = (struct bound_slot){.owner = owner, .target = *target, .name = name};
    if (id.len == 0 || name.len == 0) {
        return TT_TOO_LARGE(err, "the pass");
    }
    struct tt_view view;
    int r = tt_pass_peek_object(pass, &ref, &view, err);
    if (r == TT_OK && !has_target(&view, target)) {
        r = resolve_collision(pass, ret_slot, &view, err);
    }
    ret_slot->item = view.item;
    ret_slot->stored = tt_scaling_bound_read(yyjson_obj_get(view.root, "spec"));
    ret_slot->stored.name = ret_slot->stored.owner = ret_slot->stored.reason = TT_STR("");
    return r;
}

yyjson_mut_val *bounds_with_limits(yyjson_mut_doc *doc, yyjson_mut_val *value,
                                   const struct tt_scaling_bound *bound)
{
    bool has_max = bound->max != TT_SCALING_UNBOUNDED;
    bool ok =
        value != NULL && (!has_max || tt_json_put_i64(doc, value, TT_STR("max"), bound->max)) &&
        ((has_max && bound->min == 0) || tt_json_put_i64(doc, value, TT_STR("min"), bound->min));
    return ok ? value : NULL;
}

struct tt_scaling_bound bounds_read(struct tt_pass *pass, const struct tt_view *view)
{
    struct tt_scaling_bound bound = tt_scaling_bound_read(yyjson_obj_get(view->root, "spec"));
    struct tt_str kind, owner, uid;
    bound.name = view->ref.name;
    /* Owner references are not validated, and a ledger account repeats the owner in each span. */
    if (tt_view_controller(view, &kind, &owner, &uid) && format_label_value(kind) == NULL &&
        format_dns1123_subdomain(owner) == NULL) {
        bound.owner = bounds_text(pass, "%.*s/%.*s", TT_STR_ARG(kind), TT_STR_ARG(owner));
    }
    return bound;
}

yyjson_mut_val *bounds_build_resolved(struct tt_pass *pass, yyjson_mut_doc *doc,
                                      const struct tt_scaling_bound *bounds, size_t count)
{
    yyjson_mut_val *list = yyjson_mut_arr(doc);
    for (const struct tt_scaling_bound *bound = bounds; bound < bounds + count; bound++) {
        yyjson_mut_val *entry = TT_JSON_BUILD(
            doc, "{name: %?, owner: %?, source: %, reason: %?, until: %?, overruled: %?}",
            TT_IN(bound->name), TT_IN(bound->owner), TT_IN(tt_scaling_sources[bound->source]),
            TT_IN(bound->reason), TT_IN(bounds_time(pass, bound->until_ms)),
            TT_IN(bound->is_overruled));
        if (!yyjson_mut_arr_append(list, bounds_with_limits(doc, entry, bound))) {
            return NULL;
        }
    }
    return list;
}

static yyjson_mut_val *build_spec(struct tt_pass *pass, yyjson_mut_doc *doc,
                                  const struct bound_slot *slot,
                                  const struct tt_scaling_bound *bound)
{
    const struct tt_instance_ref *target = &slot->target;
    bool is_provided = tt_scaling_kind(target->kind) == NULL && !tt_instance_is_aws(target->kind);
    return bounds_with_limits(
        doc,
        TT_JSON_BUILD(doc,
                      "{targetRef: {apiVersion: %?, kind: %, name: %, region: %?,"
                      " secretName: %?}, source: %, reason: %?, until: %?}",
                      TT_IN(tt_str_c(is_provided ? TT_INSTANCE_PROVIDER_VERSION : "")),
                      TT_IN(target->kind), TT_IN(target->name), TT_IN(target->region),
                      TT_IN(target->secret), TT_IN(tt_scaling_sources[bound->source]),
                      TT_IN(bound->reason), TT_IN(bounds_time(pass, bound->until_ms))),
        bound);
}

static int create_bound(struct tt_pass *pass, const struct bound_slot *slot,
                        const struct tt_scaling_bound *bound, struct tt_err *err)
{
    const struct tt_kind *owner = tt_pass_kind(pass, &slot->owner->ref);
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    yyjson_mut_val *root = TT_JSON_BUILD(
        doc,
        "{metadata: {name: %, ownerReferences: [{apiVersion: %, kind: %, name: %, uid: %,"
        " controller: true}]}, spec: %}",
        TT_IN(slot->name), TT_IN(owner->api_version), TT_IN(owner->kind),
        TT_IN(slot->owner->ref.name), TT_IN(tt_view_uid(slot->owner)),
        TT_IN(build_spec(pass, doc, slot, bound)));
    if (root == NULL) {
        return TT_TOO_LARGE(err, "the pass");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create(
        pass, tt_kinds_kind(pass->kinds, TT_STR(TT_COST_VERSION), TT_STR("ScalingBound")),
        slot->owner->ref.ns, doc, err);
}

/* Reports a rejected write as an Event, so that it does not affect other targets. */
static int skip_rejected(struct tt_pass *pass, const struct bound_slot *slot, int r,
                         struct tt_err *err)
{
    if (r != TT_EINVALID && r != TT_EFORBIDDEN && r != TT_ENOSPACE) {
        return r;
    }
    tt_pass_event(
        pass, slot->owner, TT_EVENT_WARNING, slot->item == NULL ? "FailedCreate" : "FailedUpdate",
        "cannot %s a ScalingBound for %.*s %.*s: %s", slot->item == NULL ? "create" : "update",
        TT_STR_ARG(slot->target.kind), TT_STR_ARG(slot->target.name), tt_err_cause(err));
    tt_pass_requeue_after(pass, BOUNDS_POLL_MS);
    tt_err_init(err);
    return TT_OK;
}

int bounds_edit(struct tt_pass *pass, const struct bound_slot *slot, struct tt_view *ret_view,
                struct tt_object *ret_object, struct tt_err *err)
{
    int r = pass_capacity_yield(pass, err);
    if (r == TT_OK) {
        r = tt_pass_view(pass, slot->item, ret_view, err);
    }
    return r != TT_OK ? r : tt_pass_edit(pass, ret_view, ret_object, err);
}

/* Deletes a bound. One with finalizers is rewritten, which takes memory of the pass. */
static int delete_bound(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err)
{
    int r = pass_capacity_yield(pass, err);
    return r == TT_OK ? tt_pass_delete(pass, view, -1, err) : r;
}

static bool has_spec(struct tt_pass *pass, const struct tt_view *view,
                     const struct bound_slot *slot, const struct tt_scaling_bound *bound)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, TT_PASS_ARENA_MAX);
    yyjson_mut_doc *doc = tt_json_new(scratch);
    yyjson_mut_val *stored = yyjson_val_mut_copy(doc, yyjson_obj_get(view->root, "spec"));
    return stored != NULL && tt_json_equal(stored, build_spec(pass, doc, slot, bound));
}

int bounds_put(struct tt_pass *pass, const struct bound_slot *slot,
               const struct tt_scaling_bound *bound, struct tt_err *err)
{
    struct tt_object object;
    struct tt_view view;
    if (slot->item == NULL) {
        return skip_rejected(pass, slot, create_bound(pass, slot, bound, err), err);
    }
    int r = tt_pass_peek(pass, slot->item, &view, err);
    if (r != TT_OK) {
        return r;
    }
    /* The author of a weaker bound may not update a Safety bound. */
    if (!is_owned(&view, slot->owner) ||
        (slot->stored.source == TT_SOURCE_SAFETY && bound->source != TT_SOURCE_SAFETY)) {
        return delete_bound(pass, &view, err); /* the next pass creates it again */
    }
    if (has_spec(pass, &view, slot, bound)) {
        return TT_OK;
    }
    r = bounds_edit(pass, slot, &view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *spec = build_spec(pass, object.doc, slot, bound);
    return tt_json_put(object.doc, object.root, TT_STR("spec"), spec)
               ? skip_rejected(pass, slot, tt_pass_scale(pass, &view, &object, err), err)
               : TT_TOO_LARGE(err, "the pass");
}

struct owned_search {
    const struct tt_view *owner;
    int (*each)(void *ctx, const struct tt_view *bound, struct tt_err *err);
    void *ctx;
};

static int visit_if_owned(void *ctx, const struct tt_view *bound, struct tt_err *err)
{
    const struct owned_search *search = ctx;
    return is_owned(bound, search->owner) ? search->each(search->ctx, bound, err) : TT_OK;
}

int bounds_each(struct tt_pass *pass, const struct tt_view *owner,
                int (*each)(void *ctx, const struct tt_view *bound, struct tt_err *err), void *ctx,
                struct tt_err *err)
{
    const struct tt_object_ref prefix = {TT_STR(TT_COST_GROUP), TT_STR(TT_SCALING_BOUNDS),
                                         owner->ref.ns, TT_STR("")};
    struct owned_search owned = {owner, each, ctx};
    const struct tt_pass_search search = {&prefix, tt_view_uid(owner), visit_if_owned, &owned};
    return tt_pass_search(pass, &search, err);
}

struct prune {
    struct tt_pass *pass;
    const struct tt_str *names;
    size_t count;
};

static int by_text(const void *a, const void *b)
{
    return tt_str_cmp(*(const struct tt_str *)a, *(const struct tt_str *)b);
}

static int prune_bound(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    const struct prune *prune = ctx;
    bool is_listed = prune->count > 0 && bsearch(&view->ref.name, prune->names, prune->count,
                                                 sizeof *prune->names, by_text) != NULL;
    return is_listed ? TT_OK : delete_bound(prune->pass, view, err);
}

int bounds_prune(struct tt_pass *pass, const struct tt_view *owner, struct tt_str *names,
                 size_t count, struct tt_err *err)
{
    struct prune prune = {pass, names, count};
    if (count > 1) {
        qsort(names, count, sizeof *names, by_text);
    }
    return bounds_each(pass, owner, prune_bound, &prune, err);
}
