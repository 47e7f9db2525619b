/* Enforces LimitRanges: the default resources of a pod's containers, and the values they may
 * specify. A PersistentVolumeClaim has only its requests checked against min and max. For a pod:
 *
 * 1. Apply the defaults of every range in the namespace.
 * 2. Apply the pod's own defaults again (a limit implies a request, and the QoS class follows).
 * 3. Check min, max and ratio of every range, for each container and for the whole pod.
 *
 * Failure: 403 for the first violation, with the message of Kubernetes. */
#include "api/admission/plugins/core/limits.h"

#include "api/admission/plugin.h"
#include "lib/json/build.h"
#include "model/kinds/core/quota_usage.h"

struct limits {
    struct tt_admission *admission; /* borrowed */
    struct tt_object *object;       /* borrowed; a pod or a claim */
    bool is_changed;                /* a default was applied */
    yyjson_val *spec;               /* defaulted pod spec; NULL until needed */
};

/* ---- defaults ---- */

static bool fill(struct limits *limits, yyjson_mut_val *container, const char *list,
                 yyjson_val *defaults)
{
    yyjson_mut_doc *doc = limits->object->doc;
    yyjson_val *key;
    yyjson_val *value;
    size_t i, n;
    bool ok = true;
    yyjson_obj_foreach(defaults, i, n, key, value)
    {
        yyjson_mut_val *resources = yyjson_mut_obj_get(container, "resources");
        struct tt_str name = tt_json_str_of(key);
        if (tt_json_member(yyjson_mut_obj_get(resources, list), name) != NULL) {
            continue;
        }
        if (resources == NULL) {
            resources = yyjson_mut_obj(doc);
            ok = ok && tt_json_put(doc, container, TT_STR("resources"), resources);
        }
        yyjson_mut_val *amounts = yyjson_mut_obj_get(resources, list);
        if (amounts == NULL) {
            amounts = yyjson_mut_obj(doc);
            ok = ok && tt_json_put(doc, resources, tt_str_c(list), amounts);
        }
        ok = ok && tt_json_put_str(doc, amounts, name, tt_json_str_of(value));
        limits->is_changed = true;
    }
    return ok;
}

static int fill_defaults(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    static const char *const lists[] = {"spec.containers", "spec.initContainers"};
    struct limits *limits = ctx;
    yyjson_val *range;
    yyjson_val *limit;
    size_t i, n;
    bool ok = true;
    int r = admission_read(limits->admission, item, &range, err);
    yyjson_arr_foreach(r == TT_OK ? tt_json_get(range, "spec.limits") : NULL, i, n, limit)
    {
        for (size_t k = 0; k < 2 && tt_str_eq_c(tt_json_get_str(limit, "type"), "Container"); k++) {
            yyjson_mut_val *container;
            size_t j, m;
            yyjson_mut_arr_foreach(tt_json_mut_get(limits->object->root, lists[k]), j, m, container)
            {
                ok = ok && fill(limits, container, "limits", yyjson_obj_get(limit, "default")) &&
                     fill(limits, container, "requests", yyjson_obj_get(limit, "defaultRequest"));
            }
        }
    }
    return ok ? r : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

/* ---- bounds ---- */

/* The request and limit of one resource in a container or pod, and the bound to check them
 * against. */
struct usage {
    const char *type;   /* "Container", "Pod" or "PersistentVolumeClaim" */
    struct tt_str name; /* resource name */
    struct tt_str text; /* the bound as written */
    struct tt_quantity bound;
    struct tt_quantity request, limit; /* 0 if unspecified */
    bool has_request, has_limit;
};

/* Rejects the object. `what` is "request" or "limit", and `amount` is its value, or NULL if it is
 * unspecified. */
static int reject(const struct limits *limits, const struct usage *usage, const char *which,
                  const char *what, const struct tt_quantity *amount, struct tt_err *err)
{
    const char *title = admission_title(limits->object, limits->admission->arena);
    char text[TT_QUANTITY_TEXT_SIZE];
    if (amount == NULL) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: %s %.*s usage per %s is %.*s.  No %s is specified", title,
                       which, TT_STR_ARG(usage->name), usage->type, TT_STR_ARG(usage->text), what);
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: %s %.*s usage per %s is %.*s, but %s is %.*s", title, which,
                   TT_STR_ARG(usage->name), usage->type, TT_STR_ARG(usage->text), what,
                   (int)tt_quantity_format(amount, text), text);
}

static int check_min(const struct limits *limits, const struct usage *usage, struct tt_err *err)
{
    if (!usage->has_request || tt_quantity_cmp(&usage->request, &usage->bound) < 0) {
        return reject(limits, usage, "minimum", "request",
                      usage->has_request ? &usage->request : NULL, err);
    }
    return usage->has_limit && tt_quantity_cmp(&usage->limit, &usage->bound) < 0
               ? reject(limits, usage, "minimum", "limit", &usage->limit, err)
               : TT_OK;
}

static int check_max(const struct limits *limits, const struct usage *usage, struct tt_err *err)
{
    if (!usage->has_limit || tt_quantity_cmp(&usage->limit, &usage->bound) > 0) {
        return reject(limits, usage, "maximum", "limit", usage->has_limit ? &usage->limit : NULL,
                      err);
    }
    return usage->has_request && tt_quantity_cmp(&usage->request, &usage->bound) > 0
               ? reject(limits, usage, "maximum", "request", &usage->request, err)
               : TT_OK;
}

/* Uses doubles, which are precise enough for a ratio. */
static int check_ratio(const struct limits *limits, const struct usage *usage, struct tt_err *err)
{
    double max_ratio = (double)usage->bound.nano / (double)TT_QUANTITY_ONE;
    if (usage->request.nano > 0 && usage->has_limit &&
        (double)usage->limit.nano / (double)usage->request.nano <= max_ratio) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: %.*s max limit to request ratio per %s is %.*s, but it is "
                   "higher, or one of them is not specified",
                   admission_title(limits->object, limits->admission->arena),
                   TT_STR_ARG(usage->name), usage->type, TT_STR_ARG(usage->text));
}

static const struct {
    const char *member; /* key in an entry of spec.limits */
    int (*check)(const struct limits *limits, const struct usage *usage, struct tt_err *err);
} bounds[] = {{"min", check_min}, {"max", check_max}, {"maxLimitRequestRatio", check_ratio}};

bool admission_has_limit(yyjson_val *container, struct tt_str name)
{
    yyjson_val *text =
        yyjson_obj_getn(tt_json_get(container, "resources.limits"), name.ptr, name.len);
    struct tt_quantity limit;
    return tt_quantity_parse(tt_json_str_of(text), &limit) && limit.nano > 0;
}

static bool all_have_limit(yyjson_val *containers, struct tt_str name)
{
    yyjson_val *container;
    size_t i, n;
    yyjson_arr_foreach(containers, i, n, container)
    {
        if (!admission_has_limit(container, name)) {
            return false;
        }
    }
    return true;
}

/* Reports whether a node enforces usage->limit, the sum of the limits in `spec`. */
static bool is_enforced(yyjson_val *spec, const struct usage *usage)
{
    if (tt_str_eq_c(usage->name, "cpu") || tt_str_eq_c(usage->name, "memory")) {
        return all_have_limit(yyjson_obj_get(spec, "containers"), usage->name) &&
               all_have_limit(yyjson_obj_get(spec, "initContainers"), usage->name);
    }
    return usage->limit.nano > 0 || !tt_str_eq_c(usage->name, "ephemeral-storage");
}

/* `spec` is the pod's spec, or a synthetic spec with a single container. */
static int check_spec(const struct limits *limits, yyjson_val *limit, yyjson_val *spec,
                      struct tt_err *err)
{
    bool is_pod = tt_str_eq_c(tt_json_get_str(limit, "type"), "Pod");
    struct usage usage = {.type = is_pod ? "Pod" : "Container"};
    int r = TT_OK;
    for (size_t b = 0; b < sizeof bounds / sizeof bounds[0]; b++) {
        yyjson_val *key;
        yyjson_val *value;
        size_t i, n;
        yyjson_obj_foreach(yyjson_obj_get(limit, bounds[b].member), i, n, key, value)
        {
            usage.name = tt_json_str_of(key);
            usage.text = tt_json_str_of(value);
            usage.has_request = tt_pod_amount(spec, "requests", usage.name, &usage.request);
            usage.has_limit = tt_pod_amount(spec, "limits", usage.name, &usage.limit) &&
                              is_enforced(spec, &usage);
            if (r == TT_OK && tt_quantity_parse(usage.text, &usage.bound)) {
                r = bounds[b].check(limits, &usage, err);
            }
        }
    }
    return r;
}

/* Checks each container as if it were a separate pod. */
static int check_containers(const struct limits *limits, yyjson_val *limit, const char *list,
                            struct tt_err *err)
{
    yyjson_val *container;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(limits->spec, list), i, n, container)
    {
        yyjson_mut_doc *doc = tt_json_new(limits->admission->arena);
        yyjson_mut_val *spec = TT_JSON_BUILD(doc, "{containers: [%]}", TT_IN(container));
        yyjson_val *alone = spec != NULL ? admission_freeze(limits->admission, spec) : NULL;
        if (alone == NULL) {
            return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
        }
        int r = check_spec(limits, limit, alone, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

static int check_bounds(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct limits *limits = ctx;
    yyjson_val *range;
    yyjson_val *limit;
    size_t i, n;
    int r = admission_read(limits->admission, item, &range, err);
    if (r == TT_OK && limits->spec == NULL) {
        limits->spec =
            admission_freeze(limits->admission, tt_json_mut_get(limits->object->root, "spec"));
        r = limits->spec != NULL ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    yyjson_arr_foreach(r == TT_OK ? tt_json_get(range, "spec.limits") : NULL, i, n, limit)
    {
        struct tt_str type = tt_json_get_str(limit, "type");
        if (r == TT_OK && tt_str_eq_c(type, "Pod")) {
            r = check_spec(limits, limit, limits->spec, err);
        } else if (r == TT_OK && tt_str_eq_c(type, "Container")) {
            r = check_containers(limits, limit, "containers", err);
            if (r == TT_OK) {
                r = check_containers(limits, limit, "initContainers", err);
            }
        }
    }
    return r;
}

int admission_check_limits(struct tt_admission *admission, struct tt_object *pod,
                           struct tt_err *err)
{
    const struct tt_object_ref ranges = {.resource = TT_STR("limitranges"),
                                         .ns = tt_object_namespace(pod)};
    struct limits limits = {.admission = admission, .object = pod};
    return admission_each(admission, &ranges, check_bounds, &limits, err);
}

/* ---- claims ---- */

/* Checks a claim's requests against the "min" or "max" of one entry of spec.limits. As in
 * Kubernetes, the claim's own limits are ignored. */
static int check_requests(const struct limits *limits, yyjson_val *limit, bool is_max,
                          struct tt_err *err)
{
    yyjson_mut_val *requests = tt_json_mut_get(limits->object->root, "spec.resources.requests");
    struct usage usage = {.type = "PersistentVolumeClaim"};
    yyjson_val *key;
    yyjson_val *value;
    size_t i, n;
    yyjson_obj_foreach(yyjson_obj_get(limit, is_max ? "max" : "min"), i, n, key, value)
    {
        usage.name = tt_json_str_of(key);
        usage.text = tt_json_str_of(value);
        if (!tt_quantity_parse(usage.text, &usage.bound)) {
            continue;
        }
        usage.has_request = tt_quantity_parse(
            tt_json_mut_str_of(tt_json_member(requests, usage.name)), &usage.request);
        int order = usage.has_request ? tt_quantity_cmp(&usage.request, &usage.bound) : 0;
        if (!usage.has_request || (is_max ? order > 0 : order < 0)) {
            return reject(limits, &usage, is_max ? "maximum" : "minimum", "request",
                          usage.has_request ? &usage.request : NULL, err);
        }
    }
    return TT_OK;
}

static int check_claim(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    const struct limits *limits = ctx;
    yyjson_val *range;
    int r = admission_read(limits->admission, item, &range, err);
    yyjson_arr_iter all = yyjson_arr_iter_with(tt_json_get(range, "spec.limits"));
    for (yyjson_val *limit; r == TT_OK && (limit = yyjson_arr_iter_next(&all)) != NULL;) {
        if (tt_str_eq_c(tt_json_get_str(limit, "type"), "PersistentVolumeClaim") &&
            (r = check_requests(limits, limit, false, err)) == TT_OK) {
            r = check_requests(limits, limit, true, err);
        }
    }
    return r;
}

/* Checks a new claim. Updates need no check, because spec.resources is immutable. */
static int claim_create(struct tt_admission *admission, struct tt_object *claim, struct tt_err *err)
{
    const struct tt_object_ref ranges = {.resource = TT_STR("limitranges"),
                                         .ns = tt_object_namespace(claim)};
    struct limits limits = {.admission = admission, .object = claim};
    return admission_each(admission, &ranges, check_claim, &limits, err);
}

/* ---- the plugin ---- */

static int pod_create(struct tt_admission *admission, struct tt_object *pod, struct tt_err *err)
{
    const struct tt_object_ref ranges = {.resource = TT_STR("limitranges"),
                                         .ns = tt_object_namespace(pod)};
    struct limits limits = {.admission = admission, .object = pod};
    int r = admission_each(admission, &ranges, fill_defaults, &limits, err);
    if (r == TT_OK && limits.is_changed) {
        /* Recomputed from the new amounts. */
        (void)tt_json_remove_path(pod->root, "status.qosClass");
        r = tt_object_default(pod, err);
    }
    return r == TT_OK ? admission_check_limits(admission, pod, err) : r;
}

static int limits_create(struct tt_admission *admission, struct tt_object *object,
                         struct tt_err *err)
{
    return tt_str_eq_c(object->kind->plural, "pods") ? pod_create(admission, object, err)
                                                     : claim_create(admission, object, err);
}

const struct tt_admission_plugin admission_limits_plugin = {
    .name = "LimitRanger",
    .resources = {ADMISSION_RESOURCE("", "pods"), ADMISSION_RESOURCE("", "persistentvolumeclaims")},
    .on_create = limits_create,
};
