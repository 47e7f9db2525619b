/* Publishes in an Ingress the addresses of the ready nodes that serve it, and records Events for
 * the problems that concern the whole Ingress. Ingresses of other controllers are not changed. */
#include "reconciler/containers/ingress/ingress.h"

#include "lib/json/build.h"
#include "reconciler/engine/engine.h"

enum { ADDRESSES_MAX = 32, SHOWN_MAX = 256, ENOUGH = 1 };

struct address_list {
    yyjson_val *spec; /* of a VirtualHost of the Ingress */
    yyjson_mut_doc *doc;
    yyjson_mut_val *addresses;
};

/* Returns the member `value` of the first item of the list that has this type. */
static struct tt_str find_typed(yyjson_val *list, const char *type, const char *value)
{
    yyjson_arr_iter items = yyjson_arr_iter_with(list);
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&items)) != NULL;) {
        if (tt_str_eq_c(tt_json_get_str(item, "type"), type)) {
            return tt_json_get_str(item, value);
        }
    }
    return TT_STR("");
}

struct tt_str ingress_node_address(yyjson_val *node)
{
    yyjson_val *state =
        yyjson_obj_get(tt_json_get(node, "metadata.annotations"), TT_INGRESS_STATE_ANNOTATION);
    yyjson_val *addresses = tt_json_get(node, "status.addresses");
    if (!yyjson_equals_str(state, TT_INGRESS_SERVING) ||
        !tt_str_eq_c(find_typed(tt_json_get(node, "status.conditions"), "Ready", "status"),
                     "True")) {
        return TT_STR("");
    }
    struct tt_str external = find_typed(addresses, "ExternalIP", "address");
    return external.len > 0 ? external : find_typed(addresses, "InternalIP", "address");
}

static int add_node(void *ctx, const struct tt_view *node, struct tt_err *err)
{
    struct address_list *list = ctx;
    struct tt_str address = ingress_node_address(node->root);
    if (address.len > 0 && tt_virtual_host_is_on_node(list->spec, node->root) &&
        !yyjson_mut_arr_append(list->addresses,
                               TT_JSON_BUILD(list->doc, "{ip: %}", TT_IN(address)))) {
        return TT_FAIL(err, TT_ETOOLARGE, "list ingress addresses: memory limit exceeded");
    }
    return yyjson_mut_arr_size(list->addresses) < ADDRESSES_MAX ? TT_OK : ENOUGH;
}

/* Sets *ret_spec to the spec of a VirtualHost that serves the Ingress, or to NULL. */
static int find_admission(struct tt_pass *pass, const struct tt_view *ingress,
                          const struct ingress_class *class, yyjson_val **ret_spec,
                          struct tt_err *err)
{
    struct tt_str hosts[INGRESS_HOSTS_MAX];
    size_t count = ingress_hosts(ingress->root, hosts);
    *ret_spec = NULL;
    for (size_t i = 0; *ret_spec == NULL && i < count; i++) {
        struct tt_view host;
        int r = ingress_get_virtual_host(pass, hosts[i], &host, err);
        if (r != TT_OK) {
            return r;
        }
        if (host.item != NULL && tt_str_eq(tt_view_str(&host, "spec.namespace"), ingress->ref.ns) &&
            tt_str_eq(tt_view_str(&host, "spec.className"), class->name)) {
            *ret_spec = yyjson_obj_get(host.root, "spec");
        }
    }
    return TT_OK;
}

static void report_hosts(struct tt_pass *pass, const struct tt_view *ingress)
{
    struct tt_str hosts[INGRESS_HOSTS_MAX];
    char name[TT_VIRTUAL_HOST_NAME_SIZE];
    size_t count = ingress_hosts(ingress->root, hosts);
    for (size_t i = 0; i < count; i++) {
        if (!tt_virtual_host_name(hosts[i], name)) {
            tt_pass_event(pass, ingress, TT_EVENT_WARNING, "InvalidHost",
                          "Host \"%.*s\" is ignored: it is not a valid lowercase DNS name",
                          TT_STR_ARG(tt_utf8_head(hosts[i], SHOWN_MAX)));
        }
    }
    if (count == INGRESS_HOSTS_MAX &&
        yyjson_arr_size(tt_json_get(ingress->root, "spec.rules")) > INGRESS_HOSTS_MAX) {
        tt_pass_event(pass, ingress, TT_EVENT_WARNING, "TooManyHosts",
                      "Only the first %d hosts are served: split the Ingress", INGRESS_HOSTS_MAX);
    }
}

/* Warns about annotations for other controllers, because some of them restrict access. */
static void report_annotations(struct tt_pass *pass, const struct tt_view *ingress)
{
    yyjson_obj_iter keys = yyjson_obj_iter_with(tt_json_get(ingress->root, "metadata.annotations"));
    for (yyjson_val *key; (key = yyjson_obj_iter_next(&keys)) != NULL;) {
        struct tt_str name = tt_json_str_of(key);
        if (tt_str_find_str(name, TT_STR("ingress.kubernetes.io/")) >= 0 ||
            tt_str_find_str(name, TT_STR("haproxy.org/")) >= 0) {
            tt_pass_event(pass, ingress, TT_EVENT_WARNING, "AnnotationIgnored",
                          "Annotation %.*s is for another ingress controller and has no effect",
                          TT_STR_ARG(name));
        }
    }
}

static int write_status(struct tt_pass *pass, const struct tt_view *ingress, yyjson_val *spec,
                        struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit_status(pass, ingress, &object, err);
    if (r != TT_OK) {
        return r;
    }
    struct address_list list = {spec, object.doc, yyjson_mut_arr(object.doc)};
    const struct tt_object_ref nodes = {.resource = TT_STR("nodes")};
    const struct tt_pass_search search = {&nodes, TT_STR(TT_INGRESS_STATE_ANNOTATION), add_node,
                                          &list};
    r = spec != NULL ? tt_pass_search(pass, &search, err) : TT_OK;
    if (r < 0) {
        return r;
    }
    if (yyjson_mut_arr_size(list.addresses) == 0) {
        if (!tt_json_remove_path(object.root, "status.loadBalancer.ingress")) {
            return TT_OK;
        }
    } else if (!tt_json_set(object.doc, object.root, "status.loadBalancer.ingress",
                            list.addresses)) {
        return TT_FAIL(err, TT_ETOOLARGE, "set ingress addresses: memory limit exceeded");
    }
    return tt_pass_put_status(pass, ingress, &object, err);
}

int ingress_reconcile_status(struct tt_pass *pass, struct tt_str key, struct tt_err *err)
{
    struct tt_object_ref ref = {.group = TT_STR(INGRESS_GROUP), .resource = TT_STR("ingresses")};
    const struct ingress_class *classes = NULL;
    struct tt_view ingress;
    yyjson_val *spec;
    (void)tt_object_key_split(key, &ref.ns, &ref.name); /* the caller found the slash */
    int r = tt_pass_get(pass, &ref, &ingress, err);
    if (r != TT_OK || ingress.item == NULL) {
        return r;
    }
    r = ingress_read_classes(pass, &classes, err);
    const struct ingress_class *class = ingress_class_of(classes, ingress.item);
    if (r != TT_OK || class == NULL) {
        return r;
    }
    report_hosts(pass, &ingress);
    report_annotations(pass, &ingress);
    r = find_admission(pass, &ingress, class, &spec, err);
    return r != TT_OK ? r : write_status(pass, &ingress, spec, err);
}
