/* Converts a Compose project. Each file is interpolated and brought into the long syntax, the files
 * are merged, and each service becomes a workload. Dependencies are added last. */
#include "lib/stack_import/compose.h"

enum { SERVICE_COUNT_MAX = 200 };

static const struct conv_rule project_rules[] = {
    {"version", false, NULL},
    {"include", true, "resolve it first with \"docker compose config\""},
    {"networks", false, "all pods share one network: write NetworkPolicies to keep services apart"},
    {NULL, false, NULL},
};

/* ---- loading ---- */

/* Replaces a list of NAME or NAME=VALUE at `path` with a mapping. */
static void list_to_mapping(struct conv *c, yyjson_mut_val *object, const char *path,
                            const char *separators)
{
    yyjson_mut_val *list = conv_get(object, path), *item;
    if (!yyjson_mut_is_arr(list)) {
        return;
    }
    for (struct conv_cursor it = conv_items(list); conv_next(&it);) {
        if (!yyjson_mut_is_str(it.val)) {
            return; /* the list is not consumed, and therefore reported */
        }
    }
    yyjson_mut_val *mapping = yyjson_mut_obj(c->doc);
    conv_set_origin(c, mapping, conv_origin(c, list));
    while ((item = yyjson_mut_arr_remove_first(list)) != NULL) {
        const char *text = conv_copy(c, tt_json_mut_str_of(item));
        size_t size = strcspn(text, separators);
        (void)(text[size] != '\0' ? yyjson_mut_set_str(item, text + size + 1)
                                  : yyjson_mut_set_null(item)); /* the item is not NULL */
        conv_put_member(c, mapping, conv_copy(c, tt_str(text, size)), item);
    }
    conv_put(c, object, path, mapping);
}

static void remove_extensions(yyjson_mut_val *mapping)
{
    for (struct conv_cursor it = conv_members(mapping); conv_next(&it);) {
        if (strncmp(it.key, "x-", 2) == 0) {
            (void)yyjson_mut_obj_iter_remove(&it.members); /* it only holds anchors or notes */
        }
    }
}

static void normalize(struct conv *c, yyjson_mut_val *root)
{
    static const char *const paths[] = {"environment", "labels",   "deploy.labels",
                                        "depends_on",  "networks", "sysctls"};
    remove_extensions(root);
    compose_interpolate(c, root);
    for (struct conv_cursor it = conv_members(conv_get(root, "services")); conv_next(&it);) {
        remove_extensions(it.val);
        for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
            list_to_mapping(c, it.val, paths[i], "=");
        }
        list_to_mapping(c, it.val, "extra_hosts", "=:");
        yyjson_mut_val *file = conv_get(it.val, "env_file");
        if (yyjson_mut_is_str(file)) { /* so that the files of an override are appended */
            yyjson_mut_val *list = conv_words(c, file);
            conv_set_origin(c, list, conv_origin(c, file));
            conv_put(c, it.val, "env_file", list);
        }
    }
}

/* Moves the members of `override` into `base`. Lists are appended, except commands. */
static void merge(struct conv *c, yyjson_mut_val *base, yyjson_mut_val *override)
{
    for (struct conv_cursor it = conv_members(override); conv_next(&it);) {
        yyjson_mut_val *old = yyjson_mut_obj_get(base, it.key), *item;
        bool is_command =
            !strcmp(it.key, "command") || !strcmp(it.key, "entrypoint") || !strcmp(it.key, "test");
        (void)yyjson_mut_obj_iter_remove(&it.members); /* returns it.val */
        if (yyjson_mut_is_obj(old) && yyjson_mut_is_obj(it.val)) {
            merge(c, old, it.val);
        } else if (yyjson_mut_is_arr(old) && yyjson_mut_is_arr(it.val) && !is_command) {
            while ((item = yyjson_mut_arr_remove_first(it.val)) != NULL) {
                (void)yyjson_mut_arr_append(old, item); /* does not allocate */
            }
        } else if (!yyjson_mut_is_ctn(old) || !yyjson_mut_is_null(it.val)) {
            conv_put_member(c, base, it.key, it.val);
        }
    }
}

static int load_project(struct conv *c, yyjson_mut_val **ret_project, struct tt_err *err)
{
    int r = compose_load_variables(c, err);
    if (r != TT_OK) {
        return r;
    }
    for (size_t i = 0; i < c->request->file_count; i++) {
        yyjson_mut_val *root = NULL;
        r = conv_load(c, &c->request->files[i], &root, err);
        if (r != TT_OK) {
            return r;
        }
        r = conv_check_tags(c, &c->request->files[i], err);
        if (r != TT_OK) {
            return r;
        }
        normalize(c, root);
        if (i == 0) {
            *ret_project = root;
        } else {
            merge(c, *ret_project, root);
        }
    }
    return TT_OK;
}

/* ---- services ---- */

struct project {
    struct conv *c;
    yyjson_mut_val *root;
    struct compose_service *services; /* those that are converted */
    size_t count;
};

static bool is_enabled(struct conv *c, yyjson_mut_val *service)
{
    yyjson_mut_val *profiles = conv_get(service, "profiles");
    bool is_found = yyjson_mut_arr_size(profiles) == 0;
    for (struct conv_cursor it = conv_items(profiles); conv_next(&it);) {
        const char *name = conv_text(c, it.val);
        for (const char *const *p = c->request->profiles; p != NULL && *p != NULL; p++) {
            is_found |= strcmp(*p, name) == 0;
        }
    }
    if (!is_found) {
        conv_warn(c, profiles, "the service is omitted: pass --profile to convert it");
        conv_consume(c, service);
    }
    return is_found;
}

/* Returns the kind of a service's workload. A service whose completion another awaits is a Job. */
static const char *kind_of(struct project *p, const char *key, yyjson_mut_val *service)
{
    bool is_job = conv_is(p->c, service, "deploy.mode", "replicated-job");
    (void)conv_is(p->c, service, "deploy.mode", "replicated"); /* the default */
    for (struct conv_cursor it = conv_members(conv_get(p->root, "services")); conv_next(&it);) {
        is_job |= conv_is(p->c, yyjson_mut_obj_get(conv_get(it.val, "depends_on"), key),
                          "condition", "service_completed_successfully");
    }
    return is_job                                            ? "Job"
           : conv_is(p->c, service, "deploy.mode", "global") ? "DaemonSet"
                                                             : "Deployment";
}

static void declare_service(struct project *p, const char *key, yyjson_mut_val *source)
{
    struct conv *c = p->c;
    struct compose_service *s = &p->services[p->count];
    if (!yyjson_mut_is_obj(source)) {
        conv_reject(c, source, "a service must be a mapping");
        return;
    }
    *s = (struct compose_service){{.c = c, .name = conv_label(c, key)}, p->root, source, key, ""};
    if (!is_enabled(c, source)) {
        return;
    }
    s->kind = kind_of(p, key, source);
    if (conv_workload_init(&s->w, source, s->kind)) {
        (void)conv_service(&s->w, source, s->w.name, "Headless"); /* the name is free */
        conv_alias(&s->w, source, key);
        conv_depend(c, s->w.resource, conv_find(c, "Service", s->w.name));
        p->count++;
    }
}

static struct compose_service *find_service(struct project *p, struct tt_str key)
{
    for (size_t i = 0; i < p->count; i++) {
        if (tt_str_eq_c(key, p->services[i].key)) {
            return &p->services[i];
        }
    }
    return NULL;
}

/* Reports whether `from` is or depends on `to`. `is_seen` has a flag for each service. */
static bool reaches(struct project *p, struct compose_service *from, struct compose_service *to,
                    bool *is_seen)
{
    bool is_found = from == to;
    is_seen[from - p->services] = true;
    for (struct conv_cursor it = conv_items(conv_get(from->w.resource, "dependsOn"));
         conv_next(&it);) {
        for (size_t i = 0; i < p->count && !is_found; i++) {
            is_found = !is_seen[i] &&
                       tt_json_equal(it.val, conv_get(p->services[i].w.resource, "name")) &&
                       reaches(p, &p->services[i], to, is_seen);
        }
    }
    return is_found;
}

/* Makes `s` wait for the service `key`, and returns that service or NULL. */
static struct compose_service *depend(struct project *p, struct compose_service *s,
                                      yyjson_mut_val *at, struct tt_str key)
{
    struct compose_service *other = find_service(p, key);
    bool is_seen[SERVICE_COUNT_MAX] = {false};
    if (other == NULL && conv_is(p->c, at, "required", "false")) {
        conv_consume(p->c, at);
    } else if (other == NULL) {
        conv_reject(p->c, at, "no such service is converted");
    } else if (reaches(p, other, s, is_seen)) {
        conv_reject(p->c, at, "the dependency forms a cycle");
    } else {
        conv_depend(p->c, s->w.resource, other->w.resource);
    }
    return other;
}

static void convert_dependencies(struct project *p, struct compose_service *s)
{
    struct conv *c = p->c;
    for (struct conv_cursor it = conv_members(conv_get(s->source, "depends_on")); conv_next(&it);) {
        struct compose_service *other = depend(p, s, it.val, tt_str_c(it.key));
        conv_use(c, it.val);
        (void)conv_flag(c, it.val, "required");                   /* see depend */
        (void)conv_is(c, it.val, "restart", "false");             /* the default */
        (void)conv_is(c, it.val, "condition", "service_started"); /* readiness implies it */
        if (conv_is(c, it.val, "condition", "service_healthy") && other != NULL &&
            conv_get(other->w.container, "readinessProbe") == NULL) {
            conv_warn(c, it.val, "the service has no healthcheck, so it is ready once it runs");
        }
    }
    for (struct conv_cursor it = conv_items(conv_get(s->source, "links")); conv_next(&it);) {
        struct tt_str alias = tt_str_c(conv_text(c, it.val)), key = TT_STR_NONE;
        (void)tt_str_cut(&alias, ':', &key); /* there is always one part */
        struct compose_service *other = depend(p, s, it.val, key);
        if (other != NULL) {
            conv_alias(&other->w, it.val, conv_copy(c, alias));
        }
    }
}

static void report_unused(struct conv *c, yyjson_mut_val *root)
{
    static const char *const sections[] = {"volumes", "secrets", "configs"};
    for (size_t i = 0; i < sizeof sections / sizeof sections[0]; i++) {
        for (struct conv_cursor it = conv_members(conv_get(root, sections[i])); conv_next(&it);) {
            const struct conv_origin *origin = conv_origin(c, it.val);
            if (origin != NULL && !origin->is_used) {
                conv_warn(c, it.val, "no converted service uses it, so it is omitted");
                conv_consume(c, it.val);
            }
        }
    }
}

static int convert_project(struct conv *c, struct tt_stack_import *ret, struct tt_err *err)
{
    struct project p = {.c = c};
    int r = load_project(c, &p.root, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *services = conv_get(p.root, "services");
    size_t count = yyjson_mut_obj_size(services);
    if (count == 0 || count > SERVICE_COUNT_MAX) {
        return TT_FAIL(err, TT_EINVALID, "%s:1: the key \"services\" must define 1 to %d services",
                       c->request->files[0].path, SERVICE_COUNT_MAX);
    }
    for (const char *const *image = c->request->images; image != NULL && *image != NULL; image++) {
        size_t size = strcspn(*image, "=");
        if ((*image)[size] != '=' || tt_json_member(services, tt_str(*image, size)) == NULL) {
            return TT_FAIL(err, TT_EINVALID,
                           "--image %s: expected SERVICE=IMAGE with a service of the files",
                           *image);
        }
    }
    p.services = tt_arena_alloc(c->arena, count * sizeof *p.services);
    conv_name_stack(c, conv_text_at(c, p.root, "name"));
    conv_apply_rules(c, p.root, project_rules);
    c->is_full |= p.services == NULL;
    for (struct conv_cursor it = conv_members(services); p.services != NULL && conv_next(&it);) {
        declare_service(&p, it.key, it.val);
    }
    for (size_t i = 0; i < p.count; i++) {
        compose_service(&p.services[i]);
    }
    for (size_t i = 0; i < p.count; i++) {
        convert_dependencies(&p, &p.services[i]);
    }
    report_unused(c, p.root);
    conv_report_rest(c, p.root);
    return conv_finish(c, ret, err);
}

int tt_stack_import_compose(struct tt_arena *arena, const struct tt_stack_import_request *request,
                            struct tt_stack_import *ret, struct tt_err *err)
{
    struct conv c;
    TT_ASSERT(request->file_count > 0);
    conv_init(&c, arena, request);
    int r = convert_project(&c, ret, err);
    conv_fini(&c);
    return r;
}
