/* A Stack's own diff omits its objects, which have their own lines unless the Stack is suspended.
 * Values that go into a Secret are never shown. */
#include "model/stack/plan_output.h"

#include <stdio.h>

#include "base/map.h"
#include "model/stack/cost/plan_cost.h"
#include "model/stack/diff.h"
#include "model/stack/parameters.h"

static const char *const action_names[TT_ACTION_COUNT] = {"create",  "update", "replace",  "delete",
                                                          "release", "refuse", "unchanged"};

static bool put_names(struct tt_plan_output *output, yyjson_mut_val *item,
                      const struct tt_plan_line *line)
{
    char number[TT_U64_DIGITS_MAX], stack[TT_OBJECT_KEY_SIZE_MAX] = "";
    size_t digits = line->item != NULL ? tt_u64_digits(line->item->mod_revision, number) : 0;
    if (line->stack != NULL) {
        (void)snprintf(stack, sizeof stack, "%.*s/%.*s", TT_STR_ARG(line->stack->ns),
                       TT_STR_ARG(line->stack->name));
    }
    static const char *const names[] = {"action", "stack",     "resource", "apiVersion",
                                        "kind",   "namespace", "name",     "resourceVersion",
                                        "why",    "successor", "moreHash"};
    const struct tt_str texts[] = {tt_str_c(action_names[line->action]),
                                   tt_str_c(stack),
                                   line->resource,
                                   line->api_version,
                                   line->kind,
                                   line->ref->ns,
                                   line->ref->name,
                                   tt_str(number, digits),
                                   tt_str_c(line->why),
                                   line->successor,
                                   tt_str_c(line->more_hash)};
    bool ok = !line->lacks_preview || yyjson_mut_obj_add_true(output->doc, item, "previewMissing");
    for (size_t i = 0; ok && i < sizeof texts / sizeof texts[0]; i++) {
        ok = texts[i].len == 0 || tt_json_put_str(output->doc, item, tt_str_c(names[i]), texts[i]);
    }
    return ok;
}

/* Lists the resources that enclose a refused resource, outermost first. */
static bool put_within(const struct tt_plan_output *output, yyjson_mut_val *item,
                       const struct tt_plan_line *line)
{
    if (line->action != TT_ACTION_REJECT || output->within == NULL) {
        return true;
    }
    yyjson_mut_val *names = yyjson_mut_arr(output->doc);
    bool ok = tt_json_put(output->doc, item, TT_STR("within"), names);
    for (const struct tt_field_path *at = output->within; ok && at != NULL; at = at->parent) {
        ok = yyjson_mut_arr_prepend(names,
                                    yyjson_mut_strncpy(output->doc, at->name.ptr, at->name.len));
    }
    return ok;
}

int tt_plan_output_add(struct tt_plan_output *output, const struct tt_plan_line *line,
                       struct tt_err *err)
{
    yyjson_mut_doc *doc = output->doc;
    yyjson_mut_val *item = yyjson_mut_obj(doc);
    output->counts[line->action]++;
    if (output->source->visit != NULL) {
        output->source->visit(output->source->ctx, line->ref, line->action != TT_ACTION_UNCHANGED);
    }
    if (line->action == TT_ACTION_UNCHANGED && !output->source->is_full) {
        return TT_OK;
    }
    bool ok = put_names(output, item, line) && put_within(output, item, line) &&
              plan_cost_add(output, line) &&
              tt_json_put_i64(doc, item, TT_STR("object"), (int64_t)output->object) &&
              (line->needs == NULL || tt_json_put(doc, item, TT_STR("needs"), line->needs)) &&
              (line->fields == NULL || tt_json_put(doc, item, TT_STR("fields"), line->fields)) &&
              (line->more_fields == 0 ||
               tt_json_put_i64(doc, item, TT_STR("moreFields"), (int64_t)line->more_fields));
    return ok && yyjson_mut_arr_append(output->changes, item) ? TT_OK
                                                              : TT_TOO_LARGE(err, "the plan");
}

/* ---- changes ---- */

static bool may_hold_secrets(const struct tt_kinds *kinds, yyjson_mut_val *object)
{
    const struct tt_kind *kind =
        tt_kinds_kind(kinds, tt_json_mut_str_of(tt_json_member(object, TT_STR("apiVersion"))),
                      tt_json_mut_str_of(tt_json_member(object, TT_STR("kind"))));
    return kind == NULL || tt_kind_holds_secrets(kind) || tt_kind_is_stack(kind);
}

/* Copies `side`, a Stack before or after the change, without its objects, which have their own
 * lines. The objects of a suspended Stack have none, so they remain unless they may hold secrets.
 * Returns other kinds unchanged. */
static yyjson_mut_val *without_objects(const struct tt_plan_output *output,
                                       const struct tt_stack_change *change,
                                       const struct tt_object *side)
{
    yyjson_mut_val *copy = side->root, *item;
    size_t i, n;
    if (copy != NULL && tt_kind_is_stack(change->resource->kind)) {
        bool is_suspended =
            yyjson_mut_is_true(tt_json_mut_get(change->desired.root, "spec.suspend"));
        copy = tt_json_copy_values(side->doc, side->root);
        yyjson_mut_arr_foreach(tt_json_mut_get(copy, "spec.resources"), i, n, item)
        {
            if (!is_suspended ||
                may_hold_secrets(output->source->kinds, tt_json_member(item, TT_STR("object")))) {
                (void)tt_json_remove(item, TT_STR("object")); /* absent in an invalid resource */
            }
            (void)tt_json_remove(item, TT_STR("forEach")); /* may hold the values of Secrets */
        }
    }
    return copy;
}

enum { LOCAL_DEPTH_MAX = 64 }; /* bounds the recursion */
enum { NAMES_MAX = 1 << 20 };  /* more than two Stacks can contain */

/* Collects the parameters and locals of a Stack that are used in Secrets. */
struct secrets {
    struct tt_map *unvisited; /* owned; the locals that have not been searched */
    struct tt_map *added;     /* owned; the keys of `names` */
    unsigned depth;           /* locals that are being searched */
    yyjson_mut_doc *doc;      /* borrowed */
    yyjson_mut_val *names;    /* its keys are the parameter names */
    bool is_full;             /* the document is full */
};

/* Returns a map of the members of `object`, which the caller frees. No limit applies to the names
 * in a resource whose `when` is false, so they must not be searched linearly. */
static struct tt_map *index_members(yyjson_val *object)
{
    struct tt_map *members = tt_map_new(yyjson_obj_size(object) + 1, NULL);
    yyjson_val *key, *val;
    size_t i, n;
    yyjson_obj_foreach(object, i, n, key, val)
    {
        TT_IGNORE(tt_map_set(members, tt_json_str_of(key), val, NULL)); /* all fit */
    }
    return members;
}

static void add_name(struct secrets *secrets, struct tt_str name)
{
    yyjson_mut_doc *doc = secrets->doc;
    if (tt_map_get(secrets->added, name) == NULL) {
        secrets->is_full |=
            tt_map_set(secrets->added, name, secrets, NULL) != TT_OK ||
            !yyjson_mut_obj_add(secrets->names, yyjson_mut_strncpy(doc, name.ptr, name.len),
                                yyjson_mut_true(doc));
    }
}

static int found_secret(void *ctx, struct tt_str text, const struct tt_field_path *path)
{
    struct secrets *secrets = ctx;
    struct tt_reference reference;
    struct tt_str rest = text, name;
    (void)path;
    if (tt_path_next(&rest, &name) && tt_str_eq_c(name, "locals") && tt_path_next(&rest, &name)) {
        const struct tt_reference_visit visit = {found_secret, secrets};
        yyjson_val *local = tt_map_get(secrets->unvisited, name);
        tt_map_remove(secrets->unvisited, name);
        add_name(secrets, name);
        secrets->is_full |= secrets->depth == LOCAL_DEPTH_MAX;
        secrets->depth++;
        int r = secrets->is_full ? 0 : tt_references_each(NULL, local, NULL, &visit);
        secrets->depth--;
        return r;
    }
    if (tt_reference_parse(text, &reference) && reference.kind == TT_REFERENCE_PARAMETER) {
        add_name(secrets, reference.name);
    }
    return 0;
}

/* Visits the references in the sensitive parameters of the nested Stack with this spec. */
static void visit_sensitive(yyjson_val *spec, const struct tt_reference_visit *visit)
{
    struct tt_map *values = index_members(yyjson_obj_get(spec, "parameters"));
    yyjson_val *definitions = yyjson_obj_get(spec, "parameterDefinitions"), *key, *definition;
    size_t i, n;
    yyjson_obj_foreach(definitions, i, n, key, definition)
    {
        if (yyjson_is_true(yyjson_obj_get(definition, "sensitive"))) {
            yyjson_val *val = tt_map_get(values, tt_json_str_of(key));
            TT_IGNORE(tt_references_each(NULL, val, NULL, visit)); /* always returns 0 */
        }
    }
    tt_map_free(values);
}

/* Collects the secret parameters of `stack`, which may be NULL. An untyped parameter that is passed
 * to a nested Stack counts, because that Stack may use it in a Secret. */
static void find_secrets(const struct tt_plan_output *output, yyjson_val *stack,
                         struct secrets *secrets)
{
    const struct tt_reference_visit visit = {found_secret, secrets};
    yyjson_val *definitions = tt_json_get(stack, "spec.parameterDefinitions"), *key, *item;
    size_t i, n;
    yyjson_val *locals = tt_json_get(stack, "spec.locals");
    if (yyjson_obj_size(tt_json_get(stack, "spec.parameters")) + yyjson_obj_size(locals) +
            yyjson_obj_size(definitions) ==
        0) {
        return;
    }
    secrets->unvisited = index_members(locals);
    yyjson_obj_foreach(definitions, i, n, key, item)
    {
        if (yyjson_is_true(yyjson_obj_get(item, "sensitive"))) {
            add_name(secrets, tt_json_str_of(key));
        }
    }
    yyjson_arr_foreach(tt_json_get(stack, "spec.resources"), i, n, item)
    {
        yyjson_val *object = yyjson_obj_get(item, "object");
        const struct tt_kind *kind =
            tt_kinds_kind(output->source->kinds, tt_json_get_str(object, "apiVersion"),
                          tt_json_get_str(object, "kind"));
        if (kind != NULL && tt_kind_is_stack(kind) && yyjson_obj_size(definitions) > 0) {
            visit_sensitive(yyjson_obj_get(object, "spec"), &visit);
        } else if (kind != NULL && (tt_kind_holds_secrets(kind) || tt_kind_is_stack(kind))) {
            /* Both always return 0. The object can use the items of forEach. */
            TT_IGNORE(tt_references_each(kind, object, NULL, &visit));
            TT_IGNORE(tt_references_each(NULL, yyjson_obj_get(item, "forEach"), NULL, &visit));
        }
    }
    tt_map_free(TT_TAKE(secrets->unvisited));
}

static int add_fields(struct tt_plan_output *output, const struct tt_stack_change *change,
                      struct tt_plan_line *line, struct tt_err *err)
{
    const struct tt_kind *kind = change->resource->kind;
    yyjson_mut_val *after = without_objects(output, change, &change->desired);
    yyjson_mut_val *before = without_objects(output, change, &change->old);
    struct secrets secrets = {.doc = change->desired.doc,
                              .names = yyjson_mut_obj(change->desired.doc)};
    line->fields = yyjson_mut_arr(output->doc);
    if (tt_kind_is_stack(kind) && change->old.root == NULL) {
        /* The definitions of a new Stack would bury its values. `after` is a copy. */
        (void)tt_json_remove_path(after, "spec.parameterDefinitions");
    }
    if (tt_kind_is_stack(kind)) {
        secrets.added = tt_map_new(NAMES_MAX, NULL);
        find_secrets(output, change->resource->object, &secrets);
        find_secrets(output, change->stored, &secrets);
        tt_map_free(secrets.added);
    }
    if (line->fields == NULL || after == NULL || (before == NULL && change->old.root != NULL) ||
        secrets.names == NULL || secrets.is_full) {
        return TT_TOO_LARGE(err, "the plan");
    }
    struct tt_diff diff = {.kind = kind,
                           .before = before,
                           .after = after,
                           .secrets = secrets.names,
                           .revision = change->item != NULL ? change->item->mod_revision : 0};
    int r = tt_diff(&diff, output->doc, line->fields, err);
    line->more_fields = diff.count - yyjson_mut_arr_size(line->fields);
    if (r == TT_OK && line->more_fields > 0) {
        line->more_hash = tt_arena_printf(output->scratch, "%s", diff.more_hash);
        r = line->more_hash != NULL ? TT_OK : TT_TOO_LARGE(err, "the plan");
    }
    return r;
}

static enum tt_action action_of(enum tt_stack_change_kind kind)
{
    switch (kind) {
    case TT_STACK_CREATE:
    case TT_STACK_DELETING:
        return TT_ACTION_CREATE;
    case TT_STACK_UPDATE:
        return TT_ACTION_UPDATE;
    case TT_STACK_REPLACE:
        return TT_ACTION_REPLACE;
    case TT_STACK_REJECTED:
        return TT_ACTION_REJECT;
    case TT_STACK_UNCHANGED:
        break;
    }
    return TT_ACTION_UNCHANGED;
}

static int add_needs(struct tt_plan_output *output, const struct tt_graph *graph,
                     const struct tt_stack_resource *resource, struct tt_plan_line *line,
                     struct tt_err *err)
{
    line->needs = yyjson_mut_arr(output->doc);
    for (uint32_t i = 0; line->needs != NULL && i < resource->need_count; i++) {
        struct tt_str name = graph->resources[resource->needs[i]].name;
        if (!yyjson_mut_arr_add_strncpy(output->doc, line->needs, name.ptr, name.len)) {
            line->needs = NULL;
        }
    }
    return line->needs != NULL ? TT_OK : TT_TOO_LARGE(err, "the plan");
}

int tt_plan_output_add_change(struct tt_plan_output *output, const struct tt_stack_world *world,
                              const struct tt_stack_change *change, struct tt_err *err)
{
    const struct tt_stack_resource *resource = change->resource;
    bool is_plain = world->stack.name.len == 0;
    struct tt_plan_line line = {.action = action_of(change->kind),
                                .stack = is_plain ? NULL : &world->stack,
                                .resource = resource->name,
                                .api_version = resource->kind->api_version,
                                .kind = resource->kind->kind,
                                .ref = &resource->ref,
                                .item = change->item,
                                .why = change->why,
                                .lacks_preview = change->lacks_preview,
                                .successor = change->successor};
    int r = TT_OK;
    if (change->kind == TT_STACK_UPDATE && line.why == NULL) {
        line.why = change->is_adoption ? "the object already exists and will be adopted"
                   : change->is_drift  ? "changed outside the stack"
                                       : NULL;
    }
    if (change->successor.len > 0 && resource->is_retained) {
        const char *why = tt_arena_printf(output->scratch, "%s; the old object is retained",
                                          line.why != NULL ? line.why : "replaced");
        line.why = why != NULL ? why : line.why;
    }
    if (tt_stack_change_writes(change)) {
        line.desired = change->desired.root;
        r = add_fields(output, change, &line, err);
    }
    if (r == TT_OK && output->source->is_full && !is_plain) {
        r = add_needs(output, world->graph, resource, &line, err);
    }
    return r == TT_OK ? tt_plan_output_add(output, &line, err) : r;
}

int tt_plan_output_finish(const struct tt_plan_output *output, yyjson_mut_val **ret_plan,
                          struct tt_err *err)
{
    yyjson_mut_val *plan = yyjson_mut_obj(output->doc), *summary = yyjson_mut_obj(output->doc);
    bool ok = tt_json_put(output->doc, plan, TT_STR("summary"), summary) &&
              tt_json_put(output->doc, plan, TT_STR("changes"), output->changes) &&
              plan_cost_finish(output, plan) &&
              (output->violations == NULL ||
               tt_json_put(output->doc, plan, TT_STR("violations"), output->violations));
    for (size_t i = 0; ok && i < TT_ACTION_COUNT; i++) {
        ok = tt_json_put_i64(output->doc, summary, tt_str_c(action_names[i]), output->counts[i]);
    }
    *ret_plan = plan;
    return ok ? TT_OK : TT_TOO_LARGE(err, "the plan");
}
