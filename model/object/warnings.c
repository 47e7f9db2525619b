/* One table of fields. A path leads through lists; "containers" means the init containers, too. A
 * field counts when it is there and says something: not null, false, "", [] or {}. tests/lint/
 * effects.py finds the fields that nothing reads and that have no row here. */
#include "model/object/warnings.h"

#include "model/schema/validation.h"

#define NO_EFFECT   "not supported yet: it is stored and has no effect"
#define NO_START    "not supported yet: the pod's containers will not start"
#define BY_NODE     "the scheduler does not know which nodes have it: on others the pod waits"
#define BY_SELINUX  "nodes without SELinux do not hold to it"
#define NO_LIMIT    "not supported yet: more than this may be used"
#define NO_CHOICE   "a DaemonSet has a pod on each node that it is meant for, whoever else is there"
#define NO_BOUND    "the node has to have this much free at first; more may be used later"
#define NO_HASTE    "claims of tutti.dev/local wait for their first pod all the same"
#define NO_SINGLE   "not supported yet: it counts as ReadWriteOnce"
#define NO_CSI      "no CSI driver is asked for volumes yet: it is stored and has no effect"
#define NO_AUDIT    "there is no audit log yet: it has no effect"
#define NO_SIGNER   "tutti signs no requests itself: it waits for a signer of yours"
#define NO_PASSING  "not supported yet: requests for this part of the API stay here"
#define NO_SCALING  "not supported yet: nothing is measured, and replicas stay as they are"
#define BY_EGRESS   "called only when the servers' operator allows its host (--egress)"
#define NO_BALANCER "there is no load balancer: the service is reached by its ports of nodes"

struct advice {
    const char *kind;  /* "PodSpec": of pods and of the templates of workloads */
    const char *path;  /* dotted, from there */
    const char *value; /* NULL: whatever it says */
    const char *text;  /* what is said behind the path; static */
};
static const struct advice table[] = {
    {"PodSpec", "hostUsers", "false", NO_START},
    {"PodSpec", "os.name", "windows", NO_START},
    {"PodSpec", "resourceClaims", NULL, NO_EFFECT},
    {"PodSpec", "resources", NULL, NO_EFFECT},
    {"PodSpec", "schedulingGates", NULL, NO_EFFECT},
    {"PodSpec", "securityContext.appArmorProfile.type", "Localhost", BY_NODE},
    {"PodSpec", "securityContext.seLinuxOptions.level", NULL, BY_SELINUX},
    {"PodSpec", "securityContext.seccompProfile.type", "Localhost", BY_NODE},
    {"PodSpec", "securityContext.seLinuxChangePolicy", NULL, NO_EFFECT},
    {"PodSpec", "securityContext.supplementalGroupsPolicy", "Strict", NO_START},
    {"PodSpec", "securityContext.windowsOptions", NULL, NO_EFFECT},
    {"PodSpec", "setHostnameAsFQDN", NULL, NO_EFFECT},

    {"PodSpec", "containers.lifecycle.postStart.tcpSocket", NULL, NO_EFFECT},
    {"PodSpec", "containers.lifecycle.preStop.tcpSocket", NULL, NO_EFFECT},
    {"PodSpec", "containers.resizePolicy", NULL, NO_EFFECT},
    {"PodSpec", "containers.resources.claims", NULL, NO_EFFECT},
    {"PodSpec", "containers.resources.limits.ephemeral-storage", NULL, NO_LIMIT},
    {"PodSpec", "containers.securityContext.appArmorProfile.type", "Localhost", BY_NODE},
    {"PodSpec", "containers.securityContext.seLinuxOptions.level", NULL, BY_SELINUX},
    {"PodSpec", "containers.securityContext.seccompProfile.type", "Localhost", BY_NODE},
    {"PodSpec", "containers.securityContext.windowsOptions", NULL, NO_EFFECT},
    {"PodSpec", "containers.volumeDevices", NULL, NO_EFFECT},
    {"PodSpec", "containers.volumeMounts.recursiveReadOnly", "Enabled", NO_START},

    {"PodSpec", "volumes.awsElasticBlockStore", NULL, NO_START},
    {"PodSpec", "volumes.azureDisk", NULL, NO_START},
    {"PodSpec", "volumes.azureFile", NULL, NO_START},
    {"PodSpec", "volumes.cephfs", NULL, NO_START},
    {"PodSpec", "volumes.cinder", NULL, NO_START},
    {"PodSpec", "volumes.csi", NULL, NO_START},
    {"PodSpec", "volumes.ephemeral", NULL, NO_START},
    {"PodSpec", "volumes.fc", NULL, NO_START},
    {"PodSpec", "volumes.flexVolume", NULL, NO_START},
    {"PodSpec", "volumes.flocker", NULL, NO_START},
    {"PodSpec", "volumes.gcePersistentDisk", NULL, NO_START},
    {"PodSpec", "volumes.gitRepo", NULL, NO_START},
    {"PodSpec", "volumes.glusterfs", NULL, NO_START},
    {"PodSpec", "volumes.image", NULL, NO_START},
    {"PodSpec", "volumes.iscsi", NULL, NO_START},
    {"PodSpec", "volumes.nfs", NULL, NO_START},
    {"PodSpec", "volumes.photonPersistentDisk", NULL, NO_START},
    {"PodSpec", "volumes.portworxVolume", NULL, NO_START},
    {"PodSpec", "volumes.projected.sources.clusterTrustBundle", NULL, NO_START},
    {"PodSpec", "volumes.quobyte", NULL, NO_START},
    {"PodSpec", "volumes.rbd", NULL, NO_START},
    {"PodSpec", "volumes.scaleIO", NULL, NO_START},
    {"PodSpec", "volumes.storageos", NULL, NO_START},
    {"PodSpec", "volumes.vsphereVolume", NULL, NO_START},

    {"DaemonSet", "spec.template.spec.affinity.podAffinity", NULL, NO_CHOICE},
    {"DaemonSet", "spec.template.spec.affinity.podAntiAffinity", NULL, NO_CHOICE},
    {"DaemonSet", "spec.template.spec.topologySpreadConstraints", NULL, NO_CHOICE},
    {"StatefulSet", "spec.volumeClaimTemplates.spec.accessModes", "ReadWriteOncePod", NO_SINGLE},
    {"StatefulSet", "spec.volumeClaimTemplates.spec.dataSource", NULL, NO_EFFECT},
    {"StatefulSet", "spec.volumeClaimTemplates.spec.dataSourceRef", NULL, NO_EFFECT},
    {"StatefulSet", "spec.volumeClaimTemplates.spec.volumeAttributesClassName", NULL, NO_EFFECT},
    {"StatefulSet", "spec.volumeClaimTemplates.spec.volumeMode", "Block", NO_START},
    {"StatefulSet", "spec.volumeClaimTemplates.spec.resources.limits", NULL, NO_LIMIT},
    {"StatefulSet", "spec.volumeClaimTemplates.spec.resources.requests.storage", NULL, NO_BOUND},
    {"PersistentVolumeClaim", "spec.accessModes", "ReadWriteOncePod", NO_SINGLE},
    {"PersistentVolumeClaim", "spec.dataSource", NULL, NO_EFFECT},
    {"PersistentVolumeClaim", "spec.dataSourceRef", NULL, NO_EFFECT},
    {"PersistentVolumeClaim", "spec.resources.limits", NULL, NO_LIMIT},
    {"PersistentVolumeClaim", "spec.resources.requests.storage", NULL, NO_BOUND},
    {"PersistentVolumeClaim", "spec.volumeAttributesClassName", NULL, NO_EFFECT},
    {"PersistentVolumeClaim", "spec.volumeMode", "Block", NO_START},
    {"PersistentVolume", "spec.csi", NULL, NO_START},
    {"PersistentVolume", "spec.local.fsType", NULL, NO_EFFECT},
    {"PersistentVolume", "spec.mountOptions", NULL, NO_EFFECT},
    {"PersistentVolume", "spec.nfs", NULL, NO_START},
    {"PersistentVolume", "spec.persistentVolumeReclaimPolicy", "Recycle", NO_EFFECT},
    {"PersistentVolume", "spec.volumeAttributesClassName", NULL, NO_EFFECT},
    {"PersistentVolume", "spec.volumeMode", "Block", NO_START},
    {"StorageClass", "allowVolumeExpansion", NULL, NO_EFFECT},
    {"StorageClass", "allowedTopologies", NULL, NO_EFFECT},
    {"StorageClass", "mountOptions", NULL, NO_EFFECT},
    {"StorageClass", "parameters", NULL, NO_EFFECT},
    {"StorageClass", "volumeBindingMode", "Immediate", NO_HASTE},
    {"CSIDriver", "spec", NULL, NO_CSI},
    {"CSINode", "spec", NULL, NO_CSI},
    {"CSIStorageCapacity", "capacity", NULL, NO_CSI},
    {"CSIStorageCapacity", "maximumVolumeSize", NULL, NO_CSI},
    {"CSIStorageCapacity", "nodeTopology", NULL, NO_CSI},
    {"CSIStorageCapacity", "storageClassName", NULL, NO_CSI},
    {"VolumeAttachment", "spec", NULL, NO_CSI},
    {"FlowSchema", "spec", NULL, NO_EFFECT},
    {"APIService", "spec.service", NULL, NO_PASSING},
    {"CertificateSigningRequest", "spec.signerName", "kubernetes.io/kube-apiserver-client",
     NO_SIGNER},
    {"CertificateSigningRequest", "spec.signerName", "kubernetes.io/kube-apiserver-client-kubelet",
     NO_SIGNER},
    {"CertificateSigningRequest", "spec.signerName", "kubernetes.io/kubelet-serving", NO_SIGNER},
    {"HorizontalPodAutoscaler", "spec.scaleTargetRef", NULL, NO_SCALING},
    {"MutatingWebhookConfiguration", "webhooks.clientConfig.url", NULL, BY_EGRESS},
    {"ValidatingAdmissionPolicy", "spec.auditAnnotations", NULL, NO_AUDIT},
    {"ValidatingAdmissionPolicyBinding", "spec.validationActions", "Audit", NO_AUDIT},
    {"ValidatingWebhookConfiguration", "webhooks.clientConfig.url", NULL, BY_EGRESS},
    {"PriorityLevelConfiguration", "spec", NULL, NO_EFFECT},
    {"Node", "spec.configSource", NULL, NO_EFFECT},
    {"Service", "spec.allocateLoadBalancerNodePorts", "false", NO_EFFECT},
    {"Service", "spec.externalIPs", NULL, NO_EFFECT},
    {"Service", "spec.externalTrafficPolicy", "Local", NO_EFFECT},
    {"Service", "spec.healthCheckNodePort", NULL, NO_EFFECT},
    {"Service", "spec.internalTrafficPolicy", "Local", NO_EFFECT},
    {"Service", "spec.ipFamilyPolicy", "RequireDualStack", NO_EFFECT},
    {"Service", "spec.loadBalancerClass", NULL, NO_EFFECT},
    {"Service", "spec.loadBalancerIP", NULL, NO_EFFECT},
    {"Service", "spec.loadBalancerSourceRanges", NULL, NO_EFFECT},
    {"Service", "spec.trafficDistribution", NULL, NO_EFFECT},
    {"Service", "spec.type", "LoadBalancer", NO_BALANCER},
    {"ServiceAccount", "secrets", NULL, NO_EFFECT},
};

enum { FINDINGS_SIZE_MAX = 4 << 10 };

struct advising {
    struct tt_issues *issues;    /* borrowed; receives the findings */
    struct tt_arena *arena;      /* the object's; paths are written in it */
    const struct advice *row;    /* looked for now */
    enum tt_pod_security wished; /* of pods, by their namespace */
};

static bool says_something(yyjson_mut_val *val, const char *value)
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
    /* A handler without members ({"sleep": {}}) is nothing; numbers and true are something. */
    return !yyjson_mut_is_ctn(val) || yyjson_mut_get_len(val) > 0;
}

static void look(struct advising *ctx, yyjson_mut_val *val, struct tt_str rest,
                 const struct tt_field_path *path);

static void look_at_member(struct advising *ctx, yyjson_mut_val *object, struct tt_str name,
                           struct tt_str rest, const struct tt_field_path *path)
{
    const struct tt_field_path here = {.parent = path, .name = name};
    yyjson_mut_val *val = yyjson_mut_obj_getn(object, name.ptr, name.len);
    if (val != NULL) {
        look(ctx, val, rest, &here);
    }
}

/* val at path, and what of the row's path is left to go. */
static void look(struct advising *ctx, yyjson_mut_val *val, struct tt_str rest,
                 const struct tt_field_path *path)
{
    struct tt_field_path item_at = {.parent = path};
    struct tt_str name;
    yyjson_mut_val *item;
    size_t count;
    bool is_list_of_words = ctx->row->value != NULL && yyjson_mut_is_arr(val);
    if (rest.len == 0 && !is_list_of_words) {
        if (says_something(val, ctx->row->value)) {
            struct tt_str field = tt_field_path_format(path, ctx->arena);
            tt_issues_add(ctx->issues, TT_ISSUE_NOT_SUPPORTED, field, "%.*s: %s", TT_STR_ARG(field),
                          ctx->row->text);
        }
        return;
    }
    if (yyjson_mut_is_arr(val)) {
        yyjson_mut_arr_foreach(val, item_at.index, count, item)
        {
            look(ctx, item, rest, &item_at);
        }
        return;
    }
    (void)tt_str_cut(&rest, '.', &name); /* there is something left */
    if (tt_str_eq_c(name, "containers")) {
        look_at_member(ctx, val, TT_STR("initContainers"), rest, path);
    }
    look_at_member(ctx, val, name, rest, path);
}

/* Every write comes here: a kind's name is compared once for all of its rows that follow another.
 */
static void look_for_all(struct advising *ctx, struct tt_str kind, yyjson_mut_val *val,
                         const struct tt_field_path *path)
{
    const char *last = NULL;
    bool is_meant = false;
    for (size_t i = 0; val != NULL && i < sizeof table / sizeof table[0]; i++) {
        ctx->row = &table[i];
        if (ctx->row->kind != last) {
            last = ctx->row->kind;
            is_meant = tt_str_eq_c(kind, last);
        }
        if (is_meant) {
            look(ctx, val, tt_str_c(ctx->row->path), path);
        }
    }
}

/* Amounts that Kubernetes takes and warns of: fractions of a byte, say. */
static void look_at_amounts(struct advising *ctx, yyjson_mut_val *spec,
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
            kinds_advise_amounts(ctx->issues, yyjson_mut_obj_get(container, "resources"),
                                 &resources);
        }
    }
}

/* The size of an empty volume is held to in memory only. */
static void look_at_sizes(struct advising *ctx, yyjson_mut_val *spec,
                          const struct tt_field_path *path)
{
    static const struct advice row = {"PodSpec", "sizeLimit", NULL, NO_LIMIT};
    const struct tt_field_path list = {.parent = path, .name = TT_STR("volumes")};
    struct tt_field_path item_at = {.parent = &list};
    const struct tt_field_path here = {.parent = &item_at, .name = TT_STR("emptyDir")};
    size_t count;
    yyjson_mut_val *volume;
    ctx->row = &row;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, "volumes"), item_at.index, count, volume)
    {
        yyjson_mut_val *empty = yyjson_mut_obj_get(volume, "emptyDir");
        if (!says_something(yyjson_mut_obj_get(empty, "medium"), "Memory")) {
            look(ctx, empty, tt_str_c(row.path), &here);
        }
    }
}

/* What the namespace lets through, and would rather not have. */
static void look_at_security(struct advising *ctx, yyjson_mut_val *spec)
{
    TT_AUTO_BUF struct tt_buf found;
    tt_buf_init(&found, FINDINGS_SIZE_MAX);
    tt_pod_security_check(ctx->wished, NULL, spec, &found);
    if (found.len > 0) {
        tt_issues_add(ctx->issues, TT_ISSUE_NOT_SUPPORTED, TT_STR(""),
                      "would violate PodSecurity \"%s:latest\": %.*s",
                      tt_pod_security_name(ctx->wished), TT_STR_ARG(tt_buf_view(&found)));
    }
}

static void look_at_pod(struct advising *ctx, yyjson_mut_val *spec,
                        const struct tt_field_path *path)
{
    look_at_security(ctx, spec);
    look_for_all(ctx, TT_STR("PodSpec"), spec, path);
    look_at_amounts(ctx, spec, path);
    look_at_sizes(ctx, spec, path);
}

enum { TEMPLATE_DEPTH = 5 };

/* The spec of the pods that an object makes, wherever it lies. */
static void look_at_template(struct advising *ctx, const struct tt_object *object)
{
    static const char *const places[][TEMPLATE_DEPTH] = {
        {"spec", "template", "spec"},
        {"template", "spec"},
        {"spec", "jobTemplate", "spec", "template", "spec"}};
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        struct tt_field_path path[TEMPLATE_DEPTH];
        yyjson_mut_val *val = object->root;
        size_t depth = 0;
        while (depth < TEMPLATE_DEPTH && places[i][depth] != NULL) {
            path[depth] = (struct tt_field_path){.parent = depth > 0 ? &path[depth - 1] : NULL,
                                                 .name = tt_str_c(places[i][depth])};
            val = yyjson_mut_obj_get(val, places[i][depth++]);
        }
        if (val != NULL) {
            look_at_pod(ctx, val, &path[depth - 1]);
        }
    }
}

void tt_object_advise(const struct tt_object *object, enum tt_pod_security wished,
                      struct tt_issues *ret_issues)
{
    struct advising ctx = {.issues = ret_issues, .arena = object->arena, .wished = wished};
    const struct tt_kind *kind = object->kind;
    const struct tt_field_path spec = {.name = TT_STR("spec")};
    if (kind->schema != NULL) {
        return; /* users define what it means */
    }
    if (kind->group.len == 0 && tt_str_eq_c(kind->kind, "Pod")) {
        look_at_pod(&ctx, tt_json_mut_get(object->root, "spec"), &spec);
    } else if (tt_str_eq_c(kind->kind, "CustomResourceDefinition")) {
        kinds_advise_definition(ret_issues, object->root);
    } else {
        look_for_all(&ctx, kind->kind, object->root, NULL);
        look_at_template(&ctx, object);
    }
}
