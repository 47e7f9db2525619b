/* Converts the container and the deploy section of a Compose service. */
#include "lib/stack_import/compose.h"

/* Docker's defaults for a health check. */
enum { INTERVAL_S = 30, TIMEOUT_S = 30, RETRY_COUNT = 3 };

static const struct conv_rule service_rules[] = {
    {"extends", true, "resolve it first with \"docker compose config\""},
    {"devices", true, "request an extended resource of the node instead"},
    {"dns", true, "pods use the cluster's DNS server, which forwards to those of the node"},
    {"runtime", true, "create a RuntimeClass and set runtimeClassName"},
    {"volumes_from", true, "mount the same named volume in both services"},
    {"stop_signal", false, "the container receives the STOPSIGNAL of its image"},
    {"logging", false, "logs stay on the node: read them with tuttictl logs"},
    {"ulimits", false, "the container has the limits of the container runtime"},
    {"init", false, "no init process is added: add one to the image if it needs one"},
    {"platform", false, "the node pulls the image for its own platform"},
    {"develop", false, "files are not watched"},
    {"healthcheck.start_interval", false, "the check always runs at its interval"},
    {"deploy.update_config.monitor", false, "the Stack waits until all pods are available"},
    {"deploy.rollback_config", false, "a rollback uses the settings of an update"},
    {"deploy.restart_policy.delay", false, "restarts use an exponential backoff"},
    {"deploy.restart_policy.window", false, "restarts use an exponential backoff"},
    {NULL, false, NULL},
};

static void convert_image(struct compose_service *s)
{
    struct conv *c = s->w.c;
    const char *image = conv_text_at(c, s->source, "image");
    const char *given = compose_lookup(c->request->images, s->key);
    yyjson_mut_val *build = conv_get(s->source, "build");
    image = given != NULL ? given : image;
    const struct conv_origin *origin = conv_origin(c, s->source);
    if (*image == '\0') {
        const char *remedy = conv_printf(
            c, "tutti does not build images: push one and pass --image %s=IMAGE", s->key);
        image = conv_printf(c, "%s-%s", c->name, s->w.name); /* as Compose names it */
        if (build != NULL) {
            conv_reject(c, build, remedy);
        } else if (origin != NULL) {
            conv_report(c, (struct tt_stack_import_finding){
                               origin->path, origin->line, true,
                               conv_printf(c, "the service %s has no image", s->key)});
        }
    } else if (given == NULL) {
        conv_warn(c, build, conv_printf(c, "tutti does not build images: push %s", image));
    }
    conv_consume(c, build);
    conv_put_text(c, s->w.container, "image", image);
    (void)conv_is(c, s->source, "pull_policy", "missing"); /* the default */
    conv_put_text(c, s->w.container, "imagePullPolicy",
                  conv_is(c, s->source, "pull_policy", "always")  ? "Always"
                  : conv_is(c, s->source, "pull_policy", "never") ? "Never"
                                                                  : "IfNotPresent");
}

/* Reports whether a member of `environment` gets its value from a sensitive variable. */
static bool is_secret_value(struct conv *c, const char *name, yyjson_mut_val *val)
{
    const struct conv_origin *origin = conv_origin(c, val);
    return yyjson_mut_is_null(val) ? compose_is_sensitive_variable(c, name)
                                   : origin != NULL && origin->is_secret;
}

static void convert_environment(struct compose_service *s)
{
    struct conv *c = s->w.c;
    yyjson_mut_val *from_files = yyjson_mut_obj(c->doc);
    yyjson_mut_val *environment = conv_get(s->source, "environment");
    for (struct conv_cursor it = conv_items(conv_get(s->source, "env_file")); conv_next(&it);) {
        const char *path =
            conv_text(c, yyjson_mut_is_obj(it.val) ? conv_get(it.val, "path") : it.val);
        bool is_required = conv_flag(c, it.val, "required") || !conv_get(it.val, "required");
        if (!compose_read_env_file(c, it.val, path, from_files) && is_required) {
            conv_reject(c, it.val, conv_printf(c, "%s cannot be read", path));
        }
    }
    /* An env file is usually kept out of version control, so all its values count as secrets. */
    for (struct conv_cursor it = conv_members(from_files); conv_next(&it);) {
        if (yyjson_mut_obj_get(environment, it.key) == NULL) {
            conv_env(&s->w, it.key, conv_sensitive_text(c, it.val), true);
        }
    }
    for (struct conv_cursor it = conv_members(environment); conv_next(&it);) {
        conv_use(c, it.val);
        if (yyjson_mut_is_ctn(it.val)) {
            conv_reject(c, it.val, "expected a string");
            continue;
        }
        const char *value = yyjson_mut_is_null(it.val) ? compose_variable(c, it.key)
                                                       : conv_sensitive_text(c, it.val);
        if (value != NULL && *it.key != '\0') {
            conv_env(&s->w, it.key, value, is_secret_value(c, it.key, it.val));
        } else {
            conv_warn(c, it.val, "the variable has no name or no value, and is omitted");
        }
    }
}

static void convert_health_check(struct compose_service *s)
{
    struct conv *c = s->w.c;
    yyjson_mut_val *check = conv_get(s->source, "healthcheck");
    if (conv_flag(c, check, "disable")) {
        conv_consume(c, check);
        return;
    }
    if (conv_get(check, "test") == NULL) {
        conv_reject(c, check, "the HEALTHCHECK of an image is not used: add its command as test");
        return;
    }
    yyjson_mut_val *probe = conv_probe(&s->w, conv_get(check, "test"));
    if (probe == NULL) {
        conv_consume(c, check);
        return;
    }
    int64_t start_s = compose_seconds(c, check, "start_period", -1);
    conv_put_number(c, probe, "periodSeconds", compose_seconds(c, check, "interval", INTERVAL_S));
    conv_put_number(c, probe, "timeoutSeconds", compose_seconds(c, check, "timeout", TIMEOUT_S));
    conv_put_number(c, probe, "failureThreshold", conv_number(c, check, "retries", RETRY_COUNT));
    conv_put(c, s->w.container, "readinessProbe", probe);
    if (conv_get(s->source, "deploy") != NULL) { /* Swarm replaces an unhealthy container */
        yyjson_mut_val *liveness = tt_json_copy(c->doc, probe);
        int64_t first_s = tt_json_mut_get_i64(probe, "periodSeconds", INTERVAL_S);
        conv_put_number(c, liveness, "initialDelaySeconds", start_s > first_s ? start_s : first_s);
        conv_put(c, s->w.container, "livenessProbe", liveness);
    }
}

static void convert_resources(struct compose_service *s)
{
    static const struct {
        const char *source, *target;
        bool is_cpu;
    } fields[] = {
        {"cpus", "resources.limits.cpu", true},
        {"mem_limit", "resources.limits.memory", false},
        {"mem_reservation", "resources.requests.memory", false},
        {"deploy.resources.limits.cpus", "resources.limits.cpu", true},
        {"deploy.resources.limits.memory", "resources.limits.memory", false},
        {"deploy.resources.reservations.cpus", "resources.requests.cpu", true},
        {"deploy.resources.reservations.memory", "resources.requests.memory", false},
    };
    struct conv *c = s->w.c;
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        conv_put_text(c, s->w.container, fields[i].target,
                      compose_quantity(c, conv_get(s->source, fields[i].source), fields[i].is_cpu));
    }
    /* A limit reserves nothing in Docker, but it is the default of a pod's request. */
    struct conv_cursor it = conv_members(conv_get(s->w.container, "resources.limits"));
    while (conv_next(&it)) {
        const char *path = conv_printf(c, "resources.requests.%s", it.key);
        conv_put_text(c, s->w.container, path, conv_get(s->w.container, path) ? "" : "0");
    }
}

static void convert_security(struct compose_service *s)
{
    struct conv *c = s->w.c;
    yyjson_mut_val *container = s->w.container;
    conv_user(&s->w, conv_get(s->source, "user"));
    conv_capabilities(&s->w, conv_get(s->source, "cap_add"), conv_get(s->source, "cap_drop"));
    conv_put_flag(c, container, "securityContext.readOnlyRootFilesystem",
                  conv_flag(c, s->source, "read_only"));
    if (conv_flag(c, s->source, "privileged")) {
        conv_put_flag(c, container, "securityContext.privileged", true);
        conv_warn_privileged(c, conv_get(s->source, "privileged"));
    }
    for (struct conv_cursor it = conv_items(conv_get(s->source, "security_opt")); conv_next(&it);) {
        struct tt_str option = tt_json_mut_str_of(it.val);
        if (tt_str_starts(option, TT_STR("no-new-privileges")) &&
            !tt_str_ends(option, TT_STR("false"))) {
            conv_consume(c, it.val);
            conv_put(c, container, "securityContext.allowPrivilegeEscalation",
                     yyjson_mut_false(c->doc));
        }
    }
    for (struct conv_cursor it = conv_members(conv_get(s->source, "sysctls")); conv_next(&it);) {
        conv_append(c, s->w.pod, "securityContext.sysctls",
                    TT_JSON_BUILD(c->doc, "{name: %, value: %}", TT_IN(it.key),
                                  TT_IN(conv_text(c, it.val))));
        conv_warn(c, it.val, "an unsafe sysctl needs the agent's --allowed-unsafe-sysctls");
    }
}

static void convert_constraint(struct compose_service *s, yyjson_mut_val *val)
{
    struct conv *c = s->w.c;
    struct tt_str text = tt_str_c(conv_text(c, val));
    ptrdiff_t at = tt_str_find_str(text, TT_STR("=="));
    struct tt_str key = tt_str_trim(tt_str_head(text, at < 0 ? 0 : (size_t)at));
    const char *label = tt_str_eq_c(key, "node.hostname")      ? "kubernetes.io/hostname"
                        : tt_str_eq_c(key, "node.platform.os") ? "kubernetes.io/os"
                        : tt_str_starts(key, TT_STR("node.labels."))
                            ? conv_copy(c, tt_str_skip(key, strlen("node.labels.")))
                            : NULL;
    if (label == NULL) {
        conv_reject(c, val, "label the nodes, and write node.labels.NAME == VALUE");
        return;
    }
    conv_put_member(c, conv_mapping(c, s->w.pod, "nodeSelector"), label,
                    conv_string(c, conv_copy(c, tt_str_trim(tt_str_skip(text, (size_t)at + 2)))));
}

static void convert_update(struct compose_service *s)
{
    struct conv *c = s->w.c;
    yyjson_mut_val *update = conv_get(s->source, "deploy.update_config");
    (void)conv_is(c, update, "failure_action", "rollback"); /* the default of a Stack */
    if (update == NULL || strcmp(s->kind, "Deployment") != 0) {
        return;
    }
    conv_put_number(c, s->w.spec, "minReadySeconds", compose_seconds(c, update, "delay", -1));
    (void)conv_is(c, update, "order", "stop-first"); /* the default */
    bool starts_first = conv_is(c, update, "order", "start-first");
    int64_t count = conv_number(c, update, "parallelism", 1);
    yyjson_mut_val *strategy = yyjson_mut_obj(c->doc);
    conv_put(c, strategy, starts_first ? "rollingUpdate.maxSurge" : "rollingUpdate.maxUnavailable",
             count > 0 ? yyjson_mut_sint(c->doc, count) : conv_string(c, "100%"));
    conv_put_number(c, strategy,
                    starts_first ? "rollingUpdate.maxUnavailable" : "rollingUpdate.maxSurge", 0);
    conv_put(c, s->w.spec, "strategy", strategy);
}

/* Converts the number of replicas and the restart policy. */
static void convert_lifecycle(struct compose_service *s)
{
    struct conv *c = s->w.c;
    yyjson_mut_val *policy = conv_get(s->source, "deploy.restart_policy.condition");
    const char *restart = conv_text_at(c, s->source, "restart");
    restart = policy != NULL ? conv_text(c, policy) : restart;
    bool retries = strncmp(restart, "on-failure", strlen("on-failure")) == 0;
    bool is_never = !strcmp(restart, "no") || !strcmp(restart, "none") || !strcmp(restart, "false");
    if (strcmp(s->kind, "Job") != 0 && (retries || is_never)) {
        conv_warn(c, policy != NULL ? policy : conv_get(s->source, "restart"),
                  "the container restarts whenever it exits");
    }
    if (strcmp(s->kind, "DaemonSet") == 0) {
        return;
    }
    int64_t count =
        conv_number(c, s->source, "deploy.replicas", conv_number(c, s->source, "scale", 1));
    if (strcmp(s->kind, "Deployment") == 0) {
        conv_put_number(c, s->w.spec, "replicas", count);
        return;
    }
    int64_t limit = -1;
    (void)tt_str_to_i64(tt_str_skip(tt_str_c(restart), strlen("on-failure:")), &limit); /* or -1 */
    limit = conv_number(c, s->source, "deploy.restart_policy.max_attempts", limit);
    conv_put_number(c, s->w.spec, "completions", count);
    conv_put_number(c, s->w.spec, "parallelism", count);
    conv_put_number(c, s->w.spec, "backoffLimit", is_never || *restart == '\0' ? 0 : limit);
    conv_put_text(c, s->w.pod, "restartPolicy", "Never");
}

void compose_service(struct compose_service *s)
{
    struct conv *c = s->w.c;
    yyjson_mut_val *source = s->source, *entrypoint = conv_get(source, "entrypoint");
    s->w.container = conv_append(c, s->w.pod, "containers",
                                 TT_JSON_BUILD(c->doc, "{name: %}", TT_IN(s->w.name)));
    conv_use(c, source);
    conv_use(c, conv_get(source, "deploy"));
    conv_apply_rules(c, source, service_rules);
    convert_image(s);
    convert_environment(s);
    conv_arguments(&s->w, "command", compose_command(c, entrypoint));
    /* An empty entrypoint removes that of the image, so the command runs by itself. */
    bool is_cleared = entrypoint != NULL && conv_get(s->w.container, "command") == NULL;
    conv_arguments(&s->w, is_cleared ? "command" : "args",
                   compose_command(c, conv_get(source, "command")));
    conv_put_text(c, s->w.container, "workingDir", conv_text_at(c, source, "working_dir"));
    conv_put_flag(c, s->w.container, "stdin", conv_flag(c, source, "stdin_open"));
    conv_put_flag(c, s->w.container, "tty", conv_flag(c, source, "tty"));
    conv_put_number(c, s->w.pod, "terminationGracePeriodSeconds",
                    compose_seconds(c, source, "stop_grace_period", -1));
    conv_annotate(&s->w, conv_get(source, "labels"));
    conv_annotate(&s->w, conv_get(source, "deploy.labels"));
    convert_health_check(s);
    convert_resources(s);
    convert_security(s);
    convert_lifecycle(s);
    compose_network(s);
    compose_mounts(s);
    convert_update(s);
    struct conv_cursor it = conv_items(conv_get(source, "deploy.placement.constraints"));
    while (conv_next(&it)) {
        convert_constraint(s, it.val);
    }
}
