/* Authorizes the PriorityClass in a workload's pod template. Controllers create pods on their own
 * behalf, so the template is checked when it is written (ADR 0367). Failure: 403 names the class
 * that is not granted. */
#include "api/admission/capacity.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/core/priority.h"
#include "model/kinds/core/system_namespace.h"
#include "model/lookup/item.h"

static int template_create(struct tt_admission *admission, struct tt_object *object,
                           struct tt_err *err)
{
    return admission_check_priority_use(admission, object, admission_pod_template(object), err);
}

static int template_update(struct tt_admission *admission, struct tt_object *object,
                           const struct tt_object *old, struct tt_err *err)
{
    yyjson_mut_val *pod = admission_pod_template(object), *was = admission_pod_template(old);
    if (!tt_str_eq(tt_json_mut_get_str(pod, "spec.priorityClassName"),
                   tt_json_mut_get_str(was, "spec.priorityClassName"))) {
        return template_create(admission, object, err);
    }
    bool has_left = false;
    int r = admission_leaves_priority_quota(admission, tt_object_namespace(object), pod, was,
                                            &has_left, err);
    return r == TT_OK && has_left ? template_create(admission, object, err) : r;
}

const struct tt_admission_plugin admission_template_priority_plugin = {
    .name = "TemplatePriority",
    .resources = {ADMISSION_RESOURCE("", "replicationcontrollers"), ADMISSION_RESOURCE("apps", "*"),
                  ADMISSION_RESOURCE("batch", "*")},
    .on_create = template_create,
    .on_update = template_update,
};

struct user_search {
    const struct tt_admission *admission; /* borrowed */
    struct tt_str field;                  /* the class's name as a member in stored JSON */
    struct tt_object_ref found;           /* borrows from the store */
};

/* Returns TT_EEXISTS if the workload `item` names the class, and its namespace has tenants. */
static int find_user(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct user_search *search = ctx;
    (void)err; /* cannot fail */
    return tt_str_find_str(item->value.bytes, search->field) >= 0 &&
                   tt_key_parse(item->key, &search->found) &&
                   !tt_namespace_is_system(search->found.ns) &&
                   tt_capacity_has_tenants(search->admission->version, search->found.ns)
               ? TT_EEXISTS
               : TT_OK;
}

/* Warns if a tenant's workload already names a new class. Its template may have been accepted for
 * an earlier class with a lower value, and is not checked again. */
static void warn_existing_users(const struct tt_admission *admission, const struct tt_object *class,
                                struct tt_issues *warnings)
{
    static const char *const resources[][2] = {
        {"apps", "deployments"},       {"apps", "statefulsets"}, {"apps", "daemonsets"},
        {"apps", "replicasets"},       {"batch", "cronjobs"},    {"batch", "jobs"},
        {"", "replicationcontrollers"}};
    const struct tt_admission probe = {.version = admission->version, .arena = admission->arena};
    TT_AUTO_FREE char *field =
        tt_xasprintf("\"priorityClassName\":\"%.*s\"", TT_STR_ARG(tt_object_name(class)));
    struct user_search search = {.admission = &probe, .field = tt_str_c(field)};
    for (size_t i = 0; i < sizeof resources / sizeof resources[0]; i++) {
        const struct tt_object_ref all = {.group = tt_str_c(resources[i][0]),
                                          .resource = tt_str_c(resources[i][1])};
        if (admission_each(&probe, &all, find_user, &search, NULL) == TT_EEXISTS) {
            tt_issues_add(
                warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""),
                "workloads of tenants already name this PriorityClass, such as %s %.*s in "
                "the namespace %.*s, and their new pods get its value without a grant; "
                "limit them with a ResourceQuota that selects the class, or use another name",
                resources[i][1], TT_STR_ARG(search.found.name), TT_STR_ARG(search.found.ns));
            return;
        }
    }
}

/* Reports whether the object is a PriorityClass with a positive value that is not stored yet. */
static bool is_new_class(const struct tt_admission *admission, const struct tt_object *object)
{
    if (!tt_str_eq_c(object->kind->group, "scheduling.k8s.io") ||
        !tt_str_eq_c(object->kind->plural, "priorityclasses") ||
        tt_json_mut_get_i64(object->root, "value", 0) <= 0) {
        return false;
    }
    const struct tt_object_ref ref = admission_ref(object);
    return tt_object_item(admission->version, &ref) == NULL;
}

void tt_admission_warn_priority(const struct tt_admission *admission,
                                const struct tt_object *object, struct tt_issues *warnings)
{
    if (admission_plugin_applies(&admission_template_priority_plugin, object->kind)) {
        admission_warn_unlimited_class(admission, object, warnings);
    } else if (is_new_class(admission, object)) {
        warn_existing_users(admission, object, warnings);
    }
}
