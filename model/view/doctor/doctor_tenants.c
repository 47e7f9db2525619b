/* Visits the RoleBindings to find the namespaces that have tenants, and then their ResourceQuotas.
 * All namespaces share each recommendation, so that the output stays short. */
#include "model/view/doctor/doctor_tenants.h"

#include "base/elide.h"
#include "base/map.h"
#include "base/mem.h"
#include "model/kinds/core/quota_usage.h"
#include "model/kinds/network/namespace_domain.h"

enum { RESOURCES = 3, NAMESPACES_MAX = 1 << 20, NAMED_MAX = 10, TEXT_SIZE_MAX = 4096 };

static const char *const resources[RESOURCES] = {"cpu", "memory", "storage"};

struct tenant_namespace {
    bool is_limited[RESOURCES];
};

static int visit_binding(void *ctx, yyjson_val *binding, struct tt_err *err)
{
    struct tt_map *namespaces = ctx;
    struct tt_str name = tt_json_get_str(binding, "metadata.namespace");
    if (!tt_quota_binds_tenant(binding) || tt_str_eq_c(name, "kube-system") ||
        tt_map_get(namespaces, name) != NULL) {
        return TT_OK;
    }
    struct tenant_namespace *ns = TT_NEW(struct tenant_namespace);
    int r = tt_map_set(namespaces, name, ns, err);
    if (r != TT_OK) {
        tt_free(ns);
    }
    return r;
}

static int visit_quota(void *ctx, yyjson_val *quota, struct tt_err *err)
{
    struct tenant_namespace *ns = tt_map_get(ctx, tt_json_get_str(quota, "metadata.namespace"));
    (void)err;
    for (size_t i = 0; ns != NULL && i < RESOURCES; i++) {
        ns->is_limited[i] |= tt_quota_limits_requests(quota, resources[i]);
    }
    return TT_OK;
}

/* Appends the namespace and the keys that its quotas lack. */
static void append_namespace(struct tt_buf *text, struct tt_str name,
                             const struct tenant_namespace *ns)
{
    const char *separator = " (";
    tt_buf_printf(text, "%.*s", TT_STR_ARG(name));
    for (size_t i = 0; i < RESOURCES; i++) {
        if (!ns->is_limited[i]) {
            tt_buf_printf(text, "%srequests.%s", separator, resources[i]);
            separator = ", ";
        }
    }
    tt_buf_char(text, ')');
}

/* Appends the recommendation's message, or nothing if every namespace is limited. */
static void describe(const struct tt_map *namespaces, struct tt_buf *text)
{
    struct tt_str name;
    void *value;
    size_t count = 0;
    for (size_t at = 0; tt_map_next(namespaces, &at, &name, &value);) {
        const struct tenant_namespace *ns = value;
        if (memchr(ns->is_limited, 0, sizeof ns->is_limited) == NULL || ++count > NAMED_MAX) {
            continue;
        }
        tt_buf_c(text, count > 1 ? ", "
                                 : "tenants can exhaust the nodes, because their namespaces "
                                   "lack a ResourceQuota: ");
        append_namespace(text, name, ns);
    }
    if (count > NAMED_MAX) {
        tt_buf_printf(text, " and %zu more", count - NAMED_MAX);
    }
}

static void recommend(struct tt_json_writer *w, const struct tt_buf *message, const char *next)
{
    if (message->len > 0) {
        tt_json_object(w, NULL);
        tt_json_str(w, "message", tt_buf_view(message));
        tt_json_c(w, "next", next);
        tt_json_object_end(w);
    }
}

static void check_names(const struct tt_map *namespaces, struct tt_json_writer *w)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_str name;
    void *value;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    for (size_t at = 0; tt_map_next(namespaces, &at, &name, &value);) {
        if (tt_namespace_is_common_domain(name)) {
            tt_buf_c(&text, text.len > 0 ? ", "
                                         : "tenants can redirect the traffic of other pods, "
                                           "because their namespaces are named like DNS domains: ");
            tt_buf_str(&text, name);
        }
    }
    recommend(w, &text, "docs/guides/containers/services.md, \"Namespaces named like a domain\"");
}

void doctor_check_tenants(const struct tt_view_reader *reader, struct tt_json_writer *w)
{
    const struct tt_view_list bindings = {TT_STR("rbac.authorization.k8s.io/v1"),
                                          TT_STR("rolebindings"),
                                          .mentions = TT_STR("ClusterRole")};
    const struct tt_view_list quotas = {TT_STR("v1"), .plural = TT_STR("resourcequotas")};
    struct tt_map *namespaces = tt_map_new(NAMESPACES_MAX, tt_free);
    TT_AUTO_BUF struct tt_buf text;
    struct tt_err err;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_err_init(&err);
    int r = reader->each(reader->ctx, &bindings, visit_binding, namespaces, &err);
    if (r == TT_OK && tt_map_count(namespaces) > 1) {
        r = reader->each(reader->ctx, &quotas, visit_quota, namespaces, &err);
        if (r == TT_OK) {
            describe(namespaces, &text);
        }
    }
    check_names(namespaces, w);
    tt_map_free(namespaces);
    if (r != TT_OK && r != TT_EFORBIDDEN) {
        TT_AUTO_FREE char *cause = tt_err_text(&err);
        tt_buf_printf(&text, "the quotas of tenants were not checked: %s", cause);
    }
    recommend(w, &text, "docs/ops/security.md, \"Preparing a namespace for a tenant\"");
}
