/* Members without a value are omitted. What a Kubernetes event has no field for becomes an
 * annotation. */
#include "api/routes/audit/render.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "lib/json/json.h"

#define PREFIX             "audit.tutti.dev/"
#define VALIDATION_FAILURE "validation.policy.admission.k8s.io/validation_failure"

struct tt_object_ref audit_key_ref(struct tt_str key)
{
    struct tt_str parts[4] = {TT_STR(""), TT_STR(""), TT_STR(""), TT_STR("")};
    key = tt_str_starts(key, TT_STR("o/")) ? tt_str_skip(key, 2) : TT_STR("");
    for (size_t i = 0; i < 4 && key.len > 0; i++) {
        (void)tt_str_cut(&key, '/', &parts[i]); /* never NULL here */
    }
    return (struct tt_object_ref){tt_str_eq_c(parts[0], "core") ? TT_STR("") : parts[0], parts[1],
                                  parts[2], parts[3]};
}

const struct tt_kind *audit_kind(const struct tt_kinds *kinds, struct tt_str group,
                                 struct tt_str resource)
{
    const struct tt_kind *kind = tt_kinds_resource(kinds, group, TT_STR("v1"), resource);
    for (size_t i = 0; kind == NULL && resource.len > 0 && i < tt_kinds_count(kinds); i++) {
        const struct tt_kind *at = tt_kinds_at(kinds, i);
        kind = tt_str_eq(at->plural, resource) && tt_str_eq(at->group, group) ? at : NULL;
    }
    return kind;
}

static void put(struct tt_json_writer *w, const char *key, struct tt_str value)
{
    if (value.len > 0) {
        tt_json_str(w, key, value);
    }
}

static bool is_session(const struct tt_audit_event *event)
{
    return tt_str_eq_c(event->subresource, "exec") || tt_str_eq_c(event->subresource, "attach") ||
           tt_str_eq_c(event->subresource, "portforward");
}

static uint32_t code_of(const struct tt_audit_event *event)
{
    if (event->code != 0) {
        return event->code;
    }
    return is_session(event) ? 101 : tt_str_eq_c(event->verb, "create") ? 201 : 200;
}

static bool is_denied(const struct tt_audit_event *event)
{
    return event->code == 401 || event->code == 403;
}

/* Returns "ClusterRoleBinding/NAME", "RoleBinding/NAMESPACE/NAME" or "Group/NAME", in `out`. */
static struct tt_str binding_of(const struct tt_audit_event *event, char *out, size_t size)
{
    struct tt_object_ref ref = audit_key_ref(event->binding);
    if (event->binding.len == 0) {
        return TT_STR("");
    }
    /* Truncation is harmless. */
    if (ref.resource.len == 0) {
        (void)snprintf(out, size, "Group/%.*s", TT_STR_ARG(event->binding));
    } else if (ref.ns.len == 0) {
        (void)snprintf(out, size, "ClusterRoleBinding/%.*s", TT_STR_ARG(ref.name));
    } else {
        (void)snprintf(out, size, "RoleBinding/%.*s/%.*s", TT_STR_ARG(ref.ns),
                       TT_STR_ARG(ref.name));
    }
    return tt_str_c(out);
}

static void write_object(struct tt_json_writer *w, const char *key,
                         const struct tt_audit_event *event, const struct tt_kind *kind)
{
    struct tt_object_ref ref = audit_key_ref(event->key);
    if (ref.resource.len > 0) {
        tt_json_object(w, key);
        put(w, "resource", ref.resource);
        put(w, "namespace", ref.ns);
        put(w, "name", ref.name);
        put(w, "apiGroup", ref.group);
        put(w, "apiVersion", kind != NULL ? kind->version : TT_STR(""));
        put(w, "subresource", event->subresource);
        tt_json_object_end(w);
    }
}

/* Returns the detail, or else the table of an internal row. A row's name may be a token's ID. */
static struct tt_str detail_of(const struct tt_audit_event *event)
{
    struct tt_str rest = tt_str_skip(event->key, 2), table = TT_STR("");
    if (event->detail.len > 0 || !tt_str_starts(event->key, TT_STR("t/"))) {
        return event->detail;
    }
    return tt_str_cut(&rest, '/', &table) ? table : TT_STR("");
}

/* Reports whether the detail lists failed validations (api/admission/policy/audit.h). No other
 * detail begins with a bracket. The list is cut off if a single element exceeds the size limit. */
static bool has_validations(const struct tt_audit_event *event)
{
    return tt_str_starts(event->detail, TT_STR("[{")) && tt_str_ends(event->detail, TT_STR("]}]"));
}

/* Writes the event's failed validations as a list, and in words as the detail. */
static void write_validations(struct tt_json_writer *w, const struct tt_audit_event *event)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    yyjson_val *item;
    size_t i, n;
    tt_buf_init(&text, 2 * TT_AUDIT_TEXT_SIZE_MAX);
    if (tt_json_read(arena, event->detail, &doc, NULL) != TT_OK) {
        put(w, "detail", event->detail);
        return;
    }
    yyjson_arr_foreach(yyjson_doc_get_root(doc), i, n, item)
    {
        tt_buf_printf(&text, "%sviolates policy %.*s: %.*s", i > 0 ? "; " : "",
                      TT_STR_ARG(tt_json_get_str(item, "policy")),
                      TT_STR_ARG(tt_json_get_str(item, "message")));
    }
    put(w, "detail", tt_buf_view(&text));
    tt_json_raw(w, "validationFailures", event->detail);
}

void audit_write_record(struct tt_json_writer *w, const struct tt_audit_record *record)
{
    const struct tt_audit_event *event = &record->event;
    char time[TT_TIME_TEXT_SIZE], binding[512];
    tt_json_object(w, NULL);
    tt_json_u64(w, "id", record->id);
    tt_json_str(w, "time", tt_str(time, tt_time_format_ms(record->time_ms, time)));
    put(w, "user", event->user);
    put(w, "impersonator", event->impersonator);
    put(w, "onBehalfOf", event->on_behalf_of);
    put(w, "reconciled", event->owner);
    put(w, "verb", event->verb);
    write_object(w, "object", event, NULL);
    tt_json_c(w, "outcome",
              is_denied(event)     ? "Denied"
              : event->code >= 400 ? "Failed"
                                   : "Allowed");
    tt_json_u64(w, "code", code_of(event));
    if (event->count > 1) {
        tt_json_u64(w, "count", event->count);
    }
    if (record->revision > 0) {
        tt_json_u64(w, "revision", record->revision);
    }
    put(w, "api", event->api.len > 0 ? event->api : TT_STR("kubernetes"));
    put(w, "source", event->source);
    put(w, "authorizedBy", binding_of(event, binding, sizeof binding));
    if (has_validations(event)) {
        write_validations(w, event);
    } else {
        put(w, "detail", detail_of(event));
    }
    if (event->diff.len > 0) {
        tt_json_raw(w, "changes", event->diff);
    }
    tt_json_object_end(w);
}

/* ---- Kubernetes events ---- */

static void append_part(struct tt_buf *uri, const char *before, struct tt_str part)
{
    if (part.len > 0) {
        tt_buf_c(uri, before);
        tt_buf_str(uri, part);
    }
}

static void write_uri(struct tt_json_writer *w, const struct tt_audit_event *event,
                      const struct tt_kind *kind)
{
    struct tt_object_ref ref = audit_key_ref(event->key);
    TT_AUTO_BUF struct tt_buf uri;
    tt_buf_init(&uri, 3 * TT_AUDIT_TEXT_SIZE_MAX);
    if (ref.resource.len == 0) {
        tt_buf_str(&uri, tt_str_starts(event->detail, TT_STR("/")) ? event->detail : TT_STR("/"));
    } else {
        bool is_collection = event->subresource.len == 0 && (tt_str_eq_c(event->verb, "create") ||
                                                             tt_str_eq_c(event->verb, "list") ||
                                                             tt_str_eq_c(event->verb, "watch"));
        tt_buf_c(&uri, ref.group.len > 0 ? "/apis" : "/api");
        append_part(&uri, "/", ref.group);
        append_part(&uri, "/", kind != NULL ? kind->version : TT_STR("v1"));
        append_part(&uri, "/namespaces/", ref.ns);
        append_part(&uri, "/", ref.resource);
        append_part(&uri, "/", is_collection ? TT_STR("") : ref.name);
        append_part(&uri, "/", event->subresource);
    }
    tt_json_str(w, "requestURI", tt_buf_view(&uri));
}

static void write_user(struct tt_json_writer *w, const char *key, struct tt_str name)
{
    tt_json_object(w, key);
    tt_json_str(w, "username", name);
    tt_json_object_end(w);
}

static void write_status(struct tt_json_writer *w, uint32_t code)
{
    tt_json_object(w, "responseStatus");
    tt_json_raw(w, "metadata", TT_STR("{}"));
    if (code >= 400) {
        tt_json_c(w, "status", "Failure");
        put(w, "reason",
            tt_str_c(code == 400   ? "BadRequest"
                     : code == 401 ? "Unauthorized"
                     : code == 403 ? "Forbidden"
                     : code == 422 ? "Invalid"
                                   : ""));
    }
    tt_json_u64(w, "code", code);
    tt_json_object_end(w);
}

static void put_number(struct tt_json_writer *w, const char *key, uint64_t value)
{
    char digits[TT_U64_DIGITS_MAX];
    tt_json_str(w, key, tt_str(digits, tt_u64_digits(value, digits)));
}

static void write_annotations(struct tt_json_writer *w, const struct tt_audit_record *record)
{
    const struct tt_audit_event *event = &record->event;
    char binding[512], reason[600];
    tt_json_object(w, "annotations");
    if (event->code != 401) {
        struct tt_str by = binding_of(event, binding, sizeof binding);
        /* Truncation is harmless. */
        (void)snprintf(reason, sizeof reason, "RBAC: allowed by %.*s", TT_STR_ARG(by));
        tt_json_c(w, "authorization.k8s.io/decision", event->code == 403 ? "forbid" : "allow");
        tt_json_c(w, "authorization.k8s.io/reason", by.len > 0 ? reason : "");
    }
    put_number(w, PREFIX "id", record->id);
    if (event->count > 1) {
        put_number(w, PREFIX "count", event->count);
    }
    put(w, PREFIX "api", event->api);
    put(w, PREFIX "on-behalf-of", event->on_behalf_of);
    put(w, PREFIX "reconciled", event->owner);
    put(w, has_validations(event) ? VALIDATION_FAILURE : PREFIX "detail", detail_of(event));
    put(w, PREFIX "changes", event->diff);
    tt_json_object_end(w);
}

void audit_write_event(struct tt_json_writer *w, const struct tt_kinds *kinds,
                       const struct tt_audit_record *record)
{
    const struct tt_audit_event *event = &record->event;
    struct tt_object_ref ref = audit_key_ref(event->key);
    const struct tt_kind *kind = audit_kind(kinds, ref.group, ref.resource);
    bool is_stream = event->code < 400 && (is_session(event) || tt_str_eq_c(event->verb, "watch"));
    char id[40], time[TT_TIME_TEXT_SIZE];
    /* A version 7 UUID with the record's ID in place of random bits, so exports can be merged. */
    (void)snprintf(id, sizeof id, "%08" PRIx32 "-%04x-7000-8000-%012" PRIx64,
                   (uint32_t)(record->time_ms >> 16), (unsigned)(record->time_ms & 0xffff),
                   record->id & UINT64_C(0xffffffffffff));
    (void)tt_time_format_micro(record->time_ms * 1000, time); /* NUL-terminated */
    tt_json_object(w, NULL);
    tt_json_c(w, "kind", "Event");
    tt_json_c(w, "apiVersion", "audit.k8s.io/v1");
    tt_json_c(w, "level", "Metadata");
    tt_json_c(w, "auditID", id);
    tt_json_c(w, "stage", is_stream ? "ResponseStarted" : "ResponseComplete");
    write_uri(w, event, kind);
    tt_json_str(w, "verb", event->verb);
    write_user(w, "user", event->impersonator.len > 0 ? event->impersonator : event->user);
    if (event->impersonator.len > 0) {
        write_user(w, "impersonatedUser", event->user);
    }
    if (event->source.len > 0) {
        tt_json_strs(w, "sourceIPs", &event->source, 1);
    }
    write_object(w, "objectRef", event, kind);
    write_status(w, code_of(event));
    tt_json_c(w, "requestReceivedTimestamp", time);
    tt_json_c(w, "stageTimestamp", time);
    write_annotations(w, record);
    tt_json_object_end(w);
}
