/* Variables are added in this order: Services, envFrom, env. Each may refer to earlier ones, and
 * the last one with a given name wins. */
#include "agent/pod/env.h"

#include "agent/pod/expand.h"
#include "agent/pod/resource_field.h"
#include "model/kinds/core/secret_versions.h"
#include "model/kinds/core/service_range.h"

enum { API_PORT = 443 /* of the "kubernetes" Service */ };

struct resolver {
    const struct env_context *context;     /* borrowed */
    const struct pod_container *container; /* borrowed */
    struct tt_arena *arena;                /* the caller's; holds names and values */
    struct expander expander;              /* owned; variables defined so far */
    struct rt_env *env;                    /* capacity: EXPAND_VARIABLES_MAX */
    size_t count;                          /* entries in env */
};

static int too_large(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the environment is too large (at most %d variables)",
                   EXPAND_VARIABLES_MAX);
}

static const char *copy_string(struct tt_arena *arena, struct tt_str text)
{
    return tt_arena_strndup(arena, text.ptr ? text.ptr : "", text.len);
}

/* ---- fields ---- */

static bool subscript(struct tt_str path, struct tt_str prefix, struct tt_str *ret_key)
{
    if (!tt_str_starts(path, prefix)) {
        return false;
    }
    struct tt_str rest = tt_str_skip(path, prefix.len);
    if (!tt_str_ends(rest, TT_STR("']"))) {
        return false;
    }
    *ret_key = tt_str_head(rest, rest.len - 2);
    return true;
}

static int map_value(const struct env_context *context, const char *map, struct tt_str key,
                     struct tt_str *ret_value, struct tt_err *err)
{
    yyjson_val *value;
    int r = budget_member(context->budget, tt_json_get(context->pod->root, map), key, &value, err);
    *ret_value = tt_json_str_of(value);
    return r;
}

int env_field(const struct env_context *context, struct tt_str path, struct tt_arena *arena,
              const char **ret_value, struct tt_err *err)
{
    const struct pod *pod = context->pod;
    struct tt_str key;
    struct tt_str value;
    int r = TT_OK;
    if (subscript(path, TT_STR("metadata.labels['"), &key)) {
        r = map_value(context, "metadata.labels", key, &value, err);
    } else if (subscript(path, TT_STR("metadata.annotations['"), &key)) {
        r = map_value(context, "metadata.annotations", key, &value, err);
    } else if (tt_str_eq_c(path, "metadata.name") || tt_str_eq_c(path, "metadata.namespace") ||
               tt_str_eq_c(path, "metadata.uid") || tt_str_eq_c(path, "spec.serviceAccountName")) {
        TT_AUTO_FREE char *dotted = tt_str_xdup(path);
        value = tt_json_get_str(pod->root, dotted);
    } else if (tt_str_eq_c(path, "spec.nodeName")) {
        value = tt_str_c(context->node_name);
    } else if (tt_str_eq_c(path, "status.hostIP") || tt_str_eq_c(path, "status.hostIPs")) {
        value = tt_str_c(context->host_ip);
    } else if (tt_str_eq_c(path, "status.podIP") || tt_str_eq_c(path, "status.podIPs")) {
        value = tt_str_c(pod->host_network ? context->host_ip : context->pod_ip);
    } else {
        return TT_FAIL(err, TT_EBADREQUEST, "fieldPath \"%.*s\" is not supported",
                       TT_STR_ARG(path));
    }
    if (r != TT_OK) {
        return r;
    }
    *ret_value = copy_string(arena, value);
    return *ret_value != NULL ? TT_OK : too_large(err);
}

/* ---- sources ---- */

static int add(struct resolver *resolver, const char *name, const char *value, struct tt_err *err)
{
    if (name == NULL || value == NULL || resolver->count == EXPAND_VARIABLES_MAX) {
        return too_large(err);
    }
    struct rt_env *variable = &resolver->env[resolver->count++];
    *variable = (struct rt_env){name, value};
    return expander_add(&resolver->expander, variable, err);
}

/* Fetches a referenced ConfigMap or Secret. *ret_object is NULL if it is optional and missing. */
static int object_of(struct resolver *resolver, yyjson_val *reference, bool is_secret,
                     const struct ref_object **ret_object, struct tt_err *err)
{
    const struct ref_query query = {is_secret ? POD_SECRET : POD_CONFIG_MAP,
                                    yyjson_is_true(yyjson_obj_get(reference, "optional")),
                                    tt_json_get_str(reference, "name")};
    return ref_find(&resolver->context->refs, resolver->context->pod, &query, ret_object, err);
}

/* Copies a value, decoding base64 for a Secret. Returns NULL if the encoding is invalid, the value
 * contains a NUL or the arena is full. */
static const char *decode(struct resolver *resolver, struct tt_str value, bool is_secret)
{
    if (!is_secret) {
        return copy_string(resolver->arena, value);
    }
    char *out = tt_arena_alloc(resolver->arena, value.len + 1);
    if (out == NULL) {
        return NULL;
    }
    ptrdiff_t size = tt_base64_decode(value, out, value.len);
    if (size < 0 || memchr(out, '\0', (size_t)size) != NULL) {
        return NULL;
    }
    out[size] = '\0';
    return out;
}

static int add_key(struct resolver *resolver, struct tt_str name, yyjson_val *reference,
                   bool is_secret, struct tt_err *err)
{
    const struct ref_object *object;
    int r = object_of(resolver, reference, is_secret, &object, err);
    if (r != TT_OK || object == NULL) {
        return r;
    }
    struct tt_str key = tt_json_get_str(reference, "key");
    const char *value = tt_string_map_get(&object->data, key);
    if (value == NULL) {
        if (yyjson_is_true(yyjson_obj_get(reference, "optional"))) {
            return TT_OK;
        }
        return TT_FAIL(err, TT_ENOTFOUND, "couldn't find key %.*s in %s %s/%.*s", TT_STR_ARG(key),
                       is_secret ? "Secret" : "ConfigMap", resolver->context->pod->namespace,
                       TT_STR_ARG(tt_json_get_str(reference, "name")));
    }
    return add(resolver, copy_string(resolver->arena, name),
               decode(resolver, tt_str_c(value), is_secret), err);
}

static int add_all(struct resolver *resolver, yyjson_val *source, struct tt_err *err)
{
    bool is_secret = yyjson_obj_get(source, "secretRef") != NULL;
    yyjson_val *reference = yyjson_obj_get(source, is_secret ? "secretRef" : "configMapRef");
    struct tt_str prefix = tt_json_get_str(source, "prefix");
    const struct ref_object *object;
    int r = object_of(resolver, reference, is_secret, &object, err);
    if (r != TT_OK || object == NULL) {
        return r;
    }
    struct tt_str key, value;
    for (size_t cursor = 0; tt_string_map_next(&object->data, &cursor, &key, &value);) {
        if (is_secret && tt_str_eq_c(key, TT_SECRET_VERSIONS_KEY)) {
            continue;
        }
        const char *name = tt_arena_printf(resolver->arena, "%.*s%s", TT_STR_ARG(prefix), key.ptr);
        const char *text = decode(resolver, value, is_secret);
        r = add(resolver, name, text, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

static int add_one(struct resolver *resolver, yyjson_val *item, struct tt_err *err)
{
    struct tt_str name = tt_json_get_str(item, "name");
    yyjson_val *from = yyjson_obj_get(item, "valueFrom");
    if (from == NULL) {
        const char *value;
        int r = expander_value(&resolver->expander, tt_json_get_str(item, "value"), &value, err);
        return r != TT_OK ? r : add(resolver, copy_string(resolver->arena, name), value, err);
    }
    yyjson_val *reference = yyjson_obj_get(from, "configMapKeyRef");
    if (reference != NULL) {
        return add_key(resolver, name, reference, false, err);
    }
    reference = yyjson_obj_get(from, "secretKeyRef");
    if (reference != NULL) {
        return add_key(resolver, name, reference, true, err);
    }
    const char *value = NULL;
    struct tt_str path = tt_json_get_str(from, "fieldRef.fieldPath");
    int r;
    reference = yyjson_obj_get(from, "resourceFieldRef");
    if (reference != NULL) {
        r = resource_field(resolver->context, resolver->container, reference, resolver->arena,
                           &value, err);
    } else if (path.len > 0) {
        r = env_field(resolver->context, path, resolver->arena, &value, err);
    } else {
        r = TT_FAIL(err, TT_EBADREQUEST, "variable %.*s has an unsupported source",
                    TT_STR_ARG(name));
    }
    return r != TT_OK ? r : add(resolver, copy_string(resolver->arena, name), value, err);
}

static int add_list(struct resolver *resolver, yyjson_val *list,
                    int (*add_item)(struct resolver *, yyjson_val *, struct tt_err *),
                    struct tt_err *err)
{
    size_t index;
    size_t count;
    yyjson_val *item;
    yyjson_arr_foreach(list, index, count, item)
    {
        int r = add_item(resolver, item, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

static int expand_words(struct resolver *resolver, yyjson_val *list, const char *const **ret_words,
                        size_t *ret_count, struct tt_err *err)
{
    size_t index;
    size_t count;
    yyjson_val *item;
    const char **words =
        tt_arena_alloc(resolver->arena, (yyjson_arr_size(list) + 1) * sizeof *words);
    if (words == NULL) {
        return too_large(err);
    }
    size_t n = 0;
    yyjson_arr_foreach(list, index, count, item)
    {
        int r = expander_word(&resolver->expander, tt_json_str_of(item), &words[n++], err);
        if (r != TT_OK) {
            return r;
        }
    }
    *ret_words = words;
    *ret_count = n;
    return TT_OK;
}

/* Removes shadowed variables, so that the runtime sees each name once. Returns the new count. */
static size_t drop_shadowed(struct resolver *resolver)
{
    size_t kept = 0;
    TT_ASSERT(resolver->env != NULL);
    for (size_t i = 0; i < resolver->count; i++) {
        if (expander_is_newest(&resolver->expander, &resolver->env[i])) {
            resolver->env[kept++] = resolver->env[i];
        }
    }
    return kept;
}

/* Adds KUBERNETES_SERVICE_HOST and _PORT: the server itself for hostNetwork pods, otherwise its
 * Service. Adds nothing if neither is known to be reachable, because clients would hang. */
static int add_api(struct resolver *resolver, struct tt_err *err)
{
    const struct env_context *context = resolver->context;
    struct tt_endpoint service = {.port = API_PORT};
    const struct tt_endpoint *api = context->pod->host_network ? context->api
                                    : context->has_services    ? &service
                                                               : NULL;
    if (api == NULL) {
        return TT_OK;
    }
    _Static_assert(sizeof service.host >= TT_IPV4_TEXT_SIZE, "an address fits");
    tt_ipv4_format(TT_SERVICE_API, service.host);
    int r = add(resolver, "KUBERNETES_SERVICE_HOST",
                copy_string(resolver->arena, tt_str_c(api->host)), err);
    return r != TT_OK ? r
                      : add(resolver, "KUBERNETES_SERVICE_PORT",
                            tt_arena_printf(resolver->arena, "%u", (unsigned)api->port), err);
}

static int add_services(struct resolver *resolver, struct tt_err *err)
{
    struct tt_str lines = resolver->context->services;
    struct tt_str line;
    int r = TT_OK;
    while (r == TT_OK && tt_str_cut(&lines, '\n', &line) && line.len > 0) {
        struct tt_str name;
        (void)tt_str_cut(&line, '=', &name); /* the line is not empty */
        r = add(resolver, copy_string(resolver->arena, name), copy_string(resolver->arena, line),
                err);
    }
    return r;
}

static int resolve(struct resolver *resolver, struct rt_container_config *config,
                   struct tt_err *err)
{
    yyjson_val *spec = resolver->container->spec;
    int r = add_services(resolver, err);
    if (r == TT_OK) {
        r = add_api(resolver, err);
    }
    if (r == TT_OK) {
        r = add_list(resolver, yyjson_obj_get(spec, "envFrom"), add_all, err);
    }
    if (r == TT_OK) {
        r = add_list(resolver, yyjson_obj_get(spec, "env"), add_one, err);
    }
    if (r == TT_OK) {
        r = expand_words(resolver, yyjson_obj_get(spec, "command"), &config->command,
                         &config->command_count, err);
    }
    if (r == TT_OK) {
        r = expand_words(resolver, yyjson_obj_get(spec, "args"), &config->args, &config->arg_count,
                         err);
    }
    return r;
}

int env_resolve(const struct env_context *context, struct tt_arena *arena,
                struct rt_container_config *config, struct tt_err *err)
{
    struct budget budget;
    budget_init(&budget);
    struct env_context budgeted = *context;
    budgeted.budget = context->budget != NULL ? context->budget : &budget;
    struct resolver resolver = {.context = &budgeted,
                                .container = &context->pod->containers[config->index],
                                .arena = arena};
    resolver.env = tt_arena_alloc(arena, EXPAND_VARIABLES_MAX * sizeof *resolver.env);
    expander_init(&resolver.expander, arena);
    int r = resolver.env != NULL ? resolve(&resolver, config, err) : too_large(err);
    if (r == TT_OK) {
        config->env = resolver.env;
        config->env_count = drop_shadowed(&resolver);
    }
    expander_fini(&resolver.expander);
    budget_fini(&budget);
    return r;
}

/* A runtime quotes the executable that it cannot run, but no argument. The first argument is the
 * executable if neither the spec nor the image has a command. */
const char *env_redact_start_error(yyjson_val *container, const char *message)
{
    yyjson_val *first = yyjson_arr_get_first(yyjson_obj_get(container, "command"));
    first = first != NULL ? first : yyjson_arr_get_first(yyjson_obj_get(container, "args"));
    return first != NULL && tt_str_find_str(tt_json_str_of(first), TT_STR("$(")) >= 0 &&
                   strstr(message, "exec") != NULL
               ? "cannot execute the command; the details may contain the value of a variable, so "
                 "only the container runtime's log has them"
               : message;
}

int env_resolve_target(const struct rt_pod *observed, struct tt_arena *arena,
                       struct rt_container_config *config, struct tt_err *err)
{
    const struct pod_container *container = &config->pod->containers[config->index];
    struct tt_str target = tt_json_get_str(container->spec, "targetContainerName");
    if (!container->is_ephemeral || target.len == 0) {
        return TT_OK;
    }
    const struct rt_container *instance = rt_pod_container(observed, target, 0);
    if (instance == NULL || instance->state != RT_RUNNING) {
        return TT_FAIL(err, TT_EBADREQUEST, "targetContainerName: container %.*s is not running",
                       TT_STR_ARG(target));
    }
    config->target_id = tt_arena_strndup(arena, instance->id, strlen(instance->id));
    return config->target_id != NULL ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the pod is too large");
}
