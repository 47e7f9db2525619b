/* Lists every feature of the API. A new feature needs one line here and one in features.h. */
#include "api/routes/features.h"

const struct api_feature *const tt_api_features[] = {
    &api_get_feature,        &api_list_feature,          &api_watch_feature,
    &api_create_feature,     &api_update_feature,        &api_delete_feature,
    &api_scale_feature,      &api_log_feature,           &api_history_feature,
    &api_session_feature,    &api_proxy_feature,         &api_site_link_feature,
    &api_review_feature,     &api_token_request_feature, &api_token_keys_feature,
    &api_encryption_feature, &api_discovery_feature,     &api_openapi_v2_feature,
    &api_health_feature,     &api_cluster_feature,       &api_audit_segments_feature,
    &api_upgrade_feature,    &api_pause_feature,         &api_join_feature,
    &api_signer_feature,     &api_oidc_feature,          &api_login_feature,
    &api_ca_feature,         &api_revoke_feature,        &api_plan_feature,
    &api_terraform_feature,  &api_cost_feature,          &api_compliance_feature,
    &api_metrics_feature,    &api_audit_feature,         NULL,
};
