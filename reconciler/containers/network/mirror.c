/* There is one slice per subset and address family. Slice names do not depend on the Service's uid,
 * so a Service that is recreated or gets a selector finds and deletes the old slices. Endpoints
 * with the skip-mirror label are not mirrored. */
#include "reconciler/containers/network/mirror.h"

#include <stdio.h>

#include "lib/json/build.h"
#include "model/schema/format.h"
#include "reconciler/containers/network/derived.h"

enum {
    SUBSETS_MAX = 8,      /* further subsets are omitted */
    ADDRESSES_MAX = 1000, /* per slice, as in Kubernetes */
    NAME_MAX_SIZE = 254,
    NAME_KEPT = 200 /* prefix of the Service name in a slice name */
};
#define SKIP_LABEL "endpointslice.kubernetes.io/skip-mirror"

struct mirror {
    struct tt_pass *pass;          /* borrowed */
    const struct tt_view *service; /* borrowed */
    struct tt_view endpoints;      /* item NULL: nothing to mirror */
    bool is_generated;             /* the endpoints controller created `endpoints` */
    yyjson_mut_doc *doc;
};

static bool add_addresses(struct mirror *mirror, yyjson_mut_val *list, yyjson_val *addresses,
                          bool is_ready, bool is_v6)
{
    size_t i, n;
    yyjson_val *address;
    yyjson_arr_foreach(addresses, i, n, address)
    {
        struct tt_str ip = tt_json_get_str(address, "ip");
        /* The controller no longer updates the addresses that it wrote, which all name a pod. */
        bool is_outdated = mirror->is_generated && yyjson_obj_get(address, "targetRef") != NULL;
        if (is_outdated || (tt_str_find(ip, ':') >= 0) != is_v6 ||
            yyjson_mut_arr_size(list) == ADDRESSES_MAX) {
            continue;
        }
        yyjson_mut_val *endpoint = TT_JSON_BUILD(
            mirror->doc,
            "{addresses: [%], conditions: {ready: %}, hostname: %?, targetRef: %?, nodeName: %?}",
            TT_IN(ip), TT_IN(is_ready), TT_IN(tt_json_get_str(address, "hostname")),
            TT_IN(yyjson_obj_get(address, "targetRef")),
            TT_IN(tt_json_get_str(address, "nodeName")));
        if (endpoint == NULL || !yyjson_mut_arr_append(list, endpoint)) {
            return false;
        }
    }
    return true;
}

static yyjson_mut_val *metadata_of(struct mirror *mirror, struct tt_str name)
{
    const struct tt_view *endpoints = &mirror->endpoints;
    yyjson_mut_doc *doc = mirror->doc;
    yyjson_mut_val *owner = TT_JSON_BUILD(
        doc,
        "{apiVersion: %, kind: %, name: %, uid: %, controller: true, blockOwnerDeletion: true}",
        TT_IN("v1"), TT_IN("Endpoints"), TT_IN(endpoints->ref.name), TT_IN(tt_view_uid(endpoints)));
    yyjson_mut_val *metadata =
        TT_JSON_BUILD(doc, "{name: %, ownerReferences: [%]}", TT_IN(name), TT_IN(owner));
    yyjson_mut_val *labels = yyjson_mut_obj(doc);
    bool is_complete =
        metadata != NULL && labels != NULL &&
        tt_json_put_str(doc, labels, TT_STR("kubernetes.io/service-name"),
                        mirror->service->ref.name) &&
        tt_json_put_str(doc, labels, TT_STR("endpointslice.kubernetes.io/managed-by"),
                        TT_STR("endpointslicemirroring-controller.k8s.io")) &&
        tt_json_put(doc, metadata, TT_STR("labels"), labels);
    return is_complete ? metadata : NULL;
}

/* Returns a copy of the subset's ports, or NULL if the arena is full. Stored Endpoints may have an
 * appProtocol that is invalid in a new slice. */
static yyjson_mut_val *ports_of(struct mirror *mirror, yyjson_val *subset)
{
    yyjson_val *given = yyjson_obj_get(subset, "ports");
    yyjson_mut_val *ports =
        given != NULL ? yyjson_val_mut_copy(mirror->doc, given) : yyjson_mut_arr(mirror->doc);
    yyjson_mut_val *port;
    size_t i, n;
    yyjson_mut_arr_foreach(ports, i, n, port)
    {
        if (format_qualified_name(tt_json_mut_get_text(port, "appProtocol")) != NULL) {
            (void)tt_json_remove(port, TT_STR("appProtocol")); /* may be absent */
        }
    }
    return ports;
}

/* Writes the slice of one subset and address family, or deletes it if it would be empty. `subset`
 * may be NULL. */
static int write_slice(struct mirror *mirror, yyjson_val *subset, size_t index, bool is_v6,
                       struct tt_err *err)
{
    static const char *const members[2] = {"endpoints", "ports"};
    const struct tt_view *service = mirror->service;
    char name[NAME_MAX_SIZE];
    (void)snprintf(name, sizeof name, "%.*s-mirror%zu%s",
                   TT_STR_ARG(tt_str_head(service->ref.name, NAME_KEPT)), index, is_v6 ? "v6" : "");
    const struct tt_object_ref ref = {TT_STR("discovery.k8s.io"), TT_STR("endpointslices"),
                                      service->ref.ns, tt_str_c(name)};
    yyjson_mut_val *list = yyjson_mut_arr(mirror->doc);
    if (list == NULL ||
        !add_addresses(mirror, list, yyjson_obj_get(subset, "addresses"), true, is_v6) ||
        !add_addresses(mirror, list, yyjson_obj_get(subset, "notReadyAddresses"), false, is_v6)) {
        return TT_FAIL(err, TT_ETOOLARGE, "mirror the Service's endpoints: memory limit exceeded");
    }
    if (yyjson_mut_arr_size(list) > 0) {
        yyjson_mut_val *ports = ports_of(mirror, subset);
        yyjson_mut_val *root =
            TT_JSON_BUILD(mirror->doc, "{metadata: %, addressType: %, endpoints: %, ports: %}",
                          TT_IN(metadata_of(mirror, ref.name)), TT_IN(is_v6 ? "IPv6" : "IPv4"),
                          TT_IN(list), TT_IN(ports));
        return write_derived(mirror->pass, &ref, root, members, err);
    }
    struct tt_view old;
    int r = tt_pass_get(mirror->pass, &ref, &old, err);
    return r != TT_OK || old.item == NULL ? r : tt_pass_delete(mirror->pass, &old, -1, err);
}

/* Reports whether Endpoints need mirroring. Those of the API Service already have a slice
 * (api_service_controller.c). */
static bool is_mirrored(const struct tt_view *endpoints)
{
    if (tt_str_eq_c(endpoints->ref.ns, "default") &&
        tt_str_eq_c(endpoints->ref.name, "kubernetes")) {
        return false;
    }
    yyjson_val *labels = tt_json_get(endpoints->root, "metadata.labels");
    return endpoints->item != NULL && !tt_view_is_deleting(endpoints) &&
           !tt_str_eq_c(tt_json_str_of(yyjson_obj_get(labels, SKIP_LABEL)), "true");
}

/* Reports whether the endpoints controller created the Endpoints. An orphan deletion of the Service
 * leaves only the label. */
static bool is_generated(const struct tt_view *endpoints)
{
    struct tt_str kind, name, uid;
    yyjson_val *labels = tt_json_get(endpoints->root, "metadata.labels");
    return yyjson_equals_str(yyjson_obj_get(labels, ENDPOINTS_MANAGER_LABEL), ENDPOINTS_MANAGER) ||
           (tt_view_controller(endpoints, &kind, &name, &uid) && tt_str_eq_c(kind, "Service"));
}

int mirror_endpoints(struct tt_pass *pass, const struct tt_view *service, struct tt_err *err)
{
    const struct tt_object_ref ref = {
        .resource = TT_STR("endpoints"), .ns = service->ref.ns, .name = service->ref.name};
    struct mirror mirror = {.pass = pass, .service = service, .doc = tt_json_new(pass->arena)};
    bool has_selector = yyjson_obj_size(tt_json_get(service->root, "spec.selector")) > 0;
    int r = has_selector ? TT_OK : tt_pass_get(pass, &ref, &mirror.endpoints, err);
    yyjson_val *subsets = r == TT_OK && !has_selector && is_mirrored(&mirror.endpoints)
                              ? tt_json_get(mirror.endpoints.root, "subsets")
                              : NULL;
    mirror.is_generated = subsets != NULL && is_generated(&mirror.endpoints);
    for (size_t i = 0; r == TT_OK && i < SUBSETS_MAX; i++) {
        yyjson_val *subset = yyjson_arr_get(subsets, i);
        r = write_slice(&mirror, subset, i, false, err);
        r = r ? r : write_slice(&mirror, subset, i, true, err);
    }
    return r == TT_OK && pass->write_count > 0 && mirror.endpoints.item != NULL
               ? tt_pass_rely(pass, &mirror.endpoints, err)
               : r;
}
