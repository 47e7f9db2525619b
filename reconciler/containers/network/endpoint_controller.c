/* The endpoints controller writes the Endpoints and EndpointSlices of each Service with a selector.
 *
 * A matching pod that has an IP and has not finished is an endpoint. It is ready if the pod is
 * Ready and not terminating, or if the Service sets publishNotReadyAddresses. Pods whose named
 * ports resolve to different numbers go into separate slices.
 *
 * A pod change enqueues the Services whose first selector pair the pod has or had. Slices are owned
 * by their Service and deleted with it. For a Service without a selector, users write slices or
 * Endpoints; Endpoints are mirrored to slices (mirror.h).
 *
 * A pod's address is reused by other namespaces, so it must not remain in a slice. A pass deletes
 * the slices that it no longer maintains, and removes outdated addresses even if it cannot store
 * the complete update. */
#include "base/cidr.h"
#include "lib/json/build.h"
#include "model/kinds/network/service_address.h"
#include "model/schema/format.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/network/derived.h"
#include "reconciler/containers/network/mirror.h"
#include "reconciler/containers/pods.h"
#include "reconciler/engine/fanout/fanout.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/pass_capacity.h"

enum {
    SERVICES_MAX = 1 << 20,
    ENDPOINTS_MAX = 1000, /* per Service; the limit of one slice */
    GROUPS_MAX = 4,       /* sets of port numbers; pods of further sets are omitted */
    TERM_MAX = 1024,
    /* If Services select more of a pod's labels than this, all Services of its namespace are
     * enqueued instead. */
    LABELS_MAX = 8,
    NAME_MAX_SIZE = 254,
    SUFFIX_SIZE = 6, /* of a slice name: five characters of the uid, and the group */
    NAME_KEPT = 200  /* prefix of the Service name in a slice name */
};
#define SLICE_GROUP   "discovery.k8s.io"
#define MANAGER_LABEL "endpointslice.kubernetes.io/managed-by"
#define MANAGER       "endpointslice-controller.k8s.io"

struct endpoint_controller {
    struct tt_controller base;     /* first member */
    struct tt_index *services;     /* owned; namespace and label pair to Services */
    struct tt_index *by_namespace; /* owned; namespace to the same Services */
};
struct group {
    int64_t ports[TT_SERVICE_PORTS_MAX]; /* number of each Service port; 0: these pods lack it */
    yyjson_mut_val *slice;               /* endpoints for the EndpointSlice */
    yyjson_mut_val *ready;               /* ready addresses for Endpoints */
    yyjson_mut_val *not_ready;           /* not-ready addresses for Endpoints */
};
struct endpoint_pass {
    struct tt_pass *pass; /* borrowed */
    struct tt_view service;
    yyjson_val *selector; /* a non-empty object; NULL: the Service selects no pods */
    const struct tt_label_selector *parsed; /* of `selector`, in the arena */
    yyjson_val *ports;                      /* only the first TT_SERVICE_PORTS_MAX are used */
    yyjson_mut_doc *doc;
    struct group groups[GROUPS_MAX];   /* by port numbers */
    size_t group_count;                /* at least 1 */
    size_t count;                      /* endpoints in all groups */
    uint32_t addresses[ENDPOINTS_MAX]; /* of those endpoints */
};

/* ---- pods ---- */

/* A Service port whose target is a name. */
struct named_port {
    struct tt_str name, protocol;
    int64_t *number; /* borrowed; 0 until a container port matches */
};

static void match_port(yyjson_val *port, const struct named_port *named, size_t count)
{
    struct tt_str name = tt_json_get_str(port, "name");
    struct tt_str protocol = tt_json_get_str(port, "protocol");
    for (size_t i = 0; i < count; i++) {
        if (*named[i].number == 0 && tt_str_eq(named[i].name, name) &&
            tt_str_eq(named[i].protocol, protocol)) {
            *named[i].number = tt_json_get_i64(port, "containerPort", 0);
        }
    }
}

/* Sets the number of each Service port for this pod. Traverses the pod's ports only once, because
 * it can have tens of thousands. */
static void resolve_ports(const struct endpoint_pass *rec, const struct tt_view *pod,
                          int64_t *numbers)
{
    struct named_port named[TT_SERVICE_PORTS_MAX];
    size_t named_count = 0, i, j, n, m;
    yyjson_val *port, *container;
    yyjson_arr_iter ports = yyjson_arr_iter_with(rec->ports);
    for (i = 0; i < TT_SERVICE_PORTS_MAX && (port = yyjson_arr_iter_next(&ports)) != NULL; i++) {
        yyjson_val *target = yyjson_obj_get(port, "targetPort");
        if (!tt_json_to_i64(target, &numbers[i])) {
            named[named_count].name = tt_json_str_of(target);
            named[named_count].protocol = tt_json_get_str(port, "protocol");
            named[named_count++].number = &numbers[i];
        }
    }
    yyjson_val *containers = named_count > 0 ? tt_json_get(pod->root, "spec.containers") : NULL;
    yyjson_arr_foreach(containers, i, n, container)
    {
        yyjson_arr_foreach(yyjson_obj_get(container, "ports"), j, m, port)
        {
            match_port(port, named, named_count);
        }
    }
}

static struct group *group_of(struct endpoint_pass *rec, const int64_t *numbers)
{
    for (size_t i = 0; i < rec->group_count; i++) {
        if (memcmp(rec->groups[i].ports, numbers, sizeof rec->groups[i].ports) == 0) {
            return &rec->groups[i];
        }
    }
    if (rec->count > 0 && rec->group_count == GROUPS_MAX) {
        return NULL;
    }
    if (rec->count > 0) {
        rec->group_count++;
    }
    struct group *group = &rec->groups[rec->group_count - 1];
    memcpy(group->ports, numbers, sizeof group->ports);
    return group;
}

static bool add_endpoint(struct endpoint_pass *rec, struct group *group, const struct tt_view *pod,
                         bool is_ready)
{
    yyjson_mut_doc *doc = rec->doc;
    bool is_terminating = tt_view_is_deleting(pod);
    bool is_serving = tt_view_condition_true(pod, "Ready", NULL);
    struct tt_str address = tt_view_str(pod, "status.podIP");
    struct tt_str node = tt_view_str(pod, "spec.nodeName");
    /* A pod has a DNS name only under the Service named in its spec.subdomain. */
    bool is_named = tt_str_eq(tt_view_str(pod, "spec.subdomain"), rec->service.ref.name);
    struct tt_str host = is_named ? tt_view_str(pod, "spec.hostname") : TT_STR("");
    yyjson_mut_val *target =
        TT_JSON_BUILD(doc, "{kind: %, namespace: %, name: %, uid: %}", TT_IN("Pod"),
                      TT_IN(pod->ref.ns), TT_IN(pod->ref.name), TT_IN(tt_view_uid(pod)));
    yyjson_mut_val *same = tt_json_copy(doc, target);
    yyjson_mut_val *in_slice = TT_JSON_BUILD(
        doc,
        "{addresses: [%], conditions: {ready: %, serving: %, terminating: %}, hostname: %?,"
        " targetRef: %, nodeName: %?}",
        TT_IN(address), TT_IN(is_ready), TT_IN(is_serving), TT_IN(is_terminating), TT_IN(host),
        TT_IN(target), TT_IN(node));
    yyjson_mut_val *in_list =
        TT_JSON_BUILD(doc, "{ip: %, hostname: %?, nodeName: %?, targetRef: %}", TT_IN(address),
                      TT_IN(host), TT_IN(node), TT_IN(same));
    return in_slice != NULL && in_list != NULL && yyjson_mut_arr_append(group->slice, in_slice) &&
           yyjson_mut_arr_append(is_ready ? group->ready : group->not_ready, in_list);
}

static int visit_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct endpoint_pass *rec = ctx;
    int64_t numbers[TT_SERVICE_PORTS_MAX] = {0};
    struct tt_str phase = tt_view_str(pod, "status.phase");
    if (pod->root == NULL ||
        !tt_label_selector_imatch(rec->parsed, tt_json_get(pod->root, "metadata.labels")) ||
        tt_view_str(pod, "status.podIP").len == 0 || tt_str_eq_c(phase, "Succeeded") ||
        tt_str_eq_c(phase, "Failed") || rec->count == ENDPOINTS_MAX) {
        return TT_OK;
    }
    resolve_ports(rec, pod, numbers);
    struct group *group = group_of(rec, numbers);
    if (group == NULL) {
        return TT_OK;
    }
    bool publishes =
        yyjson_is_true(tt_json_get(rec->service.root, "spec.publishNotReadyAddresses"));
    bool is_ready =
        publishes || (tt_view_condition_true(pod, "Ready", NULL) && !tt_view_is_deleting(pod));
    TT_IGNORE(tt_ipv4_parse(tt_view_str(pod, "status.podIP"), &rec->addresses[rec->count++]));
    return add_endpoint(rec, group, pod, is_ready)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "build the Service's endpoints: memory limit exceeded");
}

/* Visits the pods whose stored text contains the selector's first pair. */
static int collect_endpoints(struct endpoint_pass *rec, struct tt_err *err)
{
    const struct tt_object_ref pods = {.resource = TT_STR("pods"), .ns = rec->service.ref.ns};
    yyjson_obj_iter iter = yyjson_obj_iter_with(rec->selector);
    yyjson_val *key = yyjson_obj_iter_next(&iter);
    const char *pair = tt_arena_printf(rec->pass->arena, "\"%s\":\"%s\"", yyjson_get_str(key),
                                       yyjson_get_str(yyjson_obj_iter_get_val(key)));
    if (pair == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "read the Service's selector: memory limit exceeded");
    }
    const struct tt_pass_search search = {
        .prefix = &pods, .needle = tt_str_c(pair), .each = visit_pod, .ctx = rec};
    int r = service_selector(rec->pass->arena, &rec->service, &rec->parsed, err);
    return r == TT_OK ? tt_pass_search(rec->pass, &search, err) : r;
}

/* ---- writing ---- */

static yyjson_mut_val *ports_of(const struct endpoint_pass *rec, const struct group *group)
{
    yyjson_mut_val *list = yyjson_mut_arr(rec->doc);
    size_t index;
    size_t count;
    yyjson_val *port;
    yyjson_arr_foreach(rec->ports, index, count, port)
    {
        if (index < TT_SERVICE_PORTS_MAX && group->ports[index] != 0) {
            /* A stored Service may have an appProtocol that is invalid in a new slice. */
            struct tt_str app = tt_json_get_str(port, "appProtocol");
            app = app.len > 0 && format_qualified_name(app) == NULL ? app : TT_STR_NONE;
            yyjson_mut_val *one =
                TT_JSON_BUILD(rec->doc, "{name: %, port: %, protocol: %, appProtocol: %?}",
                              TT_IN(tt_json_get_str(port, "name")), TT_IN(group->ports[index]),
                              TT_IN(tt_json_get_str(port, "protocol")), TT_IN(app));
            if (one == NULL || !yyjson_mut_arr_append(list, one)) {
                return NULL;
            }
        }
    }
    return list;
}

static yyjson_mut_val *metadata_of(const struct endpoint_pass *rec, struct tt_str name,
                                   bool is_slice)
{
    const struct tt_view *service = &rec->service;
    yyjson_mut_val *owner = TT_JSON_BUILD(
        rec->doc, "{apiVersion: %, kind: %, name: %, uid: %, controller: true}", TT_IN("v1"),
        TT_IN("Service"), TT_IN(service->ref.name), TT_IN(tt_view_uid(service)));
    yyjson_mut_val *metadata =
        TT_JSON_BUILD(rec->doc, "{name: %, ownerReferences: [%]}", TT_IN(name), TT_IN(owner));
    yyjson_mut_val *labels = yyjson_mut_obj(rec->doc);
    bool ok = is_slice
                  ? tt_json_put_str(rec->doc, labels, TT_STR("kubernetes.io/service-name"),
                                    service->ref.name) &&
                        tt_json_put_str(rec->doc, labels, TT_STR(MANAGER_LABEL), TT_STR(MANAGER))
                  : tt_json_put_str(rec->doc, labels, TT_STR(ENDPOINTS_MANAGER_LABEL),
                                    TT_STR(ENDPOINTS_MANAGER));
    return ok && metadata != NULL && tt_json_put(rec->doc, metadata, TT_STR("labels"), labels)
               ? metadata
               : NULL;
}

/* Writes a slice or the Endpoints. For a Service that is being deleted, only updates them, because
 * the garbage collector may be waiting for their deletion. */
static int write_dependent(const struct endpoint_pass *rec, const struct tt_object_ref *ref,
                           yyjson_mut_val *root, const char *const members[2], struct tt_err *err)
{
    if (tt_view_is_deleting(&rec->service)) {
        struct tt_view present;
        int r = tt_pass_get(rec->pass, ref, &present, err);
        if (r != TT_OK || present.item == NULL) {
            return r;
        }
    }
    return write_derived(rec->pass, ref, root, members, err);
}

/* Builds a slice name from the Service's name and uid. The uid avoids collisions with slices
 * written by users. */
static void slice_name(const struct endpoint_pass *rec, size_t group, char out[NAME_MAX_SIZE])
{
    struct tt_str name = tt_str_head(rec->service.ref.name, NAME_KEPT);
    (void)snprintf(out, NAME_MAX_SIZE, "%.*s-%.*s%zu", TT_STR_ARG(name),
                   TT_STR_ARG(tt_str_head(tt_view_uid(&rec->service), 5)), group);
}

static int write_slice(struct endpoint_pass *rec, size_t i, struct tt_err *err)
{
    static const char *const members[2] = {"endpoints", "ports"};
    const struct group *group = &rec->groups[i];
    char name[NAME_MAX_SIZE];
    slice_name(rec, i, name);
    const struct tt_object_ref ref = {TT_STR(SLICE_GROUP), TT_STR("endpointslices"),
                                      rec->service.ref.ns, tt_str_c(name)};
    if (i < rec->group_count) {
        yyjson_mut_val *root =
            TT_JSON_BUILD(rec->doc, "{metadata: %, addressType: %, endpoints: %, ports: %}",
                          TT_IN(metadata_of(rec, ref.name, true)), TT_IN("IPv4"),
                          TT_IN(group->slice), TT_IN(ports_of(rec, group)));
        return write_dependent(rec, &ref, root, members, err);
    }
    struct tt_view old;
    int r = tt_pass_get(rec->pass, &ref, &old, err);
    return r != TT_OK || old.item == NULL ? r : tt_pass_delete(rec->pass, &old, -1, err);
}

static int write_endpoints(struct endpoint_pass *rec, struct tt_err *err)
{
    static const char *const members[2] = {"subsets", NULL};
    const struct tt_object_ref ref = {
        .resource = TT_STR("endpoints"), .ns = rec->service.ref.ns, .name = rec->service.ref.name};
    yyjson_mut_val *subsets = yyjson_mut_arr(rec->doc);
    for (size_t i = 0; rec->count > 0 && i < rec->group_count; i++) {
        const struct group *group = &rec->groups[i];
        yyjson_mut_val *subset = TT_JSON_BUILD(
            rec->doc, "{addresses: %, notReadyAddresses: %, ports: %}", TT_IN(group->ready),
            TT_IN(group->not_ready), TT_IN(ports_of(rec, group)));
        if (subset == NULL || !yyjson_mut_arr_append(subsets, subset)) {
            return TT_FAIL(err, TT_ETOOLARGE,
                           "build the Service's endpoints: memory limit exceeded");
        }
    }
    yyjson_mut_val *root = TT_JSON_BUILD(rec->doc, "{metadata: %, subsets: %}",
                                         TT_IN(metadata_of(rec, ref.name, false)), TT_IN(subsets));
    return write_dependent(rec, &ref, root, members, err);
}

/* Writes all objects of a Service with a selector. Fails if the store would reject the writes. */
static int write_all(struct endpoint_pass *rec, struct tt_err *err)
{
    struct tt_pass *pass = rec->pass;
    int r = write_endpoints(rec, err);
    for (size_t i = 0; r == TT_OK && i < GROUPS_MAX; i++) {
        r = write_slice(rec, i, err);
    }
    /* Removes slices mirrored before it had a selector. */
    if (r == TT_OK) {
        r = mirror_endpoints(pass, &rec->service, err);
    }
    if ((r != TT_OK && r != TT_EBUSY) || pass->write_count == 0) {
        return r;
    }
    struct tt_bytes *command = NULL;
    int encoded = tt_pass_encode(pass, TT_STR("endpoint"), &command, err);
    if (encoded == TT_EFORBIDDEN || encoded == TT_ENOSPACE) {
        pass_capacity_report(pass, err);
    }
    if (encoded != TT_OK) {
        return encoded;
    }
    tt_bytes_unref(command);
    return r == TT_OK ? tt_pass_rely(pass, &rec->service, err) : r;
}

/* ---- outdated addresses ---- */

/* Calls `visit` for the slices that this controller wrote for any Service of this name. */
static int each_slice(struct endpoint_pass *rec,
                      int (*visit)(struct endpoint_pass *rec, const struct tt_view *slice,
                                   struct tt_err *err),
                      struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(SLICE_GROUP), TT_STR("endpointslices"),
                                      rec->service.ref.ns,
                                      tt_str_head(rec->service.ref.name, NAME_KEPT)};
    TT_AUTO_BUF struct tt_buf prefix;
    TT_AUTO_BUF struct tt_buf end;
    TT_AUTO(tt_scan) scan = NULL;
    tt_buf_init(&prefix, 2 * TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&end, 2 * TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&prefix, &ref, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_printf(&end, "%.*s.", TT_STR_ARG(tt_buf_view(&prefix))); /* '.' follows '-' */
    tt_buf_c(&prefix, "-");
    r = tt_scan_new(rec->pass->version, tt_buf_view(&prefix), tt_buf_view(&end), 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        struct tt_view slice = {.root = NULL};
        if (item->key.len != prefix.len + SUFFIX_SIZE) {
            continue;
        }
        r = tt_pass_peek(rec->pass, item, &slice, err);
        yyjson_val *labels = tt_json_get(slice.root, "metadata.labels");
        if (r == TT_OK && yyjson_equals_str(yyjson_obj_get(labels, MANAGER_LABEL), MANAGER)) {
            r = visit(rec, &slice, err);
        }
    }
    return r;
}

/* Deletes a slice if the Service has no selector, or if it belonged to an earlier Service. */
static int delete_if_abandoned(struct endpoint_pass *rec, const struct tt_view *slice,
                               struct tt_err *err)
{
    for (size_t i = 0; rec->selector != NULL && i < GROUPS_MAX; i++) {
        char name[NAME_MAX_SIZE];
        slice_name(rec, i, name);
        if (tt_str_eq_c(slice->ref.name, name)) {
            return TT_OK;
        }
    }
    return tt_pass_delete(rec->pass, slice, -1, err);
}

static bool is_selected(const struct endpoint_pass *rec, yyjson_mut_val *endpoint)
{
    yyjson_mut_val *text = yyjson_mut_arr_get_first(yyjson_mut_obj_get(endpoint, "addresses"));
    uint32_t address;
    size_t i = 0;
    if (!tt_ipv4_parse(tt_json_mut_str_of(text), &address)) {
        return false;
    }
    while (i < rec->count && rec->addresses[i] != address) {
        i++;
    }
    return i < rec->count;
}

/* Removes the endpoints whose address no selected pod has. No limit rejects a smaller object. */
static int prune_slice(struct endpoint_pass *rec, const struct tt_view *slice, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, slice, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_arr_iter at = yyjson_mut_arr_iter_with(yyjson_mut_obj_get(object.root, "endpoints"));
    for (yyjson_mut_val *endpoint; (endpoint = yyjson_mut_arr_iter_next(&at)) != NULL;) {
        if (!is_selected(rec, endpoint)) {
            tt_json_remove_item(&at);
        }
    }
    return tt_pass_update(rec->pass, slice, &object, TT_PART_MAIN, err);
}

/* ---- the pass ---- */

static int sync_endpoints(struct endpoint_pass *rec, struct tt_err *err)
{
    for (size_t i = 0; i < GROUPS_MAX; i++) {
        rec->groups[i].slice = yyjson_mut_arr(rec->doc);
        rec->groups[i].ready = yyjson_mut_arr(rec->doc);
        rec->groups[i].not_ready = yyjson_mut_arr(rec->doc);
    }
    int r = collect_endpoints(rec, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_pass_check_memory(rec->pass, write_all(rec, err), err);
    if (r == TT_OK || r == TT_EBUSY) {
        return r;
    }
    tt_pass_discard(rec->pass); /* only the addresses and the Service's key remain valid */
    (void)each_slice(rec, prune_slice, NULL); /* the next pass fails with `r` again, and retries */
    return rec->pass->write_count > 0 ? TT_EBUSY : r;
}

static int reconcile_service(struct tt_controller *self, struct tt_pass *pass,
                             const struct tt_view *view, struct tt_err *err)
{
    struct endpoint_pass rec = {
        .pass = pass, .service = *view, .group_count = 1, .doc = tt_json_new(pass->arena)};
    yyjson_val *selector = tt_json_get(view->root, "spec.selector");
    bool is_alias = tt_str_eq_c(tt_view_str(view, "spec.type"), "ExternalName");
    (void)self;                 /* its index only selects the Services to enqueue */
    pass->is_essential = false; /* a Service's deletion does not wait for this controller */
    rec.selector = is_alias || yyjson_obj_size(selector) == 0 ? NULL : selector;
    rec.ports = tt_json_get(view->root, "spec.ports");
    int r = each_slice(&rec, delete_if_abandoned, err);
    if (r != TT_OK) {
        return r;
    }
    if (pass->write_count > 0) {
        return TT_FAIL(err, TT_EBUSY, "reconciling continues after the deletion commits");
    }
    if (rec.selector != NULL) {
        return sync_endpoints(&rec, err);
    }
    /* Users manage its endpoints. */
    return is_alias || tt_view_is_deleting(view) ? TT_OK : mirror_endpoints(pass, view, err);
}

/* ---- observing ---- */

static struct tt_str term_of(struct tt_str ns, yyjson_val *key, char out[TERM_MAX])
{
    int size = snprintf(out, TERM_MAX, "%.*s/%s=%s", TT_STR_ARG(ns), yyjson_get_str(key),
                        yyjson_get_str(yyjson_obj_iter_get_val(key)));
    return tt_str(out, (size_t)size < TERM_MAX ? (size_t)size : TERM_MAX - 1);
}

static void observe_service(struct endpoint_controller *self, const struct tt_item *item,
                            struct tt_observer *observer, bool exists)
{
    struct tt_view service;
    char term[TERM_MAX];
    if (!tt_observe_view(observer, item, &service)) {
        return;
    }
    yyjson_obj_iter iter = yyjson_obj_iter_with(tt_json_get(service.root, "spec.selector"));
    yyjson_val *pair = yyjson_obj_iter_next(&iter);
    if (pair == NULL) {
        return;
    }
    struct tt_str found = term_of(service.ref.ns, pair, term);
    if (exists) {
        tt_index_add(self->services, found, item->key);
        tt_index_add(self->by_namespace, service.ref.ns, item->key);
    } else {
        tt_index_remove(self->services, found, item->key);
        tt_index_remove(self->by_namespace, service.ref.ns, item->key);
    }
}

static void enqueue_service(void *ctx, struct tt_str key)
{
    struct tt_object_ref ref;
    if (tt_key_parse(key, &ref)) {
        tt_observe_object(ctx, ref.ns, ref.name);
    }
}

static void observe_pod(struct endpoint_controller *self, const struct tt_item *item,
                        struct tt_observer *observer)
{
    struct tt_view pod;
    char term[TERM_MAX];
    yyjson_val *pair;
    if (tt_index_empty(self->services) || !tt_observe_view(observer, item, &pod) ||
        tt_index_count(self->by_namespace, pod.ref.ns) == 0) {
        return;
    }
    yyjson_obj_iter iter = yyjson_obj_iter_with(tt_json_get(pod.root, "metadata.labels"));
    for (size_t count = 0; (pair = yyjson_obj_iter_next(&iter)) != NULL;) {
        struct tt_str label = term_of(pod.ref.ns, pair, term);
        count += tt_index_count(self->services, label) > 0;
        if (count > LABELS_MAX) { /* observing is not charged, unlike a queued fan-out */
            tt_observe_each(observer, self->by_namespace, pod.ref.ns, enqueue_service, 0);
            return;
        }
        tt_observe_each(observer, self->services, label, enqueue_service, 0);
    }
}

static void observe_endpoints(struct tt_controller *base, const struct tt_change *change,
                              const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct endpoint_controller *self = TT_CONTAINER_OF(base, struct endpoint_controller, base);
    if (tt_str_eq_c(ref->group, SLICE_GROUP)) {
        const struct tt_item *slice = change->item != NULL ? change->item : change->prev;
        tt_observe_owner(observer, slice, "Service");
        tt_observe_owner(observer, slice, "Endpoints");
    } else if (ref->group.len == 0 && tt_str_eq_c(ref->resource, "endpoints")) {
        tt_observe_object(observer, ref->ns, ref->name); /* named after their Service */
    } else if (ref->group.len == 0 && tt_str_eq_c(ref->resource, "services")) {
        observe_service(self, change->prev, observer, false);
        observe_service(self, change->item, observer, true);
    } else if (ref->group.len == 0 && tt_str_eq_c(ref->resource, "pods")) {
        observe_pod(self, change->prev, observer);
        observe_pod(self, change->item, observer);
    }
}

static void reset_endpoints(struct tt_controller *base)
{
    struct endpoint_controller *self = TT_CONTAINER_OF(base, struct endpoint_controller, base);
    tt_index_free(self->services);
    tt_index_free(self->by_namespace);
    self->services = tt_index_new("services by selector", SERVICES_MAX);
    self->by_namespace = tt_index_new("services by namespace", SERVICES_MAX);
}

static void free_endpoints(struct tt_controller *base)
{
    struct endpoint_controller *self = TT_CONTAINER_OF(base, struct endpoint_controller, base);
    tt_index_free(self->services);
    tt_index_free(self->by_namespace);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "endpoint",
    .resource = {.plural = "services"},
    .observe = observe_endpoints,
    .reconcile_object = reconcile_service,
    .reconciles_deleting = true, /* nodes route a Service until it is removed */
    .skips_webhooks = true,
    .reset = reset_endpoints,
    .free = free_endpoints,
};

struct tt_controller *tt_endpoint_controller_new(void)
{
    struct endpoint_controller *self = TT_NEW(struct endpoint_controller);
    tt_controller_init(&self->base, &declaration);
    reset_endpoints(&self->base);
    return &self->base;
}
