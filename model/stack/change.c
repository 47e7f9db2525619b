/* Most resources are unchanged in most passes, so that case is detected first and cheaply: the
 * last-applied annotation is the same and the object contains all desired fields. Only otherwise is
 * the object copied and merged. */
#include "model/stack/change.h"

#include "model/kinds/core/normalize.h"
#include "model/object/renames.h"
#include "model/patch/three_way.h"
#include "model/stack/edit.h"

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
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    return tt_key_object(&key, ref, NULL) == TT_OK
               ? tt_version_get(world->version, tt_buf_view(&key))
               : NULL;
}

static int find_value(void *ctx, const struct tt_object_ref *ref, yyjson_val **ret_root,
                      struct tt_err *err)
{
    const struct tt_stack_world *world = ctx;
    const struct tt_part *part = world->planned ? tt_graph_part_of(world->graph, ref) : NULL;
    const struct tt_item *item;
    if (part != NULL && world->planned[part - world->graph->parts] != NULL) {
        *ret_root = world->planned[part - world->graph->parts];
        return TT_OK;
    }
    if (part != NULL) {
        return tt_world_get(world, ref, &item, ret_root, err);
    }
    int r = tt_world_may_read(world, ref, err);
    r = r == TT_OK ? tt_future_get(world->future, ref, world->arena, ret_root, err) : r;
    return r == TT_OK && *ret_root == NULL ? tt_world_get(world, ref, &item, ret_root, err) : r;
}

/* ---- the desired object ---- */

static bool is_plain(const struct tt_stack_world *world)
{
    return world->stack.name.len == 0;
}

static bool mark(const struct tt_stack_world *world, const struct tt_part *part,
                 yyjson_mut_doc *doc, yyjson_mut_val *root)
{
    bool is_sent_back = world->is_back && tt_kind_is_stack(part->kind);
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
    return tt_json_put_str(doc, annotations, TT_STR(TT_STACK_MARK), tt_buf_view(&text)) &&
           (!is_sent_back ||
            tt_json_put_str(doc, annotations, TT_STR(TT_STACK_BACK), TT_STR("true")));
}

static bool is_unknown(yyjson_mut_val *val)
{
    return tt_str_starts(tt_json_mut_str_of(val), TT_STR(TT_UNKNOWN));
}

/* Moves unknown values from a Secret's stringData to data. Base64 encoding would hide that they are
 * unknown. */
static bool fold_unknown(const struct tt_object *wish)
{
    yyjson_mut_val *texts =
        tt_kind_holds_secrets(wish->kind) ? yyjson_mut_obj_get(wish->root, "stringData") : NULL;
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(texts);
    bool ok = true;
    for (yyjson_mut_val *key; ok && (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
        if (!is_unknown(yyjson_mut_obj_iter_get_val(key))) {
            continue;
        }
        yyjson_mut_val *data = yyjson_mut_obj_get(wish->root, "data");
        if (!yyjson_mut_is_obj(data)) { /* absent, or unknown as a whole */
            data = yyjson_mut_obj(wish->doc);
            ok = tt_json_put(wish->doc, wish->root, TT_STR("data"), data);
        }
        ok =
            ok && tt_json_put(wish->doc, data, tt_json_mut_str_of(key),
                              tt_json_copy_values(wish->doc, yyjson_mut_obj_iter_remove(&members)));
    }
    return ok;
}

/* Builds the desired object, including its last-applied annotation. */
static int make_wish(const struct tt_stack_world *world, struct tt_step *step, struct tt_err *err)
{
    struct tt_object *wish = &step->wanted;
    struct tt_fill fill = {.graph = world->graph,
                           .doc = tt_json_new(world->arena),
                           .is_literal = is_plain(world),
                           .find = find_value,
                           .ctx = (void *)(uintptr_t)world};
    struct tt_field_path path = {.name = TT_STR("object")};
    *wish = (struct tt_object){
        .kind = step->part->kind, .arena = world->arena, .doc = fill.doc, .root = NULL};
    int r = fill.doc != NULL ? tt_fill_part(&fill, step->part, &path, &wish->root, err)
                             : TT_TOO_LARGE(err, "the stack");
    step->unknown_count = fill.unknown_count;
    step->unknown = fill.unknown;
    if (r == TT_OK && !is_plain(world) && !mark(world, step->part, wish->doc, wish->root)) {
        r = TT_TOO_LARGE(err, "the stack");
    }
    if (r == TT_OK) {
        yyjson_mut_doc_set_root(wish->doc, wish->root);
        r = tt_applied_set(wish->doc, wish->root, err);
    }
    if (r == TT_OK && step->unknown_count > 0 && !fold_unknown(wish)) {
        r = TT_TOO_LARGE(err, "the stack");
    }
    return r == TT_OK && !tt_object_fold(wish->kind, wish->doc, wish->root)
               ? TT_TOO_LARGE(err, "the stack")
               : r;
}

/* ---- differences ---- */

static const char *keep_message(const struct tt_stack_world *world, struct tt_str message)
{
    const char *text = tt_arena_strndup(world->arena, message.ptr, message.len);
    return text != NULL ? text : "the reason exceeds the size limit";
}

static struct tt_str applied_of(yyjson_val *object)
{
    return tt_json_str_of(
        yyjson_obj_get(tt_json_get(object, "metadata.annotations"), TT_LAST_APPLIED));
}

/* Chooses an unused name for the successor, because an existing object must not be adopted without
 * permission. */
static bool name_successor(const struct tt_stack_world *world, struct tt_step *step)
{
    if (step->kind != TT_STEP_REPLACE || !step->part->is_made_first) {
        return true;
    }
    struct tt_part next = *step->part;
    unsigned tries = 0;
    do {
        next.ref.name = tt_graph_successor(world->graph, &next, world->arena);
    } while (next.ref.name.len > 0 && tt_world_item(world, &next.ref) != NULL &&
             ++tries < SUCCESSORS_MAX);
    step->successor = next.ref.name;
    return step->successor.len > 0 &&
           tt_json_set_str(step->wanted.doc, step->wanted.root, "metadata.name", step->successor);
}

/* Returns why the object cannot be replaced, or NULL if it can. `fields` lists the changed
 * immutable fields. */
static const char *why_not_replace(const struct tt_stack_world *world, const struct tt_step *step,
                                   const char *fields)
{
    const char *before = "", *after = NULL;
    if (is_plain(world)) {
        after = " cannot be changed: delete the object first";
    } else if (step->is_adoption) {
        after = " cannot be changed, and adoption never deletes an object: match the existing value, or delete the object first";
    } else if (step->part->is_protected) {
        before = "the resource is protected, and changing ";
        after = " would replace it: revert the change, or set protect: false first";
    } else {
        return NULL;
    }
    const char *text = tt_arena_printf(world->arena, "%s%s%s", before, fields, after);
    return text != NULL ? text : "the object cannot be replaced";
}

/* Makes the change a REPLACE, or rejects it. `fields` names the fields that force the
 * replacement. */
static int replace_for(const struct tt_stack_world *world, struct tt_step *step,
                       struct tt_str fields, struct tt_err *err)
{
    step->why = keep_message(world, fields);
    step->kind = TT_STEP_REPLACE;
    const char *refusal = why_not_replace(world, step, step->why);
    if (refusal != NULL) {
        step->kind = TT_STEP_REFUSED;
        step->why = refusal;
    }
    return step->why != NULL && name_successor(world, step) ? TT_OK
                                                            : TT_TOO_LARGE(err, "the stack");
}

/* Handles an invalid update: the object is replaced if it would be valid as a new object. */
static int judge_refused(const struct tt_stack_world *world, struct tt_step *step,
                         const struct tt_issues *causes, struct tt_err *err)
{
    struct tt_issues alone;
    struct tt_err cause;
    TT_AUTO_BUF struct tt_buf text = {0};
    tt_issues_init(&alone, world->arena);
    tt_err_init(&cause);
    step->kind = TT_STEP_REFUSED;
    if (tt_object_validate(&step->wanted, &alone, &cause) != TT_OK) {
        step->why = keep_message(world, alone.refusal);
        return TT_OK;
    }
    tt_buf_init(&text, WHY_MAX);
    for (size_t i = 0; i < causes->count; i++) {
        tt_buf_printf(&text, "%s%.*s", i > 0 ? ", " : "", TT_STR_ARG(causes->items[i].field));
    }
    return replace_for(world, step, tt_buf_view(&text), err);
}

static int normalise(const struct tt_stack_world *world, struct tt_step *step, struct tt_err *err)
{
    struct tt_issues causes;
    struct tt_err cause;
    tt_issues_init(&causes, world->arena);
    tt_err_init(&cause);
    int r = step->unknown_count == 0
                ? tt_object_adopt(&step->wanted, TT_FIELDS_STRICT, &causes, &cause)
                : TT_OK;
    r = r == TT_OK ? tt_object_prepare_update(&step->wanted, &step->old, TT_PART_MAIN, &cause) : r;
    if (r == TT_ETOOLARGE) {
        return TT_TOO_LARGE(err, "the stack");
    }
    if (r != TT_OK) {
        step->kind = TT_STEP_REFUSED;
        step->why = keep_message(world, tt_str_c(tt_err_cause(&cause)));
        return TT_OK;
    }
    if (tt_object_equal(&step->wanted, &step->old)) {
        step->kind = TT_STEP_NONE;
        return TT_OK;
    }
    step->kind = TT_STEP_UPDATE;
    r = step->unknown_count == 0
            ? tt_object_validate_update(&step->wanted, &step->old, TT_PART_MAIN, &causes, &cause)
            : TT_OK;
    return r == TT_OK ? TT_OK : judge_refused(world, step, &causes, err);
}

/* Initializes the desired object as a copy of the stored one. */
static bool start_from_old(struct tt_step *step)
{
    yyjson_mut_doc *doc = tt_json_new(step->old.arena);
    step->wanted = step->old;
    step->wanted.doc = doc;
    step->wanted.root = doc != NULL ? tt_json_copy_values(doc, step->old.root) : NULL;
    if (step->wanted.root == NULL) {
        return false;
    }
    yyjson_mut_doc_set_root(doc, step->wanted.root);
    step->wanted.versions =
        step->old.versions != NULL ? tt_json_copy_values(doc, step->old.versions) : NULL;
    return step->old.versions == NULL || step->wanted.versions != NULL;
}

/* Merges change->desired into the stored object and leaves the result in change->desired. */
static int compare(const struct tt_stack_world *world, struct tt_step *step, bool may_pare,
                   struct tt_err *err)
{
    const struct tt_kind *kind = step->part->kind;
    const struct tt_type *type = kind->has_strategic ? kind->type : NULL;
    struct tt_object wish = step->wanted;
    struct tt_str before = applied_of(step->stored);
    struct tt_str now = tt_json_mut_str_of(tt_json_member(
        tt_json_mut_get(wish.root, "metadata.annotations"), TT_STR(TT_LAST_APPLIED)));
    yyjson_mut_val *last = NULL;
    step->is_drift = !step->is_adoption && tt_str_eq(before, now); /* an adopted object may have an old annotation */
    int r = may_pare ? tt_edit_pare(&wish, step->stored, &step->old, &step->kept, err) : TT_OK;
    step->is_pared = step->old.root != NULL;
    if (r == TT_OK && !step->is_pared) {
        if (step->is_drift && step->unknown_count == 0 && tt_json_within(wish.root, step->stored)) {
            return TT_OK;
        }
        r = tt_object_parsed(kind, world->arena, step->stored, 0, &step->old, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (!start_from_old(step)) {
        return TT_TOO_LARGE(err, "the stack");
    }
    tt_applied_get(world->arena, step->old.root, &last);
    if (last != NULL && !tt_object_fold(kind, step->old.doc, last)) {
        return TT_TOO_LARGE(err, "the stack");
    }
    r = tt_applied_merge(type, step->wanted.doc, step->wanted.root, last, wish.root, err);
    return r == TT_OK ? normalise(world, step, err) : r;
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

static void refuse_foreign(const struct tt_stack_world *world, struct tt_step *step)
{
    const char *kind =
        tt_arena_printf(world->arena, "%.*s %.*s", TT_STR_ARG(step->part->kind->kind),
                        TT_STR_ARG(step->part->ref.name));
    struct tt_str owner = tt_stack_mark(step->stored);
    step->kind = TT_STEP_REFUSED;
    step->why = is_owned(world, step->stored)
                    ? tt_arena_printf(world->arena,
                                      "%s belongs to the stack %.*s: remove it from that stack first (deletionPolicy: Retain keeps the object)",
                                      kind, TT_STR_ARG(owner))
                    : tt_arena_printf(world->arena,
                                      "%s already exists and belongs to no stack: set adopt: true to adopt it",
                                      kind);
    if (step->why == NULL) {
        step->why = "the object is not owned by this stack";
    }
}

/* Reports whether the error is caused by this resource's spec, and so affects no other resource. */
static bool is_bad_value(int r)
{
    return r == TT_EBADREQUEST || r == TT_EINVALID || r == TT_EFORBIDDEN;
}

static int find_step(const struct tt_stack_world *world, const struct tt_part *part, bool may_pare,
                     struct tt_step *step, struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    *step = (struct tt_step){.part = part, .kind = TT_STEP_NONE};
    struct tt_stack_world reading = *world;
    reading.arena = world->stored_arena != NULL ? world->stored_arena : world->arena;
    int r = tt_world_get(&reading, &part->ref, &step->item, &step->stored, err);
    if (r != TT_OK) {
        return r;
    }
    r = make_wish(world, step, &cause);
    if (is_bad_value(r)) {
        step->kind = TT_STEP_REFUSED;
        step->why = keep_message(world, tt_str_c(tt_err_cause(&cause)));
        return TT_OK;
    }
    if (r != TT_OK) {
        return TT_FAIL(err, r, "%s", tt_err_cause(&cause));
    }
    if (step->item == NULL) {
        step->kind = TT_STEP_CREATE;
        return TT_OK;
    }
    step->is_adoption = !is_plain(world) && !tt_is_marked_by(step->stored, &world->stack);
    if (step->is_adoption && (!part->may_adopt || is_owned(world, step->stored))) {
        refuse_foreign(world, step);
        return TT_OK;
    }
    if (tt_json_get_str(step->stored, "metadata.deletionTimestamp").len > 0) {
        step->kind = TT_STEP_GOING;
        return TT_OK;
    }
    return compare(world, step, may_pare, err);
}

int tt_step_find(const struct tt_stack_world *world, const struct tt_part *part,
                 struct tt_step *ret_step, struct tt_err *err)
{
    return find_step(world, part, false, ret_step, err);
}

int tt_step_find_pared(const struct tt_stack_world *world, const struct tt_part *part,
                       struct tt_step *ret_step, struct tt_err *err)
{
    return find_step(world, part, tt_kind_is_stack(part->kind), ret_step, err);
}

/* Returns the serialized size in bytes, or a value above any object limit on overflow. */
static size_t size_of(yyjson_mut_val *object)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    tt_json_mut_write(&text, object);
    return tt_buf_ok(&text) ? text.len : SIZE_MAX / 2;
}

bool tt_step_needs_whole(const struct tt_step *step)
{
    if (!step->is_pared || step->kind != TT_STEP_UPDATE) {
        return step->is_pared && step->kind != TT_STEP_NONE;
    }
    return step->item->value.bytes.len + size_of(step->wanted.root) >
           TT_OBJECT_SIZE_MAX + size_of(step->old.root);
}

/* ---- unknown values ---- */

/* Reports whether the value is or contains an unknown value. The document's depth bounds the
 * recursion. */
static bool holds_unknown(yyjson_mut_val *val)
{
    bool is_found = is_unknown(val);
    yyjson_mut_val *key, *item;
    size_t i, n;
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        is_found = is_found || holds_unknown(item);
    }
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        is_found = is_found || holds_unknown(item);
    }
    return is_found;
}

/* Reports whether the field contains an unknown value or is inside one. */
static bool is_in_doubt(yyjson_mut_val *val, struct tt_str field)
{
    struct tt_str member;
    while (!is_unknown(val) && tt_path_next(&field, &member)) {
        val = tt_json_member(val, member);
    }
    return holds_unknown(val);
}

/* Copies `val`, replacing each unknown value with its old value or omitting it if there was none.
 * Returns NULL if `val` itself is omitted or *ret_is_full is set. The document's depth bounds the
 * recursion. */
static yyjson_mut_val *as_before(yyjson_mut_doc *doc, yyjson_mut_val *val, yyjson_mut_val *was,
                                 bool *ret_is_full)
{
    if (is_unknown(val) && was == NULL) {
        return NULL;
    }
    yyjson_mut_val *copy = yyjson_mut_is_obj(val) ? yyjson_mut_obj(doc)
                           : yyjson_mut_is_arr(val)
                               ? yyjson_mut_arr(doc)
                               : tt_json_copy_values(doc, is_unknown(val) ? was : val);
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(was);
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(was);
    yyjson_mut_val *key, *item;
    size_t i, n;
    *ret_is_full |= copy == NULL;
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        yyjson_mut_val *old =
            holds_unknown(item) ? yyjson_mut_obj_iter_getn(&members, name.ptr, name.len) : NULL;
        yyjson_mut_val *member = as_before(doc, item, old, ret_is_full);
        *ret_is_full |=
            member != NULL && !yyjson_mut_obj_add(copy, tt_json_copy_values(doc, key), member);
    }
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        yyjson_mut_val *next = as_before(doc, item, yyjson_mut_arr_iter_next(&items), ret_is_full);
        *ret_is_full |= next != NULL && !yyjson_mut_arr_append(copy, next);
    }
    return copy;
}

/* Appends the changed immutable fields to `text`; with `only_unknown`, only those that depend on
 * unknown values. */
static void list_fixed(const struct tt_object *object, const struct tt_object *old,
                       bool only_in_doubt, struct tt_buf *text)
{
    struct tt_issues causes;
    tt_issues_init(&causes, object->arena);
    tt_object_check_fixed(object, old, &causes);
    for (size_t i = 0; i < causes.count; i++) {
        struct tt_str field = causes.items[i].field;
        if (!only_in_doubt || is_in_doubt(object->root, field)) {
            tt_buf_printf(text, "%s%.*s", text->len > 0 ? ", " : "", TT_STR_ARG(field));
        }
    }
}

int tt_step_foresee(const struct tt_stack_world *world, struct tt_step *step, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf fields;
    struct tt_object known = step->wanted;
    struct tt_issues issues;
    if (step->kind != TT_STEP_UPDATE || step->unknown_count == 0) {
        return TT_OK;
    }
    tt_buf_init(&fields, WHY_MAX);
    tt_issues_init(&issues, world->arena);
    bool is_full = false;
    known.root = as_before(known.doc, known.root, step->old.root, &is_full);
    if (is_full) {
        return TT_TOO_LARGE(err, "the stack");
    }
    if (tt_object_adopt(&known, TT_FIELDS_WARN, &issues, NULL) == TT_OK &&
        tt_object_prepare_update(&known, &step->old, TT_PART_MAIN, NULL) == TT_OK) {
        list_fixed(&known, &step->old, false, &fields); /* compares the normalized form */
    }
    if (fields.len > 0) {
        return replace_for(world, step, tt_buf_view(&fields), err);
    }
    list_fixed(&step->wanted, &step->old, true, &fields);
    if (fields.len == 0) {
        return TT_OK;
    }
    if (why_not_replace(world, step, "") != NULL) {
        tt_buf_c(&fields, " cannot be changed, and replacement is not allowed: this fails if the value known after apply differs");
        step->why = keep_message(world, tt_buf_view(&fields));
        return TT_OK;
    }
    tt_buf_c(&fields, ", unless the value known after apply is unchanged");
    return replace_for(world, step, tt_buf_view(&fields), err);
}

bool tt_step_is_changing(const struct tt_step *step)
{
    return step->kind == TT_STEP_CREATE || step->kind == TT_STEP_UPDATE ||
           step->kind == TT_STEP_REPLACE;
}

int tt_step_find_deletion(const struct tt_stack_world *world, bool is_good, struct tt_step *step,
                          struct tt_err *err)
{
    struct tt_holding holding;
    TT_ASSERT(step->kind == TT_STEP_CREATE);
    int r = tt_holding_get(world->version, world->arena, &world->stack, step->part->name, &holding,
                           err);
    step->is_drift = r == TT_OK && is_good && holding.item != NULL &&
                     tt_is_same_object(&holding.ref, &step->part->ref) &&
                     !(holding.past & TT_HOLDING_REPLACED);
    return r;
}

int tt_stack_outputs(const struct tt_stack_world *world, yyjson_val *outputs, yyjson_mut_doc *doc,
                     yyjson_mut_val **ret_outputs, const char **ret_why, struct tt_err *err)
{
    struct tt_err cause;
    struct tt_fill fill = {
        .graph = world->graph, .doc = doc, .find = find_value, .ctx = (void *)(uintptr_t)world};
    struct tt_field_path path = {.name = TT_STR("outputs")};
    yyjson_val *key, *val;
    size_t i, n;
    *ret_outputs = outputs != NULL ? yyjson_mut_obj(doc) : NULL;
    *ret_why = NULL;
    yyjson_obj_foreach(outputs, i, n, key, val)
    {
        size_t before = fill.unknown_count;
        yyjson_mut_val *value = NULL;
        tt_err_init(&cause);
        int r = tt_fill(&fill, NULL, val, &path, &value, &cause);
        if (is_bad_value(r)) {
            *ret_why = tt_arena_printf(world->arena, "spec.outputs.%s: %s", yyjson_get_str(key),
                                       tt_err_cause(&cause));
            continue;
        }
        if (r != TT_OK) {
            return TT_FAIL(err, r, "%s", tt_err_cause(&cause));
        }
        if (fill.unknown_count == before &&
            !tt_json_put(doc, *ret_outputs, tt_json_str_of(key), value)) {
            return TT_TOO_LARGE(err, "the stack");
        }
    }
    return TT_OK;
}
