/* The steps of tt_managed_apply:
 *   merge      merge the configuration into a copy of the stored object
 *   conflicts  reject changes to fields of other managers, or take them over with force
 *   prune      remove fields that the manager no longer applies, unless others own them
 *   record     assign the applied fields to the manager, and release removed fields
 * Callers pass copies, so a failure leaves nothing behind. */
#include "model/patch/server_side_apply.h"

#include "base/clock.h"
#include "lib/json/members.h"
#include "model/object/decode.h"
#include "model/patch/field_set.h"
#include "model/patch/three_way.h"

enum { MESSAGE_SIZE_MAX = 16 << 10, ENTRIES_MAX = 96 };
enum { SET_MEMBERS_MAX = 8200 }; /* more than a computed set can have */
_Static_assert(2 * (TT_MANAGED_APPLIERS_MAX + TT_MANAGED_UPDATERS_MAX) + 8 <= ENTRIES_MAX,
               "all entries must fit");

#define FIRST_MANAGER  "before-first-apply"
#define CLIENT_MANAGER "kubectl-client-side-apply"
#define OTHER_MANAGERS "ancient-changes"

/* Identity and server-owned fields have no manager. */
static const char *const unowned[] = {"f:name",
                                      "f:namespace",
                                      "f:generateName",
                                      "f:uid",
                                      "f:resourceVersion",
                                      "f:generation",
                                      "f:selfLink",
                                      "f:creationTimestamp",
                                      "f:deletionTimestamp",
                                      "f:managedFields",
                                      "f:deletionGracePeriodSeconds"};

/* The state for updating the managedFields of one object. */
struct owners {
    struct kinds_fields ctx; /* allocates in the object's document */
    const struct tt_kind *kind;
    const struct tt_manager *manager; /* the writer */
    yyjson_mut_val *managed;          /* the entries; modified in place */
    struct tt_str subresource;        /* of the entry being recorded */
};

static int too_large(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE,
                   "the object has too many fields to track in metadata.managedFields");
}

yyjson_mut_val *tt_managed_get(const struct tt_object *object)
{
    return tt_json_mut_get(object->root, "metadata.managedFields");
}

int tt_managed_set(struct tt_object *object, yyjson_mut_val *managed, struct tt_err *err)
{
    if (yyjson_mut_arr_size(managed) == 0) {
        (void)tt_json_remove_path(object->root, "metadata.managedFields"); /* may be absent */
        return TT_OK;
    }
    return tt_json_set(object->doc, object->root, "metadata.managedFields", managed)
               ? TT_OK
               : too_large(err);
}

bool tt_managed_equal(const struct tt_object *a, const struct tt_object *b)
{
    yyjson_mut_val *first = tt_managed_get(a);
    yyjson_mut_val *second = tt_managed_get(b);
    return first == NULL || second == NULL ? first == second : tt_json_equal(first, second);
}

static struct owners owners_of(const struct tt_object *object, yyjson_mut_val *managed,
                               const struct tt_manager *manager)
{
    struct owners o = {.ctx = {.doc = object->doc, .arena = object->arena},
                       .kind = object->kind,
                       .manager = manager,
                       .subresource = manager->subresource};
    o.managed = managed != NULL ? tt_json_copy(object->doc, managed) : yyjson_mut_arr(object->doc);
    o.ctx.is_full = o.managed == NULL;
    TT_ASSERT(manager->name.len > 0);
    return o;
}

static struct kinds_place root_of(const struct owners *o)
{
    return (struct kinds_place){o->kind->type, NULL};
}

static bool is_status(struct tt_str subresource)
{
    return tt_str_eq_c(subresource, "status") || tt_str_eq_c(subresource, "approval");
}

/* Removes all members of `obj` but those in `names`, which ends with NULL. */
static void retain(yyjson_mut_val *obj, const char *const *names)
{
    yyjson_mut_obj_iter it = yyjson_mut_obj_iter_with(obj);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&it)) != NULL;) {
        const char *const *name = names;
        while (*name != NULL && !tt_str_eq_c(tt_json_mut_str_of(key), *name)) {
            name++;
        }
        if (*name == NULL) {
            (void)yyjson_mut_obj_iter_remove(&it); /* the removed value is not needed */
        }
    }
}
#define RETAIN(obj, ...) retain(obj, (const char *const[]){__VA_ARGS__, NULL})

/* Removes the fields that cannot be owned from set. Returns NULL if none remain. */
static yyjson_mut_val *ownable(const struct owners *o, yyjson_mut_val *set)
{
    yyjson_mut_val *metadata = tt_json_member(set, TT_STR("f:metadata"));
    for (size_t i = 0; i < sizeof unowned / sizeof unowned[0]; i++) {
        (void)tt_json_remove(metadata, tt_str_c(unowned[i])); /* may be absent, here and below */
    }
    if (yyjson_mut_obj_size(metadata) == 0) {
        (void)tt_json_remove(set, TT_STR("f:metadata"));
    }
    (void)tt_json_remove(set, TT_STR("f:kind"));
    (void)tt_json_remove(set, TT_STR("f:apiVersion"));
    if (is_status(o->subresource)) {
        RETAIN(set, "f:status");
    } else if (o->kind->has_status) {
        (void)tt_json_remove(set, TT_STR("f:status"));
    }
    return yyjson_mut_obj_size(set) > 0 ? set : NULL;
}

/* Returns the ownable fields that were added or changed between was and now, as selected by
 * kinds. */
static yyjson_mut_val *differences(struct owners *o, yyjson_mut_val *was, yyjson_mut_val *now,
                                   unsigned kinds)
{
    yyjson_mut_val *const was_now[2] = {was, now};
    return ownable(o, kinds_fields_differ(&o->ctx, root_of(o), was_now, kinds));
}

/* ---- entries ---- */

static yyjson_mut_val *fields_in(yyjson_mut_val *entry)
{
    return tt_json_member(entry, TT_STR("fieldsV1"));
}

static yyjson_mut_val *find_entry(const struct owners *o, struct tt_str manager,
                                  const char *operation)
{
    size_t i, n;
    yyjson_mut_val *entry;
    yyjson_mut_arr_foreach(o->managed, i, n, entry)
    {
        if (tt_str_eq(tt_json_mut_get_str(entry, "manager"), manager) &&
            tt_str_eq_c(tt_json_mut_get_str(entry, "operation"), operation) &&
            tt_str_eq(tt_json_mut_get_str(entry, "subresource"), o->subresource)) {
            return entry;
        }
    }
    return NULL;
}

/* Counts the entries that share a limit with a new one. Subresources have their own, so that a user
 * who may write only the status cannot exhaust that of the object. */
static size_t count_of(const struct owners *o, const char *operation)
{
    size_t i, n, count = 0;
    yyjson_mut_val *entry;
    yyjson_mut_arr_foreach(o->managed, i, n, entry)
    {
        count += tt_str_eq_c(tt_json_mut_get_str(entry, "operation"), operation) &&
                 (tt_json_mut_get_str(entry, "subresource").len > 0) == (o->subresource.len > 0);
    }
    return count;
}

/* Sets the fields that a manager owns. An unchanged entry keeps its time. */
static void record(struct owners *o, struct tt_str manager, const char *operation,
                   yyjson_mut_val *fields)
{
    yyjson_mut_val *entry = find_entry(o, manager, operation);
    if (o->ctx.is_full || (entry != NULL && tt_json_equal(fields_in(entry), fields))) {
        return;
    }
    char now[TT_TIME_TEXT_SIZE];
    size_t len = tt_time_format(o->manager->now_ms, now);
    if (entry == NULL) {
        entry = yyjson_mut_arr_add_obj(o->ctx.doc, o->managed);
    }
    yyjson_mut_doc *doc = o->ctx.doc;
    bool ok = entry != NULL && tt_json_put_str(doc, entry, TT_STR("manager"), manager) &&
              tt_json_put_str(doc, entry, TT_STR("operation"), tt_str_c(operation)) &&
              tt_json_put_str(doc, entry, TT_STR("apiVersion"), o->kind->api_version) &&
              tt_json_put_str(doc, entry, TT_STR("time"), tt_str(now, len)) &&
              tt_json_put_str(doc, entry, TT_STR("fieldsType"), TT_STR("FieldsV1")) &&
              tt_json_put(doc, entry, TT_STR("fieldsV1"), fields) &&
              (o->subresource.len == 0 ||
               tt_json_put_str(doc, entry, TT_STR("subresource"), o->subresource));
    o->ctx.is_full = !ok;
}

/* Removes fields from every entry except `except`, which may be NULL. */
static void release(struct owners *o, yyjson_mut_val *fields, const yyjson_mut_val *except)
{
    size_t i, n;
    yyjson_mut_val *entry;
    yyjson_mut_arr_foreach(o->managed, i, n, entry)
    {
        if (entry != except) {
            kinds_fields_subtract(fields_in(entry), fields);
        }
    }
}

static int finish(struct owners *o, struct tt_object *object, struct tt_err *err)
{
    size_t i = 0;
    yyjson_mut_val *entry;
    while ((entry = yyjson_mut_arr_get(o->managed, i)) != NULL) {
        if (yyjson_mut_obj_size(fields_in(entry)) == 0) {
            (void)yyjson_mut_arr_remove(o->managed, i); /* it owns no fields */
        } else {
            i++;
        }
    }
    return o->ctx.is_full ? too_large(err) : tt_managed_set(object, o->managed, err);
}

/* ---- conflicts ---- */

/* Appends a FieldsV1 key to a path as ".name", `[name="web"]` or `[="x"]`. */
static struct tt_str append_step(struct tt_arena *arena, struct tt_str path, struct tt_str key)
{
    struct tt_str rest = tt_str_skip(key, key.len < 2 ? key.len : 2);
    yyjson_mut_doc *doc = NULL;
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, MESSAGE_SIZE_MAX);
    tt_buf_str(&buf, path);
    if (tt_str_starts(key, TT_STR("f:"))) {
        tt_buf_char(&buf, '.');
        tt_buf_str(&buf, rest);
    } else if (tt_str_starts(key, TT_STR("k:")) &&
               tt_json_parse(arena, rest, TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL) == TT_OK) {
        size_t i, n;
        yyjson_mut_val *name, *val;
        yyjson_mut_obj_foreach(yyjson_mut_doc_get_root(doc), i, n, name, val)
        {
            tt_buf_char(&buf, i > 0 ? ',' : '[');
            tt_buf_str(&buf, tt_json_mut_str_of(name));
            tt_buf_char(&buf, '=');
            tt_json_mut_write(&buf, val);
        }
        tt_buf_char(&buf, ']');
    } else {
        tt_buf_printf(&buf, "[=%.*s]", TT_STR_ARG(rest));
    }
    const char *copy = tt_buf_ok(&buf) ? tt_arena_strndup(arena, buf.ptr, buf.len) : NULL;
    return copy != NULL ? tt_str(copy, buf.len) : path;
}

/* Adds one conflict for each changed field that the entry owns. */
static void add_conflicts(struct tt_issues *conflicts, yyjson_mut_val *entry,
                          yyjson_mut_val *const changed_owned[2], struct tt_str path)
{
    size_t i, n;
    yyjson_mut_val *key, *changed;
    struct tt_json_members owned = tt_json_members_of(changed_owned[1]);
    yyjson_mut_obj_foreach(changed_owned[0], i, n, key, changed)
    {
        yyjson_mut_val *const both[2] = {changed,
                                         tt_json_members_get(&owned, tt_json_mut_str_of(key))};
        if (both[1] == NULL) {
            continue;
        }
        struct tt_str field = append_step(conflicts->arena, path, tt_json_mut_str_of(key));
        if (yyjson_mut_obj_size(changed) > 0) {
            add_conflicts(conflicts, entry, both, field);
            continue;
        }
        bool applies = tt_str_eq_c(tt_json_mut_get_str(entry, "operation"), "Apply");
        struct tt_str version = applies ? TT_STR("") : tt_json_mut_get_str(entry, "apiVersion");
        struct tt_str through = tt_json_mut_get_str(entry, "subresource");
        tt_issues_add(conflicts, TT_ISSUE_MANAGER, field, "conflict with \"%.*s\"%s%.*s%s%s%.*s",
                      TT_STR_ARG(tt_json_mut_get_str(entry, "manager")),
                      through.len > 0 ? " with subresource \"" : "", TT_STR_ARG(through),
                      through.len > 0 ? "\"" : "", applies ? "" : " using ", TT_STR_ARG(version));
    }
    tt_json_members_fini(&owned);
}

/* Formats conflicts as kubectl shows them, grouped by manager. */
static struct tt_str conflict_message(const struct tt_issues *conflicts)
{
    const struct tt_issue *items = conflicts->items;
    size_t total = tt_issues_total(conflicts);
    if (conflicts->count == 0) {
        return TT_STR("Apply failed with conflicts");
    }
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, MESSAGE_SIZE_MAX * TT_ISSUES_MAX);
    if (total == 1) {
        tt_buf_printf(&buf, "Apply failed with 1 conflict: %.*s: %.*s",
                      TT_STR_ARG(items[0].message), TT_STR_ARG(items[0].field));
    } else {
        tt_buf_printf(&buf, "Apply failed with %zu conflicts: ", total);
    }
    for (size_t i = 0; total > 1 && i < conflicts->count; i++) {
        if (i == 0 || !tt_str_eq(items[i].message, items[i - 1].message)) {
            struct tt_str owner = tt_str_skip(items[i].message, sizeof "conflict" - 1);
            tt_buf_printf(&buf, "%sconflicts%.*s:", i > 0 ? "\n" : "", TT_STR_ARG(owner));
        }
        tt_buf_printf(&buf, "\n- %.*s", TT_STR_ARG(items[i].field));
    }
    if (conflicts->dropped > 0) {
        tt_buf_printf(&buf, "\nand %zu more", conflicts->dropped);
    }
    const char *copy =
        tt_buf_ok(&buf) ? tt_arena_strndup(conflicts->arena, buf.ptr, buf.len) : NULL;
    return copy != NULL ? tt_str(copy, buf.len) : TT_STR("Apply failed with conflicts");
}

static int resolve_conflicts(struct owners *o, const yyjson_mut_val *own, yyjson_mut_val *changed,
                             struct tt_issues *ret_conflicts, struct tt_err *err)
{
    size_t i, n;
    yyjson_mut_val *entry;
    if (changed == NULL) {
        return TT_OK;
    }
    if (o->manager->force) {
        release(o, changed, own);
        return TT_OK;
    }
    yyjson_mut_arr_foreach(o->managed, i, n, entry)
    {
        yyjson_mut_val *const both[2] = {changed, fields_in(entry)};
        if (entry != own) {
            add_conflicts(ret_conflicts, entry, both, TT_STR(""));
        }
    }
    if (tt_issues_total(ret_conflicts) == 0) {
        return TT_OK;
    }
    ret_conflicts->rejection = conflict_message(ret_conflicts);
    return TT_FAIL(err, TT_ECONFLICT, "%.*s", TT_STR_ARG(ret_conflicts->rejection));
}

/* ---- applying ---- */

/* Removes the fields that the subresource cannot write from a configuration, so that a manager can
 * neither own them nor take them from others. */
static void restrict_config(struct tt_str subresource, struct tt_object *config)
{
    static const char *const lists[] = {"containers", "initContainers"};
    yyjson_mut_val *spec = yyjson_mut_obj_get(config->root, "spec"), *container;
    if (!is_status(subresource) && config->kind->has_status) {
        (void)tt_json_remove(config->root, TT_STR("status")); /* may be absent */
    }
    if (subresource.len == 0) {
        return;
    }
    RETAIN(config->root, "kind", "apiVersion", "metadata",
           is_status(subresource) ? "status" : "spec");
    RETAIN(yyjson_mut_obj_get(config->root, "metadata"), "name", "namespace", "uid",
           "resourceVersion");
    if (tt_str_eq_c(subresource, "ephemeralcontainers")) {
        RETAIN(spec, "ephemeralContainers");
    } else if (tt_str_eq_c(subresource, "resize")) {
        RETAIN(spec, lists[0], lists[1]);
        for (size_t k = 0; k < 2; k++) {
            size_t i, n;
            yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, lists[k]), i, n, container)
            {
                RETAIN(container, "name", "resources", "resizePolicy");
            }
        }
    }
}

/* Computes the ownable fields of an applied configuration. */
static int read_config(struct owners *o, struct tt_object *config, yyjson_mut_val **ret_fields,
                       struct tt_err *err)
{
    if (yyjson_mut_arr_size(tt_managed_get(config)) > 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "metadata.managedFields must be nil");
    }
    restrict_config(o->subresource, config);
    *ret_fields = ownable(o, kinds_fields_of(&o->ctx, root_of(o), config->root));
    if (o->ctx.error != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "failed to create typed patch object: %s",
                       o->ctx.error);
    }
    return o->ctx.is_full ? too_large(err) : TT_OK;
}

static yyjson_mut_val *last_applied_text(yyjson_mut_val *root)
{
    return tt_json_member(tt_json_mut_get(root, "metadata.annotations"), TT_STR(TT_LAST_APPLIED));
}

/* Returns the fields of the stored object that the last client-side apply set, directly or through
 * defaults, and that are unchanged since then. Returns NULL if there are none. */
static yyjson_mut_val *client_side_fields(struct owners *o, yyjson_mut_val *root)
{
    yyjson_mut_doc *doc = o->ctx.doc;
    yyjson_mut_val *last = NULL;
    struct decode decode = {.doc = doc, .arena = o->ctx.arena};
    tt_applied_get(o->ctx.arena, root, &last);
    last = yyjson_mut_is_obj(last) ? tt_json_copy(doc, last) : NULL;
    if (last == NULL || kinds_decode(&decode, o->kind->type, last) != TT_OK ||
        !kinds_fill_defaults(doc, o->kind->type, last, false)) {
        return NULL;
    }
    yyjson_mut_val *annotations = tt_json_mut_get(last, "metadata.annotations");
    if (annotations == NULL) {
        annotations = yyjson_mut_obj(doc);
        o->ctx.is_full |= !tt_json_set(doc, last, "metadata.annotations", annotations);
    }
    o->ctx.is_full |= !tt_json_put(doc, annotations, TT_STR(TT_LAST_APPLIED),
                                   tt_json_copy(doc, last_applied_text(root)));
    yyjson_mut_val *fields = kinds_fields_of(&o->ctx, root_of(o), root);
    kinds_fields_subtract(fields, differences(o, last, root, KINDS_CHANGED | KINDS_ADDED));
    return ownable(o, fields);
}

/* Assigns the existing fields on the first apply, because ownership was not tracked before. Those
 * of a client-side apply get the manager that kubectl migrates, and the others FIRST_MANAGER. */
static void record_first(struct owners *o, yyjson_mut_val *root)
{
    if (yyjson_mut_arr_size(o->managed) > 0) {
        return;
    }
    o->subresource = TT_STR("");
    yyjson_mut_val *fields = ownable(o, kinds_fields_of(&o->ctx, root_of(o), root));
    yyjson_mut_val *client_side = client_side_fields(o, root);
    kinds_fields_subtract(fields, client_side);
    if (client_side != NULL) {
        record(o, TT_STR(CLIENT_MANAGER), "Update", client_side);
    }
    if (yyjson_mut_obj_size(fields) > 0) {
        record(o, TT_STR(FIRST_MANAGER), "Update", fields);
    }
    o->subresource = o->manager->subresource;
}

/* Releases the applied `fields` from the managers that stand for the applier's own earlier writes.
 * The label managed-by names a tool such as Helm that wrote the object before it was tracked. */
static void release_own_updates(struct owners *o, yyjson_mut_val *root, yyjson_mut_val *fields)
{
    yyjson_mut_val *labels = tt_json_mut_get(root, "metadata.labels");
    struct tt_str tool =
        tt_json_mut_str_of(tt_json_member(labels, TT_STR("app.kubernetes.io/managed-by")));
    if (tt_str_eq_nocase(tool, o->manager->name)) {
        kinds_fields_subtract(fields_in(find_entry(o, TT_STR(FIRST_MANAGER), "Update")), fields);
    }
}

/* Lets kubectl move from client-side to server-side apply, as in Kubernetes: it takes over the
 * `changed` fields that its last client-side apply set, unless they were changed since. */
static void release_client_side(struct owners *o, yyjson_mut_val *old, yyjson_mut_val *changed,
                                const yyjson_mut_val *own)
{
    yyjson_mut_val *taken = changed != NULL ? tt_json_copy(o->ctx.doc, changed) : NULL;
    yyjson_mut_val *foreign = taken != NULL ? tt_json_copy(o->ctx.doc, changed) : NULL;
    if (foreign != NULL) {
        kinds_fields_subtract(foreign, client_side_fields(o, old));
        kinds_fields_subtract(taken, foreign);
        release(o, taken, own);
    }
}

/* Replaces the annotation of client-side apply with `config`, so that kubectl can return to it. */
static int renew_last_applied(struct tt_object *object, const struct tt_object *config,
                              struct tt_err *err)
{
    yyjson_mut_val *copy = tt_json_copy(object->doc, config->root);
    int r = copy != NULL ? tt_applied_set(object->doc, copy, err) : too_large(err);
    if (r != TT_OK) {
        return r;
    }
    return tt_json_put(object->doc, tt_json_mut_get(object->root, "metadata.annotations"),
                       TT_STR(TT_LAST_APPLIED), tt_json_copy(object->doc, last_applied_text(copy)))
               ? TT_OK
               : too_large(err);
}

/* Reports whether kubectl applies an object that it has applied on the client before. */
static bool follows_client_side(const struct tt_manager *manager, yyjson_mut_val *stored)
{
    return tt_str_eq_c(manager->name, "kubectl") && manager->subresource.len == 0 &&
           yyjson_mut_get_len(last_applied_text(stored)) > 0;
}

static void prune(struct owners *o, yyjson_mut_val *root, const yyjson_mut_val *own,
                  yyjson_mut_val *fields)
{
    yyjson_mut_val *kept = fields != NULL ? tt_json_copy(o->ctx.doc, fields) : NULL;
    kept = kept != NULL ? kept : yyjson_mut_obj(o->ctx.doc);
    size_t i, n;
    yyjson_mut_val *entry, *last = NULL;
    yyjson_mut_arr_foreach(o->managed, i, n, entry)
    {
        if (entry == own) {
            last = fields_in(entry);
        } else {
            kinds_fields_union(&o->ctx, kept, fields_in(entry));
        }
    }
    yyjson_mut_val *const dropped_kept[2] = {last, kept};
    kinds_fields_prune(&o->ctx, root_of(o), root, dropped_kept);
}

int tt_managed_apply(struct tt_object *object, struct tt_object *config,
                     const struct tt_manager *manager, struct tt_issues *ret_conflicts,
                     struct tt_err *err)
{
    if (object->kind != config->kind) {
        return TT_FAIL(err, TT_EINTERNAL, "the stored object was read in another API version");
    }
    struct owners o = owners_of(object, tt_managed_get(object), manager);
    yyjson_mut_val *fields = NULL;
    int r = o.ctx.is_full ? too_large(err) : read_config(&o, config, &fields, err);
    if (r < 0) {
        return r;
    }
    record_first(&o, object->root);
    yyjson_mut_val *own = find_entry(&o, manager->name, "Apply");
    if (own == NULL && count_of(&o, "Apply") >= TT_MANAGED_APPLIERS_MAX) {
        return TT_FAIL(err, TT_EINVALID, "the object already has the maximum of %d apply managers",
                       TT_MANAGED_APPLIERS_MAX);
    }
    yyjson_mut_val *old = tt_json_copy(object->doc, object->root);
    if (old == NULL) {
        return too_large(err);
    }
    kinds_fields_merge(&o.ctx, root_of(&o), object->root, config->root);
    yyjson_mut_val *changed = differences(&o, old, object->root, KINDS_CHANGED);
    release_own_updates(&o, old, fields);
    if (follows_client_side(manager, old)) {
        release_client_side(&o, old, changed, own);
    }
    r = resolve_conflicts(&o, own, changed, ret_conflicts, err);
    if (r < 0) {
        return r;
    }
    prune(&o, object->root, own, fields);
    yyjson_mut_val *removed = differences(&o, object->root, old, KINDS_ADDED);
    release(&o, removed, own);
    record(&o, manager->name, "Apply", fields != NULL ? fields : yyjson_mut_obj(object->doc));
    r = follows_client_side(manager, object->root) ? renew_last_applied(object, config, err)
                                                   : TT_OK;
    return r != TT_OK ? r : finish(&o, object, err);
}

int tt_managed_create(struct tt_object *config, const struct tt_manager *manager,
                      struct tt_err *err)
{
    struct owners o = owners_of(config, NULL, manager);
    yyjson_mut_val *fields = NULL;
    int r = o.ctx.is_full ? too_large(err) : read_config(&o, config, &fields, err);
    if (r == TT_OK && fields != NULL) {
        record(&o, manager->name, "Apply", fields);
    }
    return r < 0 ? r : finish(&o, config, err);
}

/* ---- other writes ---- */

static bool is_set(yyjson_mut_val *val)
{
    size_t i, n;
    yyjson_mut_val *key, *below;
    if (!yyjson_mut_is_obj(val) || yyjson_mut_obj_size(val) > SET_MEMBERS_MAX) {
        return false;
    }
    yyjson_mut_obj_foreach(val, i, n, key, below)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (!(tt_str_eq_c(name, ".") || (name.len >= 2 && name.ptr[1] == ':')) || !is_set(below)) {
            return false;
        }
    }
    return true;
}

static int check_claimed(yyjson_mut_val *claimed, struct tt_err *err)
{
    size_t i, n;
    yyjson_mut_val *entry;
    bool ok = yyjson_mut_arr_size(claimed) <= ENTRIES_MAX;
    yyjson_mut_arr_foreach(claimed, i, n, entry)
    {
        struct tt_str operation = tt_json_mut_get_str(entry, "operation");
        ok = ok && is_set(fields_in(entry)) &&
             tt_json_mut_get_str(entry, "manager").len <= TT_MANAGER_SIZE_MAX &&
             (tt_str_eq_c(operation, "Apply") || tt_str_eq_c(operation, "Update"));
    }
    return ok ? TT_OK
              : TT_FAIL(err, TT_EINVALID,
                        "metadata.managedFields: Invalid value: must have at most %d entries, each "
                        "with an operation (Apply or Update), a manager of at most %d bytes and "
                        "fieldsV1",
                        ENTRIES_MAX, TT_MANAGER_SIZE_MAX);
}

/* Reports whether claimed is an empty list or has one empty entry, which clients send to clear
 * managedFields. */
static bool is_reset(yyjson_mut_val *claimed)
{
    return yyjson_mut_arr_size(claimed) == 0 ||
           (yyjson_mut_arr_size(claimed) == 1 &&
            yyjson_mut_obj_size(yyjson_mut_arr_get_first(claimed)) == 0);
}

static void record_update(struct owners *o, yyjson_mut_val *written)
{
    struct tt_str name = o->manager->name;
    yyjson_mut_val *own = find_entry(o, name, "Update");
    if (own == NULL && count_of(o, "Update") >= TT_MANAGED_UPDATERS_MAX) {
        name = TT_STR(OTHER_MANAGERS);
        own = find_entry(o, name, "Update");
    }
    release(o, written, own);
    yyjson_mut_val *all = own != NULL ? tt_json_copy(o->ctx.doc, fields_in(own)) : written;
    if (all != NULL && all != written) {
        kinds_fields_union(&o->ctx, all, written);
    }
    record(o, name, "Update", all);
}

static bool tracks_status(yyjson_mut_val *managed)
{
    size_t i, n;
    yyjson_mut_val *entry;
    yyjson_mut_arr_foreach(managed, i, n, entry)
    {
        if (tt_json_member(fields_in(entry), TT_STR("f:status")) != NULL) {
            return true;
        }
    }
    return false;
}

int tt_managed_update(struct tt_object *object, const struct tt_object *old,
                      yyjson_mut_val *claimed, const struct tt_manager *manager, struct tt_err *err)
{
    yyjson_mut_val *managed = tt_managed_get(old);
    if (managed == NULL || (is_status(manager->subresource) && !tracks_status(managed))) {
        return TT_OK;
    }
    if (manager->subresource.len == 0 && yyjson_mut_is_arr(claimed) &&
        !tt_json_equal(claimed, managed)) {
        if (is_reset(claimed)) {
            return tt_managed_set(object, NULL, err);
        }
        int r = check_claimed(claimed, err);
        if (r < 0) {
            return r;
        }
        managed = claimed;
    }
    struct owners o = owners_of(object, managed, manager);
    if (o.ctx.is_full) {
        return too_large(err);
    }
    yyjson_mut_val *written = differences(&o, old->root, object->root, KINDS_CHANGED | KINDS_ADDED);
    release(&o, differences(&o, object->root, old->root, KINDS_ADDED), NULL);
    if (written != NULL) {
        record_update(&o, written);
    }
    return finish(&o, object, err);
}
