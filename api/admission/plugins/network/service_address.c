/* Authorizes the addresses that a Service claims outside the cluster, because a Service receives
 * the traffic for them (CVE-2020-8554). See ADR 0442.
 *
 *   external IP                   → requires `use` on externalips, or the write fails with 403
 *   load balancer port below 1024 → requires `use` on hostports, or the nodes do not serve it
 *
 * The plugin records the authorized claims in TT_CLAIMS_ANNOTATION, and nothing else takes effect.
 * A writer authorizes only what they add, or list in the annotation, so that an administrator's
 * unrelated update does not approve a tenant's claim. A Stack authorizes only the ports in its
 * manifest, because its updates preserve the ports that others have added. For the same reason, a
 * change of the type does not approve the ports that a tenant may have added before it. */
#include "model/kinds/network/service_address.h"

#include "api/admission/capacity.h"
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "model/patch/three_way.h"

#define EXTERNAL_IPS "spec.externalIPs"
enum { CLAIMS_SIZE_MAX = 8 << 10 };

/* Initializes `out` with the claims of `service`, which may be NULL, each followed by a comma. */
static void list_claims(const struct tt_object *service, struct tt_buf *out)
{
    tt_buf_init(out, CLAIMS_SIZE_MAX);
    if (service == NULL) {
        return;
    }
    yyjson_mut_val *spec = tt_json_mut_get(service->root, "spec"), *item;
    size_t index, count;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, "externalIPs"), index, count, item)
    {
        uint32_t address;
        if (index < TT_EXTERNAL_IPS_MAX && tt_ipv4_parse(tt_json_mut_str_of(item), &address)) {
            tt_buf_printf(out, "%.*s,", TT_STR_ARG(tt_json_mut_str_of(item)));
        }
    }
    if (!tt_str_eq_c(tt_json_mut_get_str(spec, "type"), "LoadBalancer") ||
        yyjson_mut_obj_get(spec, "loadBalancerClass") != NULL) {
        return;
    }
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, "ports"), index, count, item)
    {
        int64_t port = tt_json_mut_get_i64(item, "port", 0);
        if (index < TT_SERVICE_PORTS_MAX && port > 0 && port <= TT_PRIVILEGED_PORT_LAST) {
            tt_buf_printf(out, TT_NODE_CLAIM_PREFIX "%d,", (int)port);
        }
    }
}

static struct tt_str annotation_of(const struct tt_object *service)
{
    yyjson_mut_val *all =
        service != NULL ? tt_json_mut_get(service->root, "metadata.annotations") : NULL;
    return tt_json_mut_str_of(yyjson_mut_obj_get(all, TT_CLAIMS_ANNOTATION));
}

/* Reports whether the writer may make the claim. The check is cluster-wide, because a wildcard
 * rule in one namespace must not grant it. */
static bool may_claim(struct tt_admission *admission, struct tt_str claim, bool is_port)
{
    const struct tt_object_ref ref = {
        .group = TT_STR("network.tutti.dev"),
        .resource = is_port ? TT_STR("hostports") : TT_STR("externalips"),
        .name = is_port ? tt_str_skip(claim, sizeof TT_NODE_CLAIM_PREFIX - 1) : claim};
    return admission_writer_may(admission, "use", &ref);
}

/* Reports whether the Service `root`, which may be NULL, has the port of `claim`. */
static bool has_port(yyjson_mut_val *root, struct tt_str claim)
{
    yyjson_mut_val *item;
    size_t index, count;
    uint64_t port = 0;
    TT_IGNORE(tt_str_to_u64(tt_str_skip(claim, sizeof TT_NODE_CLAIM_PREFIX - 1), &port));
    yyjson_mut_arr_foreach(tt_json_mut_get(root, "spec.ports"), index, count, item)
    {
        if (tt_json_mut_get_i64(item, "port", 0) == (int64_t)port) {
            return true;
        }
    }
    return false;
}

/* The inputs that decide which claims the writer requests, and which it only preserves. */
struct intent {
    struct tt_str listed;     /* the claims in the written annotation */
    bool is_stack;            /* a Stack writes the Service */
    yyjson_mut_val *manifest; /* that the writer applies; NULL: unknown */
    yyjson_mut_val *shared;   /* the stored Service if tenants can write it; otherwise NULL */
};

static struct intent intent_of(const struct tt_admission *admission,
                               const struct tt_object *service, const struct tt_object *old)
{
    struct intent intent = {.listed = annotation_of(service),
                            .is_stack =
                                admission->deputy != NULL && admission->deputy->stack_name.len > 0};
    if (old != NULL && tt_capacity_has_tenants(admission->version, tt_object_namespace(service))) {
        intent.shared = old->root;
    }
    yyjson_mut_doc *doc;
    if (intent.is_stack) {
        tt_applied_get(admission->arena, service->root, &intent.manifest);
    } else if (intent.shared != NULL &&
               tt_json_parse(admission->arena, admission_applied_text(admission, service, old),
                             TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL) == TT_OK) {
        intent.manifest = yyjson_mut_doc_get_root(doc);
    }
    return intent;
}

/* Reports whether the writer asks for the claim. `is_new`: the stored Service did not make it. */
static bool is_requested(const struct intent *intent, struct tt_str claim, bool is_new)
{
    bool is_listed = tt_claims_have(intent->listed, claim);
    if (!tt_str_starts(claim, TT_STR(TT_NODE_CLAIM_PREFIX))) {
        return is_new || is_listed;
    }
    if (intent->is_stack) {
        return (is_new || is_listed) && has_port(intent->manifest, claim);
    }
    return is_listed ||
           (is_new && (!has_port(intent->shared, claim) || has_port(intent->manifest, claim)));
}

/* Reports whether `service`, which may be NULL, lists the external IP. */
static bool has_external_ip(const struct tt_object *service, struct tt_str address)
{
    yyjson_mut_val *list = service != NULL ? tt_json_mut_get(service->root, EXTERNAL_IPS) : NULL;
    yyjson_mut_val *item;
    size_t index, count;
    yyjson_mut_arr_foreach(list, index, count, item)
    {
        if (tt_str_eq(tt_json_mut_str_of(item), address)) {
            return true;
        }
    }
    return false;
}

/* Authorizes each new external IP, including those that are not claims: a Kubernetes site also
 * serves IPv6 addresses and longer lists. The latter require the permission for all addresses. */
static int authorize_external_ips(struct tt_admission *admission, const struct tt_object *service,
                                  const struct tt_object *old, struct tt_err *err)
{
    yyjson_mut_arr_iter items =
        yyjson_mut_arr_iter_with(tt_json_mut_get(service->root, EXTERNAL_IPS));
    yyjson_mut_val *item;
    for (size_t i = 0; i <= TT_EXTERNAL_IPS_MAX && (item = yyjson_mut_arr_iter_next(&items)); i++) {
        struct tt_str address = i < TT_EXTERNAL_IPS_MAX ? tt_json_mut_str_of(item) : TT_STR("");
        if (!has_external_ip(old, address) && !may_claim(admission, address, false)) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           EXTERNAL_IPS ": a Service receives all traffic for an external IP, "
                                        "so this requires the cluster-wide permission to use "
                                        "externalips.network.tutti.dev \"%.*s\"",
                           TT_STR_ARG(address.len > 0 ? address : TT_STR("*")));
        }
    }
    return TT_OK;
}

static int authorize_claims(struct tt_admission *admission, struct tt_object *service,
                            const struct tt_object *old, struct tt_err *err)
{
    int r = authorize_external_ips(admission, service, old, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO_BUF struct tt_buf claims;
    TT_AUTO_BUF struct tt_buf old_claims;
    TT_AUTO_BUF struct tt_buf granted;
    list_claims(service, &claims);
    list_claims(old, &old_claims);
    tt_buf_init(&granted, CLAIMS_SIZE_MAX);
    struct tt_str rest = tt_buf_view(&claims), claim;
    const struct intent intent =
        rest.len > 0 ? intent_of(admission, service, old) : (struct intent){.is_stack = false};
    while (rest.len > 0 && tt_str_cut(&rest, ',', &claim)) {
        bool is_port = tt_str_starts(claim, TT_STR(TT_NODE_CLAIM_PREFIX));
        bool is_new = !tt_claims_have(tt_buf_view(&old_claims), claim);
        if (tt_claims_have(tt_buf_view(&granted), claim)) {
            continue;
        }
        if ((!is_new && tt_claims_have(annotation_of(old), claim)) ||
            (is_requested(&intent, claim, is_new) && may_claim(admission, claim, is_port))) {
            tt_buf_printf(&granted, "%s%.*s", granted.len > 0 ? "," : "", TT_STR_ARG(claim));
        }
    }
    return tt_object_annotate(service, TT_STR(TT_CLAIMS_ANNOTATION), tt_buf_view(&granted), err);
}

static int address_create(struct tt_admission *admission, struct tt_object *service,
                          struct tt_err *err)
{
    return authorize_claims(admission, service, NULL, err);
}

const struct tt_admission_plugin admission_service_address_plugin = {
    .name = "ServiceExternalAddresses",
    .resources = {ADMISSION_RESOURCE("", "services")},
    .on_create = address_create,
    .on_update = authorize_claims,
};
