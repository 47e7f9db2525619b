/* Reads Ingresses, IngressClasses and VirtualHosts. */
#include "reconciler/containers/ingress/ingress.h"

#include <stdio.h>

#include "lib/json/find.h"

struct class_list {
    struct tt_pass *pass;
    const struct ingress_class *first;
};

static struct tt_str annotation_of(yyjson_val *object, const char *name)
{
    return tt_json_str_of(yyjson_obj_get(tt_json_get(object, "metadata.annotations"), name));
}

static int add_class(void *ctx, const struct tt_view *peeked, struct tt_err *err)
{
    struct class_list *list = ctx;
    struct tt_view view;
    if (!tt_str_eq_c(tt_view_str(peeked, "spec.controller"), TT_INGRESS_CONTROLLER)) {
        return TT_OK;
    }
    struct ingress_class *class = tt_arena_alloc(list->pass->arena, sizeof *class);
    int r = class != NULL ? tt_pass_view(list->pass, peeked->item, &view, err)
                          : TT_FAIL(err, TT_ETOOLARGE, "read classes: memory limit exceeded");
    if (r != TT_OK) {
        return r;
    }
    *class = (struct ingress_class){
        .next = list->first,
        .name = view.ref.name,
        .node_selector = annotation_of(view.root, "ingress.tutti.dev/node-selector"),
        .is_default = tt_str_eq_c(
            annotation_of(view.root, "ingressclass.kubernetes.io/is-default-class"), "true")};
    list->first = class;
    return TT_OK;
}

int ingress_read_classes(struct tt_pass *pass, const struct ingress_class **ret_first,
                         struct tt_err *err)
{
    const struct tt_object_ref ref = {.group = TT_STR(INGRESS_GROUP),
                                      .resource = TT_STR("ingressclasses")};
    struct class_list list = {.pass = pass};
    int r = tt_pass_each(pass, &ref, add_class, &list, err);
    *ret_first = list.first;
    return r;
}

const struct ingress_class *ingress_class_of(const struct ingress_class *first,
                                             const struct tt_item *ingress)
{
    struct tt_str text = ingress->value.bytes;
    struct tt_str name = tt_json_find_str(text, TT_STR("spec"), TT_STR("ingressClassName"));
    if (name.len == 0) {
        name = tt_json_find_str(tt_json_find_value(text, TT_STR("metadata")), TT_STR("annotations"),
                                TT_STR("kubernetes.io/ingress.class"));
    }
    for (const struct ingress_class *class = first; class != NULL; class = class->next) {
        if (name.len > 0 ? tt_str_eq(class->name, name) : class->is_default) {
            return class;
        }
    }
    return NULL;
}

struct tt_str ingress_rule_host(yyjson_val *rule)
{
    struct tt_str host = tt_json_get_str(rule, "host");
    return host.len > 0 ? host : TT_STR("*");
}

size_t ingress_hosts(yyjson_val *ingress, struct tt_str out[INGRESS_HOSTS_MAX])
{
    yyjson_arr_iter rules = yyjson_arr_iter_with(tt_json_get(ingress, "spec.rules"));
    yyjson_val *rule = yyjson_arr_iter_next(&rules);
    size_t count = 0;
    do { /* an Ingress without rules has the host "*" */
        size_t i = 0;
        out[count] = ingress_rule_host(rule);
        while (!tt_str_eq(out[i], out[count])) {
            i++;
        }
        count += i == count ? 1 : 0;
    } while (count < INGRESS_HOSTS_MAX && (rule = yyjson_arr_iter_next(&rules)) != NULL);
    return count;
}

struct tt_str ingress_wildcard_of(struct tt_str host, char out[TT_VIRTUAL_HOST_NAME_SIZE])
{
    ptrdiff_t dot = tt_str_find(host, '.');
    if (dot <= 0 || host.ptr[0] == '*') {
        return TT_STR("");
    }
    (void)snprintf(out, TT_VIRTUAL_HOST_NAME_SIZE, "*%.*s",
                   TT_STR_ARG(tt_str_skip(host, (size_t)dot))); /* a valid host fits */
    return tt_str_c(out);
}

int ingress_get_virtual_host(struct tt_pass *pass, struct tt_str host, struct tt_view *ret_view,
                             struct tt_err *err)
{
    char *name = tt_arena_alloc(pass->arena, TT_VIRTUAL_HOST_NAME_SIZE);
    *ret_view = (struct tt_view){.item = NULL};
    if (name == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "read a VirtualHost: memory limit exceeded");
    }
    if (!tt_virtual_host_name(host, name)) {
        return TT_OK;
    }
    const struct tt_object_ref ref = {TT_STR(VIRTUAL_HOST_GROUP), TT_STR("virtualhosts"),
                                      TT_STR(""), tt_str_c(name)};
    return tt_pass_get(pass, &ref, ret_view, err);
}
