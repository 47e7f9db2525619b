/* Matches an object against the warnings table of its kind, and each pod spec against the table
 * below. tests/lint/effects.py reads these tables and reports fields that have neither a reader nor
 * a row. */
#include "model/object/warnings.h"

#include "model/kinds/area.h"

#define BY_NODE                                                                                    \
    "the scheduler does not know which nodes have this profile; on other nodes the pod waits"
#define BY_SELINUX "not enforced on nodes without SELinux"
#define HOOK_FAILS "not supported: the hook always fails; use exec, httpGet or sleep"

/* Applies to Pods and to the pod template of any kind. */
static const struct tt_field_warning pod_spec_warnings[] = {
    {"hostUsers", "false", TT_WARN_NO_START},
    {"os.name", "windows", TT_WARN_NO_START},
    {"resourceClaims", NULL, TT_WARN_NO_EFFECT},
    {"resources", NULL, TT_WARN_NO_EFFECT},
    {"schedulingGates", NULL, TT_WARN_NO_EFFECT},
    {"securityContext.appArmorProfile.type", "Localhost", BY_NODE},
    {"securityContext.seLinuxOptions.level", NULL, BY_SELINUX},
    {"securityContext.seccompProfile.type", "Localhost", BY_NODE},
    {"securityContext.seLinuxChangePolicy", NULL, TT_WARN_NO_EFFECT},
    {"securityContext.supplementalGroupsPolicy", "Strict", TT_WARN_NO_START},
    {"securityContext.windowsOptions", NULL, TT_WARN_NO_EFFECT},
    {"setHostnameAsFQDN", NULL, TT_WARN_NO_EFFECT},

    {"containers.lifecycle.postStart.tcpSocket", NULL, HOOK_FAILS},
    {"containers.lifecycle.preStop.tcpSocket", NULL, HOOK_FAILS},
    {"containers.resources.claims", NULL, TT_WARN_NO_EFFECT},
    {"containers.securityContext.appArmorProfile.type", "Localhost", BY_NODE},
    {"containers.securityContext.seLinuxOptions.level", NULL, BY_SELINUX},
    {"containers.securityContext.seccompProfile.type", "Localhost", BY_NODE},
    {"containers.securityContext.windowsOptions", NULL, TT_WARN_NO_EFFECT},
    {"containers.volumeDevices", NULL, TT_WARN_NO_EFFECT},
    {"containers.volumeMounts.recursiveReadOnly", "Enabled", TT_WARN_NO_START},

    {"volumes.awsElasticBlockStore", NULL, TT_WARN_NO_START},
    {"volumes.azureDisk", NULL, TT_WARN_NO_START},
    {"volumes.azureFile", NULL, TT_WARN_NO_START},
    {"volumes.cephfs", NULL, TT_WARN_NO_START},
    {"volumes.cinder", NULL, TT_WARN_NO_START},
    {"volumes.csi", NULL, TT_WARN_NO_START},
    {"volumes.fc", NULL, TT_WARN_NO_START},
    {"volumes.flexVolume", NULL, TT_WARN_NO_START},
    {"volumes.flocker", NULL, TT_WARN_NO_START},
    {"volumes.gcePersistentDisk", NULL, TT_WARN_NO_START},
    {"volumes.gitRepo", NULL, TT_WARN_NO_START},
    {"volumes.glusterfs", NULL, TT_WARN_NO_START},
    {"volumes.image", NULL, TT_WARN_NO_START},
    {"volumes.iscsi", NULL, TT_WARN_NO_START},
    {"volumes.nfs", NULL, TT_WARN_NO_START},
    {"volumes.photonPersistentDisk", NULL, TT_WARN_NO_START},
    {"volumes.portworxVolume", NULL, TT_WARN_NO_START},
    {"volumes.projected.sources.clusterTrustBundle", NULL, TT_WARN_NO_START},
    {"volumes.quobyte", NULL, TT_WARN_NO_START},
    {"volumes.rbd", NULL, TT_WARN_NO_START},
    {"volumes.scaleIO", NULL, TT_WARN_NO_START},
    {"volumes.storageos", NULL, TT_WARN_NO_START},
    {"volumes.vsphereVolume", NULL, TT_WARN_NO_START},
    {.path = NULL},
};

enum { VIOLATIONS_SIZE_MAX = 4 << 10 };

struct matcher {
    struct tt_issues *issues;           /* borrowed; receives the warnings */
    struct tt_arena *arena;             /* the object's; holds field paths */
    const struct tt_field_warning *row; /* the row being matched */
    enum tt_pod_security warn_level;    /* Pod Security level of the namespace */
};

static bool matches_value(yyjson_mut_val *val, const char *value)
{
    if (value != NULL) {
        return yyjson_mut_is_false(val) ? strcmp(value, "false") == 0
                                        : tt_str_eq_c(tt_json_mut_str_of(val), value);
    }
    if (val == NULL || yyjson_mut_is_null(val) || yyjson_mut_is_false(val)) {
        return false;
    }
    if (yyjson_mut_is_str(val)) {
        return yyjson_mut_get_len(val) > 0;
    }
    /* An empty container, such as {"sleep": {}}, is unset. Numbers and true are set. */
    return !yyjson_mut_is_ctn(val) || yyjson_mut_get_len(val) > 0;
}

static void match(struct matcher *ctx, yyjson_mut_val *val, struct tt_str rest,
                  const struct tt_field_path *path);

static void match_member(struct matcher *ctx, yyjson_mut_val *object, struct tt_str name,
                         struct tt_str rest, const struct tt_field_path *path)
{
    const struct tt_field_path here = {.parent = path, .name = name};
    yyjson_mut_val *val = yyjson_mut_obj_getn(object, name.ptr, name.len);
    if (val != NULL) {
        match(ctx, val, rest, &here);
    }
}

/* Matches val, which is at path, against rest, the remainder of the current row's path. */
static void match(struct matcher *ctx, yyjson_mut_val *val, struct tt_str rest,
                  const struct tt_field_path *path)
{
    struct tt_field_path item_at = {.parent = path};
    struct tt_str name;
    yyjson_mut_val *item;
    size_t count;
    bool is_value_list = ctx->row->value != NULL && yyjson_mut_is_arr(val);
    if (rest.len == 0 && !is_value_list) {
        if (matches_value(val, ctx->row->value)) {
            struct tt_str field = tt_field_path_format(path, ctx->arena);
            tt_issues_add(ctx->issues, TT_ISSUE_NOT_SUPPORTED, field, "%.*s: %s", TT_STR_ARG(field),
                          ctx->row->text);
        }
        return;
    }
    if (yyjson_mut_is_arr(val)) {
        yyjson_mut_arr_foreach(val, item_at.index, count, item)
        {
            match(ctx, item, rest, &item_at);
        }
        return;
    }
    (void)tt_str_cut(&rest, '.', &name); /* rest is not empty */
    if (tt_str_eq_c(name, "containers")) {
        match_member(ctx, val, TT_STR("initContainers"), rest, path);
    }
    match_member(ctx, val, name, rest, path);
}

static void match_table(struct matcher *ctx, const struct tt_field_warning *table,
                        yyjson_mut_val *val, const struct tt_field_path *path)
{
    if (table == NULL || val == NULL) {
        return;
    }
    for (ctx->row = table; ctx->row->path != NULL; ctx->row++) {
        match(ctx, val, tt_str_c(ctx->row->path), path);
    }
}

/* Warns about amounts that Kubernetes accepts with a warning, such as fractional bytes. */
static void warn_amounts(struct matcher *ctx, yyjson_mut_val *spec,
                         const struct tt_field_path *path)
{
    static const char *const lists[] = {"initContainers", "containers"};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        const struct tt_field_path list = {.parent = path, .name = tt_str_c(lists[i])};
        struct tt_field_path here = {.parent = &list};
        const struct tt_field_path resources = {.parent = &here, .name = TT_STR("resources")};
        size_t count;
        yyjson_mut_val *container;
        yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, lists[i]), here.index, count, container)
        {
            kinds_warn_amounts(ctx->issues, yyjson_mut_obj_get(container, "resources"), &resources);
        }
    }
}

/* Warns about violations of the namespace's Pod Security warn level. */
static void warn_security(struct matcher *ctx, yyjson_mut_val *spec)
{
    TT_AUTO_BUF struct tt_buf found;
    tt_buf_init(&found, VIOLATIONS_SIZE_MAX);
    tt_pod_security_check(ctx->warn_level, NULL, spec, TT_STR(""), &found);
    if (found.len > 0) {
        tt_issues_add(ctx->issues, TT_ISSUE_NOT_SUPPORTED, TT_STR(""),
                      "would violate PodSecurity \"%s:latest\": %.*s",
                      tt_pod_security_name(ctx->warn_level), TT_STR_ARG(tt_buf_view(&found)));
    }
}

static void warn_pod(struct matcher *ctx, yyjson_mut_val *spec, const struct tt_field_path *path)
{
    warn_security(ctx, spec);
    match_table(ctx, pod_spec_warnings, spec, path);
    warn_amounts(ctx, spec, path);
}

enum { TEMPLATE_DEPTH = 5 };

/* Checks the object's pod template, at any of its possible paths. */
static void warn_template(struct matcher *ctx, const struct tt_object *object)
{
    static const char *const paths[][TEMPLATE_DEPTH] = {
        {"spec", "template", "spec"},
        {"template", "spec"},
        {"spec", "jobTemplate", "spec", "template", "spec"}};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        struct tt_field_path path[TEMPLATE_DEPTH];
        yyjson_mut_val *val = object->root;
        size_t depth = 0;
        while (depth < TEMPLATE_DEPTH && paths[i][depth] != NULL) {
            path[depth] = (struct tt_field_path){.parent = depth > 0 ? &path[depth - 1] : NULL,
                                                 .name = tt_str_c(paths[i][depth])};
            val = yyjson_mut_obj_get(val, paths[i][depth++]);
        }
        if (val != NULL) {
            warn_pod(ctx, val, &path[depth - 1]);
        }
    }
}

void tt_object_warnings(const struct tt_object *object, enum tt_pod_security warn_level,
                        struct tt_issues *ret_issues)
{
    struct matcher ctx = {.issues = ret_issues, .arena = object->arena, .warn_level = warn_level};
    const struct tt_kind *kind = object->kind;
    const struct tt_field_path spec = {.name = TT_STR("spec")};
    if (kind->schema != NULL) {
        return; /* no warnings for custom resources */
    }
    if (kind->group.len == 0 && tt_str_eq_c(kind->kind, "Pod")) {
        warn_pod(&ctx, tt_json_mut_get(object->root, "spec"), &spec);
        return;
    }
    const struct tt_kind_hooks *hooks = tt_kind_hooks(kind);
    match_table(&ctx, hooks->warnings, object->root, NULL);
    if (hooks->warn != NULL) {
        hooks->warn(ret_issues, object->root);
    }
    warn_template(&ctx, object);
}
