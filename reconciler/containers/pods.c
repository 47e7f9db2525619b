/* Pod helpers shared by the container controllers. */
#include "reconciler/containers/pods.h"

#include "base/clock_filter.h"
#include "base/intmath.h"
#include "lib/json/build.h"
#include "lib/json/find.h"
#include "model/object/selector.h"
#include "reconciler/containers/nodes/nodes.h"

/* About three thousand years. Longer tolerations count as forever, because they would overflow in
 * nanoseconds. */
#define TOLERATION_SECONDS_MAX INT64_C(100000000000)

enum { REPLACE_DELAY_MS = 5000 }; /* minimum age of a finished pod before it is replaced */
enum { SUFFIX_SIZE = 5 };         /* of a generated name */
enum { TAINTS_CHUNK = 4 << 10 };

bool pod_is_active(const struct tt_view *pod)
{
    struct tt_str phase = tt_view_str(pod, "status.phase");
    return !tt_view_is_deleting(pod) && !tt_str_eq(phase, TT_STR("Succeeded")) &&
           !tt_str_eq(phase, TT_STR("Failed"));
}

bool pod_is_available(const struct tt_view *pod, int64_t min_ready_seconds, uint64_t now_ms,
                      uint64_t *ret_wait_ms)
{
    uint64_t since;
    *ret_wait_ms = 0;
    if (!tt_view_condition_true(pod, "Ready", &since)) {
        return false;
    }
    if (min_ready_seconds <= 0) {
        return true;
    }
    if (tt_time_is_future(since, now_ms)) { /* the node's clock was wrong */
        since = now_ms - tt_u64_min(pod_age_ms(pod, now_ms), now_ms);
    }
    uint64_t due = since + (uint64_t)min_ready_seconds * 1000u;
    if (due <= now_ms) {
        return true;
    }
    *ret_wait_ms = due - now_ms;
    return false;
}

uint64_t pod_age_ms(const struct tt_view *pod, uint64_t now_ms)
{
    uint64_t created_ms;
    if (!tt_time_parse(tt_view_str(pod, "metadata.creationTimestamp"), &created_ms) ||
        tt_time_is_future(created_ms, now_ms)) {
        return UINT64_MAX;
    }
    return now_ms > created_ms ? now_ms - created_ms : 0;
}

int pod_delay_replacement(struct tt_pass *pass, const struct tt_item *pod, bool *ret_is_delayed,
                          struct tt_err *err)
{
    struct tt_view view;
    int r = tt_pass_peek(pass, pod, &view, err);
    uint64_t age_ms = r == TT_OK ? pod_age_ms(&view, pass->now_ms) : UINT64_MAX;
    *ret_is_delayed = age_ms < REPLACE_DELAY_MS;
    tt_pass_requeue_after(pass, *ret_is_delayed ? REPLACE_DELAY_MS - age_ms : 0);
    return r;
}

static bool tolerates(yyjson_val *toleration, yyjson_val *taint)
{
    struct tt_str key = tt_json_str_of(yyjson_obj_get(toleration, "key"));
    struct tt_str effect = tt_json_str_of(yyjson_obj_get(toleration, "effect"));
    struct tt_str value = tt_json_str_of(yyjson_obj_get(toleration, "value"));
    bool exists =
        tt_str_eq(tt_json_str_of(yyjson_obj_get(toleration, "operator")), TT_STR("Exists"));
    if (effect.len > 0 && !tt_str_eq(effect, tt_json_str_of(yyjson_obj_get(taint, "effect")))) {
        return false;
    }
    if (key.len == 0) {
        return exists;
    }
    return tt_str_eq(key, tt_json_str_of(yyjson_obj_get(taint, "key"))) &&
           (exists || tt_str_eq(value, tt_json_str_of(yyjson_obj_get(taint, "value"))));
}

static uint64_t toleration_ms(yyjson_val *toleration)
{
    int64_t seconds;
    if (!tt_json_to_i64(yyjson_obj_get(toleration, "tolerationSeconds"), &seconds) ||
        seconds > TOLERATION_SECONDS_MAX) {
        return POD_TOLERATES_FOREVER;
    }
    return seconds > 0 ? (uint64_t)seconds * 1000u : 0;
}

bool pod_tolerates(const struct tt_view *pod, yyjson_val *taint, uint64_t *ret_ms)
{
    size_t index;
    size_t count;
    yyjson_val *toleration;
    yyjson_arr_foreach(tt_json_get(pod->root, "spec.tolerations"), index, count, toleration)
    {
        if (tolerates(toleration, taint)) {
            *ret_ms = toleration_ms(toleration);
            return true;
        }
    }
    return false;
}

yyjson_mut_val *owner_reference(yyjson_mut_doc *doc, const struct tt_view *owner,
                                const struct tt_kind *kind)
{
    return TT_JSON_BUILD(
        doc,
        "{apiVersion: %, kind: %, name: %, uid: %, controller: true, blockOwnerDeletion: true}",
        TT_IN(kind->api_version), TT_IN(kind->kind), TT_IN(owner->ref.name),
        TT_IN(tt_view_uid(owner)));
}

int adopt_orphan(struct tt_pass *pass, const struct tt_view *owner, const struct tt_view *orphan,
                 struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(pass, orphan, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *owners = tt_json_mut_get(object.root, "metadata.ownerReferences");
    if (owners == NULL || !yyjson_mut_is_arr(owners)) {
        owners = yyjson_mut_arr(object.doc);
    }
    yyjson_mut_val *reference = owner_reference(object.doc, owner, tt_pass_kind(pass, &owner->ref));
    if (owners == NULL || reference == NULL || !yyjson_mut_arr_append(owners, reference) ||
        !tt_json_set(object.doc, object.root, "metadata.ownerReferences", owners)) {
        return TT_FAIL(err, TT_ETOOLARGE, "adopt %.*s: memory limit exceeded",
                       TT_STR_ARG(orphan->ref.name));
    }
    bool is_blocked;
    return tt_reviewed_update(pass, owner, orphan, &object, &is_blocked, err);
}

int release_owned(struct tt_pass *pass, const struct tt_view *owner, const struct tt_view *owned,
                  struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(pass, owned, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *owners = tt_json_mut_get(object.root, "metadata.ownerReferences");
    yyjson_mut_arr_iter it = yyjson_mut_arr_iter_with(owners);
    for (yyjson_mut_val *entry; (entry = yyjson_mut_arr_iter_next(&it)) != NULL;) {
        if (tt_str_eq(tt_json_mut_get_str(entry, "uid"), tt_view_uid(owner))) {
            tt_json_remove_item(&it);
        }
    }
    if (yyjson_mut_arr_size(owners) == 0) {
        (void)tt_json_remove_path(object.root, "metadata.ownerReferences"); /* known to exist */
    }
    bool is_blocked;
    return tt_reviewed_update(pass, owner, owned, &object, &is_blocked, err);
}

yyjson_mut_doc *pod_of_template(struct tt_pass *pass, const struct tt_view *owner,
                                yyjson_val *template)
{
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    yyjson_mut_val *reference = owner_reference(doc, owner, tt_pass_kind(pass, &owner->ref));
    yyjson_mut_val *pod = TT_JSON_BUILD(doc,
                                        "{metadata: {labels: %?, annotations: %?, finalizers: %?,"
                                        " ownerReferences: [%]}, spec: %?}",
                                        TT_IN(tt_json_get(template, "metadata.labels")),
                                        TT_IN(tt_json_get(template, "metadata.annotations")),
                                        TT_IN(tt_json_get(template, "metadata.finalizers")),
                                        TT_IN(reference), TT_IN(yyjson_obj_get(template, "spec")));
    if (pod == NULL) {
        return NULL;
    }
    yyjson_mut_doc_set_root(doc, pod);
    return doc;
}

bool put_metadata_entry(yyjson_mut_doc *doc, const char *list, const char *name,
                        struct tt_str value)
{
    yyjson_mut_val *metadata = yyjson_mut_obj_get(yyjson_mut_doc_get_root(doc), "metadata");
    yyjson_mut_val *entries = yyjson_mut_obj_get(metadata, list);
    if (entries == NULL) {
        entries = yyjson_mut_obj(doc);
        if (entries == NULL || !tt_json_put(doc, metadata, tt_str_c(list), entries)) {
            return false;
        }
    }
    return tt_json_put_str(doc, entries, tt_str_c(name), value);
}

int workload_selector(struct tt_arena *arena, const struct tt_view *workload,
                      const struct tt_label_selector **ret_selector, struct tt_err *err)
{
    yyjson_val *selector = tt_json_get(workload->root, "spec.selector");
    if (workload->ref.group.len > 0) {
        return tt_label_selector_ifrom(arena, selector, ret_selector, err);
    }
    /* A ReplicationController has a plain label map as its selector, without matchLabels. */
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *wrapped = TT_JSON_BUILD(doc, "{matchLabels: %}", TT_IN(selector));
    return wrapped != NULL ? tt_label_selector_from(arena, wrapped, ret_selector, err)
                           : TT_FAIL(err, TT_ETOOLARGE, "read the selector: memory limit exceeded");
}

static int check_selected(struct tt_pass *pass, const struct tt_view *owner, yyjson_val *pod,
                          struct tt_err *err)
{
    const struct tt_label_selector *selector = NULL;
    int r = workload_selector(pass->arena, owner, &selector, err);
    if (r != TT_OK || tt_label_selector_imatch(selector, tt_json_get(pod, "metadata.labels"))) {
        return r;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "the labels of the new pod do not match spec.selector; check the selector and "
                   "the mutating webhooks and policies for pods");
}

/* Rejects a pod that names a node whose NoExecute taint would evict it at once, because its owner
 * would replace it in a hot loop. */
static int check_taints(const struct tt_pass *pass, yyjson_val *pod, struct tt_err *err)
{
    struct tt_str name = tt_json_get_str(pod, "spec.nodeName");
    if (name.len == 0) {
        return TT_OK;
    }
    TT_AUTO_FREE char *key = tt_xasprintf("o/core/nodes//%.*s", TT_STR_ARG(name));
    const struct tt_item *node = tt_version_get(pass->version, tt_str_c(key));
    if (node == NULL || tt_str_find_str(node->value.bytes, TT_STR("NoExecute")) < 0) {
        return TT_OK;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(TAINTS_CHUNK, TT_PASS_ARENA_MAX);
    const struct tt_view view = {.root = pod};
    yyjson_doc *spec = NULL;
    TT_IGNORE(tt_json_read(scratch, tt_json_find_value(node->value.bytes, TT_STR("spec")), &spec,
                           NULL)); /* may be absent */
    yyjson_arr_iter taints =
        yyjson_arr_iter_with(yyjson_obj_get(yyjson_doc_get_root(spec), "taints"));
    size_t count = 0;
    for (yyjson_val *taint;
         count < NODES_TAINTS_MAX && (taint = yyjson_arr_iter_next(&taints)) != NULL;) {
        uint64_t tolerated_ms;
        bool evicts = tt_str_eq_c(tt_json_get_str(taint, "effect"), "NoExecute");
        count += evicts;
        if (evicts && !pod_tolerates(&view, taint, &tolerated_ms)) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "node %.*s has a NoExecute taint that the pod does not tolerate",
                           TT_STR_ARG(name));
        }
    }
    return TT_OK;
}

/* Rejects a pod if admission changed the metadata by which its owner tracks it. The owner would
 * replace such a pod, or repeat its work, indefinitely. */
static int check_tracked(const struct tt_view *owner, yyjson_mut_val *requested, yyjson_val *pod,
                         struct tt_err *err)
{
    const char *map = "labels", *key = NULL;
    if (tt_str_eq_c(tt_view_str(owner, "spec.updateStrategy.type"), "RollingUpdate")) {
        key = POD_REVISION_LABEL;
    } else if (tt_str_eq_c(tt_view_str(owner, "spec.completionMode"), "Indexed")) {
        map = "annotations";
        key = POD_COMPLETION_INDEX;
    }
    yyjson_val *admitted = yyjson_obj_get(yyjson_obj_get(tt_json_get(pod, "metadata"), map), key);
    yyjson_mut_val *expected = yyjson_mut_obj_get(yyjson_mut_obj_get(requested, map), key);
    if (expected == NULL || yyjson_mut_equals_str(expected, yyjson_get_str(admitted))) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "admission %s %s in the %s of the new pod; check the mutating webhooks and "
                   "policies for pods",
                   admitted == NULL ? "removed" : "changed", key, map);
}

static int check_admitted(struct tt_pass *pass, const struct tt_view *owner,
                          yyjson_mut_val *requested, yyjson_val *pod, struct tt_err *err)
{
    int r = check_selected(pass, owner, pod, err);
    r = r != TT_OK ? r : check_tracked(owner, requested, pod, err);
    return r != TT_OK ? r : check_taints(pass, pod, err);
}

/* Masks the random part of a generated pod name in `message`, so that repeated failures have the
 * same text and are counted in one Event. */
static void mask_name(char *message, struct tt_str name)
{
    ptrdiff_t at;
    while (name.len > SUFFIX_SIZE && (at = tt_str_find_str(tt_str_c(message), name)) >= 0) {
        message += (size_t)at + name.len;
        memset(message - SUFFIX_SIZE, '*', SUFFIX_SIZE);
    }
}

int pod_create(struct tt_pass *pass, const struct tt_view *owner, yyjson_mut_doc *pod,
               struct tt_err *err)
{
    const struct tt_kind *kind = tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("Pod"));
    TT_ASSERT(kind != NULL);
    if (pod == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "create pod: memory limit exceeded");
    }
    bool is_generated = tt_json_mut_get(yyjson_mut_doc_get_root(pod), "metadata.name") == NULL;
    struct tt_err why;
    tt_err_init(&why);
    int r = tt_reviewed_create(pass, owner, kind, pod, check_admitted, &why);
    if (r == TT_OK) {
        tt_pass_event(pass, owner, TT_EVENT_NORMAL, "SuccessfulCreate", "Created pod: %.*s",
                      TT_STR_ARG(tt_pass_written_name(pass)));
        return TT_OK;
    }
    TT_AUTO_FREE char *cause = tt_str_xdup(tt_str_c(tt_err_cause(&why)));
    if (is_generated) {
        mask_name(cause, tt_json_mut_get_str(yyjson_mut_doc_get_root(pod), "metadata.name"));
    }
    if (r != TT_EBUSY) {
        tt_pass_event(pass, owner, TT_EVENT_WARNING, "FailedCreate", "Error creating: %s", cause);
    }
    return TT_FAIL(err, r, "%s", cause);
}

int pod_delete(struct tt_pass *pass, const struct tt_view *owner, const struct tt_item *pod,
               bool *ret_is_blocked, struct tt_err *err)
{
    struct tt_view view;
    *ret_is_blocked = false;
    int r = tt_pass_peek(pass, pod, &view, err);
    if (r == TT_OK) {
        r = tt_reviewed_delete(pass, owner, &view, ret_is_blocked, err);
    }
    if (r == TT_OK && tt_pass_has_written(pass, pod->key)) {
        tt_pass_event(pass, owner, TT_EVENT_NORMAL, "SuccessfulDelete", "Deleted pod: %.*s",
                      TT_STR_ARG(view.ref.name));
    }
    return r;
}

int64_t int_or_percent(yyjson_val *value, int64_t whole, bool up, int64_t fallback)
{
    struct tt_str text = tt_json_str_of(value);
    int64_t number;
    if (tt_json_to_i64(value, &number)) {
        return number;
    }
    if (!tt_str_ends(text, TT_STR("%")) ||
        !tt_str_to_i64(tt_str_head(text, text.len - 1), &number) || number < 0 || number > 100) {
        return fallback;
    }
    return (number * whole + (up ? 99 : 0)) / 100;
}

bool has_labels(yyjson_val *labels, yyjson_val *selector)
{
    yyjson_val *key;
    yyjson_val *value;
    size_t index;
    size_t count;
    yyjson_obj_foreach(selector, index, count, key, value)
    {
        struct tt_str has =
            tt_json_str_of(yyjson_obj_getn(labels, yyjson_get_str(key), yyjson_get_len(key)));
        if (has.ptr == NULL || !tt_str_eq(has, tt_json_str_of(value))) {
            return false;
        }
    }
    return true;
}

int service_selector(struct tt_arena *arena, const struct tt_view *service,
                     const struct tt_label_selector **ret_selector, struct tt_err *err)
{
    yyjson_val *labels = tt_json_get(service->root, "spec.selector");
    if (yyjson_obj_size(labels) == 0 || yyjson_obj_size(labels) > TT_SELECTOR_TERMS_MAX) {
        return tt_label_selector_from(arena, NULL, ret_selector, err);
    }
    yyjson_mut_val *wrapped = TT_JSON_BUILD(tt_json_new(arena), "{matchLabels: %}", TT_IN(labels));
    return wrapped != NULL ? tt_label_selector_from(arena, wrapped, ret_selector, err)
                           : TT_TOO_LARGE(err, "the Service's selector");
}

int64_t pod_port(const struct tt_view *pod, struct tt_str name, struct tt_str protocol)
{
    size_t i;
    size_t j;
    size_t containers;
    size_t ports;
    yyjson_val *container;
    yyjson_val *port;
    yyjson_arr_foreach(tt_json_get(pod->root, "spec.containers"), i, containers, container)
    {
        yyjson_arr_foreach(yyjson_obj_get(container, "ports"), j, ports, port)
        {
            if (tt_str_eq(tt_json_get_str(port, "name"), name) &&
                tt_str_eq(tt_json_get_str(port, "protocol"), protocol)) {
                return tt_json_get_i64(port, "containerPort", 0);
            }
        }
    }
    return 0;
}

char *child_name(struct tt_arena *arena, const struct tt_view *owner, struct tt_str suffix,
                 size_t size_max)
{
    TT_ASSERT(suffix.len + 1 < size_max);
    struct tt_str prefix = tt_str_head(owner->ref.name, size_max - suffix.len - 1);
    prefix.len -= tt_str_ends(prefix, TT_STR(".")); /* a hyphen cannot follow a dot */
    return tt_arena_printf(arena, "%.*s-%.*s", TT_STR_ARG(prefix), TT_STR_ARG(suffix));
}
