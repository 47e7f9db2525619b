/* The hooks of the extensions kinds; see model/kinds/area.h. */
#include "model/kinds/extensions/hooks.h"

#define NO_AUDIT "has no effect: its values could put a secret in the audit log"
#define CREATION_ONLY                                                                              \
    "a Placement's updates of Deliveries (site.tutti.dev) skip admission: to restrict what a "     \
    "site receives, match the placed objects and their Placements"

static const struct tt_field_warning flow_schema_warnings[] = {
    {"spec", NULL, TT_WARN_NO_EFFECT},
    {.path = NULL},
};

static const struct tt_field_warning validating_admission_policy_warnings[] = {
    {"spec.auditAnnotations", NULL, NO_AUDIT},
    {"spec.matchConstraints.resourceRules.resources", "deliveries", CREATION_ONLY},
    {.path = NULL},
};

static const struct tt_field_warning mutating_admission_policy_warnings[] = {
    {"spec.matchConstraints.resourceRules.resources", "deliveries", CREATION_ONLY},
    {.path = NULL},
};

static const struct tt_field_warning webhook_configuration_warnings[] = {
    {"webhooks.rules.resources", "deliveries", CREATION_ONLY},
    {.path = NULL},
};

static const struct tt_field_warning priority_level_configuration_warnings[] = {
    {"spec", NULL, TT_WARN_NO_EFFECT},
    {.path = NULL},
};

static const struct tt_field_alias same_fields[] = {{NULL, NULL}};
static const struct tt_storage_alias beta_policy = {
    .version = {"v1beta1", sizeof "v1beta1" - 1},
    .stored_version = {"admissionregistration.k8s.io/v1",
                       sizeof "admissionregistration.k8s.io/v1" - 1},
    .fields = same_fields};

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND("admissionregistration.k8s.io", "MutatingAdmissionPolicy",
             "mutatingadmissionpolicies"),
     .storage_alias = &beta_policy, .warnings = mutating_admission_policy_warnings},
    {TT_KIND("admissionregistration.k8s.io", "MutatingAdmissionPolicyBinding",
             "mutatingadmissionpolicybindings"),
     .storage_alias = &beta_policy},
    {TT_KIND("apiextensions.k8s.io", "CustomResourceDefinition", "customresourcedefinitions"),
     .warn = kinds_warn_crd},
    {TT_KIND("flowcontrol.apiserver.k8s.io", "FlowSchema", "flowschemas"),
     .warnings = flow_schema_warnings},
    {TT_KIND("flowcontrol.apiserver.k8s.io", "PriorityLevelConfiguration",
             "prioritylevelconfigurations"),
     .warnings = priority_level_configuration_warnings},
    {TT_KIND("admissionregistration.k8s.io", "ValidatingAdmissionPolicy",
             "validatingadmissionpolicies"),
     .warnings = validating_admission_policy_warnings},
    {TT_KIND("admissionregistration.k8s.io", "MutatingWebhookConfiguration",
             "mutatingwebhookconfigurations"),
     .warnings = webhook_configuration_warnings},
    {TT_KIND("admissionregistration.k8s.io", "ValidatingWebhookConfiguration",
             "validatingwebhookconfigurations"),
     .warnings = webhook_configuration_warnings},
};

static const struct tt_rule *const validators[] = {kinds_validate_api_service, kinds_validate_crd,
                                                   kinds_validate_webhook, NULL};

const struct tt_area kinds_area_extensions = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
    .cells = kinds_cells_extensions,
};
