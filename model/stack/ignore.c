/* An ignored field never appears in the last-applied annotation, so neither an edit of the manifest
 * nor a change by another client makes the annotation differ. The stored value is copied into the
 * desired object, so that it also survives inside a list that is replaced as a whole. */
#include "model/stack/ignore.h"

#include "base/elided.h"
#include "model/kinds/infra/executables.h"
#include "model/object/autoscaled.h"
#include "model/patch/three_way.h"
#include "model/stack/change.h"
#include "model/stack/inventory.h"
#include "model/stack/provider/plan.h"

enum { PATHS_MAX = 64, SHOWN_MAX = 128 };

static bool is_ignorable_metadata(struct tt_str path)
{
    struct tt_str field, key;
    if (!tt_path_next(&path, &field)) {
        return false;
    }
    return tt_str_eq_c(field, "labels") ||
           (tt_str_eq_c(field, "annotations") && tt_path_next(&path, &key) &&
            !tt_str_eq_c(key, TT_LAST_APPLIED) && !tt_str_starts(key, TT_STR(TT_STACK_GROUP "/")));
}

/* Returns why the path cannot be ignored, or NULL. */
static const char *rejection_of(const struct tt_kind *kind, struct tt_str path)
{
    struct tt_str rest = path, member;
    uint64_t index;
    if (!tt_path_next(&rest, &member) || tt_path_type(kind->type, path) == NULL) {
        return "no such field in this kind";
    }
    if (tt_str_eq_c(member, "metadata") && !is_ignorable_metadata(rest)) {
        return "of metadata, only labels and single annotations can be ignored";
    }
    if (tt_str_eq_c(member, "apiVersion") || tt_str_eq_c(member, "kind") ||
        tt_str_eq_c(member, "status")) {
        return "this field cannot be ignored";
    }
    while (rest.len > 0) {
        if (!tt_path_next(&rest, &member)) {
            return "malformed path";
        }
    }
    return tt_str_to_u64(member, &index) ? "ignore the whole list, or a field of the item" : NULL;
}

void tt_ignore_check(const struct tt_stack_resource *resource, const struct tt_field_path *path,
                     struct tt_issues *issues)
{
    const struct tt_field_path list = {.parent = path, .name = TT_STR("ignoreChanges")};
    struct tt_field_path here = {.parent = &list};
    yyjson_val *item;
    size_t n;
    yyjson_arr_foreach(yyjson_obj_get(resource->entry, "ignoreChanges"), here.index, n, item)
    {
        struct tt_str text = yyjson_is_str(item) ? tt_json_str_of(item) : TT_STR("");
        const char *why = here.index >= PATHS_MAX  ? "at most 64 fields can be ignored"
                          : resource->kind != NULL ? rejection_of(resource->kind, text)
                                                   : NULL;
        if (why != NULL) {
            tt_issues_add(issues, TT_ISSUE_INVALID, tt_field_path_format(&here, issues->arena),
                          "%.*s: %s", TT_STR_ARG(TT_ELIDED(text, SHOWN_MAX)), why);
            return;
        }
    }
}

/* Sets the field at `path` to a copy of `value`, or removes it if that is NULL. Leaves `root` as it
 * is if the field's parent is absent. Returns false if the document is full. */
static bool replace_field(yyjson_mut_doc *doc, yyjson_mut_val *root, struct tt_str path,
                          yyjson_val *value)
{
    struct tt_str member = TT_STR("");
    uint64_t index;
    while (tt_path_next(&path, &member) && path.len > 0) {
        root = yyjson_mut_is_arr(root) && tt_str_to_u64(member, &index)
                   ? yyjson_mut_arr_get(root, (size_t)index)
                   : tt_json_member(root, member);
    }
    if (!yyjson_mut_is_obj(root)) {
        return true;
    }
    if (value == NULL) {
        (void)tt_json_remove(root, member); /* may be absent */
        return true;
    }
    return tt_json_put(doc, root, member, yyjson_val_mut_copy(doc, value));
}

/* Reports whether the resource names executables, and ignores a field that they may receive. */
static bool ignores_granted_field(const struct tt_stack_resource *resource)
{
    bool is_found = false;
    yyjson_arr_iter paths = yyjson_arr_iter_with(yyjson_obj_get(resource->entry, "ignoreChanges"));
    for (yyjson_val *item; !is_found && (item = yyjson_arr_iter_next(&paths)) != NULL;) {
        struct tt_str path = tt_json_str_of(item);
        is_found = !tt_str_starts(path, TT_STR("metadata")) && !tt_str_eq_c(path, "spec.replicas");
    }
    return is_found && tt_kind_has_executables(resource->kind->group, resource->kind->kind);
}

int tt_ignore_apply(struct tt_stack_change *change, struct tt_err *err)
{
    const struct tt_object *desired = &change->desired;
    yyjson_val *paths = yyjson_obj_get(change->resource->entry, "ignoreChanges"), *item;
    yyjson_val *stored = change->stored;
    size_t i, n;
    if (stored != NULL && ignores_granted_field(change->resource) &&
        (change->specified = tt_json_copy_values(desired->doc, desired->root)) == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    if (yyjson_arr_size(paths) == 0) {
        return tt_applied_set(desired->doc, desired->root, err);
    }
    yyjson_mut_val *applied = tt_json_copy_values(desired->doc, desired->root);
    bool ok = applied != NULL;
    yyjson_arr_foreach(paths, i, n, item)
    {
        struct tt_str path = tt_json_str_of(item);
        ok = ok && replace_field(desired->doc, applied, path, NULL) &&
             (stored == NULL ||
              replace_field(desired->doc, desired->root, path, tt_path_value(stored, path)));
    }
    int r = ok ? tt_applied_set(desired->doc, applied, err) : TT_TOO_LARGE(err, "the stack");
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *text =
        tt_json_member(tt_json_mut_get(applied, "metadata.annotations"), TT_STR(TT_LAST_APPLIED));
    return text == NULL || tt_json_put_str(desired->doc,
                                           tt_json_mut_get(desired->root, "metadata.annotations"),
                                           TT_STR(TT_LAST_APPLIED), tt_json_mut_str_of(text))
               ? TT_OK
               : TT_TOO_LARGE(err, "the stack");
}

int tt_ignore_restore(const struct tt_stack_resource *resource, yyjson_mut_val *specified,
                      const struct tt_object *desired, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    yyjson_val *item;
    size_t i, n;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    tt_json_mut_write(&text, specified);
    bool ok =
        tt_buf_ok(&text) && tt_json_read(desired->arena, tt_buf_view(&text), &doc, NULL) == TT_OK;
    yyjson_arr_foreach(yyjson_obj_get(resource->entry, "ignoreChanges"), i, n, item)
    {
        struct tt_str path = tt_json_str_of(item);
        ok = ok && replace_field(desired->doc, desired->root, path,
                                 tt_path_value(yyjson_doc_get_root(doc), path));
    }
    return ok ? TT_OK : TT_TOO_LARGE(err, "the stack");
}

/* Reports whether admission authorizes the writer for what the spec field `name` refers to. The
 * field's name decides, so that a new kind needs no entry here. */
static bool is_restricted(const struct tt_kind *kind, struct tt_str name)
{
    static const char *const names[] = {
        "secret",       "secrets",          "secretRef",         "playbook",
        "hostIdentity", "workloadIdentity", "serviceAccountName"};
    static const char *const suffixes[] = {"Secret", "Secrets", "SecretRef", "SecretToRef"};
    bool is_found = tt_str_eq_c(name, "provider") && tt_str_eq_c(kind->group, TT_STACK_GROUP);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        is_found |= tt_str_eq_c(name, names[i]);
    }
    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        is_found |= tt_str_ends(name, tt_str_c(suffixes[i]));
    }
    return is_found;
}

/* Reports whether `next`, the value of a restricted field, refers to something that `stored` does
 * not. The document's depth bounds the recursion. */
static bool names_other_grant(yyjson_mut_val *stored, yyjson_mut_val *next)
{
    static const char *const members[] = {"name", "namespace", "secret", "serviceAccount"};
    if (!yyjson_mut_is_ctn(next)) {
        return (yyjson_mut_is_true(next) || tt_json_mut_str_of(next).len > 0) &&
               !tt_json_equal(next, stored);
    }
    bool is_other = false;
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        is_other |= names_other_grant(yyjson_mut_obj_get(stored, members[i]),
                                      yyjson_mut_obj_get(next, members[i]));
    }
    yyjson_mut_arr_iter before = yyjson_mut_arr_iter_with(stored);
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(next);
    for (yyjson_mut_val *item; (item = yyjson_mut_arr_iter_next(&items)) != NULL;) {
        is_other |= names_other_grant(yyjson_mut_arr_iter_next(&before), item);
    }
    return is_other;
}

/* Reports whether `next`, a spec or a part of one, sets or changes a restricted field of `stored`.
 * Descends only into the objects and lists that `type` declares, or into none if that is NULL,
 * because free-form values name no objects. The document's depth bounds the recursion. */
static bool changes_grant(const struct tt_kind *kind, const struct tt_type *type,
                          yyjson_mut_val *stored, yyjson_mut_val *next)
{
    bool is_changed = false;
    if (type != NULL && type->kind == TT_TYPE_LIST) {
        yyjson_mut_arr_iter before = yyjson_mut_arr_iter_with(stored);
        yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(next);
        for (yyjson_mut_val *item; (item = yyjson_mut_arr_iter_next(&items)) != NULL;) {
            is_changed |= changes_grant(kind, type->item, yyjson_mut_arr_iter_next(&before), item);
        }
        return is_changed;
    }
    if (type != NULL && type->kind != TT_TYPE_OBJECT) {
        return false;
    }
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(next);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
        struct tt_str name = tt_json_mut_str_of(key);
        const struct tt_field *field = type != NULL ? tt_type_field(type, name) : NULL;
        yyjson_mut_val *value = yyjson_mut_obj_iter_get_val(key);
        if (is_restricted(kind, name)) {
            is_changed |= names_other_grant(tt_json_member(stored, name), value);
        } else if (field != NULL) {
            is_changed |= changes_grant(kind, field->type, tt_json_member(stored, name), value);
        }
    }
    return is_changed;
}

static bool runs_as_author(const struct tt_kind *kind)
{
    const struct tt_type *type = tt_path_type(kind->type, TT_STR("status.author"));
    return type != NULL && tt_str_eq_c(type->name, "dev.tutti.infra.v1.Author");
}

bool tt_has_foreign_author(const struct tt_stack_change *change, const struct tt_stack_id *stack)
{
    yyjson_val *author = tt_json_get(change->stored, "status.author");
    return runs_as_author(change->resource->kind) && author != NULL &&
           !(tt_str_eq(tt_json_get_str(author, "stack.namespace"), stack->ns) &&
             tt_str_eq(tt_json_get_str(author, "stack.name"), stack->name));
}

/* Reports whether the kind's admission already keeps another user's fields from gaining a Stack's
 * permissions. A Placement is also authorized for its previous sites and overrides. A state machine
 * is authorized only for its definition, and an execution only when it is created. */
static bool has_own_check(const struct tt_kind *kind)
{
    return tt_str_eq_c(kind->kind, "Placement") || tt_str_eq_c(kind->kind, "StateMachine") ||
           tt_str_eq_c(kind->kind, "Execution");
}

/* Reports whether the update of `change` would authorize the preserved fields for `stack`. */
static bool authorizes_foreign(const struct tt_stack_change *change,
                               const struct tt_stack_id *stack, yyjson_mut_val *manifest)
{
    const struct tt_kind *kind = change->resource->kind;
    yyjson_mut_val *spec = yyjson_mut_obj_get(change->desired.root, "spec");
    yyjson_mut_val *next = yyjson_mut_obj_get(manifest, "spec");
    if (tt_str_eq_c(kind->group, TT_MANAGED_GROUP)) { /* its arguments are the provider's */
        return changes_grant(kind, NULL, spec, next);
    }
    /* A new manifest may run as another user than the Stack's last write, as in a rollback. */
    return !has_own_check(kind) &&
           (tt_has_foreign_author(change, stack) || (runs_as_author(kind) && !change->is_drift) ||
            (tt_str_ends(kind->group, TT_STR(".tutti.dev")) &&
             changes_grant(kind, tt_path_type(kind->type, TT_STR("spec")), spec, next)));
}

/* Reports whether the member `key` of a spec only scales or suspends the object, prevents a
 * deletion, or is the immutable start of a Subscription. */
static bool needs_no_grant(yyjson_mut_val *key)
{
    yyjson_mut_val *value = yyjson_mut_obj_iter_get_val(key);
    return yyjson_mut_equals_str(key, "replicas") || yyjson_mut_equals_str(key, "startFrom") ||
           (yyjson_mut_equals_str(key, "suspend") && yyjson_mut_is_true(value)) ||
           (yyjson_mut_equals_str(key, "prune") && yyjson_mut_is_false(value)) ||
           (yyjson_mut_equals_str(key, "deletionPolicy") && yyjson_mut_equals_str(value, "Retain"));
}

/* Copies the stored field at `path` to change->desired, and creates the objects that contain it.
 * Does not create lists, whose items only the manifest can supply. */
static bool keep_field(const struct tt_stack_change *change, struct tt_str path)
{
    yyjson_mut_doc *doc = change->desired.doc;
    yyjson_mut_val *parent = change->desired.root;
    yyjson_val *value = tt_path_value(change->stored, path), *stored = change->stored;
    struct tt_str rest = path, member;
    while (value != NULL && tt_path_next(&rest, &member) && rest.len > 0) {
        stored = yyjson_obj_getn(stored, member.ptr, member.len);
        if (!yyjson_is_obj(stored)) {
            return true;
        }
        if (tt_json_member(parent, member) == NULL &&
            !tt_json_put(doc, parent, member, yyjson_mut_obj(doc))) {
            return false;
        }
        parent = tt_json_member(parent, member);
    }
    return value == NULL || replace_field(doc, change->desired.root, path, value);
}

bool tt_ignore_drop_foreign(const struct tt_stack_change *change, const struct tt_stack_id *stack,
                            yyjson_mut_val *manifest)
{
    static const char *const of_stacks[] = {"parameters", "parameterDefinitions", "locals",
                                            "outputs"};
    yyjson_mut_val *live = change->desired.root, *spec = yyjson_mut_obj_get(live, "spec");
    if (tt_kind_is_stack(change->resource->kind)) {
        for (size_t i = 0; i < sizeof of_stacks / sizeof of_stacks[0]; i++) {
            (void)tt_json_remove(spec, tt_str_c(of_stacks[i])); /* may be absent */
        }
    } else if (authorizes_foreign(change, stack, manifest)) {
        yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(spec);
        for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
            if (!needs_no_grant(key)) {
                (void)yyjson_mut_obj_iter_remove(&members);
            }
        }
        /* A pending plan request passes arguments to the provider, like a spec. */
        (void)tt_json_remove(tt_json_mut_get(live, "metadata.annotations"),
                             TT_STR(TT_PLAN_REQUEST));
        yyjson_arr_iter paths =
            yyjson_arr_iter_with(yyjson_obj_get(change->resource->entry, "ignoreChanges"));
        for (yyjson_val *item; (item = yyjson_arr_iter_next(&paths)) != NULL;) {
            struct tt_str path = tt_json_str_of(item);
            if (tt_str_starts(path, TT_STR("spec")) && !keep_field(change, path)) {
                return false;
            }
        }
    }
    return true;
}

/* Marks the target of `autoscaler`. If the target's name is an expression, marks the dependency of
 * that kind with which it begins, or else all of them. */
static void mark_target(struct tt_graph *graph, const struct tt_stack_resource *autoscaler)
{
    yyjson_val *target = tt_json_get(autoscaler->object, "spec.scaleTargetRef");
    const struct tt_kind *kind = tt_scale_target_kind(graph->kinds, target);
    if (kind == NULL) {
        return;
    }
    const struct tt_object_ref ref = {kind->group, kind->plural, autoscaler->ref.ns,
                                      tt_json_get_str(target, "name")};
    const struct tt_stack_resource *named = tt_graph_find_object(graph, &ref);
    struct tt_str path = tt_str_skip(ref.name, 2), root;
    if (named == NULL && tt_str_starts(ref.name, TT_STR("${")) && tt_path_next(&path, &root)) {
        named = tt_graph_find(graph, root);
        named = named != NULL && named->kind == kind ? named : NULL;
    }
    if (named != NULL) {
        graph->resources[named - graph->resources].is_autoscaled = true;
        return;
    }
    for (uint32_t i = 0; tt_str_starts(ref.name, TT_STR("${")) && i < autoscaler->need_count; i++) {
        struct tt_stack_resource *needed = &graph->resources[autoscaler->needs[i]];
        needed->is_autoscaled |= needed->kind == kind && tt_str_eq(needed->ref.ns, ref.ns);
    }
}

void tt_ignore_mark_autoscaled(struct tt_graph *graph)
{
    for (uint32_t i = 0; i < graph->resource_count; i++) {
        if (tt_str_eq_c(graph->resources[i].ref.resource, "horizontalpodautoscalers")) {
            mark_target(graph, &graph->resources[i]);
        }
    }
}

bool tt_ignore_keep_replicas(const struct tt_stack_change *change)
{
    const struct tt_object *desired = &change->desired;
    const char *path =
        change->resource->is_autoscaled ? tt_replicas_path(desired->kind, desired->arena) : NULL;
    int64_t count = path != NULL ? tt_json_get_i64(change->stored, path, 0) : 0;
    /* An autoscaler does not start a target that has 0 replicas. */
    if (count > 0 && tt_json_mut_get_i64(desired->root, path, 1) > 0) {
        return tt_json_set(desired->doc, desired->root, path, yyjson_mut_sint(desired->doc, count));
    }
    return tt_autoscaled_keep(desired->kind, desired->arena, change->stored, desired->doc,
                              desired->root);
}

void tt_ignore_save_replicas(const struct tt_stack_world *world,
                             const struct tt_stack_change *change,
                             const struct tt_inventory_entry *old, unsigned flags,
                             struct tt_buf *row)
{
    bool is_autoscaled =
        change->resource->is_autoscaled || tt_autoscaler_of(change->stored).len > 0;
    const char *path =
        is_autoscaled ? tt_replicas_path(change->resource->kind, world->arena) : NULL;
    int64_t count = old->item != NULL ? old->replicas : 0;
    count = path != NULL ? tt_json_get_i64(change->stored, path, count) : count;
    if ((flags & TT_INVENTORY_REPLACED) && count > 0 && tt_buf_ok(row)) {
        row->len--; /* reopens the object */
        tt_buf_printf(row, ",\"replicas\":%lld}", (long long)count);
    }
}

int tt_ignore_restore_replicas(const struct tt_stack_world *world,
                               const struct tt_stack_change *change, struct tt_err *err)
{
    const struct tt_stack_resource *resource = change->resource;
    const struct tt_object *desired = &change->desired;
    struct tt_inventory_entry entry = {.item = NULL};
    int r = change->stored == NULL ? tt_inventory_get(world->version, world->arena, &world->stack,
                                                      resource->name, &entry, err)
                                   : TT_OK;
    if (r != TT_OK || entry.item == NULL || entry.replicas <= 0 ||
        !tt_is_same_object(&entry.ref, &resource->ref)) {
        return r;
    }
    const char *path = tt_replicas_path(desired->kind, desired->arena);
    if (path == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    /* In other cases, the Stack would report the count as drift. */
    bool is_kept = tt_json_mut_get(desired->root, path) == NULL ||
                   (resource->is_autoscaled && tt_json_mut_get_i64(desired->root, path, 0) > 0);
    return !is_kept || tt_json_set(desired->doc, desired->root, path,
                                   yyjson_mut_sint(desired->doc, entry.replicas))
               ? TT_OK
               : TT_TOO_LARGE(err, "the stack");
}
