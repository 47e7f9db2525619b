/* A revision's data is {"spec":{"template":{...,"$patch":"replace"}}}, the strategic merge patch
 * that clients apply to restore the template. */
#include "reconciler/containers/workloads/revisions.h"

#include "lib/json/build.h"
#include "model/kinds/core/normalize.h"
#include "reconciler/containers/pods.h"

enum { HASH_SIZE = 10, LIMIT_DEFAULT = 10, TRIM_MAX = 10 /* deleted per pass */ };

struct history {
    struct tt_pass *pass;        /* borrowed */
    const struct tt_view *owner; /* borrowed */
    struct revisions *found;     /* the output */
    struct tt_str data;          /* revision data of the current template */
    yyjson_val *desired;         /* `data`, parsed */
    struct tt_str orphan_hash;   /* hash of an orphaned revision of that template, or "" */
};

static struct tt_str copy_str(struct tt_pass *pass, struct tt_str text)
{
    const char *copy = tt_arena_strndup(pass->arena, text.len > 0 ? text.ptr : "", text.len);
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

/* Returns the longest name of a revision. The pods of a StatefulSet have that name in a label. */
static size_t name_size_max(const struct tt_view *owner)
{
    enum { LABEL_VALUE_SIZE_MAX = 63 };
    if (tt_str_eq_c(owner->ref.resource, "statefulsets")) {
        return LABEL_VALUE_SIZE_MAX;
    }
    return CHILD_NAME_SIZE_MAX;
}

/* Hashes the template in the alphabet of generated names. The owner's resource is included, because
 * a DaemonSet and a StatefulSet may share a name and template. */
static struct tt_str hash_of(const struct history *history)
{
    static const char alphabet[] = "bcdfghjklmnpqrstvwxz2456789";
    char out[HASH_SIZE];
    uint64_t hash = tt_str_hash(history->data) ^ tt_str_hash(history->owner->ref.resource);
    if (history->owner->ref.name.len + 1 + HASH_SIZE > name_size_max(history->owner)) {
        hash ^= tt_str_hash(history->owner->ref.name); /* truncated names can be equal */
    }
    for (size_t i = 0; i < HASH_SIZE; i++) {
        out[i] = alphabet[hash % (sizeof alphabet - 1)];
        hash /= sizeof alphabet - 1;
    }
    return copy_str(history->pass, tt_str(out, HASH_SIZE));
}

static int collect_revision(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct history *history = ctx;
    struct revisions *found = history->found;
    struct tt_str kind, name, uid;
    yyjson_mut_doc *copy = NULL;
    if (!tt_view_controller(view, &kind, &name, &uid) ||
        !tt_str_eq(uid, tt_view_uid(history->owner)) || tt_view_is_deleting(view)) {
        return TT_OK;
    }
    if (found->count == REVISIONS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "more than %d revisions", REVISIONS_MAX);
    }
    yyjson_val *data = yyjson_obj_get(view->root, "data");
    if (data == NULL) {
        return TT_OK; /* users can create revisions too */
    }
    yyjson_val *labels = tt_json_get(view->root, "metadata.labels");
    int r = tt_json_mutable(history->pass->arena, data, &copy, err); /* must outlive the peek */
    if (r != TT_OK) {
        return r;
    }
    yyjson_alc alc;
    tt_json_alc(history->pass->arena, &alc);
    yyjson_val *kept = yyjson_doc_get_root(yyjson_mut_doc_imut_copy(copy, &alc));
    struct revision *revision = &found->items[found->count++];
    *revision = (struct revision){
        .name = copy_str(history->pass, view->ref.name),
        .hash = copy_str(history->pass, tt_json_str_of(yyjson_obj_get(labels, POD_REVISION_LABEL))),
        .number = tt_json_get_i64(view->root, "revision", 0),
        .template = tt_json_get(kept, "spec.template"),
        .is_name_too_long = view->ref.name.len > name_size_max(history->owner)};
    if (revision->hash.len == 0) { /* created by another client */
        revision->hash = revision->name;
    }
    return TT_OK;
}

/* Sets *ret_same to whether `template` produces the same pods as the owner's. They can differ in
 * form if different versions stored them. */
static int compare_template(const struct history *history, yyjson_val *template, bool *ret_same,
                            struct tt_err *err)
{
    yyjson_val *desired = tt_json_get(history->desired, "spec.template");
    *ret_same = tt_json_iequal(template, desired);
    if (*ret_same || !yyjson_is_obj(template)) {
        return TT_OK;
    }
    yyjson_mut_doc *doc = tt_json_new(history->pass->arena);
    yyjson_mut_val *a = yyjson_val_mut_copy(doc, template), *b = yyjson_val_mut_copy(doc, desired);
    if (a == NULL || b == NULL || !tt_pod_template_complete(history->pass->kinds, doc, a) ||
        !tt_pod_template_complete(history->pass->kinds, doc, b)) {
        return TT_TOO_LARGE(err, "the pod template");
    }
    *ret_same = tt_json_equal(a, b);
    return TT_OK;
}

/* Notes a revision of the owner's template that an earlier owner of the same name left behind. Its
 * name can differ from the one that the template hashes to now. */
static int find_orphan(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct history *history = ctx;
    struct tt_str kind, name, uid, owner = history->owner->ref.name;
    struct tt_str hash = tt_json_str_of(
        yyjson_obj_get(tt_json_get(view->root, "metadata.labels"), POD_REVISION_LABEL));
    bool is_same = false;
    if (tt_view_controller(view, &kind, &name, &uid) || tt_view_is_deleting(view) ||
        hash.len != HASH_SIZE || view->ref.name.len != owner.len + 1 + HASH_SIZE ||
        !tt_str_starts(view->ref.name, owner) || !tt_str_ends(view->ref.name, hash)) {
        return TT_OK;
    }
    int r = compare_template(history, tt_json_get(view->root, "data.spec.template"), &is_same, err);
    if (is_same) {
        history->orphan_hash = copy_str(history->pass, hash);
    }
    return r;
}

static int read_template(struct history *history, struct tt_err *err)
{
    yyjson_mut_doc *doc = tt_json_new(history->pass->arena);
    yyjson_val *template = tt_json_get(history->owner->root, "spec.template");
    yyjson_mut_val *copy = doc != NULL ? yyjson_val_mut_copy(doc, template) : NULL;
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *parsed = NULL;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    if (copy == NULL || !tt_json_put_str(doc, copy, TT_STR("$patch"), TT_STR("replace"))) {
        return TT_FAIL(err, TT_ETOOLARGE, "build revision: memory limit exceeded");
    }
    tt_json_mut_write(&text, TT_JSON_BUILD(doc, "{spec: {template: %}}", TT_IN(copy)));
    history->data = copy_str(history->pass, tt_buf_view(&text));
    int r = tt_json_read(history->pass->arena, history->data, &parsed, err);
    history->desired = yyjson_doc_get_root(parsed);
    return r;
}

static const struct tt_kind *kind_of(const struct tt_pass *pass)
{
    const struct tt_kind *kind =
        tt_kinds_kind(pass->kinds, TT_STR("apps/v1"), TT_STR("ControllerRevision"));
    TT_ASSERT(kind != NULL);
    return kind;
}

static int view_revision(const struct history *history, const struct revision *revision,
                         struct tt_view *ret, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR("apps"), TT_STR("controllerrevisions"),
                                      history->owner->ref.ns, revision->name};
    return tt_pass_get(history->pass, &ref, ret, err);
}

/* Adopts a revision that an earlier owner of the same name left behind, as `delete
 * --cascade=orphan` does. */
static int adopt_revision(struct history *history, const struct tt_view *orphan, struct tt_err *err)
{
    struct tt_str kind, name, uid;
    if (tt_view_controller(orphan, &kind, &name, &uid) || tt_view_is_deleting(orphan)) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "revision %.*s has another owner or is being deleted",
                       TT_STR_ARG(orphan->ref.name));
    }
    history->found->newest.number = tt_json_get_i64(orphan->root, "revision", 0);
    return adopt_orphan(history->pass, history->owner, orphan, err);
}

static int create(struct history *history, int64_t number, struct tt_err *err)
{
    struct tt_pass *pass = history->pass;
    const struct tt_view *owner = history->owner;
    struct tt_str hash = history->orphan_hash.len > 0 ? history->orphan_hash : hash_of(history);
    char *name = child_name(pass->arena, owner, hash, name_size_max(owner));
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    yyjson_mut_val *reference = owner_reference(doc, owner, tt_pass_kind(pass, &owner->ref));
    yyjson_mut_val *root = TT_JSON_BUILD(
        doc, "{metadata: {name: %, labels: %?, ownerReferences: [%]}, data: %, revision: %}",
        TT_IN(name != NULL ? name : ""),
        TT_IN(tt_json_get(owner->root, "spec.template.metadata.labels")), TT_IN(reference),
        TT_IN(history->desired), TT_IN(number));
    if (name == NULL || root == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "build revision: memory limit exceeded");
    }
    yyjson_mut_doc_set_root(doc, root);
    if (!put_metadata_entry(doc, "labels", POD_REVISION_LABEL, hash)) {
        return TT_FAIL(err, TT_ETOOLARGE, "build revision: memory limit exceeded");
    }
    history->found->newest = (struct revision){
        tt_str_c(name), hash, number, tt_json_get(history->desired, "spec.template"), false};
    struct tt_view existing;
    int r = view_revision(history, &history->found->newest, &existing, err);
    if (r != TT_OK || existing.item != NULL) {
        return r != TT_OK ? r : adopt_revision(history, &existing, err);
    }
    return tt_pass_create(pass, kind_of(pass), owner->ref.ns, doc, err);
}

/* Makes the revision of a restored template the newest. */
static int renumber(struct history *history, int64_t number, struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = view_revision(history, &history->found->newest, &view, err);
    if (r == TT_OK) {
        r = tt_pass_edit(history->pass, &view, &object, err);
    }
    if (r == TT_OK && !tt_json_put_i64(object.doc, object.root, TT_STR("revision"), number)) {
        r = TT_FAIL(err, TT_ETOOLARGE, "update revision: memory limit exceeded");
    }
    history->found->newest.number = number;
    return r == TT_OK ? tt_pass_update(history->pass, &view, &object, TT_PART_MAIN, err) : r;
}

static int newest_first(const void *left, const void *right)
{
    const struct revision *a = left;
    const struct revision *b = right;
    return (a->number < b->number) - (a->number > b->number);
}

/* Sorts the revisions, and selects the newest that has the owner's template. If there is none,
 * searches the orphans. */
static int find_current(struct history *history, const struct tt_object_ref *all,
                        struct tt_err *err)
{
    struct revisions *found = history->found;
    qsort(found->items, found->count, sizeof found->items[0], newest_first);
    for (size_t i = 0; i < found->count; i++) {
        if (found->items[i].is_name_too_long) {
            continue;
        }
        bool is_same = false;
        int r = compare_template(history, found->items[i].template, &is_same, err);
        if (is_same) {
            found->newest = found->items[i];
        }
        if (r != TT_OK || is_same) {
            return r;
        }
    }
    const struct tt_pass_search search = {
        .prefix = all, .needle = history->owner->ref.name, .each = find_orphan, .ctx = history};
    return tt_pass_search(history->pass, &search, err);
}

static int trim(struct history *history,
                bool (*is_used)(void *ctx, const struct revision *revision), void *ctx,
                struct tt_err *err)
{
    struct revisions *found = history->found;
    int64_t limit = tt_view_i64(history->owner, "spec.revisionHistoryLimit", LIMIT_DEFAULT);
    int64_t kept = 0;
    size_t deleted = 0;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < found->count && deleted < TRIM_MAX; i++) {
        const struct revision *revision = &found->items[i];
        struct tt_view view;
        bool is_blocked = false;
        if (!tt_str_eq(revision->name, found->newest.name) && !is_used(ctx, revision) &&
            ++kept > limit) {
            r = view_revision(history, revision, &view, err);
            if (r == TT_OK) {
                r = tt_reviewed_delete(history->pass, history->owner, &view, &is_blocked, err);
            }
            deleted += !is_blocked;
        }
    }
    return r;
}

int revisions_reconcile(struct tt_pass *pass, const struct tt_view *owner,
                        bool (*is_used)(void *ctx, const struct revision *revision), void *ctx,
                        struct revisions *ret, struct tt_err *err)
{
    const struct tt_object_ref all = {
        .group = TT_STR("apps"), .resource = TT_STR("controllerrevisions"), .ns = owner->ref.ns};
    struct history history = {.pass = pass, .owner = owner, .found = ret};
    const struct tt_pass_search search = {
        .prefix = &all, .needle = tt_view_uid(owner), .each = collect_revision, .ctx = &history};
    int64_t highest = 0;
    ret->count = 0;
    ret->newest = (struct revision){.number = 0};
    int r = read_template(&history, err);
    if (r == TT_OK) {
        r = tt_pass_search(pass, &search, err);
    }
    if (r == TT_OK) {
        r = find_current(&history, &all, err);
    }
    for (size_t i = 0; i < ret->count; i++) {
        highest = ret->items[i].number > highest ? ret->items[i].number : highest;
    }
    int64_t next = highest < INT64_MAX ? highest + 1 : highest; /* users can set any number */
    if (r == TT_OK && ret->newest.name.len == 0) {
        r = create(&history, next, err);
    } else if (r == TT_OK && ret->newest.number < highest) {
        r = renumber(&history, next, err);
    }
    return r == TT_OK ? trim(&history, is_used, ctx, err) : r;
}

const struct revision *revisions_find(const struct revisions *revisions, struct tt_str name)
{
    if (tt_str_eq(revisions->newest.name, name)) {
        return &revisions->newest;
    }
    for (size_t i = 0; i < revisions->count; i++) {
        if (tt_str_eq(revisions->items[i].name, name) && !revisions->items[i].is_name_too_long) {
            return &revisions->items[i];
        }
    }
    return NULL;
}
