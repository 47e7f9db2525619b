/* Each expression is checked once per kind, with `object` and `oldObject` of that kind. The policy
 * has not been validated yet, so an expression that does not compile is skipped. */
#include "api/admission/policy/type_check.h"

#include "lib/json/build.h"
#include "model/kinds/extensions/expression.h"
#include "model/schema/cel.h"

enum {
    KINDS_MAX = 10,
    WARNINGS_MAX = 32,
    VARIABLES_MAX = 256, /* with more, their types are unknown */
    WARNING_SIZE_MAX = KINDS_MAX * 1024,
    SCRATCH_SIZE_MAX = 16 << 20,
};

/* The types of a policy's variables for one kind. */
struct environment {
    const struct tt_kind *kind;
    const struct tt_cel_decl *types[TT_EXPRESSION_ALL];
    struct tt_cel_decl variables;
    const struct tt_str *names; /* of spec.variables */
    const struct tt_cel_decl **variable_types;
    size_t variable_count; /* declared so far */
};
struct checker {
    const struct tt_kinds *kinds;
    struct tt_issues *issues;
    struct tt_object *policy;
    struct tt_arena *scratch;
    struct environment environments[KINDS_MAX];
    size_t count;
    yyjson_mut_val *warnings;
};

static bool find_variable(struct tt_arena *arena, const struct tt_cel_decl *object,
                          struct tt_str name, const struct tt_cel_decl **ret_type)
{
    const struct environment *environment = object->source;
    (void)arena;
    for (size_t i = 0; i < environment->variable_count; i++) {
        if (tt_str_eq(environment->names[i], name)) {
            *ret_type = environment->variable_types[i];
            return true;
        }
    }
    return environment->variable_count == VARIABLES_MAX;
}

static void add_kind(struct checker *checker, const struct tt_kind *kind)
{
    size_t i = 0;
    while (i < checker->count && checker->environments[i].kind != kind) {
        i++;
    }
    if (i == checker->count && i < KINDS_MAX) {
        checker->environments[checker->count++].kind = kind;
    }
}

static bool lists(yyjson_mut_val *rule, const char *member, struct tt_str word)
{
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(yyjson_mut_obj_get(rule, member));
    yyjson_mut_val *item;
    while ((item = yyjson_mut_arr_iter_next(&items)) != NULL &&
           !tt_str_eq(tt_json_mut_str_of(item), word)) {
    }
    return item != NULL;
}

static void find_kinds(struct checker *checker)
{
    const struct tt_kinds *kinds = checker->kinds;
    yyjson_mut_val *rule;
    size_t i, n;
    yyjson_mut_arr_foreach(
        tt_json_mut_get(checker->policy->root, "spec.matchConstraints.resourceRules"), i, n, rule)
    {
        for (size_t k = 0; i < KINDS_MAX && k < tt_kinds_count(kinds); k++) {
            const struct tt_kind *kind = tt_kinds_at(kinds, k);
            if (lists(rule, "apiGroups", kind->group) && lists(rule, "resources", kind->plural) &&
                lists(rule, "apiVersions", kind->version)) {
                add_kind(checker, kind);
            }
        }
    }
}

static bool declare(struct checker *checker, struct environment *environment,
                    const struct tt_str *names)
{
    yyjson_mut_val *root = checker->policy->root;
    struct tt_arena *arena = checker->scratch;
    const struct tt_kinds *kinds = checker->kinds;
    const struct tt_kind *params =
        tt_kinds_kind(kinds, tt_json_mut_get_text(root, "spec.paramKind.apiVersion"),
                      tt_json_mut_get_text(root, "spec.paramKind.kind"));
    const struct tt_cel_decl **types = environment->types;
    types[TT_EXPRESSION_OBJECT] = types[TT_EXPRESSION_OLD_OBJECT] =
        tt_kind_cel_type(arena, environment->kind->type);
    types[TT_EXPRESSION_PARAMS] = params != NULL ? tt_kind_cel_type(arena, params->type) : NULL;
    types[TT_EXPRESSION_NAMESPACE] =
        tt_kind_cel_type(arena, tt_kinds_kind(kinds, TT_STR("v1"), TT_STR("Namespace"))->type);
    types[TT_EXPRESSION_VARIABLES] = &environment->variables;
    environment->variables =
        (struct tt_cel_decl){.type = TT_CEL_MAP, .field = find_variable, .source = environment};
    environment->names = names;
    environment->variable_types = tt_arena_alloc(arena, VARIABLES_MAX * sizeof(void *));
    return environment->variable_types != NULL;
}

/* Checks `cel` for each kind and appends the errors to `text`. Returns the number of errors. */
static size_t check_kinds(struct checker *checker, struct tt_cel *cel, bool is_variable,
                          struct tt_buf *text)
{
    size_t error_count = 0;
    for (size_t i = 0; i < checker->count; i++) {
        struct environment *environment = &checker->environments[i];
        const struct tt_kind *kind = environment->kind;
        struct tt_cel_checked checked = {.type = NULL};
        struct tt_err why;
        tt_err_init(&why);
        if (cel != NULL &&
            tt_cel_check(checker->scratch, cel, environment->types, &checked, &why) != TT_OK) {
            tt_buf_printf(text, "%s%.*s/%.*s, Kind=%.*s: %s", error_count++ > 0 ? "\n" : "",
                          TT_STR_ARG(kind->group), TT_STR_ARG(kind->version),
                          TT_STR_ARG(kind->kind), tt_err_cause(&why));
        }
        if (is_variable && environment->variable_count < VARIABLES_MAX) {
            environment->variable_types[environment->variable_count++] = checked.type;
        }
    }
    return error_count;
}

/* Checks the expression `member` of each item of the list spec.`list`. */
static bool check_list(struct checker *checker, const char *list, const char *member)
{
    yyjson_mut_doc *doc = checker->policy->doc;
    yyjson_mut_val *item;
    size_t i, n;
    yyjson_mut_arr_foreach(
        yyjson_mut_obj_get(yyjson_mut_obj_get(checker->policy->root, "spec"), list), i, n, item)
    {
        TT_AUTO_BUF struct tt_buf text;
        struct tt_cel *cel = NULL;
        tt_buf_init(&text, WARNING_SIZE_MAX);
        int r = tt_expression_compile(checker->scratch, tt_json_mut_get_text(item, member),
                                      TT_EXPRESSION_ALL, TT_CEL_FAILED, &cel, NULL);
        size_t count =
            check_kinds(checker, r == TT_OK ? cel : NULL, strcmp(list, "variables") == 0, &text);
        if (count == 0 || yyjson_mut_arr_size(checker->warnings) == WARNINGS_MAX) {
            continue;
        }
        const char *field =
            tt_arena_printf(checker->policy->arena, "spec.%s[%zu].%s", list, i, member);
        struct tt_str warning = tt_buf_view(&text);
        if (field == NULL || !yyjson_mut_arr_append(checker->warnings,
                                                    TT_JSON_BUILD(doc, "{fieldRef: %, warning: %}",
                                                                  TT_IN(field), TT_IN(warning)))) {
            return false;
        }
        if (count == checker->count && checker->issues != NULL) {
            tt_issues_add(checker->issues, TT_ISSUE_INVALID, tt_str_c(field), "%s: %.*s", field,
                          TT_STR_ARG(tt_str_head(warning, (size_t)tt_str_find(warning, '\n'))));
        }
    }
    return true;
}

int admission_policy_check_types(const struct tt_kinds *kinds, struct tt_object *policy,
                                 struct tt_issues *issues, struct tt_err *err)
{
    if (kinds == NULL || !tt_str_eq_c(policy->kind->kind, "ValidatingAdmissionPolicy")) {
        return TT_OK;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(64 << 10, SCRATCH_SIZE_MAX);
    struct checker checker = {.kinds = kinds,
                              .issues = issues,
                              .policy = policy,
                              .scratch = scratch,
                              .warnings = yyjson_mut_arr(policy->doc)};
    yyjson_mut_arr_iter variables =
        yyjson_mut_arr_iter_with(tt_json_mut_get(policy->root, "spec.variables"));
    struct tt_str names[VARIABLES_MAX];
    bool ok = true;
    for (size_t i = 0; i < VARIABLES_MAX; i++) {
        names[i] = tt_json_mut_get_text(yyjson_mut_arr_iter_next(&variables), "name");
    }
    find_kinds(&checker);
    for (size_t i = 0; i < checker.count; i++) {
        ok &= declare(&checker, &checker.environments[i], names);
    }
    ok = ok && check_list(&checker, "variables", "expression") &&
         check_list(&checker, "matchConditions", "expression") &&
         check_list(&checker, "validations", "expression") &&
         check_list(&checker, "validations", "messageExpression");
    yyjson_mut_val *result =
        yyjson_mut_arr_size(checker.warnings) > 0
            ? TT_JSON_BUILD(policy->doc, "{expressionWarnings: %}", TT_IN(checker.warnings))
            : yyjson_mut_obj(policy->doc);
    int64_t generation = tt_json_mut_get_i64(policy->root, "metadata.generation", 1);
    return ok && tt_json_set(policy->doc, policy->root, "status.typeChecking", result) &&
                   tt_json_set(policy->doc, policy->root, "status.observedGeneration",
                               yyjson_mut_sint(policy->doc, generation))
               ? TT_OK
               : TT_TOO_LARGE(err, "the policy");
}
