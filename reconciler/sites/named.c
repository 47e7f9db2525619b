/* A Stack is walked first for the ConfigMaps and Secrets that it creates, then for those
 * that it references. A nested Stack is included, because the same site applies both. For a nested
 * Stack in another namespace only the parameters count, because the parent interpolates them. */
#include "reconciler/sites/named.h"

#include "base/map.h"
#include "model/kinds/workflow/workflow.h"
#include "model/schema/format.h"
#include "model/stack/expression.h"

enum { CREATED_MAX = 65536 };
enum { VALUE_COST = 4, NAME_COST = 16, EXPRESSION_BYTE_COST = 2, TEXT_BYTES_PER_STEP = 16 };

struct reader {
    struct tt_str ns;                /* of the Stack */
    struct tt_map *created[2];       /* owned; names, indexed like data_kinds */
    const struct named_visit *visit; /* borrowed */
    struct tt_err *err;              /* may be NULL */
};
static const struct {
    const char *kind, *plural; /* static */
} data_kinds[2] = {{"ConfigMap", "configmaps"}, {"Secret", "secrets"}};

/* Called for each value of a walk. */
typedef int value_fn(struct reader *reader, yyjson_mut_val *val);

static bool is_other_namespace(const struct reader *reader, yyjson_mut_val *object)
{
    struct tt_str ns = tt_json_mut_get_str(object, "metadata.namespace");
    return ns.len > 0 && !tt_str_eq(ns, reader->ns);
}

/* The document's depth bounds the recursion. */
static int walk(struct reader *reader, yyjson_mut_val *val, value_fn *callback)
{
    yyjson_mut_val *key, *item;
    size_t index, count;
    int r = callback(reader, val);
    if (yyjson_mut_is_arr(val)) {
        yyjson_mut_arr_foreach(val, index, count, item)
        {
            if (r == TT_OK) {
                r = walk(reader, item, callback);
            }
        }
    } else if (tt_str_eq_c(tt_json_mut_get_str(val, "kind"), "Stack") &&
               is_other_namespace(reader, val)) {
        if (r == TT_OK) {
            r = walk(reader, tt_json_mut_get(val, "spec.parameters"), callback);
        }
    } else {
        yyjson_mut_obj_foreach(val, index, count, key, item)
        {
            if (r == TT_OK) {
                r = walk(reader, item, callback);
            }
        }
    }
    return r;
}

static int record_created(struct reader *reader, yyjson_mut_val *val)
{
    yyjson_mut_val *object = tt_json_mut_get(val, "object");
    struct tt_str kind = tt_json_mut_get_str(object, "kind");
    struct tt_str name = tt_json_mut_get_str(object, "metadata.name");
    int r = TT_OK;
    name = name.len > 0 ? name : tt_json_mut_get_str(val, "name"); /* the resource's */
    for (size_t i = 0; name.len > 0 && i < 2; i++) {
        if (tt_str_eq_c(kind, data_kinds[i].kind) && !is_other_namespace(reader, object)) {
            r = tt_map_set(reader->created[i], name, reader, NULL);
        }
    }
    return r == TT_OK
               ? r
               : TT_FAIL(reader->err, TT_ETOOLARGE, "the Stack has too many ConfigMaps or Secrets");
}

/* Visits the name, unless it is not a valid object name. */
static int visit_name(const struct named_visit *visit, const char *resource, struct tt_str name)
{
    return format_dns1123_subdomain(name) == NULL ? visit->each(visit->ctx, resource, name, false)
                                                  : TT_OK;
}

/* References in a pod's spec: the member, and its field that holds the name. */
static const struct {
    const char *member, *name; /* static */
    const char *resource;      /* plural of the referenced kind */
} references[] = {
    {"configMap", "name", "configmaps"},
    {"configMapKeyRef", "name", "configmaps"},
    {"configMapRef", "name", "configmaps"},
    {"secret", "secretName", "secrets"},
    {"secret", "name", "secrets"},
    {"secretKeyRef", "name", "secrets"},
    {"secretRef", "name", "secrets"},
    {"nodePublishSecretRef", "name", "secrets"},
    {"azureFile", "secretName", "secrets"},
    {"persistentVolumeClaim", "claimName", "persistentvolumeclaims"},
};

static int visit_member(const struct named_visit *visit, struct tt_str member,
                        yyjson_mut_val *value)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < sizeof references / sizeof references[0]; i++) {
        struct tt_str name = tt_str_eq_c(member, references[i].member)
                                 ? tt_json_mut_get_str(value, references[i].name)
                                 : TT_STR_NONE;
        if (name.len > 0 && format_dns1123_subdomain(name) == NULL) {
            r = visit->each(visit->ctx, references[i].resource, name,
                            !yyjson_mut_is_true(tt_json_mut_get(value, "optional")));
        }
    }
    return r;
}

/* The document's depth bounds the recursion. */
static int visit_pod_part(const struct named_visit *visit, yyjson_mut_val *part)
{
    yyjson_mut_val *key, *value;
    size_t index, count;
    int r = TT_OK;
    *visit->work += VALUE_COST;
    yyjson_mut_arr_foreach(part, index, count, value)
    {
        if (r == TT_OK) {
            r = visit_pod_part(visit, value);
        }
    }
    yyjson_mut_obj_foreach(part, index, count, key, value)
    {
        if (r == TT_OK) {
            r = visit_member(visit, tt_json_mut_str_of(key), value);
        }
        if (r == TT_OK) {
            r = visit_pod_part(visit, value);
        }
    }
    return r;
}

yyjson_mut_val *named_pod_template(yyjson_mut_val *manifest)
{
    yyjson_mut_val *const candidates[] = {
        tt_json_mut_get(manifest, "spec.template"),
        tt_json_mut_get(manifest, "spec.jobTemplate.spec.template"),
        tt_str_eq_c(tt_json_mut_get_str(manifest, "kind"), "Pod") ? manifest : NULL};
    for (size_t i = 0; i < sizeof candidates / sizeof candidates[0]; i++) {
        if (tt_json_mut_get(candidates[i], "spec.containers") != NULL) {
            return candidates[i];
        }
    }
    return NULL;
}

int named_by_pod(yyjson_mut_val *pod, const struct named_visit *visit)
{
    yyjson_mut_val *secret;
    size_t index, count;
    struct tt_str account = tt_json_mut_get_str(pod, "serviceAccountName");
    account = account.len > 0 ? account : tt_json_mut_get_str(pod, "serviceAccount");
    int r = visit_pod_part(visit, pod);
    if (r == TT_OK && format_dns1123_subdomain(account) == NULL) {
        r = visit->each(visit->ctx, "serviceaccounts", account, true);
    }
    yyjson_mut_arr_foreach(tt_json_mut_get(pod, "imagePullSecrets"), index, count, secret)
    {
        if (r == TT_OK) {
            r = visit_name(visit, "secrets", tt_json_mut_get_str(secret, "name"));
        }
    }
    return r;
}

static int visit_uncreated(void *ctx, const char *resource, struct tt_str name, bool is_required)
{
    const struct reader *reader = ctx;
    for (size_t i = 0; i < 2; i++) {
        if (strcmp(resource, data_kinds[i].plural) == 0 &&
            tt_map_get(reader->created[i], name) == NULL) {
            return reader->visit->each(reader->visit->ctx, resource, name, is_required);
        }
    }
    return TT_OK;
}

static int visit_pods(struct reader *reader, yyjson_mut_val *val)
{
    const struct named_visit visit = {visit_uncreated, reader, reader->visit->work};
    yyjson_mut_val *object = tt_json_mut_get(val, "object");
    yyjson_mut_val *template = object != NULL ? named_pod_template(object) : NULL;
    return template == NULL || is_other_namespace(reader, object)
               ? TT_OK
               : named_by_pod(tt_json_mut_get(template, "spec"), &visit);
}

static int visit_reference(void *ctx, struct tt_str text)
{
    struct reader *reader = ctx;
    struct tt_reference reference;
    int r = TT_OK;
    *reader->visit->work += NAME_COST;
    if (!tt_reference_parse(text, &reference) || reference.kind != TT_REFERENCE_OBJECT) {
        return TT_OK;
    }
    for (size_t i = 0; r == TT_OK && i < 2; i++) {
        bool matches = tt_str_eq_nocase(reference.type, tt_str_c(data_kinds[i].kind)) ||
                       tt_str_eq_nocase(reference.type, tt_str_c(data_kinds[i].plural));
        if (matches && tt_map_get(reader->created[i], reference.name) == NULL) {
            r = visit_name(reader->visit, data_kinds[i].plural, reference.name);
        }
    }
    return r;
}

static int visit_text(struct reader *reader, yyjson_mut_val *val)
{
    struct tt_str rest = tt_json_mut_str_of(val), text;
    enum tt_segment segment;
    int r = TT_OK;
    while (r == TT_OK && (segment = tt_segment_next(&rest, &text)) != TT_SEGMENT_END) {
        if (segment == TT_SEGMENT_REFERENCE) {
            *reader->visit->work += text.len * EXPRESSION_BYTE_COST;
            r = tt_expression_each(text, visit_reference, reader);
        }
    }
    return r;
}

int named_by_stack(yyjson_mut_val *stack, const struct named_visit *visit, struct tt_err *err)
{
    struct reader reader = {
        .ns = tt_json_mut_get_str(stack, "metadata.namespace"),
        .created = {tt_map_new(CREATED_MAX, NULL), tt_map_new(CREATED_MAX, NULL)},
        .visit = visit,
        .err = err};
    yyjson_mut_val *resources = tt_json_mut_get(stack, "spec.resources");
    int r = walk(&reader, resources, record_created);
    if (r == TT_OK) {
        r = walk(&reader, resources, visit_text);
    }
    if (r == TT_OK) {
        r = walk(&reader, resources, visit_pods);
    }
    if (r == TT_OK) {
        r = walk(&reader, tt_json_mut_get(stack, "spec.outputs"), visit_text);
    }
    tt_map_free(reader.created[0]);
    tt_map_free(reader.created[1]);
    return r;
}

/* Markers of object names in a definition. Definitions are searched as text, because parsing each
 * one for every site would be slow. */
static const struct {
    const char *mark, *resource; /* static; the name follows the marker */
    bool is_member;              /* the name is that JSON member's value */
} marks[] = {{"\"ConnectionArn", "secrets", true},
             {"\"FunctionName", "functions", true},
             {":function:", "functions", false}};

static struct tt_str until_quote(struct tt_str text)
{
    struct tt_str part = TT_STR_NONE;
    (void)tt_str_cut(&text, '"', &part); /* an empty name is ignored */
    return part;
}

/* Returns the string after a member's name, as in `": "payments"`. The result is empty if the value
 * is not a string or is known only at run time. */
static struct tt_str value_of(struct tt_str text, bool *ret_is_dynamic)
{
    struct tt_str part = TT_STR_NONE;
    *ret_is_dynamic |= tt_str_starts(text, TT_STR(".$\""));
    if (!tt_str_starts(text, TT_STR("\"")) || !tt_str_cut(&text, '"', &part) ||
        !tt_str_cut(&text, '"', &part) || !tt_str_eq_c(tt_str_trim(part), ":")) {
        return TT_STR_NONE;
    }
    return until_quote(text);
}

/* Visits "payments" or "arn:...:connection/payments/...", parsed as in
 * reconciler/provider/http.c. */
static int visit_connection(const struct named_visit *visit, struct tt_str text)
{
    struct tt_str name = text, part;
    if (tt_str_find(text, '/') >= 0) {
        (void)tt_str_cut(&text, '/', &part); /* known to contain a slash */
        (void)tt_str_cut(&text, '/', &name);
    }
    return visit_name(visit, "secrets", name);
}

/* Visits a function name such as "Charge_Card", with an optional qualifier. ARNs have their own
 * marker. */
static int visit_function(const struct named_visit *visit, struct tt_str text)
{
    char object[TT_FUNCTION_NAME_SIZE];
    struct tt_str name = TT_STR_NONE;
    bool is_arn = text.len > 0 && tt_str_find_str(text, TT_STR(":function:")) >= 0;
    if (is_arn || !tt_str_cut(&text, ':', &name) || !tt_workflow_function(name, object)) {
        return TT_OK;
    }
    return visit_name(visit, "functions", tt_str_c(object));
}

int named_by_state_machine(yyjson_mut_val *machine, const struct named_visit *visit,
                           bool *ret_is_dynamic)
{
    bool is_dynamic = false;
    int r = TT_OK;
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
        struct tt_str rest = tt_json_mut_get_str(machine, "spec.definition"), name;
        struct tt_str mark = tt_str_c(marks[i].mark);
        ptrdiff_t at;
        *visit->work += rest.len / TEXT_BYTES_PER_STEP;
        while (r == TT_OK && (at = tt_str_find_str(rest, mark)) >= 0) {
            *visit->work += NAME_COST;
            rest = tt_str_skip(rest, (size_t)at + mark.len);
            /* A member's value ends before the next marker. ARNs can repeat without a quote, so
             * that scan is bounded. */
            name = marks[i].is_member ? value_of(rest, &is_dynamic)
                                      : until_quote(tt_str_head(rest, TT_FUNCTION_NAME_SIZE));
            r = strcmp(marks[i].resource, "secrets") == 0 ? visit_connection(visit, name)
                                                          : visit_function(visit, name);
        }
    }
    *ret_is_dynamic = is_dynamic;
    return r;
}
