/* Most resources are unchanged in most passes, so that case is detected first and cheaply: the
 * last-applied annotation is the same and the object contains all desired fields. Only otherwise is
 * the object copied and merged. */
#include "model/stack/change.h"

#include "model/kinds/core/normalize.h"
#include "model/kinds/site/placed.h"
#include "model/kinds/storage/stateful.h"
#include "model/lookup/item.h"
#include "model/object/ready.h"
#include "model/object/renames.h"
#include "model/object/storable.h"
#include "model/patch/prune.h"
#include "model/patch/three_way.h"
#include "model/stack/edit.h"
#include "model/stack/evaluate.h"
#include "model/stack/expired.h"
#include "model/stack/ignore.h"
#include "model/stack/policy/drift.h"
#include "model/stack/policy/mutated.h"
#include "model/stack/policy/rollback.h"
#include "model/stack/provider/plan.h"
#include "model/stack/retention.h"
#include "model/stack/sensitive.h"
#include "model/stack/unknown.h"
#include "model/stack/versions/convert.h"

enum { UID_SIZE = 36, WHY_MAX = 512, SUCCESSORS_MAX = 1000 };

int tt_world_may_read(const struct tt_stack_world *world, const struct tt_object_ref *ref,
                      struct tt_err *err)
{
    return world->may_read != NULL ? world->may_read(world->ctx, ref, err) : TT_OK;
}

int tt_world_get(const struct tt_stack_world *world, const struct tt_object_ref *ref,
                 const struct tt_item **ret_item, yyjson_val **ret_root, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    struct tt_str text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, ref, err);
    *ret_root = NULL;
    *ret_item = r == TT_OK ? tt_version_get(world->version, tt_buf_view(&key)) : NULL;
    if (*ret_item == NULL) {
        return r;
    }
    if (!world->text(world->ctx, *ret_item, world->arena, &text)) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "cannot decrypt %.*s: its encryption key is missing",
                       TT_STR_ARG((*ret_item)->key));
    }
    r = tt_renames_read(world->arena, text, &doc, err);
    *ret_root = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r;
}

const struct tt_item *tt_world_item(const struct tt_stack_world *world,
                                    const struct tt_object_ref *ref)
{
    return tt_object_item(world->version, ref);
}

/* Returns the row that holds the final state of the resource's expired object, or NULL. */
static const struct tt_item *find_expired(const struct tt_stack_world *world,
                                          const struct tt_stack_resource *resource)
{
    const struct tt_kind *kind = resource->kind;
    return kind != NULL && tt_kind_runs_to_completion(kind->group, kind->kind)
               ? tt_expired_get(world->version, &world->stack, &resource->ref)
               : NULL;
}

/* Reads a resource's object as tt_world_get does, in the API version that the resource uses. For an
 * expired object, *ret_item is NULL and *ret_root is its final state. */
static int get_resource(const struct tt_stack_world *world,
                        const struct tt_stack_resource *resource, const struct tt_item **ret_item,
                        yyjson_val **ret_root, struct tt_err *err)
{
    const struct tt_kind *kind = resource->kind;
    yyjson_doc *doc = NULL;
    int r = tt_world_get(world, &resource->ref, ret_item, ret_root, err);
    const struct tt_item *expired = *ret_item == NULL ? find_expired(world, resource) : NULL;
    if (r == TT_OK && expired != NULL) {
        r = tt_renames_read(world->arena, expired->value.bytes, &doc, err);
        *ret_root = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    }
    return r != TT_OK || *ret_item == NULL || kind == NULL
               ? r
               : tt_stack_convert_stored(world, kind, *ret_item, ret_root, err);
}

static int find_external(const struct tt_stack_world *world, const struct tt_object_ref *ref,
                         yyjson_val **ret_root, struct tt_err *err)
{
    const struct tt_item *item;
    int r = tt_world_may_read(world, ref, err);
    if (r == TT_OK) {
        r = tt_planned_state_get(world->planned_state, ref, world->arena, ret_root, err);
    }
    return r == TT_OK && *ret_root == NULL ? tt_world_get(world, ref, &item, ret_root, err) : r;
}

static int find_value(void *ctx, const struct tt_object_ref *ref, yyjson_val **ret_root,
                      struct tt_err *err)
{
    const struct tt_stack_world *world = ctx;
    const struct tt_stack_resource *resource =
        world->planned ? tt_graph_find_object(world->graph, ref) : NULL;
    const struct tt_item *item = NULL;
    if (resource != NULL && world->planned[resource - world->graph->resources] != NULL) {
        *ret_root = world->planned[resource - world->graph->resources];
        return TT_OK;
    }
    if (tt_work_charge(world->read_size, 0, err) != TT_OK) {
        return TT_EINVALID;
    }
    int r = resource != NULL ? get_resource(world, resource, &item, ret_root, err)
                             : find_external(world, ref, ret_root, err);
    if (world->read_size != NULL && r == TT_OK && *ret_root != NULL) {
        *world->read_size += tt_value_size(*ret_root);
    }
    return r;
}

static int reveal(void *ctx, const struct tt_object_ref *ref, yyjson_val **root, struct tt_err *err)
{
    return tt_sensitive_reveal(ctx, ref, root, err);
}

/* ---- the desired object ---- */

static bool is_plain(const struct tt_stack_world *world)
{
    return world->stack.name.len == 0;
}

/* Keeps the object in the Stack that manages it, as `tuttictl apply` does. */
static bool keep_mark(const struct tt_stack_world *world, const struct tt_stack_change *change)
{
    const struct tt_object *desired = &change->desired;
    return world->replaces ||
           tt_keep_stack_mark(desired->doc, desired->root, tt_stack_mark(change->stored));
}

static bool mark(const struct tt_stack_world *world, const struct tt_stack_resource *resource,
                 yyjson_mut_doc *doc, yyjson_mut_val *root)
{
    bool is_rollback = world->is_rollback && tt_kind_is_stack(resource->kind);
    yyjson_mut_val *annotations = tt_json_mut_get(root, "metadata.annotations");
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_str(&text, world->stack.ns);
    tt_buf_char(&text, '/');
    tt_buf_str(&text, world->stack.name);
    if (!yyjson_mut_is_obj(annotations)) {
        annotations = yyjson_mut_obj(doc);
        if (!tt_json_set(doc, root, "metadata.annotations", annotations)) {
            return false;
        }
    }
    if (tt_kind_is_stack(resource->kind)) { /* admission ignores it, so it would always differ */
        (void)tt_json_remove(annotations, TT_STR(TT_STACK_RETAINED)); /* may be absent */
    }
    return tt_json_put_str(doc, annotations, TT_STR(TT_STACK_ANNOTATION), tt_buf_view(&text)) &&
           (!is_rollback ||
            tt_json_put_str(doc, annotations, TT_STR(TT_STACK_ROLLBACK), TT_STR("true")));
}

static bool is_unknown(yyjson_mut_val *val)
{
    return tt_str_starts(tt_json_mut_str_of(val), TT_STR(TT_UNKNOWN));
}

/* Gives the ignored fields and a replica count that an autoscaler owns their stored values.
 * In a rollback, also retains the existing claims of a StatefulSet. */
static int keep_stored_fields(const struct tt_stack_world *world, struct tt_stack_change *change,
                              struct tt_err *err)
{
    int r = world->replaces ? TT_OK : tt_ignore_apply(change, err);
    r = r != TT_OK || is_plain(world) ? r : tt_ignore_restore_replicas(world, change, err);
    return r != TT_OK || is_plain(world) ||
                   (tt_ignore_keep_replicas(change) && tt_rollback_retain_claims(world, change))
               ? r
               : TT_TOO_LARGE(err, "the stack");
}

/* Builds the desired object, including its last-applied annotation. */
static int build_desired(const struct tt_stack_world *world, struct tt_stack_change *change,
                         struct tt_err *err)
{
    struct tt_object *desired = &change->desired;
    struct tt_interpolate interp = {.graph = world->graph,
                                    .doc = tt_json_new(world->arena),
                                    .is_literal = is_plain(world),
                                    .work = world->read_size,
                                    .find = find_value,
                                    .reveal = reveal,
                                    .ctx = (void *)(uintptr_t)world};
    struct tt_field_path path = {.name = TT_STR("object")};
    *desired = (struct tt_object){
        .kind = change->resource->kind, .arena = world->arena, .doc = interp.doc, .root = NULL};
    int r = interp.doc != NULL
                ? tt_interpolate_resource(&interp, change->resource, &path, &desired->root, err)
                : TT_TOO_LARGE(err, "the stack");
    change->unknown_count = interp.unknown_count;
    change->unknown = interp.unknown;
    if (r == TT_OK &&
        !(is_plain(world) ? keep_mark(world, change)
                          : mark(world, change->resource, desired->doc, desired->root))) {
        r = TT_TOO_LARGE(err, "the stack");
    }
    if (r == TT_OK) {
        yyjson_mut_doc_set_root(desired->doc, desired->root);
        r = keep_stored_fields(world, change, err);
        change->manifest = tt_json_mut_str_of(tt_json_member(
            tt_json_mut_get(desired->root, "metadata.annotations"), TT_STR(TT_LAST_APPLIED)));
    }
    if (r == TT_OK && change->unknown_count > 0 && !tt_unknown_within(desired->root)) {
        change->unknown_count = 0; /* only ignored fields were unknown */
    }
    if (r == TT_OK && change->unknown_count > 0 && tt_kind_holds_secrets(desired->kind) &&
        !tt_unknown_fold(desired->doc, desired->root)) {
        r = TT_TOO_LARGE(err, "the stack");
    }
    return r == TT_OK && !tt_object_normalize(desired->kind, desired->doc, desired->root)
               ? TT_TOO_LARGE(err, "the stack")
               : r;
}

/* ---- differences ---- */

static const char *copy_message(const struct tt_stack_world *world, struct tt_str message)
{
    const char *text = tt_arena_strndup(world->arena, message.ptr, message.len);
    return text != NULL ? text : "the reason exceeds the size limit";
}

/* Chooses an unused name for the successor, because an existing object must not be adopted without
 * permission. */
static bool name_successor(const struct tt_stack_world *world, struct tt_stack_change *change)
{
    if (change->kind != TT_STACK_REPLACE || !change->resource->creates_first) {
        return true;
    }
    struct tt_stack_resource next = *change->resource;
    unsigned tries = 0;
    do {
        next.ref.name = tt_graph_successor(world->graph, &next, world->arena);
    } while (next.ref.name.len > 0 && tt_world_item(world, &next.ref) != NULL &&
             ++tries < SUCCESSORS_MAX);
    change->successor = next.ref.name;
    return change->successor.len > 0 && tt_json_set_str(change->desired.doc, change->desired.root,
                                                        "metadata.name", change->successor);
}

/* Returns why the object cannot be replaced, or NULL if it can. `fields` lists the changed
 * immutable fields. */
static const char *why_not_replace(const struct tt_stack_world *world,
                                   const struct tt_stack_change *change, const char *fields)
{
    const char *before = "";
    const char *after = tt_object_replacement_hazard(change->resource->kind, change->stored);
    if (after != NULL && tt_str_starts(tt_str_c(fields), TT_STR("status.storedVersions"))) {
        after = " must appear in spec.versions: migrate the custom resources, and remove the "
                "version from status.storedVersions first";
    } else if (is_plain(world)) {
        after = " cannot be changed: delete the object first";
    } else if (change->is_adoption) {
        after = " cannot be changed, and adoption never deletes an object: match the existing "
                "value, or delete the object first";
    } else if (change->resource->is_protected) {
        before = "the resource is protected, and changing ";
        after = " would replace it: revert the change, or set protect: false first";
    } else if (after == NULL) {
        return NULL;
    }
    const char *text = tt_arena_printf(world->arena, "%s%s%s", before, fields, after);
    return text != NULL ? text : "the object cannot be replaced";
}

/* Gives a replacement the manifest's values of its ignored fields, as any new object has. */
static int restore_ignored(const struct tt_stack_world *world, struct tt_stack_change *change,
                           struct tt_err *err)
{
    struct tt_stack_change fresh = {.resource = change->resource};
    if (yyjson_arr_size(yyjson_obj_get(change->resource->entry, "ignoreChanges")) == 0) {
        return TT_OK;
    }
    int r = build_desired(world, &fresh, err);
    if (r != TT_OK) {
        return r;
    }
    change->unknown_count = fresh.unknown_count;
    change->unknown = fresh.unknown;
    r = tt_ignore_restore(change->resource, fresh.desired.root, &change->desired, err);
    return r != TT_OK || !change->resource->is_autoscaled || tt_ignore_keep_replicas(change)
               ? r
               : TT_TOO_LARGE(err, "the stack");
}

/* Reports whether a rollback keeps the immutable fields of a protected object. The values that they
 * were computed from, such as the UID of a replaced object, may be gone for good. */
static bool keeps_immutable(const struct tt_stack_world *world,
                            const struct tt_stack_change *change)
{
    const struct tt_stack_resource *resource = change->resource;
    return world->is_rollback && resource->is_protected && !change->is_adoption &&
           (resource->need_count > 0 || resource->has_external_refs || resource->has_parameters ||
            resource->is_computed);
}

/* Gives `field` of the desired object its stored value. A list is restored as a whole. Returns
 * false if the document is full. */
static bool restore_field(struct tt_stack_change *change, struct tt_str field)
{
    yyjson_mut_doc *doc = change->desired.doc;
    yyjson_mut_val *parent = change->desired.root, *was = change->old.root;
    struct tt_str member;
    while (tt_path_next(&field, &member)) {
        yyjson_mut_val *val = tt_json_member(parent, member);
        was = tt_json_member(was, member);
        if (was == NULL) {
            (void)tt_json_remove(parent, member); /* may be absent */
            return true;
        }
        if (field.len == 0 || !yyjson_mut_is_obj(val) || !yyjson_mut_is_obj(was)) {
            return tt_json_put(doc, parent, member, tt_json_copy_values(doc, was));
        }
        parent = val;
    }
    return true;
}

/* Turns the change into an update of the fields that are not in `causes`, if any of them differ. */
static int update_mutable(const struct tt_stack_world *world, struct tt_stack_change *change,
                          const struct tt_issues *causes, struct tt_err *err)
{
    struct tt_issues issues;
    struct tt_err cause;
    tt_issues_init(&issues, world->arena);
    tt_err_init(&cause);
    for (size_t i = 0; i < causes->count; i++) {
        if (!restore_field(change, causes->items[i].field)) {
            return TT_TOO_LARGE(err, "the stack");
        }
    }
    if (tt_object_prepare_update(&change->desired, &change->old, TT_PART_MAIN, &cause) == TT_OK &&
        !tt_object_equal(&change->desired, &change->old) &&
        tt_object_validate_update(&change->desired, &change->old, TT_PART_MAIN, &issues, &cause) ==
            TT_OK) {
        change->kind = TT_STACK_UPDATE;
    }
    return TT_OK;
}

int tt_stack_change_replace(const struct tt_stack_world *world, struct tt_stack_change *change,
                            struct tt_str fields, struct tt_err *err)
{
    change->why = copy_message(world, fields);
    if (keeps_immutable(world, change) || tt_rollback_keeps(world, change)) {
        change->kind = TT_STACK_UNCHANGED;
        change->is_kept = true;
        return TT_OK;
    }
    change->kind = TT_STACK_REPLACE;
    const char *rejection = why_not_replace(world, change, change->why);
    if (rejection != NULL) {
        change->kind = TT_STACK_REJECTED;
        change->why = rejection;
    }
    int r = rejection == NULL ? restore_ignored(world, change, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    return change->why != NULL && name_successor(world, change) ? TT_OK
                                                                : TT_TOO_LARGE(err, "the stack");
}

/* Handles an invalid update: the object is replaced if it would be valid as a new object. */
static int replace_or_reject(const struct tt_stack_world *world, struct tt_stack_change *change,
                             const struct tt_issues *causes, struct tt_err *err)
{
    struct tt_issues alone;
    struct tt_err cause;
    TT_AUTO_BUF struct tt_buf text = {0};
    tt_issues_init(&alone, world->arena);
    tt_err_init(&cause);
    change->kind = TT_STACK_REJECTED;
    if (tt_object_validate(&change->desired, &alone, &cause) != TT_OK) {
        change->why = copy_message(world, alone.rejection);
        return TT_OK;
    }
    tt_buf_init(&text, WHY_MAX);
    for (size_t i = 0; i < causes->count; i++) {
        tt_buf_printf(&text, "%s%.*s", i > 0 ? ", " : "", TT_STR_ARG(causes->items[i].field));
    }
    int r = tt_stack_change_replace(world, change, tt_buf_view(&text), err);
    return r == TT_OK && change->is_kept ? update_mutable(world, change, causes, err) : r;
}

static int normalise(const struct tt_stack_world *world, struct tt_stack_change *change,
                     yyjson_mut_val *manifest, struct tt_err *err)
{
    struct tt_object admitted;
    struct tt_issues causes;
    struct tt_err cause;
    tt_issues_init(&causes, world->arena);
    tt_err_init(&cause);
    int r = change->unknown_count == 0
                ? tt_object_adopt(&change->desired, TT_FIELDS_STRICT, &causes, &cause)
                : TT_OK;
    if (r == TT_OK) {
        r = tt_object_prepare_update(&change->desired, &change->old, TT_PART_MAIN, &cause);
    }
    if (r == TT_ETOOLARGE ||
        (r == TT_OK && !tt_mutated_update(world, change, manifest, &admitted))) {
        return TT_TOO_LARGE(err, "the stack");
    }
    if (r != TT_OK) {
        change->kind = TT_STACK_REJECTED;
        change->why = copy_message(world, tt_str_c(tt_err_cause(&cause)));
        return TT_OK;
    }
    if (change->unknown_count == 0 ? tt_stack_convert_equal(&admitted, &change->old)
                                   : tt_object_equal(&admitted, &change->old)) {
        change->kind = TT_STACK_UNCHANGED;
        return TT_OK;
    }
    change->kind = TT_STACK_UPDATE;
    tt_drift_refine(change, &admitted);
    r = change->unknown_count == 0
            ? tt_object_validate_update(&admitted, &change->old, TT_PART_MAIN, &causes, &cause)
            : TT_OK;
    return r == TT_OK ? TT_OK : replace_or_reject(world, change, &causes, err);
}

/* Initializes the desired object as a copy of the stored one. */
static bool start_from_old(struct tt_stack_change *change)
{
    yyjson_mut_doc *doc = tt_json_new(change->old.arena);
    change->desired = change->old;
    change->desired.doc = doc;
    change->desired.root = doc != NULL ? tt_json_copy_values(doc, change->old.root) : NULL;
    if (change->desired.root == NULL) {
        return false;
    }
    yyjson_mut_doc_set_root(doc, change->desired.root);
    change->desired.versions =
        change->old.versions != NULL ? tt_json_copy_values(doc, change->old.versions) : NULL;
    return change->old.versions == NULL || change->desired.versions != NULL;
}

/* Merges `manifest` into change->desired, a copy of the stored object. With `removes`, removes the
 * fields that only the stored last-applied annotation has. */
static int merge(const struct tt_stack_world *world, struct tt_stack_change *change,
                 yyjson_mut_val *manifest, bool removes, struct tt_err *err)
{
    const struct tt_kind *kind = change->resource->kind;
    struct tt_object *desired = &change->desired;
    yyjson_mut_val *last = NULL;
    if (world->replaces) {
        desired->root = tt_json_copy_values(desired->doc, manifest);
        yyjson_mut_doc_set_root(desired->doc, desired->root);
        return desired->root != NULL ? TT_OK : TT_TOO_LARGE(err, "the stack");
    }
    if (!is_plain(world) && !tt_ignore_drop_foreign(change, &world->stack, manifest)) {
        return TT_TOO_LARGE(err, "the stack");
    }
    tt_applied_get(world->arena, change->old.root, &last);
    last = tt_stack_convert_applied(world, &change->old, last);
    if (last != NULL && !tt_object_normalize(kind, change->old.doc, last)) {
        return TT_TOO_LARGE(err, "the stack");
    }
    return tt_applied_merge(kind->has_strategic ? kind->type : NULL, desired->doc, desired->root,
                            removes ? last : NULL, manifest, err);
}

/* Merges `manifest` into a copy of change->old, and determines the kind of the change. */
static int compare_merged(const struct tt_stack_world *world, struct tt_stack_change *change,
                          yyjson_mut_val *manifest, bool removes, struct tt_err *err)
{
    int r = start_from_old(change) ? merge(world, change, manifest, removes, err)
                                   : TT_TOO_LARGE(err, "the stack");
    return r == TT_OK ? normalise(world, change, manifest, err) : r;
}

/* Merges change->desired into the stored object and leaves the result in change->desired. */
static int compare(const struct tt_stack_world *world, struct tt_stack_change *change,
                   bool may_trim, struct tt_err *err)
{
    const struct tt_kind *kind = change->resource->kind;
    struct tt_object desired = change->desired;
    int r = tt_drift_classify(world, change, err);
    if (r == TT_OK && may_trim) {
        r = tt_edit_trim(&desired, change->stored, &change->old, &change->kept, err);
    }
    change->is_trimmed = change->old.root != NULL;
    if (r == TT_OK && !change->is_trimmed) {
        if (change->is_drift && change->unknown_count == 0 &&
            tt_json_within(desired.root, change->stored)) {
            return TT_OK;
        }
        r = tt_object_parsed(kind, world->arena, change->stored, 0, &change->old, err);
    }
    if (r != TT_OK) {
        return r;
    }
    tt_object_prune(&change->old); /* on both sides, so that pruning alone causes no update */
    const struct tt_stack_change unmerged = *change;
    r = compare_merged(world, change, desired.root, true, err);
    if (r != TT_OK || !tt_drift_keeps_applied_fields(&unmerged) ||
        (change->kind != TT_STACK_REPLACE && change->kind != TT_STACK_REJECTED)) {
        return r;
    }
    const struct tt_stack_change replacement = *change;
    *change = unmerged;
    r = compare_merged(world, change, desired.root, false, err);
    *change = change->kind == TT_STACK_UPDATE ? *change : replacement;
    return r;
}

/* ---- ownership ---- */

/* Reports whether the object's annotation names a Stack that still exists. */
static bool is_owned(const struct tt_stack_world *world, yyjson_val *object)
{
    struct tt_str name = tt_stack_mark(object), ns;
    if (name.len == 0 || !tt_str_cut(&name, '/', &ns) || name.len == 0) {
        return false;
    }
    const struct tt_object_ref ref = {TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL), ns, name};
    return tt_world_item(world, &ref) != NULL;
}

static bool may_adopt(const struct tt_stack_world *world, const struct tt_stack_change *change)
{
    return change->resource->may_adopt && !is_owned(world, change->stored) &&
           !tt_is_placed(change->stored);
}

static void reject_unowned(const struct tt_stack_world *world, struct tt_stack_change *change)
{
    const char *kind =
        tt_arena_printf(world->arena, "%.*s %.*s", TT_STR_ARG(change->resource->kind->kind),
                        TT_STR_ARG(change->resource->ref.name));
    struct tt_str owner = tt_stack_mark(change->stored);
    change->kind = TT_STACK_REJECTED;
    change->why =
        is_owned(world, change->stored)
            ? tt_arena_printf(world->arena,
                              "%s belongs to the stack %.*s: to move it, apply that stack with "
                              "deletionPolicy: Retain on the resource, then without the resource, "
                              "and only then add it here with adopt: true",
                              kind, TT_STR_ARG(owner))
        : tt_is_placed(change->stored)
            ? tt_arena_printf(world->arena, "%s belongs to a hub: withdraw it there first", kind)
            : tt_arena_printf(
                  world->arena,
                  "%s already exists and belongs to no stack: set adopt: true to adopt it", kind);
    if (change->why == NULL) {
        change->why = "the object is not owned by this stack";
    }
}

/* Reports whether the error is caused by this resource's spec, and so affects no other resource. */
static bool is_bad_value(int r)
{
    return r == TT_EBADREQUEST || r == TT_EINVALID || r == TT_EFORBIDDEN;
}

/* Compares the desired object with the final state of the expired one. It runs again only if the
 * change would have replaced it. One that failed cannot be deleted to retry it, so any change
 * does. */
static int compare_expired(const struct tt_stack_world *world, struct tt_stack_change *change,
                           struct tt_err *err)
{
    const struct tt_stack_resource *resource = change->resource;
    bool has_failed =
        tt_object_has_failed(resource->kind->group, resource->kind->kind, change->stored);
    int r = compare(world, change, false, err);
    if (r == TT_OK) {
        r = tt_stack_change_preview(world, change, err);
    }
    if (r != TT_OK || change->kind == TT_STACK_REJECTED) {
        return r;
    }
    bool is_edited = change->kind == TT_STACK_UPDATE && !change->is_drift;
    if (change->kind != TT_STACK_REPLACE && !(has_failed && is_edited)) {
        *change = (struct tt_stack_change){
            .resource = resource, .kind = TT_STACK_UNCHANGED, .stored = change->stored};
        return TT_OK;
    }
    const char *why =
        tt_arena_printf(world->arena, "it has expired, and runs again for a change to %s",
                        change->why != NULL ? change->why : "its manifest");
    *change = (struct tt_stack_change){.resource = resource, .kind = TT_STACK_CREATE, .why = why};
    return build_desired(world, change, err);
}

static int find_change(const struct tt_stack_world *world, const struct tt_stack_resource *resource,
                       bool may_trim, struct tt_stack_change *change, struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    *change = (struct tt_stack_change){.resource = resource, .kind = TT_STACK_UNCHANGED};
    struct tt_stack_world reading = *world;
    reading.arena = world->stored_arena != NULL ? world->stored_arena : world->arena;
    int r = get_resource(&reading, resource, &change->item, &change->stored, err);
    if (r != TT_OK) {
        return r;
    }
    r = build_desired(world, change, &cause);
    if (is_bad_value(r)) {
        change->kind = TT_STACK_REJECTED;
        change->why = copy_message(world, tt_str_c(tt_err_cause(&cause)));
        return TT_OK;
    }
    if (r != TT_OK) {
        return TT_FAIL(err, r, "%s", tt_err_cause(&cause));
    }
    if (change->item == NULL) {
        change->kind = change->stored != NULL ? TT_STACK_UNCHANGED : TT_STACK_CREATE;
        return change->stored != NULL ? compare_expired(world, change, err) : TT_OK;
    }
    const struct tt_object_ref self = {TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL),
                                       world->stack.ns, world->stack.name};
    if (!is_plain(world) && tt_is_same_object(&resource->ref, &self)) {
        change->kind = TT_STACK_REJECTED;
        change->why = "a stack cannot manage itself: give the resource's object another name";
        return TT_OK;
    }
    change->is_adoption = !is_plain(world) && !tt_is_marked_by(change->stored, &world->stack);
    if (change->is_adoption && !may_adopt(world, change)) {
        reject_unowned(world, change);
        return TT_OK;
    }
    if (tt_json_get_str(change->stored, "metadata.deletionTimestamp").len > 0) {
        change->kind = TT_STACK_DELETING;
        return TT_OK;
    }
    return compare(world, change, may_trim, err);
}

int tt_stack_change_find(const struct tt_stack_world *world,
                         const struct tt_stack_resource *resource,
                         struct tt_stack_change *ret_change, struct tt_err *err)
{
    return find_change(world, resource, false, ret_change, err);
}

int tt_stack_change_find_trimmed(const struct tt_stack_world *world,
                                 const struct tt_stack_resource *resource,
                                 struct tt_stack_change *ret_change, struct tt_err *err)
{
    return find_change(world, resource, tt_kind_is_stack(resource->kind), ret_change, err);
}

/* ---- unknown values ---- */

/* Reports whether the field contains an unknown value or is inside one. */
static bool depends_on_unknown(yyjson_mut_val *val, struct tt_str field)
{
    struct tt_str member;
    while (!is_unknown(val) && tt_path_next(&field, &member)) {
        val = tt_json_member(val, member);
    }
    return tt_unknown_within(val);
}

/* Appends the changed immutable fields to `text`; with `only_unknown`, only those that depend on
 * unknown values. */
static void list_immutable(const struct tt_object *object, const struct tt_object *old,
                           bool only_unknown, struct tt_buf *text)
{
    struct tt_issues causes;
    tt_issues_init(&causes, object->arena);
    tt_object_check_immutable(object, old, &causes);
    for (size_t i = 0; i < causes.count; i++) {
        struct tt_str field = causes.items[i].field;
        if (!only_unknown || depends_on_unknown(object->root, field)) {
            tt_buf_printf(text, "%s%.*s", text->len > 0 ? ", " : "", TT_STR_ARG(field));
        }
    }
}

int tt_stack_change_preview(const struct tt_stack_world *world, struct tt_stack_change *change,
                            struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf fields = {0};
    struct tt_object known = change->desired;
    struct tt_issues issues;
    if (change->kind != TT_STACK_UPDATE || change->unknown_count == 0) {
        return TT_OK;
    }
    tt_buf_init(&fields, WHY_MAX);
    tt_issues_init(&issues, world->arena);
    bool is_full = false;
    known.root = tt_unknown_restore(known.doc, known.root, change->old.root, &is_full);
    if (is_full) {
        return TT_TOO_LARGE(err, "the stack");
    }
    if (tt_object_adopt(&known, TT_FIELDS_WARN, &issues, NULL) == TT_OK &&
        tt_object_prepare_update(&known, &change->old, TT_PART_MAIN, NULL) == TT_OK) {
        list_immutable(&known, &change->old, false, &fields); /* compares the normalized form */
    }
    if (fields.len > 0) {
        return tt_stack_change_replace(world, change, tt_buf_view(&fields), err);
    }
    list_immutable(&change->desired, &change->old, true, &fields);
    if (fields.len == 0) {
        return TT_OK;
    }
    if (why_not_replace(world, change, "") != NULL) {
        tt_buf_c(&fields, " cannot be changed, and replacement is not allowed: this fails if the "
                          "value known after apply differs");
        change->why = copy_message(world, tt_buf_view(&fields));
        return TT_OK;
    }
    tt_buf_c(&fields, ", unless the value known after apply is unchanged");
    return tt_stack_change_replace(world, change, tt_buf_view(&fields), err);
}

bool tt_stack_change_writes(const struct tt_stack_change *change)
{
    return change->kind == TT_STACK_CREATE || change->kind == TT_STACK_UPDATE ||
           change->kind == TT_STACK_REPLACE;
}

int tt_stack_change_check_deleted(const struct tt_stack_world *world, bool was_ready,
                                  struct tt_stack_change *change, struct tt_err *err)
{
    struct tt_inventory_entry entry;
    TT_ASSERT(change->kind == TT_STACK_CREATE);
    int r = tt_inventory_get(world->version, world->arena, &world->stack, change->resource->name,
                             &entry, err);
    change->is_drift = r == TT_OK && was_ready && entry.item != NULL &&
                       tt_is_same_object(&entry.ref, &change->resource->ref) &&
                       !(entry.flags & TT_INVENTORY_REPLACED) &&
                       find_expired(world, change->resource) == NULL;
    return r;
}

int tt_stack_outputs(const struct tt_stack_world *world, yyjson_val *outputs, yyjson_mut_doc *doc,
                     yyjson_mut_val **ret_outputs, const char **ret_why, struct tt_err *err)
{
    enum { OUTPUT_DEPTH = 3 }; /* the Stack, its status and status.outputs */
    struct tt_err cause;
    struct tt_interpolate interp = {.graph = world->graph,
                                    .doc = doc,
                                    .work = world->read_size,
                                    .find = find_value,
                                    .ctx = (void *)(uintptr_t)world};
    yyjson_val *key, *val;
    size_t i, n;
    *ret_outputs = outputs != NULL ? yyjson_mut_obj(doc) : NULL;
    *ret_why = NULL;
    yyjson_obj_foreach(outputs, i, n, key, val)
    {
        size_t before = interp.unknown_count;
        yyjson_mut_val *value = NULL;
        tt_err_init(&cause);
        int r = tt_interpolate(&interp, NULL, val, NULL, &value, &cause);
        if (r == TT_OK && !tt_value_is_storable(value, OUTPUT_DEPTH)) {
            r = TT_FAIL(&cause, TT_EINVALID, "the value " TT_NOT_STORABLE);
        }
        if (is_bad_value(r)) {
            *ret_why = tt_arena_printf(world->arena, "spec.outputs.%s: %s", yyjson_get_str(key),
                                       tt_err_cause(&cause));
            continue;
        }
        if (r != TT_OK) {
            return TT_FAIL(err, r, "%s", tt_err_cause(&cause));
        }
        if ((interp.unknown_count == before || world->shows_unknown_outputs) &&
            !tt_json_put(doc, *ret_outputs, tt_json_str_of(key), value)) {
            return TT_TOO_LARGE(err, "the stack");
        }
    }
    return TT_OK;
}
