/* Restricts the Events that a node agent may write: Events about its Node in the "default"
 * namespace, and about its pods in their namespaces. Other users own those namespaces, so
 * finalizers (which would block namespace deletion forever) and owner references (which would let
 * the agent choose when the Event is deleted) are forbidden.
 *
 * Events expire after an hour, but an agent can keep refreshing its own, so they are limited by
 * count: EVENTS_MAX per object, found by name prefix, of EVENT_SIZE_MAX each. Concurrent creates
 * would not see each other, so each also writes the agent's row t/reporters/<node>, which forces
 * one of them to be admitted again.
 *
 * Happy path: the involved object's kind, name and namespace are checked against the node and the
 * pod's row. Failure: 403, worded like the other rejections. */
#include "api/admission/object.h"

enum {
    EVENTS_MAX = 128,         /* per object; the agent's recorder creates up to 85 per hour */
    EVENT_SIZE_MAX = 8 << 10, /* fits a 1 KiB message with any escaping */
    NAME_PREFIX_MAX = 236,    /* bytes of the object name that prefix Event names */
};

static int forbid(const struct tt_admission *admission, const struct tt_object *event,
                  const char *what, struct tt_err *err)
{
    return TT_FAIL(err, TT_EFORBIDDEN, "events \"%.*s\" is forbidden: node \"%.*s\" %s",
                   TT_STR_ARG(tt_object_name(event)), TT_STR_ARG(admission->grant.event_node),
                   what);
}

static int check_involved_object(const struct tt_admission *admission,
                                 const struct tt_object *event, struct tt_err *err)
{
    yyjson_mut_val *involved = tt_json_mut_get(event->root, "involvedObject");
    struct tt_str kind = tt_json_mut_str_of(tt_json_member(involved, TT_STR("kind")));
    struct tt_str name = tt_json_mut_str_of(tt_json_member(involved, TT_STR("name")));
    struct tt_str ns = tt_json_mut_str_of(tt_json_member(involved, TT_STR("namespace")));
    struct tt_str node = admission->grant.event_node;
    if (tt_str_eq_c(kind, "Node") && tt_str_eq(name, node)) {
        return tt_str_eq_c(tt_object_namespace(event), "default")
                   ? TT_OK
                   : forbid(admission, event,
                            "may only report events about itself in the namespace \"default\"",
                            err);
    }
    if (!tt_str_eq_c(kind, "Pod") || ns.len == 0 ||
        !tt_auth_pod_on_node(admission->version, ns, name, node)) {
        return forbid(admission, event, "may only report events about itself and its pods", err);
    }
    return tt_str_eq(ns, tt_object_namespace(event))
               ? TT_OK
               : forbid(admission, event,
                        "may only report events about a pod in the pod's namespace", err);
}

/* Rejects an Event that has finalizers or owner references. Also applied to the existing Event,
 * because the agent must not remove them. */
static int check_metadata(const struct tt_admission *admission, const struct tt_object *event,
                          struct tt_err *err)
{
    static const struct {
        const char *path; /* dotted path; must be absent or empty */
        const char *what; /* message text after the node name */
    } fields[] = {
        {"metadata.finalizers", "is not allowed to modify finalizers"},
        {"metadata.ownerReferences", "is not allowed to modify owner references"},
    };
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        yyjson_mut_val *list = tt_json_mut_get(event->root, fields[i].path);
        if (list != NULL && (!yyjson_mut_is_arr(list) || yyjson_mut_arr_size(list) > 0)) {
            return forbid(admission, event, fields[i].what, err);
        }
    }
    return TT_OK;
}

static int check_size(const struct tt_admission *admission, const struct tt_object *event,
                      struct tt_err *err)
{
    uint32_t splice;
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, EVENT_SIZE_MAX);
    int r = tt_object_encode(event, &buf, &splice, NULL);
    return r == TT_OK && tt_buf_ok(&buf)
               ? TT_OK
               : forbid(admission, event, "may only report Events of up to 8 KiB", err);
}

/* Computes the key range of the Events about the given object, from their name prefix. */
static int events_range(const struct tt_object *event, struct tt_str involved, struct tt_buf *from,
                        struct tt_buf *to, struct tt_err *err)
{
    struct tt_object_ref ref = {TT_STR(""), TT_STR("events"), tt_object_namespace(event),
                                tt_str_head(involved, NAME_PREFIX_MAX)};
    int r = tt_key_object(from, &ref, err);
    if (r == TT_OK) {
        tt_buf_char(from, '.');
        tt_key_prefix_end(tt_buf_view(from), to);
    }
    return r;
}

/* Adds a write of the agent's row to each Event create, so that no two creates are admitted against
 * the same state. */
static int serialize_creates(struct tt_admission *admission, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_row(&key, TT_STR("reporters"), admission->grant.event_node, err);
    char *copy = r ? NULL : tt_arena_strndup(admission->arena, key.ptr, key.len);
    if (!copy) {
        return r ? r : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    const struct tt_txn_op put = {.kind = TT_OP_PUT,
                                  .key = tt_str(copy, key.len),
                                  .value = {.codec = TT_CODEC_RECORD, .bytes = TT_STR("1")}};
    return tt_admission_add_op(admission, &put, err);
}

int tt_admit_own_event_create(struct tt_admission *admission, const struct tt_object *event,
                              struct tt_err *err)
{
    if (admission->grant.event_node.len == 0) {
        return TT_OK;
    }
    struct tt_str involved = tt_json_mut_get_str(event->root, "involvedObject.name");
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    int r = events_range(event, involved, &from, &to, err);
    if (r) {
        return r;
    }
    struct tt_str name = tt_object_name(event);
    involved = tt_str_head(involved, NAME_PREFIX_MAX);
    if (!tt_str_starts(name, involved) ||
        !tt_str_starts(tt_str_skip(name, involved.len), TT_STR("."))) {
        return forbid(admission, event, "may only report Events named <object name>.<suffix>", err);
    }
    uint64_t count =
        tt_version_count_range(admission->version, tt_buf_view(&from), tt_buf_view(&to));
    if (count >= EVENTS_MAX) {
        return forbid(
            admission, event,
            "has reached the limit of 128 Events for this object: the oldest expire after an hour",
            err);
    }
    return serialize_creates(admission, err);
}

int tt_admit_own_event(const struct tt_admission *admission, const struct tt_object *event,
                       struct tt_err *err)
{
    if (admission->grant.event_node.len == 0) {
        return TT_OK;
    }
    int r = check_involved_object(admission, event, err);
    if (r == TT_OK) {
        r = check_metadata(admission, event, err);
    }
    return r ? r : check_size(admission, event, err);
}

int tt_admit_own_event_update(const struct tt_admission *admission, const struct tt_object *old,
                              struct tt_err *err)
{
    return admission->grant.event_node.len > 0 ? check_metadata(admission, old, err) : TT_OK;
}
