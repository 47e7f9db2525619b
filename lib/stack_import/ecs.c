/* Converts Amazon ECS task definitions and services. A service becomes a Deployment or a DaemonSet,
 * and the containers of its task become one pod. Source of the format: the ECS API Reference. */
#include "lib/stack_import/converter.h"

/* ECS's defaults for a health check, and its limit of containers in a task. */
enum { INTERVAL_S = 30, TIMEOUT_S = 5, RETRY_COUNT = 3, CONTAINER_COUNT_MAX = 10 };
enum { CPU_UNITS = 1024, PORT_MAX = 65535 };

static const struct conv_rule task_rules[] = {
    {"taskDefinitionArn", false, NULL},
    {"revision", false, NULL},
    {"status", false, NULL},
    {"registeredAt", false, NULL},
    {"registeredBy", false, NULL},
    {"compatibilities", false, NULL},
    {"requiresCompatibilities", false, NULL},
    {"requiresAttributes", false, NULL},
    {"executionRoleArn", false, "a private image needs imagePullSecrets instead"},
    {"taskRoleArn", true, "pods have no IAM role: provide AWS credentials in a Secret"},
    {"runtimePlatform", false, "the node pulls the image for its own platform"},
    {"ephemeralStorage", false, "the pod uses the free disk space of its node"},
    {"placementConstraints", true, "label the nodes and set nodeSelector"},
    {"tags", false, "tags are not copied"},
    {NULL, false, NULL},
};

static const struct conv_rule container_rules[] = {
    {"logConfiguration", false, "logs stay on the node: read them with tuttictl logs"},
    {"ulimits", false, "the container has the limits of the container runtime"},
    {"linuxParameters.initProcessEnabled", false, "no init process is added"},
    {"repositoryCredentials", true, "create a Secret and set imagePullSecrets"},
    {"environmentFiles", true, "store the file in a Secret and set envFrom"},
    {"volumesFrom", true, "mount the same volume in both containers"},
    {"firelensConfiguration", true, "run a log shipper on the nodes instead"},
    {NULL, false, NULL},
};

static const struct conv_rule service_rules[] = {
    {"networkConfiguration", false, "subnets and security groups do not apply to pods"},
    {"placementStrategy", false, "the scheduler places the pods"},
    {"placementConstraints", true, "label the nodes and set nodeSelector"},
    {"deploymentConfiguration.deploymentCircuitBreaker", false,
     "the Stack rolls back according to its failurePolicy"},
    {"tags", false, "tags are not copied"},
    {NULL, false, NULL},
};

/* The state of a service, and the settings that only select or manage capacity in AWS. */
static const char *const service_state[] = {
    "serviceArn",
    "cluster",
    "clusterArn",
    "status",
    "runningCount",
    "pendingCount",
    "launchType",
    "platformVersion",
    "platformFamily",
    "deployments",
    "events",
    "createdAt",
    "createdBy",
    "role",
    "roleArn",
    "clientToken",
    "propagateTags",
    "enableECSManagedTags",
    "enableExecuteCommand",
    "capacityProviderStrategy",
    "availabilityZoneRebalancing",
};

struct task {
    struct conv_workload w;
    yyjson_mut_val *definition, *service; /* service: NULL if there is none */
    yyjson_mut_val *started;              /* a mapping with the names of the converted containers */
    bool is_on_host;
};

/* ---- containers ---- */

static yyjson_mut_val *find_named(yyjson_mut_val *list, const char *field, const char *name)
{
    for (struct conv_cursor it = conv_items(list); conv_next(&it);) {
        if (tt_str_eq_c(tt_json_mut_get_str(it.val, field), name)) {
            return it.val;
        }
    }
    return NULL;
}

static void convert_environment(struct task *t, yyjson_mut_val *source)
{
    struct conv *c = t->w.c;
    for (struct conv_cursor it = conv_items(conv_get(source, "environment")); conv_next(&it);) {
        const char *name = conv_text_at(c, it.val, "name");
        if (*name != '\0') {
            conv_env(&t->w, name, conv_text_at(c, it.val, "value"), false);
        }
    }
    for (struct conv_cursor it = conv_items(conv_get(source, "secrets")); conv_next(&it);) {
        const char *name = conv_text_at(c, it.val, "name");
        const char *source_arn = conv_text_at(c, it.val, "valueFrom");
        const char *secret = conv_env_from_secret(&t->w, name, "aws", source_arn);
        if (secret != NULL) {
            conv_warn(c, it.val,
                      conv_printf(c, "create the Secret %s with the key %s from %s", secret, name,
                                  source_arn));
        }
    }
}

static void convert_ports(struct task *t, yyjson_mut_val *source)
{
    struct conv *c = t->w.c;
    bool has_own_address = conv_is(c, t->definition, "networkMode", "awsvpc");
    for (struct conv_cursor it = conv_items(conv_get(source, "portMappings")); conv_next(&it);) {
        struct conv_port port = {conv_number(c, it.val, "hostPort", 0),
                                 conv_number(c, it.val, "containerPort", 0),
                                 conv_protocol(conv_text_at(c, it.val, "protocol"))};
        conv_consume(c, conv_get(it.val, "name"));        /* for Service Connect */
        conv_consume(c, conv_get(it.val, "appProtocol")); /* for its metrics */
        if (port.target == 0 || port.target > PORT_MAX || port.protocol == NULL) {
            conv_reject(c, it.val, "expected one containerPort and the protocol tcp or udp");
            continue;
        }
        conv_container_port(&t->w, port, false);
        if (!has_own_address && !t->is_on_host && port.published > 0) {
            conv_publish(&t->w, it.val, port);
        } else if (port.published > 0 && port.published != port.target) {
            conv_reject(c, conv_get(it.val, "hostPort"),
                        "in this network mode, hostPort must equal containerPort");
        }
    }
}

/* Returns the pod's volume for a volume of the task, or NULL if its name is in use. */
static yyjson_mut_val *convert_volume(struct task *t, yyjson_mut_val *source)
{
    struct conv *c = t->w.c;
    const char *key = conv_text_at(c, source, "name"), *name = conv_label(c, key);
    if (!conv_reserve(c, source, "volume", conv_printf(c, "%s/%s", t->w.name, name), key)) {
        return NULL;
    }
    const char *path = conv_text_at(c, source, "host.sourcePath");
    yyjson_mut_val *efs = conv_get(source, "efsVolumeConfiguration");
    if (*path != '\0') {
        conv_warn_privileged(c, source);
        return TT_JSON_BUILD(c->doc, "{name: %, hostPath: {path: %}}", TT_IN(name), TT_IN(path));
    }
    (void)conv_is(c, source, "dockerVolumeConfiguration.driver", "local"); /* the default */
    (void)conv_is(c, source, "dockerVolumeConfiguration.scope", "task");   /* an emptyDir */
    (void)conv_is(c, source, "dockerVolumeConfiguration.autoprovision", "true");
    if (efs != NULL || conv_is(c, source, "dockerVolumeConfiguration.scope", "shared")) {
        const char *claim = conv_printf(c, "%s-%s", c->name, name);
        const char *owner =
            efs == NULL ? key
                        : conv_printf(c, "%s (%s:%s)", key, conv_text_at(c, efs, "fileSystemId"),
                                      conv_text_at(c, efs, "rootDirectory"));
        if (!conv_reserve(c, source, "PersistentVolumeClaim", claim, owner)) {
            return NULL;
        }
        conv_reject(c, efs, "an empty claim on one node replaces the file system: copy the data");
        return conv_claim(&t->w, claim, false);
    }
    return TT_JSON_BUILD(c->doc, "{name: %, emptyDir: %}", TT_IN(name),
                         TT_IN(yyjson_mut_obj(c->doc)));
}

static void convert_mounts(struct task *t, yyjson_mut_val *source)
{
    struct conv *c = t->w.c;
    for (struct conv_cursor it = conv_items(conv_get(source, "mountPoints")); conv_next(&it);) {
        yyjson_mut_val *volume = find_named(conv_get(t->definition, "volumes"), "name",
                                            conv_text_at(c, it.val, "sourceVolume"));
        if (volume == NULL) {
            conv_reject(c, it.val, "the task definition has no such volume");
            continue;
        }
        volume = convert_volume(t, volume);
        if (volume == NULL) {
            conv_consume(c, it.val);
            continue;
        }
        conv_mount(&t->w, volume, conv_text_at(c, it.val, "containerPath"),
                   conv_flag(c, it.val, "readOnly"));
    }
}

/* Returns the size of the task in CPU units or MiB. It may be written "1 vCPU" or "2 GB". */
static int64_t task_size(struct task *t, const char *field)
{
    struct conv *c = t->w.c;
    struct tt_str text = tt_json_mut_get_text(t->definition, field);
    size_t digits = text.len > 0 ? strspn(text.ptr, "0123456789") : 0;
    struct tt_str unit = tt_str_trim(tt_str_skip(text, digits));
    uint64_t count = 0;
    if ((tt_str_eq_nocase(unit, TT_STR("vCPU")) || tt_str_eq_nocase(unit, TT_STR("GB"))) &&
        tt_str_to_u64(tt_str_head(text, digits), &count) && count < PORT_MAX) {
        conv_consume(c, conv_get(t->definition, field));
        return (int64_t)count * CPU_UNITS;
    }
    return conv_number(c, t->definition, field, 0);
}

static void put_resource(struct task *t, bool is_cpu, int64_t request, int64_t limit)
{
    struct conv *c = t->w.c;
    const char *name = is_cpu ? "cpu" : "memory";
    for (int is_limit = 0; is_limit < (limit > 0 ? 2 : request > 0); is_limit++) {
        long long amount = is_limit ? limit : request;
        conv_put_text(c, t->w.container,
                      conv_printf(c, "resources.%s.%s", is_limit ? "limits" : "requests", name),
                      is_cpu ? conv_printf(c, "%lldm", amount * 1000 / CPU_UNITS)
                             : conv_printf(c, "%lldMi", amount));
    }
}

static void convert_resources(struct task *t, yyjson_mut_val *source)
{
    struct conv *c = t->w.c;
    int64_t task_cpu = task_size(t, "cpu"), task_memory = task_size(t, "memory");
    int64_t cpu = conv_number(c, source, "cpu", 0), limit = conv_number(c, source, "memory", 0);
    int64_t memory = conv_number(c, source, "memoryReservation", limit);
    if (yyjson_mut_arr_size(conv_get(t->definition, "containerDefinitions")) == 1) {
        cpu = cpu > 0 ? cpu : task_cpu;
        memory = memory > 0 ? memory : task_memory;
    } else {
        conv_warn(c, conv_get(t->definition, "memory"),
                  "the size of the task limits each container, not their sum");
    }
    put_resource(t, true, cpu, task_cpu);
    put_resource(t, false, memory, limit > 0 ? limit : task_memory);
}

static void convert_health_check(struct task *t, yyjson_mut_val *check, bool is_awaited)
{
    struct conv *c = t->w.c;
    yyjson_mut_val *probe = check != NULL ? conv_probe(&t->w, conv_get(check, "command")) : NULL;
    if (probe == NULL) {
        return;
    }
    int64_t start_s = conv_number(c, check, "startPeriod", 0);
    int64_t grace_s = conv_number(c, t->service, "healthCheckGracePeriodSeconds", 0);
    int64_t period_s = conv_number(c, check, "interval", INTERVAL_S);
    int64_t retries = conv_number(c, check, "retries", RETRY_COUNT);
    start_s = grace_s > start_s ? grace_s : start_s;
    conv_put_number(c, probe, "periodSeconds", period_s);
    conv_put_number(c, probe, "timeoutSeconds", conv_number(c, check, "timeout", TIMEOUT_S));
    conv_put_number(c, probe, "failureThreshold", retries);
    conv_put(c, t->w.container, "readinessProbe", probe);
    conv_put(c, t->w.container, "livenessProbe", tt_json_copy(c->doc, probe));
    if (period_s > 0 && (is_awaited || start_s > 0)) {
        conv_put(c, t->w.container, "startupProbe", tt_json_copy(c->doc, probe));
        conv_put_number(c, t->w.container, "startupProbe.failureThreshold",
                        retries + (start_s + period_s - 1) / period_s);
    }
}

static void convert_process(struct task *t, yyjson_mut_val *source)
{
    struct conv *c = t->w.c;
    yyjson_mut_val *container = t->w.container;
    conv_put_text(c, container, "image", conv_text_at(c, source, "image"));
    if (conv_get(container, "image") == NULL) {
        conv_reject(c, source, "the container has no image");
    }
    convert_environment(t, source);
    conv_arguments(&t->w, "command", conv_words(c, conv_get(source, "entryPoint")));
    conv_arguments(&t->w, "args", conv_words(c, conv_get(source, "command")));
    conv_put_text(c, container, "workingDir", conv_text_at(c, source, "workingDirectory"));
    conv_put_flag(c, container, "stdin", conv_flag(c, source, "interactive"));
    conv_put_flag(c, container, "tty", conv_flag(c, source, "pseudoTerminal"));
    conv_user(&t->w, conv_get(source, "user"));
    conv_capabilities(&t->w, conv_get(source, "linuxParameters.capabilities.add"),
                      conv_get(source, "linuxParameters.capabilities.drop"));
    conv_put_flag(c, container, "securityContext.readOnlyRootFilesystem",
                  conv_flag(c, source, "readonlyRootFilesystem"));
    if (conv_flag(c, source, "privileged")) {
        conv_put_flag(c, container, "securityContext.privileged", true);
        conv_warn_privileged(c, conv_get(source, "privileged"));
    }
    int64_t stop_s = conv_number(c, source, "stopTimeout", -1);
    if (stop_s > tt_json_mut_get_i64(t->w.pod, "terminationGracePeriodSeconds", -1)) {
        conv_put_number(c, t->w.pod, "terminationGracePeriodSeconds", stop_s);
    }
    conv_annotate(&t->w, conv_get(source, "dockerLabels"));
    for (struct conv_cursor it = conv_items(conv_get(source, "links")); conv_next(&it);) {
        const char *link = conv_text(c, it.val), *alias = strchr(link, ':');
        conv_append(c, t->w.pod, "hostAliases",
                    TT_JSON_BUILD(c->doc, "{ip: %, hostnames: [%]}", TT_IN("127.0.0.1"),
                                  TT_IN(alias != NULL ? alias + 1 : link)));
    }
}

/* Reports whether another container depends on the container `name` with `condition`. */
static bool is_awaited(struct task *t, const char *name, const char *condition)
{
    bool is_found = false;
    struct conv_cursor it = conv_items(conv_get(t->definition, "containerDefinitions"));
    while (conv_next(&it)) {
        is_found |=
            conv_is(t->w.c, find_named(conv_get(it.val, "dependsOn"), "containerName", name),
                    "condition", condition);
    }
    return is_found;
}

static void convert_essential(struct conv *c, yyjson_mut_val *source, bool is_init)
{
    if (!conv_flag(c, source, "essential") && !is_init) {
        conv_warn(c, conv_get(source, "essential"), "the container restarts whenever it exits");
    }
}

/* Converts a container after those that it depends on, which become init containers or sidecars. */
static void convert_container(struct task *t, yyjson_mut_val *source)
{
    struct conv *c = t->w.c;
    const char *name = conv_text_at(c, source, "name");
    if (yyjson_mut_obj_get(t->started, name) != NULL ||
        !conv_reserve(c, source, "container",
                      conv_printf(c, "%s/%s", t->w.name, conv_label(c, name)), name)) {
        return;
    }
    conv_put_member(c, t->started, name, yyjson_mut_false(c->doc));
    for (struct conv_cursor it = conv_items(conv_get(source, "dependsOn"));
         !c->is_full && conv_next(&it);) {
        const char *key = conv_text_at(c, it.val, "containerName");
        yyjson_mut_val *other =
            find_named(conv_get(t->definition, "containerDefinitions"), "name", key);
        if (other == NULL || yyjson_mut_is_false(yyjson_mut_obj_get(t->started, key))) {
            conv_reject(c, it.val, "the container does not exist, or the dependency forms a cycle");
        } else {
            convert_container(t, other);
        }
    }
    conv_put_member(c, t->started, name, yyjson_mut_true(c->doc));
    bool may_fail = is_awaited(t, name, "COMPLETE"), is_healthy = is_awaited(t, name, "HEALTHY");
    bool is_init = is_awaited(t, name, "SUCCESS") || may_fail;
    bool is_sidecar = (is_awaited(t, name, "START") || is_healthy) && !is_init;
    t->w.container =
        conv_append(c, t->w.pod, is_init || is_sidecar ? "initContainers" : "containers",
                    TT_JSON_BUILD(c->doc, "{name: %, restartPolicy: %?}",
                                  TT_IN(conv_label(c, name)), TT_IN(is_sidecar ? "Always" : "")));
    conv_warn(c, may_fail ? source : NULL, "the other containers start only if this one succeeds");
    convert_essential(c, source, is_init);
    conv_apply_rules(c, source, container_rules);
    convert_process(t, source);
    convert_ports(t, source);
    convert_mounts(t, source);
    convert_resources(t, source);
    convert_health_check(t, is_init ? NULL : conv_get(source, "healthCheck"), is_healthy);
}

/* ---- services ---- */

static void convert_service_connect(struct task *t, yyjson_mut_val *source)
{
    struct conv *c = t->w.c;
    const char *port_name = conv_text_at(c, source, "portName");
    const char *name = conv_text_at(c, source, "discoveryName");
    struct conv_port port = {.protocol = "TCP"};
    struct conv_cursor it = conv_items(conv_get(t->definition, "containerDefinitions"));
    while (conv_next(&it)) {
        port.target =
            conv_number(c, find_named(conv_get(it.val, "portMappings"), "name", port_name),
                        "containerPort", port.target);
    }
    if (port.target == 0) {
        conv_reject(c, source, "the task definition has no port with this name");
        return;
    }
    for (it = conv_items(conv_get(source, "clientAliases")); conv_next(&it);) {
        const char *host = conv_text_at(c, it.val, "dnsName");
        const char *dns_name = *host != '\0' ? host : *name != '\0' ? name : port_name;
        const char *label = conv_label(c, conv_copy(c, tt_str(dns_name, strcspn(dns_name, "."))));
        port.published = conv_number(c, it.val, "port", 0);
        conv_service_port(c, conv_service(&t->w, it.val, label, "ClusterIP"), port);
        if (strcmp(label, host) != 0) {
            conv_warn(c, it.val,
                      conv_printf(c, "clients must connect to %s or %s.NAMESPACE", label, label));
        }
    }
}

static void convert_service(struct task *t, bool is_daemon)
{
    struct conv *c = t->w.c;
    yyjson_mut_val *service = t->service;
    conv_apply_rules(c, service, service_rules);
    for (size_t i = 0; i < sizeof service_state / sizeof service_state[0]; i++) {
        conv_consume(c, conv_get(service, service_state[i]));
    }
    (void)conv_is(c, service, "deploymentController.type", "ECS"); /* a rolling update */
    (void)conv_is(c, service, "healthCheckGracePeriodSeconds", "0");
    int64_t count = conv_number(c, service, "desiredCount", 1);
    int64_t most = conv_number(c, service, "deploymentConfiguration.maximumPercent", 200);
    int64_t least = conv_number(c, service, "deploymentConfiguration.minimumHealthyPercent", 100);
    conv_put_number(c, t->w.spec, "replicas", is_daemon ? -1 : count);
    if (!is_daemon && conv_get(t->w.spec, "strategy") == NULL && most >= 100 && least <= 100) {
        conv_put_text(c, t->w.spec, "strategy.rollingUpdate.maxSurge",
                      conv_printf(c, "%d%%", (int)most - 100));
        conv_put_text(c, t->w.spec, "strategy.rollingUpdate.maxUnavailable",
                      conv_printf(c, "%d%%", 100 - (int)least));
    } else {
        conv_warn(c, conv_get(service, "deploymentConfiguration"),
                  "an update stops a pod before it starts the new one");
    }
    for (struct conv_cursor it = conv_items(conv_get(service, "loadBalancers")); conv_next(&it);) {
        int64_t port = conv_number(c, it.val, "containerPort", 0);
        conv_warn(c, it.val,
                  "a Service publishes the container's port: listeners are not converted");
        conv_consume(c, it.val);
        conv_publish(&t->w, it.val, (struct conv_port){port, port, "TCP"});
    }
    yyjson_mut_val *connect = conv_get(service, "serviceConnectConfiguration");
    conv_consume(c, conv_flag(c, connect, "enabled") ? conv_get(connect, "namespace") : connect);
    for (struct conv_cursor it = conv_items(conv_get(connect, "services")); conv_next(&it);) {
        convert_service_connect(t, it.val);
    }
    yyjson_mut_val *registries = conv_get(service, "serviceRegistries");
    conv_warn(c, yyjson_mut_arr_get_first(registries),
              conv_printf(c, "clients must connect to %s or %s.NAMESPACE", t->w.name, t->w.name));
    conv_consume(c, registries);
}

static void convert_task(struct conv *c, yyjson_mut_val *definition, yyjson_mut_val *service)
{
    const char *family = conv_text_at(c, definition, "family");
    const char *name = conv_label(c, service ? conv_text_at(c, service, "serviceName") : family);
    struct task t = {{.c = c, .name = name}, definition, service, yyjson_mut_obj(c->doc), false};
    yyjson_mut_val *containers = conv_get(definition, "containerDefinitions");
    bool is_daemon = conv_is(c, service, "schedulingStrategy", "DAEMON");
    (void)conv_is(c, service, "schedulingStrategy", "REPLICA"); /* the default */
    if (yyjson_mut_arr_size(containers) == 0 ||
        yyjson_mut_arr_size(containers) > CONTAINER_COUNT_MAX) {
        conv_reject(c, definition, "a task definition must have 1 to 10 containers");
        return;
    }
    if (!conv_workload_init(&t.w, service ? service : definition,
                            is_daemon ? "DaemonSet" : "Deployment")) {
        return;
    }
    conv_apply_rules(c, definition, task_rules);
    (void)conv_is(c, definition, "networkMode", "bridge"); /* the pod network */
    t.is_on_host = conv_is(c, definition, "networkMode", "host");
    if (t.is_on_host) {
        conv_put_flag(c, t.w.pod, "hostNetwork", true);
        conv_put_text(c, t.w.pod, "dnsPolicy", "ClusterFirstWithHostNet");
        conv_warn_privileged(c, conv_get(definition, "networkMode"));
    }
    conv_put_flag(c, t.w.pod, "shareProcessNamespace", conv_is(c, definition, "pidMode", "task"));
    for (struct conv_cursor it = conv_items(containers); conv_next(&it);) {
        convert_container(&t, it.val);
    }
    if (service != NULL) {
        convert_service(&t, is_daemon);
    } else {
        conv_warn(c, conv_get(definition, "family"), "no service was given, so one replica runs");
    }
    (void)conv_service(&t.w, t.w.at, name, "Headless"); /* reports a conflict */
}

/* ---- files ---- */

/* Parses FAMILY[:REVISION] or an ARN. Returns the revision, or 0 if there is none. */
static int64_t parse_reference(const char *text, struct tt_str *ret_family)
{
    const char *slash = strrchr(text, '/');
    struct tt_str rest = tt_str_c(slash != NULL ? slash + 1 : text);
    int64_t revision = 0;
    (void)tt_str_cut(&rest, ':', ret_family); /* there is always one part */
    return tt_str_to_i64(rest, &revision) && revision > 0 ? revision : 0;
}

/* Returns the revision of a task definition, or 0 if the file does not state it. */
static int64_t revision_of(struct conv *c, yyjson_mut_val *definition)
{
    struct tt_str family = TT_STR_NONE;
    return conv_number(c, definition, "revision",
                       parse_reference(conv_text_at(c, definition, "taskDefinitionArn"), &family));
}

/* Returns the task definition in a file, or NULL. */
static yyjson_mut_val *definition_in(yyjson_mut_val *root)
{
    yyjson_mut_val *inner = conv_get(root, "taskDefinition");
    return yyjson_mut_is_obj(inner) ? inner : conv_get(root, "containerDefinitions") ? root : NULL;
}

/* Converts a service with the revision that it names, or else with a definition that states none.
 * A service that names no revision runs the latest one. */
static void convert_service_of(struct conv *c, yyjson_mut_val *service, yyjson_mut_val **roots)
{
    struct tt_str family = TT_STR_NONE;
    int64_t requested = parse_reference(conv_text_at(c, service, "taskDefinition"), &family);
    int64_t best_revision = -1, other_revision = 0;
    yyjson_mut_val *best = NULL;
    for (size_t i = 0; i < c->request->file_count; i++) {
        yyjson_mut_val *definition = definition_in(roots[i]);
        if (definition == NULL || !tt_str_eq(family, tt_json_mut_get_str(definition, "family"))) {
            continue;
        }
        int64_t revision = revision_of(c, definition);
        if (requested > 0 && revision > 0 && revision != requested) {
            other_revision = revision;
        } else if (revision > best_revision) {
            best = definition;
            best_revision = revision;
        }
    }
    if (best != NULL) {
        conv_warn(c,
                  requested > 0 && best_revision == 0 ? conv_get(service, "taskDefinition") : NULL,
                  "the task definition states no revision: check that it is this one");
        convert_task(c, best, service);
    } else if (other_revision > 0) {
        conv_reject(
            c, service,
            conv_printf(
                c,
                "the service runs revision %lld, not %lld: pass the file with that task definition",
                (long long)requested, (long long)other_revision));
    } else {
        conv_reject(c, service, "pass the file with the task definition of this service as well");
    }
}

static int convert_files(struct conv *c, yyjson_mut_val **roots, struct tt_err *err)
{
    size_t count = c->request->file_count;
    yyjson_mut_val *first = NULL;
    for (size_t i = 0; i < count; i++) {
        int r = conv_load(c, &c->request->files[i], &roots[i], err);
        if (r != TT_OK) {
            return r;
        }
        first = first != NULL ? first : definition_in(roots[i]);
    }
    if (first == NULL) {
        return TT_FAIL(err, TT_EINVALID, "%s:1: no file has the key \"containerDefinitions\"",
                       c->request->files[0].path);
    }
    conv_name_stack(c, conv_copy(c, tt_json_mut_get_str(first, "family")));
    for (size_t i = 0; i < count; i++) {
        yyjson_mut_val *single =
            conv_get(roots[i], "serviceName") != NULL ? roots[i] : conv_get(roots[i], "service");
        if (single != NULL) {
            convert_service_of(c, single, roots);
        }
        for (struct conv_cursor it = conv_items(conv_get(roots[i], "services")); conv_next(&it);) {
            convert_service_of(c, it.val, roots);
        }
    }
    for (size_t i = 0; i < count; i++) {
        yyjson_mut_val *definition = definition_in(roots[i]);
        const struct conv_origin *family = conv_origin(c, conv_get(definition, "family"));
        if (definition != NULL && (family == NULL || !family->is_consumed)) {
            convert_task(c, definition, NULL);
        }
        conv_report_rest(c, roots[i]);
    }
    return TT_OK;
}

int tt_stack_import_ecs(struct tt_arena *arena, const struct tt_stack_import_request *request,
                        struct tt_stack_import *ret, struct tt_err *err)
{
    struct conv c;
    TT_ASSERT(request->file_count > 0);
    yyjson_mut_val **roots = tt_arena_alloc(arena, request->file_count * sizeof(void *));
    if (roots == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "there are too many files");
    }
    conv_init(&c, arena, request);
    int r = convert_files(&c, roots, err);
    if (r == TT_OK) {
        r = conv_finish(&c, ret, err);
    }
    conv_fini(&c);
    return r;
}
