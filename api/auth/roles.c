/* admin, edit and view are aggregated as in Kubernetes: a ClusterRole with the label
 * rbac.authorization.k8s.io/aggregate-to-view: "true" becomes part of view, and therefore of edit
 * and admin. Secrets are in edit but not in view, because reading them allows acting as other
 * users. Stacks can contain Secrets, so neither view nor tutti:readers includes them. Rules
 * that grant writes name their resources, because a wildcard also matches status. Only admin
 * includes impersonation. The group tutti:admins always has every permission, so it cannot be
 * locked out; its binding only documents that.
 *
 * admin also has the permissions of Kubernetes' admin that authorize no request here, such as those
 * of the group "extensions", because a user can create only Roles whose permissions they hold.
 *
 * Bootstrap reads the roles every second, so this file does not parse them. A manifest must begin
 * with "kind", its metadata must begin with "name", and "rules" must be its last member. */
#include "api/auth/roles.h"

#include <string.h>

#include "base/embed.h"
#include "base/err.h"
#include "base/str.h"

/* Generated from api/auth/roles/ (module.cmake). */
extern const struct tt_embedded_file auth_role_files[];
extern const size_t auth_role_files_count;

/* Their wildcard allowed status writes, including the decision of an Approval. */
#define RETIRED_EDIT_RULE(more_groups)                                                             \
    "{\"verbs\":[\"create\",\"delete\",\"deletecollection\",\"patch\",\"update\"],"                \
    "\"apiGroups\":[\"apps\",\"autoscaling\",\"batch\",\"networking.k8s.io\",\"policy\","          \
    "\"workflow.tutti.dev\"" more_groups "],\"resources\":[\"*\"]}"
static const char retired_edit_rules[] =
    "[" RETIRED_EDIT_RULE("") "," RETIRED_EDIT_RULE(",\"events.k8s.io\"") "]";
/* Its wildcard covered NetworkIsolations, which list the addresses of other namespaces' pods. */
static const char retired_view_rules[] =
    "[{\"verbs\":[\"get\",\"list\",\"watch\"],\"apiGroups\":[\"dns.tutti.dev\","
    "\"network.tutti.dev\",\"terraform.tutti.dev\"],\"resources\":[\"*\"]}]";

size_t tt_default_role_count(void)
{
    return auth_role_files_count;
}

struct tt_default_role tt_default_role_get(size_t index)
{
    static const char name_prefix[] = "\"metadata\":{\"name\":\"";
    TT_ASSERT(index < auth_role_files_count);
    const char *json = (const char *)auth_role_files[index].bytes;
    struct tt_str text = tt_str(json, auth_role_files[index].size);
    bool is_binding = tt_str_starts(text, TT_STR("{\"kind\":\"ClusterRoleBinding\""));
    bool is_namespaced = tt_str_starts(text, TT_STR("{\"kind\":\"Role\""));
    TT_ASSERT(is_binding || is_namespaced ||
              tt_str_starts(text, TT_STR("{\"kind\":\"ClusterRole\"")));
    struct tt_default_role role = {.resource = is_binding      ? "clusterrolebindings"
                                               : is_namespaced ? "roles"
                                                               : "clusterroles",
                                   .json = json};
    const char *name = strstr(json, name_prefix);
    TT_ASSERT(name != NULL);
    name += sizeof name_prefix - 1;
    size_t name_size = strcspn(name, "\"");
    TT_ASSERT(name_size < sizeof role.name);
    memcpy(role.name, name, name_size);
    if (strcmp(role.name, "system:aggregate-to-edit") == 0) {
        role.retired_rules = retired_edit_rules;
    } else if (strcmp(role.name, "system:aggregate-to-view") == 0 ||
               strcmp(role.name, "tutti:infrastructure-operator") == 0) {
        role.retired_rules = retired_view_rules;
    }
    return role;
}
