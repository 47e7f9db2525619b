/* A Stack's own diff omits its objects, which have their own lines. Values that go into a Secret
 * are never shown. */
#include "model/stack/plan_output.h"

#include <stdio.h>

#include "model/stack/diff.h"

static const char *const action_names[TT_ACTION_COUNT] = {"create",  "update", "replace",  "delete",
                                                          "release", "refuse", "unchanged"};

static bool put_names(struct tt_lines *lines, yyjson_mut_val *item, const struct tt_line *line)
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
    bool ok = true;
    for (size_t i = 0; ok && i < sizeof texts / sizeof texts[0]; i++) {
        ok = texts[i].len == 0 || tt_json_put_str(lines->doc, item, tt_str_c(names[i]), texts[i]);
    }
    return ok;
}

/* Adds a line. Sets *ret_item to its JSON, unless the line is omitted. */
static int add_line(struct tt_lines *lines, const struct tt_line *line, yyjson_mut_val **ret_item,
                    struct tt_err *err)
{
    yyjson_mut_doc *doc = lines->doc;
    yyjson_mut_val *item = yyjson_mut_obj(doc);
    lines->counts[line->action]++;
    if (lines->source->see != NULL) {
        lines->source->see(lines->source->ctx, line->ref, line->action != TT_ACTION_UNCHANGED);
    }
    if (line->action == TT_ACTION_UNCHANGED && !lines->source->is_whole) {
        return TT_OK;
    }
    bool ok = put_names(lines, item, line) &&
              tt_json_put_i64(doc, item, TT_STR("object"), (int64_t)lines->object) &&
              (line->needs == NULL || tt_json_put(doc, item, TT_STR("needs"), line->needs)) &&
              (line->fields == NULL || tt_json_put(doc, item, TT_STR("fields"), line->fields)) &&
              (line->more_fields == 0 ||
               tt_json_put_i64(doc, item, TT_STR("moreFields"), (int64_t)line->more_fields));
    *ret_item = item;
    return ok && yyjson_mut_arr_append(lines->changes, item) ? TT_OK
                                                             : TT_TOO_LARGE(err, "the plan");
}

int tt_lines_add(struct tt_lines *lines, const struct tt_line *line, struct tt_err *err)
{
    yyjson_mut_val *item = NULL;
    return add_line(lines, line, &item, err);
}

/* ---- changes ---- */

/* Copies a Stack without its objects, which have their own lines. Returns other kinds unchanged. */
static yyjson_mut_val *shell_of(const struct tt_kind *kind, yyjson_mut_doc *doc,
                                yyjson_mut_val *root)
{
    yyjson_mut_val *copy = root, *item;
    size_t i, n;
    if (root != NULL && tt_kind_is_stack(kind)) {
        copy = tt_json_copy_values(doc, root);
        yyjson_mut_arr_foreach(tt_json_mut_get(copy, "spec.resources"), i, n, item)
        {
            (void)tt_json_remove(item, TT_STR("object")); /* absent in an invalid resource */
        }
    }
    return copy;
}

/* Collects the parameters of a Stack that are used in Secrets. */
struct secrets {
    yyjson_mut_doc *doc;   /* borrowed */
    yyjson_mut_val *names; /* its keys are the parameter names */
    bool is_full;          /* the document is full */
};

static int found_secret(void *ctx, struct tt_str text, const struct tt_field_path *path)
{
    struct secrets *secrets = ctx;
    struct tt_reference reference;
    (void)path;
    if (tt_reference_parse(text, &reference) && reference.kind == TT_REFERENCE_PARAMETER) {
        secrets->is_full |= !tt_json_put(secrets->doc, secrets->names, reference.name,
                                         yyjson_mut_true(secrets->doc));
    }
    return 0;
}

/* Collects the secret parameters of `stack`, which may be NULL. Those passed to a nested Stack
 * count, because it may use them in Secrets. */
static void find_secrets(const struct tt_lines *lines, yyjson_val *stack, struct secrets *secrets)
{
    const struct tt_reference_visit visit = {found_secret, secrets};
    yyjson_val *item;
    size_t i, n;
    if (yyjson_obj_size(tt_json_get(stack, "spec.parameters")) == 0) {
        return;
    }
    yyjson_arr_foreach(tt_json_get(stack, "spec.resources"), i, n, item)
    {
        yyjson_val *object = yyjson_obj_get(item, "object");
        const struct tt_kind *kind =
            tt_kinds_kind(lines->source->kinds, tt_json_get_str(object, "apiVersion"),
                          tt_json_get_str(object, "kind"));
        if (kind != NULL && (tt_kind_holds_secrets(kind) || tt_kind_is_stack(kind))) {
            TT_IGNORE(tt_references_each(kind, object, NULL, &visit)); /* always returns 0 */
        }
    }
}

static int add_fields(struct tt_lines *lines, const struct tt_step *step, struct tt_line *line,
                      struct tt_err *err)
{
    const struct tt_kind *kind = step->part->kind;
    yyjson_mut_val *after = shell_of(kind, step->wanted.doc, step->wanted.root);
    yyjson_mut_val *before =
        step->old.root != NULL ? shell_of(kind, step->old.doc, step->old.root) : NULL;
    struct secrets secrets = {.doc = step->wanted.doc, .names = yyjson_mut_obj(step->wanted.doc)};
    line->fields = yyjson_mut_arr(lines->doc);
    if (tt_kind_is_stack(kind)) {
        find_secrets(lines, step->part->object, &secrets);
        find_secrets(lines, step->stored, &secrets);
    }
    if (line->fields == NULL || after == NULL || (before == NULL && step->old.root != NULL) ||
        secrets.names == NULL || secrets.is_full) {
        return TT_TOO_LARGE(err, "the plan");
    }
    struct tt_diff diff = {.kind = kind,
                           .before = before,
                           .after = after,
                           .secrets = secrets.names,
                           .revision = step->item != NULL ? step->item->mod_revision : 0};
    int r = tt_diff(&diff, lines->doc, line->fields, err);
    line->more_fields = diff.count - yyjson_mut_arr_size(line->fields);
    if (r == TT_OK && line->more_fields > 0) {
        line->more_hash = tt_arena_printf(lines->scratch, "%s", diff.more_hash);
        r = line->more_hash != NULL ? TT_OK : TT_TOO_LARGE(err, "the plan");
    }
    return r;
}

static enum tt_action action_of(enum tt_step_kind kind)
{
    switch (kind) {
    case TT_STEP_CREATE:
    case TT_STEP_GOING:
        return TT_ACTION_CREATE;
    case TT_STEP_UPDATE:
        return TT_ACTION_UPDATE;
    case TT_STEP_REPLACE:
        return TT_ACTION_REPLACE;
    case TT_STEP_REFUSED:
        return TT_ACTION_REFUSE;
    case TT_STEP_NONE:
        break;
    }
    return TT_ACTION_UNCHANGED;
}

static int add_needs(struct tt_lines *lines, const struct tt_graph *graph,
                     const struct tt_part *part, struct tt_line *line, struct tt_err *err)
{
    line->needs = yyjson_mut_arr(lines->doc);
    for (uint32_t i = 0; line->needs != NULL && i < part->need_count; i++) {
        struct tt_str name = graph->parts[part->needs[i]].name;
        if (!yyjson_mut_arr_add_strncpy(lines->doc, line->needs, name.ptr, name.len)) {
            line->needs = NULL;
        }
    }
    return line->needs != NULL ? TT_OK : TT_TOO_LARGE(err, "the plan");
}

int tt_lines_add_step(struct tt_lines *lines, const struct tt_stack_world *world,
                      const struct tt_step *step, struct tt_err *err)
{
    const struct tt_part *part = step->part;
    bool is_plain = world->stack.name.len == 0;
    struct tt_line line = {.action = action_of(step->kind),
                           .stack = is_plain ? NULL : &world->stack,
                           .resource = part->name,
                           .api_version = part->kind->api_version,
                           .kind = part->kind->kind,
                           .ref = &part->ref,
                           .item = step->item,
                           .why = step->why,
                           .successor = step->successor};
    int r = TT_OK;
    if (step->kind == TT_STEP_UPDATE && line.why == NULL) {
        line.why = step->is_adoption ? "the object already exists and will be adopted"
                   : step->is_drift  ? "changed outside the stack"
                                     : NULL;
    }
    if (tt_step_is_changing(step)) {
        r = add_fields(lines, step, &line, err);
    }
    if (r == TT_OK && lines->source->is_whole && !is_plain) {
        r = add_needs(lines, world->graph, part, &line, err);
    }
    yyjson_mut_val *item = NULL;
    r = r == TT_OK ? add_line(lines, &line, &item, err) : r;
    bool is_written = step->kind == TT_STEP_CREATE || step->kind == TT_STEP_UPDATE;
    return r == TT_OK && lines->source->foresee != NULL && is_written
               ? lines->source->foresee(lines->source->ctx, step, item, err)
               : r;
}

int tt_lines_finish(const struct tt_lines *lines, yyjson_mut_val **ret_plan, struct tt_err *err)
{
    yyjson_mut_val *plan = yyjson_mut_obj(lines->doc), *summary = yyjson_mut_obj(lines->doc);
    bool ok = tt_json_put(lines->doc, plan, TT_STR("summary"), summary) &&
              tt_json_put(lines->doc, plan, TT_STR("changes"), lines->changes);
    for (size_t i = 0; ok && i < TT_ACTION_COUNT; i++) {
        ok = tt_json_put_i64(lines->doc, summary, tt_str_c(action_names[i]), lines->counts[i]);
    }
    *ret_plan = plan;
    return ok ? TT_OK : TT_TOO_LARGE(err, "the plan");
}
