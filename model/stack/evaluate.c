/* Binds each operand of an expression to a CEL variable, runs the program and converts its result.
 *
 * An operand without a value is an error that is raised on use, so a branch that is not taken may
 * refer to it. If the value is merely not there yet, that error makes the result unknown. A whole
 * object is exposed member by member, without the members that the target may not read. */
#include "model/stack/evaluate.h"

#include "lib/cel/cel.h"
#include "model/stack/expand.h"

#define PENDING "the value is not known yet"

enum {
    CHUNK = 8 << 10,
    ARENA_MAX = 16 << 20,
    STEPS_MAX = 1000000,
};

struct evaluator {
    const struct tt_interpolate *interp; /* borrowed */
    struct tt_arena *arena;              /* borrowed; lives for one expression */
    yyjson_mut_doc *doc;                 /* in the arena; holds the operands' values */
    struct tt_str written;               /* the operand that is being bound */
    struct tt_str unknown;               /* the first operand that lacks a value */
    struct tt_str container;             /* the first operand that is a list or map of an object */
    const char *leak;                    /* why a member of a whole object is withheld */
    bool is_uncertain;                   /* an operand may have another value after apply */
    bool is_partial;                     /* an operand has unknown members */
    bool is_blind;                       /* an object could not be read at all */
    bool is_secret;                      /* the field may hold secrets, which errors may quote */
};

static struct tt_cel_value failure(const char *why)
{
    return (struct tt_cel_value){.type = TT_CEL_FAILED, .text = tt_str_c(why)};
}

/* Returns the value of an operand that has none yet. */
static struct tt_cel_value pending(struct evaluator *ev, bool is_uncertain)
{
    ev->unknown = ev->unknown.len > 0 ? ev->unknown : ev->written;
    ev->is_uncertain |= is_uncertain;
    return failure(PENDING);
}

static int too_large(struct tt_err *err)
{
    return TT_FAIL(err, TT_EINVALID, "the expression exceeds the memory limit of %d MiB",
                   ARENA_MAX >> 20);
}

/* ---- operands ---- */

static int copy_value(struct evaluator *ev, yyjson_val *val, struct tt_cel_value *ret_value,
                      struct tt_err *err)
{
    if (tt_value_has_unknown(val)) {
        *ret_value = pending(ev, true);
        return tt_work_charge(ev->interp->work, tt_value_size(val), err);
    }
    yyjson_mut_val *copy = yyjson_val_mut_copy(ev->doc, val);
    *ret_value = tt_cel_json(copy);
    return copy != NULL ? TT_OK : too_large(err);
}

/* Reads the source's object, or sets *ret_root to NULL if there is none yet. */
static int read_object(const struct evaluator *ev, const struct tt_source *source,
                       yyjson_val **ret_root, struct tt_err *err)
{
    return tt_source_read(ev->interp, source, ev->is_secret, ret_root, err);
}

/* Reports whether the object is stored. A plan has no UID for one that it creates or replaces. */
static bool exists(yyjson_val *root)
{
    return tt_json_get(root, "metadata.uid") != NULL;
}

/* Binds the member `name` of a whole object. `val` is NULL if it is not known yet. */
static int bind_member(struct evaluator *ev, const struct tt_source *whole, struct tt_str name,
                       yyjson_val *val, struct tt_cel_value *ret_pair, struct tt_err *err)
{
    const char *leak =
        tt_source_leak(&(struct tt_source){.kind = whole->kind, .path = name}, ev->is_secret);
    bool is_metadata = tt_str_eq_c(name, "metadata");
    ret_pair[0] = tt_cel_text(name);
    if (leak != NULL && !is_metadata) {
        ev->leak = leak;
        ret_pair[1] = failure(leak);
        return TT_OK;
    }
    ret_pair[1] = val == NULL ? pending(ev, true) : ret_pair[0];
    yyjson_mut_val *copy = is_metadata ? yyjson_val_mut_copy(ev->doc, val) : NULL;
    int r = val != NULL && !is_metadata ? copy_value(ev, val, &ret_pair[1], err) : TT_OK;
    if (val != NULL && is_metadata) {
        yyjson_val *annotations = yyjson_obj_get(val, "annotations");
        bool has_unknown = tt_value_has_unknown(annotations);
        if (leak != NULL) {
            (void)tt_json_remove(copy, TT_STR("annotations")); /* they include the whole object */
        }
        has_unknown =
            (has_unknown && leak == NULL) || tt_value_has_unknown(yyjson_obj_get(val, "labels"));
        ret_pair[1] = has_unknown ? pending(ev, true) : tt_cel_json(copy);
        r = copy != NULL ? TT_OK : too_large(err);
    }
    ev->is_partial |= ret_pair[1].type == TT_CEL_FAILED;
    return r;
}

static int bind_whole(struct evaluator *ev, const struct tt_source *source,
                      struct tt_cel_value *ret_value, struct tt_err *err)
{
    static const char *const expected[] = {"status", "metadata", "spec", "data"};
    yyjson_val *root, *key, *val;
    size_t i, n, count = 0;
    int r = read_object(ev, source, &root, err);
    struct tt_cel_value *items =
        tt_arena_alloc(ev->arena, 2 * (yyjson_obj_size(root) + 4) * sizeof *items);
    if (r != TT_OK || items == NULL) {
        return r != TT_OK ? r : too_large(err);
    }
    bool is_stored = exists(root);
    yyjson_obj_foreach(root, i, n, key, val)
    {
        if (r == TT_OK && (is_stored || !yyjson_equals_str(key, "status"))) {
            r = bind_member(ev, source, tt_json_str_of(key), val, &items[2 * count++], err);
        }
    }
    n = root == NULL ? 4 : !is_stored;
    for (i = 0; r == TT_OK && i < n; i++) {
        r = bind_member(ev, source, tt_str_c(expected[i]), NULL, &items[2 * count++], err);
    }
    if (root == NULL) {
        ev->is_blind = true;
        (void)pending(ev, true); /* records the operand */
    }
    ev->container = ev->container.len > 0 ? ev->container : ev->written;
    *ret_value = (struct tt_cel_value){.type = TT_CEL_MAP, .items = items, .count = 2 * count};
    return r;
}

/* Binds the map from each key of a loop to its object. */
static int bind_loop(struct evaluator *ev, const struct tt_stack_template *template,
                     struct tt_cel_value *ret_value, struct tt_err *err)
{
    size_t count = 2 * (size_t) template->count;
    struct tt_cel_value *items = tt_arena_alloc(ev->arena, (count + 1) * sizeof *items);
    int r = items != NULL ? TT_OK : too_large(err);
    for (size_t i = 0; r == TT_OK && i < template->count; i++) {
        const struct tt_stack_resource *instance =
            &ev->interp->graph->resources[template->first + i];
        const struct tt_source source = {.kind = instance->kind, .ref = instance->ref};
        items[2 * i] = tt_cel_text(tt_json_str_of(instance->each->key));
        r = bind_whole(ev, &source, &items[2 * i + 1], err);
    }
    *ret_value = (struct tt_cel_value){.type = TT_CEL_MAP, .items = items, .count = count};
    return r;
}

/* Reports whether `path` names a map of results, which is incomplete for a new object. */
static bool is_results(struct tt_str path)
{
    struct tt_str member;
    return tt_path_next(&path, &member) && tt_str_eq_c(member, "status") &&
           (!tt_path_next(&path, &member) || (path.len == 0 && (tt_str_eq_c(member, "attributes") ||
                                                                tt_str_eq_c(member, "outputs"))));
}

/* Binds a field of an object. Sets *ret_absent if the object exists without that field. */
static int bind_field(struct evaluator *ev, const struct tt_source *source,
                      struct tt_cel_value *ret_value, bool *ret_absent, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf buf;
    yyjson_val *root;
    tt_buf_init(&buf, TT_JSON_SIZE_MAX);
    struct tt_str path = tt_path_rename(source->kind, source->path, TT_SPELLING_CURRENT, &buf);
    const char *leak = tt_source_leak(source, ev->is_secret);
    if (leak != NULL) {
        return TT_FAIL(err, TT_EINVALID, "%s", leak);
    }
    if (tt_path_type(source->kind->type, path) == NULL) {
        return TT_FAIL(err, TT_EINVALID, "%.*s: no such field in a %.*s", TT_STR_ARG(ev->written),
                       TT_STR_ARG(source->kind->kind));
    }
    int r = read_object(ev, source, &root, err);
    yyjson_val *val = r == TT_OK ? tt_value_at(root, path, ev->interp->work) : NULL;
    if (val == NULL || (!exists(root) && is_results(path))) {
        /* A Stack omits the outputs that it does not know yet. */
        *ret_absent = exists(root) && !tt_kind_is_stack(source->kind);
        *ret_value = pending(ev, !*ret_absent);
        return r;
    }
    ev->container = ev->container.len == 0 && yyjson_is_ctn(val) ? ev->written : ev->container;
    return copy_value(ev, val, ret_value, err);
}

static int bind_source(struct evaluator *ev, const struct tt_source *source,
                       struct tt_cel_value *ret_value, bool *ret_absent, struct tt_err *err)
{
    bool is_value = source->type == TT_SOURCE_VALUE || source->is_parameter;
    if (!is_value && source->type != TT_SOURCE_INVALID && ev->interp->is_static) {
        ev->is_blind = true;
        *ret_value = pending(ev, true);
        return TT_OK;
    }
    if (is_value) {
        yyjson_val *val = tt_value_at(source->value, source->path, ev->interp->work);
        const char *why = tt_arena_printf(ev->arena, "%.*s is not set", TT_STR_ARG(ev->written));
        *ret_absent = val == NULL;
        *ret_value = failure(why != NULL ? why : "the value is not set");
        return val != NULL ? copy_value(ev, val, ret_value, err) : TT_OK;
    }
    switch (source->type) {
    case TT_SOURCE_OBJECT:
        return source->path.len > 0 ? bind_field(ev, source, ret_value, ret_absent, err)
                                    : bind_whole(ev, source, ret_value, err);
    case TT_SOURCE_LOOP:
        return bind_loop(ev, source->template, ret_value, err);
    case TT_SOURCE_DISABLED:
    case TT_SOURCE_MISSING:
        *ret_absent = true;
        *ret_value = source->type == TT_SOURCE_DISABLED && source->path.len == 0
                         ? tt_cel_json(NULL)
                         : failure(source->why);
        return TT_OK;
    case TT_SOURCE_VALUE:
    case TT_SOURCE_INVALID:
        break;
    }
    return TT_FAIL(err, TT_EINVALID, "%.*s: %s", TT_STR_ARG(ev->written), source->why);
}

static int bind_operand(struct evaluator *ev, const struct tt_operand *operand,
                        struct tt_cel_value *ret_value, struct tt_err *err)
{
    struct tt_source source;
    struct tt_cel_value value = {0};
    bool is_absent = false;
    tt_source_find(ev->interp, operand, &source);
    if (tt_work_charge(ev->interp->work, 0, err) != TT_OK) {
        return TT_EINVALID;
    }
    if (source.is_sensitive && !ev->is_secret) {
        return TT_FAIL(err, TT_EINVALID, "%s", tt_source_leak(&source, false));
    }
    ev->written = operand->written;
    int r = bind_source(ev, &source, &value, &is_absent, err);
    *ret_value = value;
    if (is_absent && value.type == TT_CEL_FAILED) {
        ret_value->truth = true; /* try() catches it */
    }
    if (r != TT_OK || (value.type == TT_CEL_FAILED && !is_absent)) {
        return r;
    }
    is_absent |= value.type == TT_CEL_NULL;
    if (operand->is_test) {
        *ret_value = (struct tt_cel_value){.type = TT_CEL_BOOL, .truth = !is_absent};
    } else if (operand->is_optional) {
        struct tt_cel_value *copy = tt_arena_alloc(ev->arena, sizeof *copy);
        if (copy == NULL) {
            return too_large(err);
        }
        *copy = value;
        *ret_value =
            (struct tt_cel_value){.type = TT_CEL_OPTIONAL, .items = copy, .count = !is_absent};
    }
    return TT_OK;
}

/* ---- programs ---- */

static int compile(struct evaluator *ev, const struct tt_expression *expression,
                   struct tt_cel **ret_cel, struct tt_err *err)
{
    struct tt_str *names =
        tt_arena_alloc(ev->arena, (expression->operand_count + 1) * sizeof *names);
    for (size_t i = 0; names != NULL && i < expression->operand_count; i++) {
        const char *name = tt_arena_printf(ev->arena, "_%zu", i);
        names[i] = tt_str_c(name != NULL ? name : "");
    }
    if (names == NULL) {
        return too_large(err);
    }
    const struct tt_cel_names declared = {.items = names, .count = expression->operand_count};
    struct tt_err cause;
    tt_err_init(&cause);
    return tt_cel_compile_with_library(ev->arena, expression->program, &declared, ret_cel,
                                       &cause) == TT_OK
               ? TT_OK
               : TT_FAIL(err, TT_EINVALID, "%s", tt_err_cause(&cause));
}

/* Turns the error `why` of a program into an unknown result if a value that is not there yet may
 * have caused it. Returns TT_EINVALID otherwise. */
static int explain(const struct evaluator *ev, const struct tt_expression *expression,
                   const char *why, struct tt_evaluation *ret_result, struct tt_err *err)
{
    if (ev->leak != NULL && strstr(why, ev->leak) != NULL) {
        return TT_FAIL(err, TT_EINVALID, "%s", ev->leak);
    }
    bool is_masked = expression->absorbs_errors || expression->catches_errors || ev->is_partial;
    if (ev->unknown.len > 0 && (strstr(why, PENDING) != NULL || (is_masked && ev->is_uncertain))) {
        *ret_result = (struct tt_evaluation){.unknown = ev->unknown};
        return TT_OK;
    }
    if (ev->container.len > 0 && strstr(why, "no such key") != NULL) {
        *ret_result = (struct tt_evaluation){.unknown = ev->container};
        return TT_OK;
    }
    return TT_FAIL(err, TT_EINVALID, "%s",
                   ev->is_secret ? "the expression failed; the cause is hidden because it may "
                                   "contain a secret value"
                                 : why);
}

static int run(struct evaluator *ev, const struct tt_expression *expression,
               const struct tt_cel *cel, const struct tt_cel_value *values,
               struct tt_evaluation *ret_result, struct tt_err *err)
{
    uint64_t budget = STEPS_MAX;
    const struct tt_cel_run params = {.arena = ev->arena, .values = values, .budget = &budget};
    struct tt_cel_value value;
    yyjson_mut_val *json = NULL;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_cel_eval(cel, &params, &value, &cause);
    if (r == TT_OK) {
        r = tt_cel_to_json(&params, &value, ev->doc, &json, &cause);
    }
    size_t work = (STEPS_MAX - budget) * TT_EXPRESSION_STEP_SIZE + tt_arena_used(ev->arena);
    if (tt_work_charge(ev->interp->work, work, err) != TT_OK) {
        return TT_EINVALID;
    }
    if (r == TT_ETOOLARGE) {
        ret_result->exceeds_limit = true;
        /* Even the limit that was exceeded can depend on a secret value. */
        return TT_FAIL(err, TT_EINVALID, "%s",
                       ev->is_secret ? "the expression exceeds a size, memory or cost limit"
                                     : tt_err_cause(&cause));
    }
    if (r != TT_OK) {
        return explain(ev, expression, tt_err_cause(&cause), ret_result, err);
    }
    if (ev->is_blind || (ev->is_uncertain && expression->catches_errors)) {
        *ret_result = (struct tt_evaluation){.unknown = ev->unknown};
        return TT_OK;
    }
    *ret_result = (struct tt_evaluation){.value = tt_json_copy(ev->interp->doc, json)};
    return ret_result->value != NULL ? TT_OK : too_large(err);
}

int tt_expression_evaluate(const struct tt_interpolate *interp, struct tt_str text,
                           bool is_secret_field, struct tt_evaluation *ret_result,
                           struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(CHUNK, ARENA_MAX);
    struct evaluator ev = {
        .interp = interp, .arena = arena, .doc = tt_json_new(arena), .is_secret = is_secret_field};
    struct tt_expression expression;
    struct tt_cel *cel = NULL;
    tt_arena_hold_secret(arena);
    int r = tt_work_charge(interp->work, text.len * TT_EXPRESSION_STEP_SIZE, err);
    if (r != TT_OK || (r = tt_expression_parse(arena, text, &expression, err)) != TT_OK ||
        (r = compile(&ev, &expression, &cel, err)) != TT_OK) {
        return r;
    }
    struct tt_cel_value *values =
        tt_arena_alloc(arena, (expression.operand_count + 1) * sizeof *values);
    r = values != NULL && ev.doc != NULL ? TT_OK : too_large(err);
    for (size_t i = 0; r == TT_OK && i < expression.operand_count; i++) {
        r = bind_operand(&ev, &expression.operands[i], &values[i], err);
    }
    if (r != TT_OK) {
        TT_IGNORE(tt_work_charge(interp->work, tt_arena_used(arena), NULL)); /* already failed */
        return r;
    }
    return run(&ev, &expression, cel, values, ret_result, err);
}
