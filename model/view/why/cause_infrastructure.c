/* Finds causes in the kinds for infrastructure and sites, except Stacks and ServerPools. A
 * controller reports Ready for an object that selects nothing; these finders do not. */
#include "model/view/why/finders.h"

#include "model/object/strategy.h"
#include "model/view/selector_text.h"

enum { SELECTOR_SIZE_MAX = 16 << 10 };

#define INFRA "infra.tutti.dev"
#define SITE  "site.tutti.dev"

/* ---- infrastructure ---- */

/* Fields through which an object of tutti's own kinds depends on another object. */
static const struct {
    const char *kind; /* NULL: any */
    const char *field, *api_version, *target;
    bool is_global;
} references[] = {
    {"Software", "spec.server", "infra.tutti.dev/v1", "Server", false},
    {"LoadBalancerBackend", "spec.loadBalancer", "infra.tutti.dev/v1", "LoadBalancer", true},
    {NULL, "spec.credentialsSecretRef.name", "v1", "Secret", false},
    {NULL, "spec.aws.credentialsSecretRef.name", "v1", "Secret", false},
    {NULL, "spec.tsigSecretRef.name", "v1", "Secret", false},
    {NULL, "spec.sshKeySecretRef.name", "v1", "Secret", false},
};

void finder_follow_reference(yyjson_val *object, const struct cause_lookup *lookup,
                             struct tt_cause *cause)
{
    for (size_t i = 0; i < sizeof references / sizeof references[0]; i++) {
        const char *kind = references[i].kind;
        const struct tt_object_id id =
            finder_sibling(references[i].is_global ? NULL : object, references[i].api_version,
                           references[i].target, tt_json_get_str(object, references[i].field));
        if ((kind == NULL || tt_str_eq_c(tt_json_get_str(object, "kind"), kind)) &&
            (references[i].is_global || id.ns.len > 0) && finder_blocked_by(lookup, id, cause)) {
            return;
        }
    }
    if (tt_str_starts(tt_json_get_str(object, "apiVersion"), TT_STR("terraform.tutti.dev/"))) {
        struct tt_str provider = tt_json_get_str(object, "spec.provider");
        (void)finder_blocked_by(lookup, finder_global(INFRA "/v1", "Provider", provider), cause);
    }
}

static void find_in_balancer(yyjson_val *balancer, const struct cause_lookup *lookup,
                             struct tt_cause *cause)
{
    yyjson_val *reference = tt_json_get(balancer, "spec.aws.credentialsSecretRef");
    const struct tt_object_id secret = {TT_STR("v1"), TT_STR("Secret"),
                                        tt_json_get_str(reference, "namespace"),
                                        tt_json_get_str(reference, "name")};
    tt_cause_readiness(balancer, &cause->text);
    if (cause->text.len > 0) {
        (void)finder_is_missing(lookup, secret, cause);
    }
}

static void find_in_firewall_rule(yyjson_val *rule, const struct cause_lookup *lookup,
                                  struct tt_cause *cause)
{
    TT_AUTO_BUF struct tt_buf labels;
    yyjson_val *servers = NULL, *server;
    size_t i, n, count = 0;
    tt_buf_init(&labels, SELECTOR_SIZE_MAX);
    tt_selector_write(&labels, tt_json_get(rule, "spec.servers"));
    const struct finder_list list = {INFRA "/v1", "servers", "labelSelector", tt_buf_view(&labels)};
    if (finder_list(lookup, rule, &list, &servers) && yyjson_arr_size(servers) == 0) {
        tt_buf_printf(&cause->text, "is not enforced: no Server matches its selector %.*s",
                      TT_STR_ARG(list.selector));
        return;
    }
    tt_cause_readiness(rule, &cause->text);
    yyjson_arr_foreach(servers, i, n, server)
    {
        if (cause->text.len > 0 && !tt_condition_is_true(server, "Ready") && count++ == 0) {
            cause->next = finder_sibling(rule, INFRA "/v1", "Server",
                                         tt_json_get_str(server, "metadata.name"));
        }
    }
    cause->more = count > 0 ? count - 1 : 0;
}

static void find_in_quarantine(yyjson_val *quarantine, const struct cause_lookup *lookup,
                               struct tt_cause *cause)
{
    struct tt_str resource = tt_json_get_str(quarantine, "spec.object.resource");
    struct tt_str name = tt_json_get_str(quarantine, "spec.object.name");
    struct tt_str message = tt_json_get_str(quarantine, "status.message");
    (void)lookup;
    tt_buf_printf(&cause->text, "%.*s%s%.*s crashed the %.*s controller%s%.*s",
                  TT_STR_ARG(resource), name.len > 0 ? "/" : "an object", TT_STR_ARG(name),
                  TT_STR_ARG(tt_json_get_str(quarantine, "spec.controller")),
                  message.len > 0 ? "; " : "", TT_STR_ARG(message));
}

static void find_in_terraform_state(yyjson_val *state, const struct cause_lookup *lookup,
                                    struct tt_cause *cause)
{
    (void)lookup;
    if (tt_json_get_str(state, "status.lock.id").len > 0) {
        tt_buf_printf(&cause->text, "has been locked by %.*s since %.*s",
                      TT_STR_ARG(tt_json_get_str(state, "status.lock.who")),
                      TT_STR_ARG(tt_json_get_str(state, "status.lock.created")));
    }
}

/* ---- sites ---- */

static void find_in_site(yyjson_val *site, const struct cause_lookup *lookup,
                         struct tt_cause *cause)
{
    (void)lookup;
    tt_cause_readiness(site, &cause->text);
    if (tt_str_eq_c(tt_json_get_str(tt_condition_find(site, "Ready"), "reason"), "NotJoined")) {
        tt_buf_c(&cause->text, "; its cluster has not joined the hub");
    }
}

/* Appends `problem` and the selector in `field`. */
static void write_unmatched(struct tt_buf *text, const char *problem, yyjson_val *placement,
                            const char *field)
{
    tt_buf_printf(text, "places nothing: %s", problem);
    tt_buf_c(text, yyjson_obj_size(tt_json_get(placement, field)) > 0 ? " " : "");
    tt_selector_write(text, tt_json_get(placement, field));
}

static void find_in_placement(yyjson_val *placement, const struct cause_lookup *lookup,
                              struct tt_cause *cause)
{
    yyjson_val *sites = tt_json_get(placement, "status.unreachableSites");
    struct tt_str reason = tt_json_get_str(tt_condition_find(placement, "Ready"), "reason");
    /* With any other reason, the counts may be incomplete and the condition names the cause. */
    bool is_counted = (tt_str_eq_c(reason, "Placed") || tt_str_eq_c(reason, "SiteUnreachable")) &&
                      tt_json_get_i64(placement, "status.observedGeneration", 0) >=
                          tt_json_get_i64(placement, "metadata.generation", 0);
    (void)lookup;
    if (is_counted && tt_json_get_i64(placement, "status.sites", 0) == 0) {
        write_unmatched(&cause->text, "no Site matches its selector", placement, "spec.sites");
        return;
    }
    if (is_counted && tt_json_get_i64(placement, "status.objects", 0) == 0) {
        write_unmatched(&cause->text, "no object matches its selector", placement, "spec.selector");
        return;
    }
    tt_cause_readiness(placement, &cause->text);
    /* A site reports how many of its pods are ready, but not why the others are not. */
    if (tt_str_eq_c(reason, "Placing") &&
        tt_str_find_str(tt_buf_view(&cause->text), TT_STR(": has pods that")) >= 0) {
        tt_buf_c(&cause->text,
                 "; for the cause, run \"tuttictl why\" on that workload at the site");
    }
    if (cause->text.len > 0 && yyjson_arr_size(sites) > 0) {
        cause->next =
            finder_global(SITE "/v1", "Site", tt_json_get_str(yyjson_arr_get_first(sites), "name"));
        cause->more = yyjson_arr_size(sites) - 1;
    }
}

static void find_in_delivery(yyjson_val *delivery, const struct cause_lookup *lookup,
                             struct tt_cause *cause)
{
    int64_t desired = tt_json_get_i64(delivery, "status.replicas", 0);
    int64_t ready = tt_json_get_i64(delivery, "status.readyReplicas", 0);
    struct tt_str site =
        tt_str_skip(tt_json_get_str(delivery, "metadata.namespace"), strlen(TT_SITE_NAMESPACE));
    if (tt_json_get_i64(delivery, "status.observedGeneration", 0) <
        tt_json_get_i64(delivery, "metadata.generation", 1)) {
        tt_buf_c(&cause->text, "the site has not reported on the latest change");
        (void)finder_blocked_by(lookup, finder_global(SITE "/v1", "Site", site), cause);
    } else if (tt_str_eq_c(tt_json_get_str(delivery, "status.state"), "Refused")) {
        tt_buf_c(&cause->text, "was rejected by the site");
        finder_write_reason(&cause->text, ": ", yyjson_obj_get(delivery, "status"));
    } else if (tt_str_eq_c(tt_json_get_str(delivery, "status.state"), "Held")) {
        tt_buf_c(&cause->text, "is held by the site");
        finder_write_reason(&cause->text, ": ", yyjson_obj_get(delivery, "status"));
    } else if (ready < desired) {
        tt_buf_printf(&cause->text, "%lld of %lld pods are ready at the site", (long long)ready,
                      (long long)desired);
    }
}

const struct finder finders_infrastructure[] = {
    {INFRA, "FirewallRule", find_in_firewall_rule, NULL},
    {INFRA, "LoadBalancer", find_in_balancer, NULL},
    {INFRA, "Quarantine", find_in_quarantine, NULL},
    {INFRA, "TerraformState", find_in_terraform_state, NULL},
    {SITE, "Site", find_in_site, NULL},
    {SITE, "Placement", find_in_placement, NULL},
    {SITE, "Delivery", find_in_delivery, NULL},
    {.kind = NULL},
};
