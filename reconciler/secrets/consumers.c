/* Walks the places in a pod spec that can refer to a Secret or ConfigMap. Image pull Secrets do not
 * count, because running containers do not use them. */
#include "reconciler/secrets/consumers.h"

#include "model/stack/graph.h"
#include "model/stack/reference.h"

struct walk {
    int (*each)(void *ctx, const struct consumer_reference *reference);
    void *ctx;
    int result;
};

static void visit(struct walk *walk, yyjson_val *source, const char *plural)
{
    yyjson_val *name = yyjson_obj_get(source, "name");
    const struct consumer_reference reference = {
        plural, tt_json_str_of(name != NULL ? name : yyjson_obj_get(source, "secretName")),
        yyjson_is_true(yyjson_obj_get(source, "optional"))};
    if (walk->result == 0 && reference.name.len > 0) {
        walk->result = walk->each(walk->ctx, &reference);
    }
}

static void visit_list(struct walk *walk, yyjson_val *list, const char *secret,
                       const char *config_map)
{
    size_t i, n;
    yyjson_val *item;
    yyjson_arr_foreach(list, i, n, item)
    {
        visit(walk, tt_json_get(item, secret), "secrets");
        visit(walk, tt_json_get(item, config_map), "configmaps");
    }
}

static void visit_containers(struct walk *walk, yyjson_val *containers)
{
    size_t i, n;
    yyjson_val *item;
    yyjson_arr_foreach(containers, i, n, item)
    {
        visit_list(walk, yyjson_obj_get(item, "env"), "valueFrom.secretKeyRef",
                   "valueFrom.configMapKeyRef");
        visit_list(walk, yyjson_obj_get(item, "envFrom"), "secretRef", "configMapRef");
    }
}

int consumer_each_reference(yyjson_val *spec,
                            int (*each)(void *ctx, const struct consumer_reference *reference),
                            void *ctx)
{
    struct walk walk = {each, ctx, 0};
    size_t i, n;
    yyjson_val *volumes = yyjson_obj_get(spec, "volumes"), *volume;
    visit_list(&walk, volumes, "secret", "configMap");
    yyjson_arr_foreach(volumes, i, n, volume)
    {
        visit_list(&walk, tt_json_get(volume, "projected.sources"), "secret", "configMap");
    }
    visit_containers(&walk, yyjson_obj_get(spec, "initContainers"));
    visit_containers(&walk, yyjson_obj_get(spec, "containers"));
    return walk.result;
}

static int is_secret(void *ctx, const struct consumer_reference *reference)
{
    const struct tt_str *name = ctx;
    return strcmp(reference->plural, "secrets") == 0 && tt_str_eq(reference->name, *name);
}

bool consumer_uses_secret(yyjson_val *spec, struct tt_str name)
{
    return consumer_each_reference(spec, is_secret, &name) != 0;
}

static int is_secret_reference(void *ctx, struct tt_str text, const struct tt_field_path *path)
{
    const struct tt_str *name = ctx;
    struct tt_reference reference;
    (void)path; /* every field counts */
    return tt_reference_parse(text, &reference) && reference.kind == TT_REFERENCE_OBJECT &&
           tt_str_eq(reference.name, *name) &&
           (tt_str_eq_nocase(reference.type, TT_STR("secret")) ||
            tt_str_eq_nocase(reference.type, TT_STR("secrets")));
}

bool consumer_references_secret(yyjson_val *value, struct tt_str name)
{
    const struct tt_reference_visit visit = {is_secret_reference, &name};
    return tt_references_each(NULL, value, NULL, &visit) != 0;
}

int consumer_search(struct tt_pass *pass, struct tt_str ns, struct tt_pass_search search,
                    struct tt_err *err)
{
    static const char *const plurals[] = {"deployments", "statefulsets", "daemonsets"};
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < sizeof plurals / sizeof plurals[0]; i++) {
        const struct tt_object_ref prefix = {TT_STR("apps"), tt_str_c(plurals[i]), ns, TT_STR("")};
        search.prefix = &prefix;
        r = tt_pass_search(pass, &search, err);
    }
    return r;
}

bool consumer_annotate(struct tt_object *workload, const char *metadata, struct tt_str key,
                       struct tt_str value)
{
    yyjson_mut_val *parent = tt_json_mut_get(workload->root, metadata);
    if (yyjson_mut_obj_get(parent, "annotations") == NULL &&
        !tt_json_put(workload->doc, parent, TT_STR("annotations"), yyjson_mut_obj(workload->doc))) {
        return false;
    }
    return tt_json_put_str(workload->doc, yyjson_mut_obj_get(parent, "annotations"), key, value);
}
