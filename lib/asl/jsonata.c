/* Evaluates the JSONata expressions of a state. Messages follow the wording of Step Functions. */
#include "lib/asl/jsonata.h"

#include "lib/asl/expression.h"
#include "lib/jsonata/jsonata.h"

enum { EXPRESSION_COST = 16, LOCATION_SIZE_MAX = 512, QUOTED_SIZE_MAX = 1024 };

/* A position in a template, linked to the enclosing one. */
struct place {
    const struct place *outer; /* NULL: the field itself */
    struct tt_str name;        /* ptr NULL: an array element */
    size_t index;
};

struct tt_str asl_jsonata_text(yyjson_mut_val *val)
{
    struct tt_str text = tt_json_mut_str_of(val);
    return text.len >= 4 && tt_str_starts(text, TT_STR("{%")) && tt_str_ends(text, TT_STR("%}"))
               ? tt_str_trim(tt_str(text.ptr + 2, text.len - 4))
               : TT_STR_NONE;
}

static void write_place(struct tt_buf *buf, const struct place *place)
{
    if (place->outer != NULL) {
        write_place(buf, place->outer);
    }
    if (place->name.ptr == NULL) {
        tt_buf_printf(buf, "[%zu]", place->index);
    } else {
        tt_buf_printf(buf, "%s%.*s", buf->len > 0 ? "/" : "", TT_STR_ARG(place->name));
    }
}

/* Sets the location of the error that is about to be recorded, such as "Catch[0]/Output/id". */
static void locate(struct asl_eval *e, const struct place *place)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, LOCATION_SIZE_MAX);
    if (asl_has_failed(e)) {
        return;
    }
    if (e->rule_list != NULL) {
        tt_buf_printf(&buf, "%s[%zu]", e->rule_list, e->rule_index);
    }
    write_place(&buf, place);
    e->location = tt_str_c(buf.len > 0 ? tt_arena_strndup(e->arena, buf.ptr, buf.len) : NULL);
}

static yyjson_mut_val *fail(struct asl_eval *e, const struct place *place, struct tt_str text,
                            const char *problem, const char *detail)
{
    locate(e, place);
    return asl_fail(e, ASL_QUERY_ERROR,
                    "The JSONata expression '%.*s' specified for the field '%.*s' %s%s",
                    TT_STR_ARG(tt_utf8_head(text, QUOTED_SIZE_MAX)), TT_STR_ARG(e->location),
                    problem, detail != NULL ? detail : "");
}

const char *asl_value_error(struct asl_eval *e, const char *field)
{
    if (e->is_jsonata) {
        locate(e, &(struct place){.name = tt_str_c(field)});
    }
    return e->is_jsonata ? ASL_QUERY_ERROR : ASL_RUNTIME;
}

static yyjson_mut_val *find_variable(void *context, struct tt_str name)
{
    struct asl_eval *e = context;
    const struct {
        const char *name;
        yyjson_mut_val *value;
    } members[] = {{"input", e->state_input},
                   {"context", e->context},
                   {"result", e->result},
                   {"errorOutput", e->error_output}};
    if (!tt_str_eq_c(name, "states")) {
        return asl_variable(e, name);
    }
    yyjson_mut_val *states = yyjson_mut_obj(e->doc);
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        if (members[i].value != NULL &&
            !yyjson_mut_obj_add(states, yyjson_mut_str(e->doc, members[i].name),
                                tt_json_share(e->doc, members[i].value))) {
            return asl_checked(e, NULL);
        }
    }
    return states;
}

static yyjson_mut_val *evaluate(struct asl_eval *e, const struct place *place, struct tt_str text)
{
    size_t budget = e->budget > EXPRESSION_COST ? e->budget - EXPRESSION_COST : 0;
    struct tt_jsonata_env env = {.doc = e->doc,
                                 .variable = find_variable,
                                 .context = e,
                                 .now_ms = e->now_ms,
                                 .rng = e->rng,
                                 .budget = budget};
    yyjson_mut_val *val = NULL;
    struct tt_err cause;
    tt_err_init(&cause);
    if (tt_jsonata_evaluate(text, &env, &val, &cause) != TT_OK) {
        (void)fail(e, place, text, "threw an error during evaluation. ", tt_err_cause(&cause));
    } else if (val == NULL) {
        (void)fail(e, place, text, "returned nothing (undefined).", NULL);
    }
    (void)asl_spend(e, EXPRESSION_COST + budget - env.budget);
    return asl_has_failed(e) ? NULL : val;
}

/* The depth of the definition bounds the recursion. */
static yyjson_mut_val *interpolate(struct asl_eval *e, const struct place *place,
                                   yyjson_mut_val *template)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    struct tt_str text = asl_jsonata_text(template);
    if (asl_has_failed(e) || !asl_spend(e, 1)) {
        return NULL;
    }
    if (!yyjson_mut_is_ctn(template)) {
        return text.ptr != NULL ? evaluate(e, place, text)
                                : asl_checked(e, tt_json_share(e->doc, template));
    }
    yyjson_mut_val *out =
        yyjson_mut_is_arr(template) ? yyjson_mut_arr(e->doc) : yyjson_mut_obj(e->doc);
    yyjson_mut_arr_foreach(template, i, count, item)
    {
        struct place here = {.outer = place, .index = i};
        if (!yyjson_mut_arr_append(out, interpolate(e, &here, item))) {
            return asl_checked(e, NULL);
        }
    }
    yyjson_mut_obj_foreach(template, i, count, key, item)
    {
        struct place here = {.outer = place, .name = tt_json_mut_str_of(key)};
        if (!yyjson_mut_obj_add(out, tt_json_share(e->doc, key), interpolate(e, &here, item))) {
            return asl_checked(e, NULL);
        }
    }
    return asl_checked(e, out);
}

yyjson_mut_val *asl_jsonata_interpolate(struct asl_eval *e, yyjson_mut_val *template)
{
    return interpolate(e, &(struct place){.name = e->field}, template);
}

static const char *type_of(yyjson_mut_val *val)
{
    return tt_json_is_number(val)    ? "number"
           : yyjson_mut_is_bool(val) ? "boolean"
           : yyjson_mut_is_str(val)  ? "string"
           : yyjson_mut_is_arr(val)  ? "array"
           : yyjson_mut_is_obj(val)  ? "object"
                                     : "null";
}

yyjson_mut_val *asl_field(struct asl_eval *e, yyjson_mut_val *holder, const char *field,
                          enum asl_expected expected)
{
    static const char *const names[] = {"", "boolean", "integer", "number", "string", "array"};
    struct place place = {.name = tt_str_c(field)};
    yyjson_mut_val *template = tt_json_member(holder, place.name);
    int64_t integer;
    if (!e->is_jsonata || template == NULL) {
        return asl_has_failed(e) ? NULL : template;
    }
    yyjson_mut_val *val = interpolate(e, &place, template);
    if (val == NULL || expected == ASL_EXPECT_ANY || strcmp(type_of(val), names[expected]) == 0 ||
        (expected == ASL_EXPECT_INTEGER && tt_json_mut_to_i64(val, &integer))) {
        return val;
    }
    return fail(e, &place, asl_jsonata_text(template), "returned an unexpected result type. ",
                tt_arena_printf(e->arena, "Expected '%s', but was '%s' for value: %.*s",
                                names[expected], type_of(val),
                                TT_STR_ARG(asl_text_of(e->arena, val, QUOTED_SIZE_MAX))));
}

yyjson_mut_val *asl_output(struct asl_eval *e, yyjson_mut_val *holder, yyjson_mut_val *fallback)
{
    return e->is_jsonata && fallback != NULL && tt_json_member(holder, TT_STR("Output")) != NULL
               ? asl_field(e, holder, "Output", ASL_EXPECT_ANY)
               : fallback;
}
