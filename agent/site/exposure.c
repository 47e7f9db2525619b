/* The check first identifies the site, because a tutti site restricts tenants itself. It then reads
 * the Namespace. Neither response is cached, so a removed label applies to the next write. */
#include "agent/site/exposure.h"

#include "agent/site/response.h"
#include "model/kinds/core/system_namespace.h"
#include "model/kinds/site/tenants.h"

/* With the value "true" on a Namespace of the site, these allow a hub tenant's objects. */
#define INGRESSES_LABEL      "site.tutti.dev/allow-ingresses"
#define LOAD_BALANCERS_LABEL "site.tutti.dev/allow-load-balancers"

/* Returns the label that a tenant's `object`, as it will be written, requires, or NULL. */
static const char *required_label(const struct tt_api_resource *resource, yyjson_mut_val *object)
{
    if (strcmp(resource->group, "networking.k8s.io") == 0 &&
        strcmp(resource->resource, "ingresses") == 0) {
        return INGRESSES_LABEL;
    }
    return resource->group[0] == '\0' && strcmp(resource->resource, "services") == 0 &&
                   tt_str_eq_c(tt_json_mut_get_str(object, "spec.type"), "LoadBalancer")
               ? LOAD_BALANCERS_LABEL
               : NULL;
}

/* Reports whether the Namespace `ns` has `label`, or its users are trusted. */
static bool is_allowed(yyjson_val *ns, const char *label)
{
    yyjson_val *annotations = tt_json_get(ns, "metadata.annotations");
    return yyjson_equals_str(yyjson_obj_get(tt_json_get(ns, "metadata.labels"), label), "true") ||
           yyjson_equals_str(yyjson_obj_get(annotations, TT_TENANTS_ANNOTATION), "false");
}

static void namespace_read(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    const char *label = required_label(&run->resource, run->body);
    if (err == NULL && is_allowed(response_parse(run->arena, response), label)) {
        run->write(run);
        return;
    }
    if (status != 403 && !response_is_not_found(run->arena, status, response) &&
        (err != NULL || !response_is_object(run->arena, response))) {
        run_retry_unexpected(run, status);
        return;
    }
    char why[RUN_MESSAGE_MAX];
    (void)snprintf(why, sizeof why, /* fits */
                   "the site does not restrict the hosts, addresses and ports of the hub's "
                   "tenants: to allow this object, the site's administrator must %slabel the "
                   "namespace %.*s with %s=true",
                   status == 403 ? "let the site agent get the namespace, and " : "",
                   TT_STR_ARG(run->ns), label);
    run_reject(run, why);
}

static void site_identified(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    static const struct tt_api_resource namespaces = {"", "v1", "namespaces"};
    struct run *run = ctx;
    const struct request request = {.method = "GET",
                                    .resource = &namespaces,
                                    .name = run->ns,
                                    .done = namespace_read,
                                    .ctx = run};
    if (err == NULL && response_is_tutti(run->arena, response)) {
        run->write(run);
    } else if (status == 403 || status == 404) {
        run_send(run, run->order.config->local, &request);
    } else {
        run_retry_unexpected(run, status);
    }
}

void exposure_check(struct run *run, void (*write)(struct run *run))
{
    const struct request request = {
        .method = "GET", .path = TT_STR(RESPONSE_TUTTI_PATH), .done = site_identified, .ctx = run};
    if (!tt_delivery_has_tenants(run->delivery) || run->is_annotating ||
        required_label(&run->resource, run->body) == NULL) {
        write(run);
        return;
    }
    run->write = write;
    run_send(run, run->order.config->local, &request);
}
