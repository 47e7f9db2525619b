/* Creates, reports, releases and loads Quarantines.
 *
 * The controller polls each quarantined object instead of observing it. Quarantines are rare, and
 * an observe callback would cost every write in the cluster. */
#include "reconciler/engine/quarantine.h"

#include <inttypes.h>
#include <openssl/sha.h>
#include <stdio.h>

#include "base/hash.h"
#include "base/log.h"
#include "base/map.h"
#include "lib/json/build.h"
#include "reconciler/engine/engine.h"

enum {
    POLL_MS = 1000,
    REPORT_MS = TT_EVENT_TTL_MS / 2,
    REPEAT_MS = 10000,
    FINGERPRINT_SIZE = 96,
    NAME_SIZE = 96,
    NAME_DIGEST_SIZE = 12,
    ENTRIES_MAX = 1 << 20,
    LOAD_ARENA_MAX = 32 << 20,
};

/* Reports whether the object is routinely rewritten without being corrected. Each such write would
 * release it, and crash another server. */
static bool is_volatile(const struct tt_view *view)
{
    struct tt_str resource = view->ref.resource;
    return tt_str_eq_c(resource, "leases") || tt_str_eq_c(resource, "events") ||
           tt_str_eq_c(resource, "endpoints");
}

/* Returns a number that changes with everything but the object's metadata and status. An encrypted
 * object yields its revision, because a hash would let a Quarantine's readers guess its content. */
static uint64_t content_version(const struct tt_view *view)
{
    if (view->item->value.codec == TT_CODEC_SEALED) {
        return view->item->mod_revision;
    }
    TT_AUTO_BUF struct tt_buf text;
    yyjson_val *key, *value;
    size_t i, n;
    tt_buf_init(&text, TT_VALUE_SIZE_MAX);
    yyjson_obj_foreach(view->root, i, n, key, value)
    {
        if (!yyjson_equals_str(key, "metadata") && !yyjson_equals_str(key, "status")) {
            tt_json_write(&text, key);
            tt_json_write(&text, value);
        }
    }
    return tt_fnv1a_str(TT_FNV_OFFSET_BASIS, tt_buf_view(&text));
}

/* Writes the text that changes when the object is replaced, deleted or given another spec:
 * [CONTENT:]GENERATION[/deleting]/UID. CONTENT stands in for a missing generation. */
static void write_fingerprint(const struct tt_view *view, char out[FINGERPRINT_SIZE])
{
    if (view->item == NULL) {
        (void)snprintf(out, FINGERPRINT_SIZE, "absent");
        return;
    }
    char content[sizeof "ffffffffffffffff:"] = "";
    int64_t generation = tt_view_i64(view, "metadata.generation", 0);
    if (generation == 0 && !is_volatile(view)) {
        (void)snprintf(content, sizeof content, "%" PRIx64 ":", content_version(view));
    }
    (void)snprintf(out, FINGERPRINT_SIZE, "%s%" PRId64 "%s/%.*s", content, generation,
                   tt_view_is_deleting(view) ? "/deleting" : "", TT_STR_ARG(tt_view_uid(view)));
}

/* Reports whether the object still has the `recorded` fingerprint, which may lack CONTENT. */
static bool is_unchanged(const struct tt_view *view, struct tt_str recorded)
{
    char fingerprint[FINGERPRINT_SIZE];
    write_fingerprint(view, fingerprint);
    const char *colon = strchr(fingerprint, ':');
    return tt_str_eq_c(recorded, fingerprint) ||
           (colon != NULL && tt_str_eq_c(recorded, colon + 1));
}

/* Returns false if the Quarantine names no object. */
static bool object_of(yyjson_val *quarantine, struct tt_object_ref *ret_ref)
{
    yyjson_val *object = tt_json_get(quarantine, "spec.object");
    *ret_ref = (struct tt_object_ref){
        tt_json_get_str(object, "group"), tt_json_get_str(object, "resource"),
        tt_json_get_str(object, "namespace"), tt_json_get_str(object, "name")};
    return ret_ref->resource.len > 0 && ret_ref->name.len > 0;
}

/* Creating. */

/* Returns false if the crash cannot be attributed to one object. */
static bool find_crashed(const struct tt_crash *crash, struct tt_object_ref *ret_ref)
{
    const struct tt_crash_site *site = &crash->site;
    if (tt_key_parse(site->object.len > 0 ? site->object : site->key, ret_ref)) {
        return true;
    }
    return crash->controller != NULL &&
           tt_controller_find_primary(crash->controller, site->key, ret_ref);
}

/* Sets spec.object if the crash has an object. */
static int add_object(struct tt_pass *pass, const struct tt_crash *crash, yyjson_mut_doc *doc,
                      yyjson_mut_val *spec, struct tt_err *err)
{
    struct tt_object_ref ref;
    struct tt_view view;
    char fingerprint[FINGERPRINT_SIZE];
    if (!find_crashed(crash, &ref) || tt_pass_get(pass, &ref, &view, NULL) != TT_OK) {
        return TT_OK;
    }
    write_fingerprint(&view, fingerprint);
    /* Without a fingerprint, the leader releases the object at once. */
    bool is_outdated = view.item == NULL
                           ? crash->is_past || crash->site.key.len == 0
                           : crash->is_past && view.item->mod_revision > crash->site.revision;
    yyjson_mut_val *object =
        TT_JSON_BUILD(doc, "{group: %?, resource: %, namespace: %?, name: %, fingerprint: %?}",
                      TT_IN(ref.group), TT_IN(ref.resource), TT_IN(ref.ns), TT_IN(ref.name),
                      TT_IN(tt_str_c(is_outdated ? "" : fingerprint)));
    if (object == NULL || !yyjson_mut_obj_add_val(doc, spec, "object", object)) {
        return TT_FAIL(err, TT_ETOOLARGE, "build a Quarantine: memory limit exceeded");
    }
    /* The store of a restarted server may be behind the leader's. */
    return crash->is_past ? tt_pass_rely(pass, &view, err) : TT_OK;
}

int tt_quarantine_create(struct tt_pass *pass, const struct tt_crash *crash, struct tt_err *err)
{
    const struct tt_crash_site *site = &crash->site;
    struct tt_str subject = site->key.len > 0 ? site->key : site->object;
    char name[NAME_SIZE];
    /* A cryptographic digest, so that no object can take the name of another's Quarantine. */
    unsigned char digest[SHA256_DIGEST_LENGTH];
    char hex[2 * NAME_DIGEST_SIZE + 1];
    if (SHA256((const unsigned char *)subject.ptr, subject.len, digest) == NULL) {
        return TT_FAIL(err, TT_ENOMEM, "compute the name of a Quarantine");
    }
    (void)tt_hex_encode(digest, NAME_DIGEST_SIZE, hex);
    (void)snprintf(name, sizeof name, "%.63s-%s", site->controller, hex);
    const struct tt_object_ref ref = {.group = TT_STR(TT_QUARANTINE_GROUP),
                                      .resource = TT_STR(TT_QUARANTINE_PLURAL),
                                      .name = tt_str_c(name)};
    struct tt_view existing;
    int r = tt_pass_get(pass, &ref, &existing, err);
    if (r != TT_OK || existing.item != NULL) {
        return r;
    }
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    yyjson_mut_val *spec = TT_JSON_BUILD(doc, "{controller: %, key: %?, server: %, signal: %}",
                                         TT_IN(site->controller), TT_IN(site->key),
                                         TT_IN(crash->server), TT_IN(crash->signal));
    yyjson_mut_val *root =
        TT_JSON_BUILD(doc, "{metadata: {name: %}, spec: %}", TT_IN(ref.name), TT_IN(spec));
    if (root == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "build a Quarantine: memory limit exceeded");
    }
    yyjson_mut_doc_set_root(doc, root);
    r = add_object(pass, crash, doc, spec, err);
    return r != TT_OK ? r : tt_pass_create(pass, tt_pass_kind(pass, &ref), TT_STR(""), doc, err);
}

/* Reporting and releasing. */

/* Reports whether the Event is about to expire, or may have been lost: the leader that creates a
 * Quarantine can store the time of the first report, and exit before it stores the Event. */
static bool is_report_due(const struct tt_pass *pass, const struct tt_view *view)
{
    uint64_t reported_ms = 0, created_ms = 0;
    if (!tt_time_parse(tt_view_str(view, "status.lastReportTime"), &reported_ms) ||
        reported_ms > pass->now_ms) {
        return true;
    }
    bool is_first = tt_time_parse(tt_view_str(view, "metadata.creationTimestamp"), &created_ms) &&
                    reported_ms >= created_ms && reported_ms - created_ms < REPEAT_MS;
    return pass->now_ms - reported_ms >= (is_first ? REPEAT_MS : REPORT_MS);
}

/* Records the Warning Event about `about` if it is due. */
static int report(struct tt_pass *pass, const struct tt_view *view, const struct tt_view *about,
                  struct tt_err *err)
{
    if (!is_report_due(pass, view)) {
        return TT_OK;
    }
    const char *remedy = about == view ? "An administrator can release it with"
                         : tt_view_is_deleting(about)
                             ? "Remove its finalizers to skip the cleanup, "
                               "or have an administrator run"
                             : "Change its spec, delete it, or have an "
                               "administrator run";
    tt_pass_event(pass, about, TT_EVENT_WARNING, "Quarantined",
                  "The %.*s controller crashed server %.*s (%.*s) while processing this object and "
                  "now skips it. %s \"tuttictl delete quarantine %.*s\".",
                  TT_STR_ARG(tt_view_str(view, "spec.controller")),
                  TT_STR_ARG(tt_view_str(view, "spec.server")),
                  TT_STR_ARG(tt_view_str(view, "spec.signal")), remedy, TT_STR_ARG(view->ref.name));
    struct tt_object object;
    char now[TT_TIME_TEXT_SIZE];
    int r = tt_pass_edit(pass, view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    tt_time_format(pass->now_ms, now);
    if (!tt_json_set_str(object.doc, object.root, "status.lastReportTime", tt_str_c(now))) {
        return TT_FAIL(err, TT_ETOOLARGE, "set the status: memory limit exceeded");
    }
    return tt_pass_update_status(pass, view, &object, err);
}

static int reconcile_quarantine(struct tt_controller *self, struct tt_pass *pass,
                                const struct tt_view *view, struct tt_err *err)
{
    (void)self; /* the controller has no state */
    struct tt_object_ref ref;
    if (!object_of(view->root, &ref)) {
        tt_pass_requeue_after(pass, REPEAT_MS);
        return report(pass, view, view, err);
    }
    struct tt_view object;
    int r = tt_pass_get(pass, &ref, &object, err);
    if (r != TT_OK) {
        return r;
    }
    if (is_unchanged(&object, tt_view_str(view, "spec.object.fingerprint"))) {
        tt_pass_requeue_after(pass, POLL_MS);
        return report(pass, view, object.item != NULL ? &object : view, err);
    }
    if (object.item != NULL) {
        tt_pass_event(pass, &object, TT_EVENT_NORMAL, "QuarantineReleased",
                      "The object has changed, so the %.*s controller processes it again.",
                      TT_STR_ARG(tt_view_str(view, "spec.controller")));
    }
    return tt_pass_remove(pass, view, err);
}

static const struct tt_controller declaration = {
    .name = "quarantine",
    .resource = {.group = TT_QUARANTINE_GROUP,
                 .plural = TT_QUARANTINE_PLURAL,
                 .is_cluster_scoped = true},
    .reconcile_object = reconcile_quarantine,
    .reconciles_deleting = true,
    .skips_webhooks = true,
};

struct tt_controller *tt_quarantine_controller_new(void)
{
    return tt_controller_new(&declaration);
}

/* Loading. */

static void add_entry(struct tt_quarantine_set *set, const char *controller, struct tt_str key,
                      struct tt_str object)
{
    struct tt_map **map = key.len > 0 ? &set->keys : &set->objects;
    struct tt_str entry = key.len > 0 ? key : object;
    if (entry.len == 0) {
        return;
    }
    if (*map == NULL) {
        *map = tt_map_new(ENTRIES_MAX, NULL);
    }
    TT_IGNORE(tt_map_set(*map, entry, set, NULL)); /* each entry takes a crash */
    TT_LOG(TT_LOG_ERROR, "reconciler",
           "skipping a quarantined object that crashed a server; see \"tuttictl get quarantines\"",
           TT_F_C("controller", controller), TT_F_STR("name", entry));
}

static void load_item(struct tt_quarantine_set *set, const char *controller,
                      const struct tt_item *item)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, LOAD_ARENA_MAX);
    yyjson_doc *doc;
    if (tt_json_read(arena, item->value.bytes, &doc, NULL) != TT_OK) {
        return;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    if (!tt_str_eq_c(tt_json_get_str(root, "spec.controller"), controller)) {
        return;
    }
    TT_AUTO_BUF struct tt_buf object;
    struct tt_object_ref ref;
    tt_buf_init(&object, 2 * TT_OBJECT_KEY_SIZE_MAX);
    bool has_object = object_of(root, &ref) && tt_key_object(&object, &ref, NULL) == TT_OK;
    add_entry(set, controller, tt_json_get_str(root, "spec.key"),
              has_object ? tt_buf_view(&object) : TT_STR(""));
}

void tt_quarantine_set_load(struct tt_quarantine_set *set, const struct tt_controller *controller,
                            struct tt_version *version, const struct tt_crash_site *unrecorded)
{
    tt_quarantine_set_fini(set);
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(version, TT_STR(TT_QUARANTINE_PREFIX), TT_STR(TT_QUARANTINE_PREFIX_END), 0,
                        &scan, NULL);
    TT_ASSERT(r == TT_OK); /* a version's own revision is always readable */
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        load_item(set, controller->name, item);
    }
    if (unrecorded != NULL && strcmp(unrecorded->controller, controller->name) == 0) {
        add_entry(set, controller->name, unrecorded->key, unrecorded->object);
    }
}

void tt_quarantine_set_fini(struct tt_quarantine_set *set)
{
    tt_map_free(TT_TAKE(set->keys));
    tt_map_free(TT_TAKE(set->objects));
}

bool tt_quarantine_blocks(const struct tt_quarantine_set *set,
                          const struct tt_controller *controller, struct tt_str key)
{
    return (set->keys != NULL && tt_map_get(set->keys, key) != NULL) ||
           (set->objects != NULL && controller->needs_all_objects);
}

bool tt_quarantine_hides(const struct tt_quarantine_set *set, struct tt_str object)
{
    return set->objects != NULL && tt_map_get(set->objects, object) != NULL;
}
