/* Declares the features that this directory implements, one per file. Features that write objects
 * share objects/write.h.
 *
 * Ownership: features are constants.
 * Thread: see api/serve/feature.h.
 * Errors: documented per function. */
#ifndef API_ROUTES_FEATURES_H
#define API_ROUTES_FEATURES_H

#include "api/serve/api.h"
#include "api/serve/feature.h"

/* Path prefix of Terraform states, which may be larger than other request bodies. */
#define TT_API_TERRAFORM_PATH "/tutti/v1/terraform/state/"
enum { TT_API_TERRAFORM_SIZE_MAX = 16 << 20 };

/* NULL-terminated list of all features, for tt_api_config. */
extern const struct api_feature *const tt_api_features[];

extern const struct api_feature api_console_files_feature, api_console_session_feature;
extern const struct api_feature api_ca_feature, api_login_feature, api_oidc_feature,
    api_signer_feature;
extern const struct api_feature api_cluster_feature, api_upgrade_feature, api_create_feature,
    api_delete_feature, api_discovery_feature, api_get_feature, api_health_feature,
    api_history_feature, api_publish_feature, api_consume_feature, api_join_feature,
    api_list_feature, api_log_feature, api_metrics_feature, api_openapi_v2_feature,
    api_pause_feature, api_plan_feature, api_proxy_feature, api_review_feature, api_revoke_feature,
    api_scale_feature, api_session_feature, api_site_link_feature, api_terraform_feature,
    api_token_keys_feature, api_encryption_feature, api_token_request_feature, api_update_feature,
    api_watch_feature;
extern const struct api_feature api_compliance_feature, api_stream_feature;
extern const struct api_feature api_audit_feature, api_audit_segments_feature;
extern const struct api_feature api_aggregation_feature, api_availability_feature;
extern const struct api_feature api_cost_feature;
extern const struct api_feature api_hub_tenants_feature;
extern const struct api_feature api_kpi_feature;

/* Builds one transaction that creates the built-in objects missing from `version`: the Namespaces
 * default, kube-system, kube-public and kube-node-lease, the roles and bindings of api/auth/roles/,
 * the StorageClass local, the system PriorityClasses, the first token signing key, the front-proxy
 * CA and, in a new cluster, the baseline policies and the IngressClass. It also adds missing rules
 * to those roles and removes retired ones. If nothing is missing, builds the command that raises a
 * new cluster to its initial feature level, if needed. The caller owns and proposes *ret_command,
 * which is NULL if there is nothing to do. */
int tt_api_bootstrap_command(const struct tt_api *api, struct tt_version *version,
                             struct tt_bytes **ret_command, struct tt_err *err) TT_MUST_USE;
extern const struct api_feature api_git_webhook_feature;

#endif
