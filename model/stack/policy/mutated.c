/* The desired object stays unmutated, because admission mutates it when it is written, and a
 * mutation need not be idempotent. The documents' depth bounds the recursion. */
#include "model/stack/policy/mutated.h"

#include "lib/json/members.h"
#include "model/kinds/network/service_address.h"
#include "model/stack/unknown.h"

/* One position in four forms of an object. Any of them may be NULL. */
struct forms {
    yyjson_mut_val *desired;  /* the manifest merged into the stored object */
    yyjson_mut_val *admitted; /* `desired` after the mutations of an update */
    yyjson_mut_val *created;  /* the manifest after the mutations of a creation */
    yyjson_mut_val *stored;
};

static bool holds_created_value(const struct forms *at)
{
    return tt_json_equal(at->created, at->stored) && !tt_json_equal(at->admitted, at->stored) &&
           !tt_unknown_within(at->desired);
}

static bool have_same_name(yyjson_mut_val *a, yyjson_mut_val *b)
{
    return tt_json_equal(yyjson_mut_obj_get(a, "name"), yyjson_mut_obj_get(b, "name"));
}

static bool keep_created(yyjson_mut_doc *doc, const struct forms *at);

static bool keep_created_items(yyjson_mut_doc *doc, const struct forms *at)
{
    size_t count = yyjson_mut_arr_size(at->desired);
    yyjson_mut_arr_iter items[] = {
        yyjson_mut_arr_iter_with(at->desired), yyjson_mut_arr_iter_with(at->admitted),
        yyjson_mut_arr_iter_with(at->created), yyjson_mut_arr_iter_with(at->stored)};
    bool is_aligned =
        count == yyjson_mut_arr_size(at->created) && count == yyjson_mut_arr_size(at->stored);
    bool ok = true;
    for (size_t i = 0; ok && is_aligned && i < count; i++) {
        const struct forms item = {
            yyjson_mut_arr_iter_next(&items[0]), yyjson_mut_arr_iter_next(&items[1]),
            yyjson_mut_arr_iter_next(&items[2]), yyjson_mut_arr_iter_next(&items[3])};
        ok = !have_same_name(item.desired, item.created) ||
             !have_same_name(item.desired, item.stored) || keep_created(doc, &item);
    }
    return ok;
}

static bool keep_created(yyjson_mut_doc *doc, const struct forms *at)
{
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(at->desired);
    if (tt_json_equal(at->admitted, at->stored)) {
        return true;
    }
    bool ok = keep_created_items(doc, at);
    struct tt_json_members admitted = tt_json_members_of(at->admitted);
    struct tt_json_members created = tt_json_members_of(at->created);
    struct tt_json_members stored = tt_json_members_of(at->stored);
    for (yyjson_mut_val *key; ok && (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
        struct tt_str name = tt_json_mut_str_of(key);
        const struct forms member = {
            yyjson_mut_obj_iter_get_val(key), tt_json_members_get(&admitted, name),
            tt_json_members_get(&created, name), tt_json_members_get(&stored, name)};
        if (!holds_created_value(&member)) {
            ok = keep_created(doc, &member);
        } else if (member.stored == NULL) {
            (void)yyjson_mut_obj_iter_remove(&members); /* a mutation removed it */
        } else {
            ok = tt_json_put(doc, at->desired, name, tt_json_copy_values(doc, member.stored));
        }
    }
    tt_json_members_fini(&admitted);
    tt_json_members_fini(&created);
    tt_json_members_fini(&stored);
    return ok;
}

/* Returns the manifest as the policies would leave it on creation, or NULL if they have no
 * effect. */
static yyjson_mut_val *as_created(const struct tt_stack_world *world,
                                  const struct tt_stack_change *change, yyjson_mut_val *manifest)
{
    struct tt_object object = change->desired;
    struct tt_issues issues;
    const struct tt_object_create params = {.ns = change->resource->ref.ns,
                                            .uid = "00000000-0000-0000-0000-000000000000",
                                            .name_suffix = "xxxxx"};
    tt_issues_init(&issues, world->arena);
    object.doc = tt_json_new(world->arena);
    object.root = object.doc != NULL ? tt_json_copy_values(object.doc, manifest) : NULL;
    if (object.root == NULL) {
        return NULL;
    }
    tt_unknown_remove(object.root);
    return tt_object_adopt(&object, TT_FIELDS_IGNORE, &issues, NULL) == TT_OK &&
                   tt_object_prepare_create(&object, &params, NULL) == TT_OK &&
                   world->mutate(world, &object, NULL)
               ? object.root
               : NULL;
}

static bool admit(const struct tt_stack_world *world, const struct tt_stack_change *change,
                  struct tt_object *ret_admitted)
{
    *ret_admitted = change->desired;
    if (change->unknown_count > 0) {
        return true;
    }
    bool is_mutated = world->mutate(world, ret_admitted, &change->old);
    yyjson_mut_doc_set_root(change->desired.doc, change->desired.root);
    if (!is_mutated) {
        *ret_admitted = change->desired;
    }
    return !is_mutated ||
           tt_object_prepare_update(ret_admitted, &change->old, TT_PART_MAIN, NULL) == TT_OK;
}

/* Removes the node ports that admission removes from a Stack's Service. They would otherwise be
 * drift that no update repairs. The API rejects them if a client applies the object. */
static bool drop_unused_ports(const struct tt_stack_world *world, struct tt_stack_change *change)
{
    const struct tt_kind *kind = change->resource->kind;
    if (world->stack.name.len == 0 || change->unknown_count > 0 || kind->group.len > 0 ||
        !tt_str_eq_c(kind->kind, "Service")) {
        return true;
    }
    tt_service_drop_unused_ports(tt_json_mut_get(change->desired.root, "spec"));
    return tt_object_prepare_update(&change->desired, &change->old, TT_PART_MAIN, NULL) == TT_OK;
}

bool tt_mutated_update(const struct tt_stack_world *world, struct tt_stack_change *change,
                       yyjson_mut_val *manifest, struct tt_object *ret_admitted)
{
    if (!drop_unused_ports(world, change)) {
        return false;
    }
    *ret_admitted = change->desired;
    if (world->mutate == NULL || change->is_trimmed ||
        tt_object_equal(&change->desired, &change->old)) {
        return true;
    }
    if (!admit(world, change, ret_admitted)) {
        return false;
    }
    /* A client that applies an object outside a Stack does revert the mutations of its creation. */
    bool may_keep = world->stack.name.len > 0 && !tt_object_equal(ret_admitted, &change->old);
    const struct forms root = {change->desired.root, ret_admitted->root,
                               may_keep ? as_created(world, change, manifest) : NULL,
                               change->old.root};
    if (root.created == NULL) {
        return true;
    }
    if (!keep_created(change->desired.doc, &root) ||
        tt_object_prepare_update(&change->desired, &change->old, TT_PART_MAIN, NULL) != TT_OK) {
        return false;
    }
    *ret_admitted = change->desired;
    return tt_object_equal(&change->desired, &change->old) || admit(world, change, ret_admitted);
}

static bool overlay_items(yyjson_mut_doc *doc, yyjson_mut_val *target, yyjson_mut_val *before,
                          yyjson_mut_val *after)
{
    yyjson_mut_arr_iter was = yyjson_mut_arr_iter_with(before),
                        now = yyjson_mut_arr_iter_with(after);
    yyjson_mut_val *item;
    size_t i, n;
    bool ok = true;
    yyjson_mut_arr_foreach(target, i, n, item)
    {
        yyjson_mut_val *old = yyjson_mut_arr_iter_next(&was),
                       *next = yyjson_mut_arr_iter_next(&now);
        ok = ok && tt_mutated_overlay(doc, item, old, next);
    }
    return ok;
}

/* Reports whether both lists have the same number of items, all of them objects. */
static bool are_aligned(yyjson_mut_val *a, yyjson_mut_val *b)
{
    return yyjson_mut_arr_size(a) == yyjson_mut_arr_size(b) &&
           yyjson_mut_is_obj(yyjson_mut_arr_get_first(a)) &&
           yyjson_mut_is_obj(yyjson_mut_arr_get_first(b));
}

bool tt_mutated_overlay(yyjson_mut_doc *doc, yyjson_mut_val *target, yyjson_mut_val *before,
                        yyjson_mut_val *after)
{
    yyjson_mut_val *key, *val;
    size_t i, n;
    bool ok = true;
    struct tt_json_members earlier = tt_json_members_of(before), later = tt_json_members_of(after);
    yyjson_mut_obj_foreach(before, i, n, key, val)
    {
        if (tt_json_members_get(&later, tt_json_mut_str_of(key)) == NULL) {
            (void)tt_json_remove(target, tt_json_mut_str_of(key)); /* absent if it is a default */
        }
    }
    yyjson_mut_obj_foreach(yyjson_mut_is_obj(target) ? after : NULL, i, n, key, val)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        yyjson_mut_val *was = tt_json_members_get(&earlier, name);
        if (!ok || tt_json_equal(was, val)) {
            continue;
        }
        yyjson_mut_val *own = tt_json_member(target, name);
        if (yyjson_mut_is_obj(own) && yyjson_mut_is_obj(val)) {
            ok = tt_mutated_overlay(doc, own, was, val);
        } else if (are_aligned(own, val) && are_aligned(own, was)) {
            ok = overlay_items(doc, own, was, val);
        } else if (!tt_unknown_within(own)) {
            ok = tt_json_put(doc, target, name, tt_json_copy_values(doc, val));
        }
    }
    tt_json_members_fini(&earlier);
    tt_json_members_fini(&later);
    return ok;
}
