/* Admission plugins: the rules of specific resources that their schemas cannot express. Each plugin
 * has its own file in api/admission/plugins/AREA/, and ADMISSION_PLUGINS lists them all.
 *
 * Ownership: plugins are constants. Callbacks borrow their arguments and allocate in the arena of
 * the struct tt_admission.
 * Thread: any.
 * Errors: the first error of a callback rejects the request; its message is sent to the client. */
#ifndef API_ADMISSION_PLUGIN_H
#define API_ADMISSION_PLUGIN_H

#include "api/admission/context.h"

enum { ADMISSION_PLUGIN_RESOURCES_MAX = 6 };

struct tt_admission_resource {
    struct tt_str group;  /* "" for the core group */
    struct tt_str plural; /* "*" for all resources of the group */
};
/* Initializes a struct tt_admission_resource from two string literals. */
/* clang-format off */
#define ADMISSION_RESOURCE(group, plural) {{group, sizeof(group) - 1}, {plural, sizeof(plural) - 1}}
/* clang-format on */

/* Checks that admission->subject, which is not NULL, may cause the deletion of `object`. */
typedef int admission_deletion_check(struct tt_admission *admission, const struct tt_object *object,
                                     struct tt_err *err);

/* Every callback is optional. */
struct tt_admission_plugin {
    const char *name;
    struct tt_admission_resource resources[ADMISSION_PLUGIN_RESOURCES_MAX];
    bool is_global; /* applies to every resource, and lists none */
    /* Mutates or rejects a new object, after mutating webhooks and before schema validation. */
    int (*on_create)(struct tt_admission *admission, struct tt_object *object, struct tt_err *err);
    /* Mutates or rejects an update of anything but the status. */
    int (*on_update)(struct tt_admission *admission, struct tt_object *object,
                     const struct tt_object *old, struct tt_err *err);
    /* Mutates or rejects a client's update of the status. */
    int (*on_status_update)(struct tt_admission *admission, struct tt_object *object,
                            const struct tt_object *old, struct tt_err *err);
    /* Checks a created or updated object after schema validation and before validating webhooks.
     * Updates of subresources skip it. */
    int (*validate)(const struct tt_admission *admission, const struct tt_object *object,
                    struct tt_err *err);
    /* Mutates or rejects an object that a client deletes, before it is marked for deletion. */
    int (*on_delete)(struct tt_admission *admission, struct tt_object *object,
                     const struct tt_delete_options *options, struct tt_err *err);
    /* Set if a deletion affects other objects, and thus requires more than the verb delete. Runs
     * for requests that make a site or a Stack delete or retain the object. */
    admission_deletion_check *authorize_deletion;
    /* Returns TT_ECONFLICT if other objects still need this one. Runs after on_delete, and also
     * when a controller deletes the object on behalf of a user (tt_admit_removal). */
    int (*check_unused)(struct tt_admission *admission, const struct tt_object_ref *ref,
                        struct tt_err *err);
};

/* All plugins. Those that apply to the same resource run in this order. */
#define ADMISSION_PLUGINS(X)                                                                       \
    X(admission_hub_tenants_plugin)                                                                \
    X(admission_namespace_plugin)                                                                  \
    X(admission_node_plugin)                                                                       \
    X(admission_service_account_plugin)                                                            \
    X(admission_runtime_class_plugin)                                                              \
    X(admission_pod_node_selector_plugin)                                                          \
    X(admission_priority_plugin)                                                                   \
    X(admission_pod_affinity_plugin)                                                               \
    X(admission_template_priority_plugin)                                                          \
    X(admission_limits_plugin)                                                                     \
    X(admission_vpa_pod_plugin)                                                                    \
    X(admission_vpa_plugin)                                                                        \
    X(admission_resize_plugin)                                                                     \
    X(admission_node_reservation_plugin)                                                           \
    X(admission_mirror_pod_plugin)                                                                 \
    X(admission_pod_security_plugin)                                                               \
    X(admission_job_plugin)                                                                        \
    X(admission_autoscaler_plugin)                                                                 \
    X(admission_service_plugin)                                                                    \
    X(admission_service_address_plugin)                                                            \
    X(admission_virtual_host_plugin)                                                               \
    X(admission_load_balancer_plugin)                                                              \
    X(admission_address_pool_plugin)                                                               \
    X(admission_ingress_plugin)                                                                    \
    X(admission_storage_protection_plugin)                                                         \
    X(admission_default_storage_class_plugin)                                                      \
    X(admission_generated_secret_plugin)                                                           \
    X(admission_access_key_plugin)                                                                 \
    X(admission_roles_plugin)                                                                      \
    X(admission_signing_plugin)                                                                    \
    X(admission_definition_plugin)                                                                 \
    X(admission_webhook_configuration_plugin)                                                      \
    X(admission_policy_exception_plugin)                                                           \
    X(admission_provider_plugin)                                                                   \
    X(admission_credential_plugin)                                                                 \
    X(admission_secret_reference_plugin)                                                           \
    X(admission_infrastructure_plugin)                                                             \
    X(admission_terraform_author_plugin)                                                           \
    X(admission_executable_change_plugin)                                                          \
    X(admission_server_plugin)                                                                     \
    X(admission_server_pool_plugin)                                                                \
    X(admission_git_repository_plugin)                                                             \
    X(admission_managed_stack_plugin)                                                              \
    X(admission_stack_plugin)                                                                      \
    X(admission_state_machine_plugin)                                                              \
    X(admission_version_plugin)                                                                    \
    X(admission_alias_plugin)                                                                      \
    X(admission_execution_plugin)                                                                  \
    X(admission_approval_plugin)                                                                   \
    X(admission_idle_policy_plugin)                                                                \
    X(admission_price_book_plugin)                                                                 \
    X(admission_object_source_plugin)                                                              \
    X(admission_scaling_bound_plugin)                                                              \
    X(admission_scaling_status_plugin)                                                             \
    X(admission_schedule_plugin)                                                                   \
    X(admission_workflow_schedule_plugin)                                                          \
    X(admission_put_events_plugin)                                                                 \
    X(admission_subscription_plugin)                                                               \
    X(admission_site_plugin)                                                                       \
    X(admission_placement_plugin)                                                                  \
    X(admission_delivery_plugin)                                                                   \
    X(admission_placed_retention_plugin)

#define ADMISSION_PLUGIN_DECLARE(symbol) extern const struct tt_admission_plugin symbol;
ADMISSION_PLUGINS(ADMISSION_PLUGIN_DECLARE)
#undef ADMISSION_PLUGIN_DECLARE

/* Reports whether the plugin applies to the resource `plural` of the API group `group`. Inline,
 * because every write calls it for each plugin. */
static inline bool admission_plugin_matches(const struct tt_admission_plugin *plugin,
                                            struct tt_str group, struct tt_str plural)
{
    const struct tt_admission_resource *resources = plugin->resources;
#pragma GCC unroll 8
    for (size_t i = 0; i < ADMISSION_PLUGIN_RESOURCES_MAX; i++) {
        if (resources[i].plural.len == 0) {
            break;
        }
        bool is_any = resources[i].plural.ptr[0] == '*';
        if ((is_any || resources[i].plural.len == plural.len) &&
            tt_str_eq(resources[i].group, group) &&
            (is_any || tt_str_eq(resources[i].plural, plural))) {
            return true;
        }
    }
    return plugin->is_global;
}

static inline bool admission_plugin_applies(const struct tt_admission_plugin *plugin,
                                            const struct tt_kind *kind)
{
    return admission_plugin_matches(plugin, kind->group, kind->plural);
}

#endif
