/* A pass reads one immutable store version and buffers a bounded list of writes.
 *
 * Every write carries the revision that it was based on (0 for a create), which becomes a compare
 * of the transaction. tt_pass_rely adds compares for rows that were only read. When the list is
 * full, the reconcile function stops with TT_EBUSY; the engine commits the buffered writes and
 * reconciles again. */
#include "reconciler/engine/pass.h"

#include "api/admission/reviews/budget.h"
#include "base/intmath.h"
#include "base/map.h"
#include "model/crd/conversion.h"
#include "model/object/renames.h"
#include "model/object/secret.h"
#include "model/object/storable.h"
#include "reconciler/engine/attempt/attempt.h"
#include "reconciler/engine/audit/record.h"
#include "reconciler/engine/cost/resize.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/engine/pass_convert.h"

enum {
    ARENA_CHUNK = 64 << 10,
    WRITE_OVERHEAD = 256, /* bytes per write, including encryption */
    /* A depleted pass without writes may still admit one of its own, such as a StackRevision. */
    OBJECT_SCAN_CHARGE_MAX = TT_ADMISSION_SCANNED_SIZE_MAX / 2,
};

struct tt_pass *tt_pass_new(struct tt_version *version, struct tt_kinds *kinds,
                            const struct tt_clock *clock, uint64_t seed)
{
    struct tt_pass *pass = TT_NEW(struct tt_pass);
    pass->version = tt_version_ref(version);
    pass->kinds = tt_kinds_ref(kinds);
    pass->arena = tt_arena_new(ARENA_CHUNK, TT_PASS_ARENA_MAX);
    pass->now_ms = pass->wall_ms = tt_clock_wall_ms(clock);
    pass->monotonic_ms = tt_clock_ms(clock);
    tt_rng_seed(&pass->rng, seed);
    pass->replay = (struct tt_pass_replay_state){.seed = seed, .now_ms = pass->now_ms};
    return pass;
}

void tt_pass_replay(struct tt_pass *pass, const struct tt_pass_replay_state *replay)
{
    tt_rng_seed(&pass->rng, replay->seed);
    pass->now_ms = replay->now_ms;
    pass->uids = replay->uids;
    pass->replay = *replay;
}

static void generate_uid(struct tt_pass *pass, char ret_uid[TT_UUID_TEXT_SIZE])
{
    if (!pass->replay.has_uids) {
        tt_random_bytes(&pass->uids, sizeof pass->uids);
        pass->replay.uids = pass->uids;
        pass->replay.has_uids = true;
    }
    tt_rng_uuid(&pass->uids, ret_uid);
}

void tt_pass_keep_events(struct tt_pass *pass)
{
    tt_arena_free(TT_TAKE(pass->peeked));
    tt_arena_free(TT_TAKE(pass->arena));
    pass->write_count = pass->side_write_count = pass->relied_count = 0;
    pass->reads = NULL;
}

void tt_pass_free(struct tt_pass *pass)
{
    if (pass == NULL) {
        return;
    }
    tt_pass_keep_events(pass);
    tt_arena_free(pass->event_arena);
    tt_map_free(pass->protected_rows);
    tt_kinds_unref(pass->kinds);
    tt_version_unref(pass->version);
    tt_free(pass);
}

bool tt_item_json(const struct tt_pass_seal *seal, const struct tt_item *item,
                  struct tt_arena *arena, struct tt_str *ret_text)
{
    if (item != NULL && item->value.codec == TT_CODEC_JSON) {
        *ret_text = item->value.bytes;
        return true;
    }
    if (item == NULL || item->value.codec != TT_CODEC_SEALED || seal == NULL) {
        return false;
    }
    tt_arena_hold_secret(arena);
    return seal->open(seal, item, arena, ret_text, NULL) == TT_OK;
}

static int too_large(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the pass exceeds its memory limit of %d MiB",
                   TT_PASS_ARENA_MAX >> 20);
}

static int missing(const struct tt_view *view, struct tt_err *err)
{
    return TT_FAIL(err, TT_ENOTFOUND, "cannot change %.*s \"%.*s\": it does not exist",
                   TT_STR_ARG(view->ref.resource), TT_STR_ARG(view->ref.name));
}

/* Builds the store key of an object, or its list prefix, in the arena. */
static int arena_key(struct tt_pass *pass, const struct tt_object_ref *ref, bool prefix,
                     struct tt_str *ret_key, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, 2 * TT_OBJECT_KEY_SIZE_MAX);
    int r = prefix ? tt_key_list_prefix(&buf, ref, err) : tt_key_object(&buf, ref, err);
    if (r != TT_OK) {
        return r;
    }
    char *copy = tt_arena_strndup(pass->arena, buf.ptr, buf.len);
    if (copy == NULL) {
        return too_large(err);
    }
    *ret_key = tt_str(copy, buf.len);
    return TT_OK;
}

static int view_in(const struct tt_pass *pass, struct tt_arena *arena, const struct tt_item *item,
                   struct tt_view *ret_view, struct tt_err *err)
{
    yyjson_doc *doc;
    struct tt_view view = {.item = item, .root = NULL};
    if (!tt_key_parse(item->key, &view.ref)) {
        return TT_FAIL(err, TT_EINVALID, "%.*s is not an object", TT_STR_ARG(item->key));
    }
    struct tt_str text;
    size_t failure_count = tt_arena_failure_count(arena);
    if (!tt_item_json(pass->seal, item, arena, &text)) {
        *ret_view = view; /* encrypted: only key and revision are visible */
        return tt_arena_failure_count(arena) == failure_count ? TT_OK : too_large(err);
    }
    int r = tt_renames_read(arena, text, &doc, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "read stored %.*s", TT_STR_ARG(item->key));
    }
    view.root = yyjson_doc_get_root(doc);
    view.arena = arena;
    *ret_view = view;
    return TT_OK;
}

int tt_pass_view(struct tt_pass *pass, const struct tt_item *item, struct tt_view *ret_view,
                 struct tt_err *err)
{
    if (pass->deputy != NULL) {
        tt_pass_audit_read(pass, item->key);
    }
    return view_in(pass, pass->arena, item, ret_view, err);
}

int tt_pass_peek(struct tt_pass *pass, const struct tt_item *item, struct tt_view *ret_view,
                 struct tt_err *err)
{
    if (pass->peeked == NULL) {
        pass->peeked = tt_arena_new(ARENA_CHUNK, TT_PASS_ARENA_MAX);
    }
    tt_arena_reset(pass->peeked);
    return view_in(pass, pass->peeked, item, ret_view, err);
}

int tt_pass_get(struct tt_pass *pass, const struct tt_object_ref *ref, struct tt_view *ret_view,
                struct tt_err *err)
{
    struct tt_str key = TT_STR_NONE;
    int r = arena_key(pass, ref, false, &key, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_item *item = tt_version_get(pass->version, key);
    if (item == NULL) {
        *ret_view = (struct tt_view){.item = NULL};
        return tt_key_parse(key, &ret_view->ref)
                   ? TT_OK
                   : TT_FAIL(err, TT_EBADREQUEST, "%.*s is not an object", TT_STR_ARG(key));
    }
    return tt_pass_view(pass, item, ret_view, err);
}

int tt_pass_search(struct tt_pass *pass, const struct tt_pass_search *search, struct tt_err *err)
{
    struct tt_str from = TT_STR_NONE;
    int r = arena_key(pass, search->prefix, true, &from, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO_BUF struct tt_buf end;
    tt_buf_init(&end, 2 * TT_OBJECT_KEY_SIZE_MAX);
    tt_key_prefix_end(from, &end);
    TT_AUTO(tt_scan) scan = NULL;
    r = tt_scan_new(pass->version, from, tt_buf_view(&end), 0, &scan, err);
    const struct tt_item *item;
    while (r == TT_OK && (item = tt_scan_next(scan)) != NULL) {
        struct tt_view view;
        pass->scanned_size += item->value.bytes.len;
        if (search->needle.len > 0 && item->value.codec == TT_CODEC_JSON &&
            tt_str_find_str(item->value.bytes, search->needle) < 0) {
            continue;
        }
        r = tt_pass_peek(pass, item, &view, err);
        if (r == TT_OK) {
            r = search->each(search->ctx, &view, err);
        }
    }
    return r;
}

int tt_pass_each(struct tt_pass *pass, const struct tt_object_ref *prefix,
                 int (*each)(void *ctx, const struct tt_view *view, struct tt_err *err), void *ctx,
                 struct tt_err *err)
{
    const struct tt_pass_search search = {.prefix = prefix, .each = each, .ctx = ctx};
    return tt_pass_search(pass, &search, err);
}

static int rely_on(struct tt_pass *pass, const struct tt_compare *row, struct tt_err *err)
{
    for (size_t i = 0; i < pass->relied_count; i++) {
        if (tt_str_eq(pass->relied[i].key, row->key)) {
            return TT_OK;
        }
    }
    size_t max = sizeof pass->relied / sizeof pass->relied[0];
    if (pass->relied_count == max) {
        return TT_FAIL(err, TT_EBUSY, "the pass relies on more than %zu rows", max);
    }
    pass->relied[pass->relied_count++] = *row;
    return TT_OK;
}

int tt_pass_rely(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err)
{
    struct tt_str key;
    if (view->item != NULL) {
        key = view->item->key;
    } else {
        int r = arena_key(pass, &view->ref, false, &key, err);
        if (r != TT_OK) {
            return r;
        }
    }
    const struct tt_compare row = {
        .key = key, .mod_revision = view->item != NULL ? view->item->mod_revision : 0};
    return rely_on(pass, &row, err);
}

const struct tt_kind *tt_pass_kind(const struct tt_pass *pass, const struct tt_object_ref *ref)
{
    size_t count = tt_kinds_count(pass->kinds);
    for (size_t i = 0; i < count; i++) {
        const struct tt_kind *kind = tt_kinds_at(pass->kinds, i);
        if (tt_str_eq(kind->group, ref->group) && tt_str_eq(kind->plural, ref->resource) &&
            !kind->is_other_version) {
            return kind;
        }
    }
    return NULL;
}

/* Loads the text of `item`. The text is cached, so an edit and its update decrypt only once. */
static bool open_edited(struct tt_pass *pass, const struct tt_item *item)
{
    if (pass->edited != item) {
        bool is_open = tt_item_json(pass->seal, item, pass->arena, &pass->edited_text);
        pass->edited = is_open ? item : NULL;
    }
    return pass->edited != NULL;
}

int pass_copy_as(struct tt_pass *pass, const struct tt_view *view, const struct tt_kind *kind,
                 struct tt_object *ret_object, struct tt_err *err)
{
    if (view->item == NULL) {
        return missing(view, err);
    }
    kind = kind != NULL ? kind : pass_stored_kind(pass, view, pass->arena);
    if (kind != NULL && view->root != NULL && view->arena == pass->arena) {
        return tt_object_parsed(kind, pass->arena, view->root, 0, ret_object, err);
    }
    if (kind == NULL || !open_edited(pass, view->item)) {
        return TT_FAIL(err, TT_EINVALID,
                       "cannot edit %.*s: its kind is unknown or it cannot be decrypted",
                       TT_STR_ARG(view->item->key));
    }
    return tt_object_stored(kind, pass->arena, pass->edited_text, 0, ret_object, err);
}

static size_t size_of(const struct tt_pass_write *write)
{
    return WRITE_OVERHEAD + 2 * write->key.len + write->json.len;
}

bool tt_pass_has_written(const struct tt_pass *pass, struct tt_str key)
{
    size_t i = 0;
    while (i < pass->write_count && !tt_str_eq(pass->writes[i].key, key)) {
        i++;
    }
    return i < pass->write_count;
}

static int add_write(struct tt_pass *pass, const struct tt_pass_write *write, struct tt_err *err)
{
    if (tt_pass_has_written(pass, write->key)) {
        return TT_FAIL(err, TT_EINVALID, "cannot write %.*s twice in one pass",
                       TT_STR_ARG(write->key));
    }
    for (size_t i = 0; i < pass->side_write_count; i++) {
        if (tt_str_eq(pass->side_writes[i].key, write->key)) {
            return TT_FAIL(err, TT_EBUSY,
                           "admission of an earlier write in this pass also changes this object");
        }
    }
    size_t size = size_of(write);
    if (pass->write_count == TT_PASS_WRITES_MAX ||
        (pass->write_count > 0 && pass->write_size + size > TT_PASS_SIZE_MAX)) {
        return TT_FAIL(err, TT_EBUSY, "the pass exceeds %d writes or %d KiB", TT_PASS_WRITES_MAX,
                       TT_PASS_SIZE_MAX >> 10);
    }
    pass->writes[pass->write_count] = *write;
    pass->writes[pass->write_count++].user = pass_audit_user(pass);
    pass->write_size += size;
    return TT_OK;
}

void tt_pass_truncate(struct tt_pass *pass, size_t write_count)
{
    TT_ASSERT(write_count <= pass->write_count);
    while (pass->write_count > write_count) {
        const struct tt_pass_write *write = &pass->writes[--pass->write_count];
        pass->write_size -= size_of(write);
    }
}

bool tt_pass_is_full(const struct tt_pass *pass)
{
    size_t largest = WRITE_OVERHEAD + 2 * TT_KEY_SIZE_MAX + TT_OBJECT_GROWN_MAX;
    return pass->write_count == TT_PASS_WRITES_MAX ||
           (pass->write_count > 0 &&
            (pass->write_size + largest > TT_PASS_SIZE_MAX || pass_capacity_lacks_memory(pass)));
}

static int add_put(struct tt_pass *pass, struct tt_str key, uint64_t mod_revision,
                   const struct tt_object *object, struct tt_err *err)
{
    struct tt_object whole = *object;
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_SECRET_JSON_MAX);
    struct tt_pass_write write = {.kind = TT_OP_PUT, .key = key, .mod_revision = mod_revision};
    bool has_versions = whole.kind->conversion != NULL || whole.versions != NULL;
    const struct tt_item *stored =
        has_versions && mod_revision > 0 ? tt_version_get(pass->version, key) : NULL;
    int r = has_versions ? pass_convert_written(pass, stored, &whole, err) : TT_OK;
    r = r ? r : tt_object_encode(&whole, &buf, &write.splice, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "encode %.*s", TT_STR_ARG(key));
    }
    char *json = tt_arena_strndup(pass->arena, buf.ptr, buf.len);
    if (json == NULL) {
        return too_large(err);
    }
    write.json = tt_str(json, buf.len);
    return add_write(pass, &write, err);
}

static bool has_written_suffix(const struct tt_pass *pass, struct tt_str suffix)
{
    for (size_t i = 0; i < pass->write_count; i++) {
        if (tt_str_ends(pass->writes[i].key, suffix)) {
            return true;
        }
    }
    return false;
}

/* Generates a five-character suffix for generateName that no write of the pass has. The alphabet
 * cannot spell words. A collision with a stored object fails the commit, which repeats the pass. */
static void name_suffix(struct tt_pass *pass, char out[6])
{
    static const char alphabet[] = "bcdfghjklmnpqrstvwxz2456789";
    out[5] = 0;
    do {
        for (size_t i = 0; i < 5; i++) {
            out[i] = alphabet[tt_rng_below(&pass->rng, sizeof alphabet - 1)];
        }
    } while (has_written_suffix(pass, tt_str(out, 5)));
}

/* Keeps the writes that admission added. Returns TT_EBUSY if the pass already writes one of their
 * keys. */
static int keep_side_writes(struct tt_pass *pass, const struct tt_admission *admission,
                            struct tt_err *err)
{
    for (size_t i = 0; i < admission->extra_op_count; i++) {
        if (tt_pass_has_written(pass, admission->extra_ops[i].key)) {
            return TT_FAIL(
                err, TT_EBUSY,
                "admission of the new object changes an object that this pass already writes");
        }
    }
    memcpy(pass->side_writes, admission->extra_ops, sizeof pass->side_writes);
    pass->side_write_count = admission->extra_op_count;
    return TT_OK;
}

static int admit_update(struct tt_admission *admission, struct tt_object *object,
                        const struct tt_object *old, enum tt_object_part part, struct tt_err *err)
{
    int r = tt_admit_prepare(admission, object, old, part, err);
    r = r ? r : tt_admit_update(admission, object, old, err);
    r = r ? r : tt_object_validate_update(object, old, part, admission->causes, err);
    return r ? r : tt_admit_validate(admission, object, old, part, err);
}

static int rely_on_all(struct tt_pass *pass, const struct tt_admission *admission,
                       struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < admission->compare_count; i++) {
        r = rely_on(pass, &admission->compares[i], err);
    }
    return r;
}

/* Runs admission as for a client, without a subject, and relies on the rows that admission read.
 * `params` is set for a create; for an update it is NULL and `old` is set. */
static int admit(struct tt_pass *pass, struct tt_object *object,
                 const struct tt_object_create *params, const struct tt_object *old,
                 enum tt_object_part part, struct tt_err *err)
{
    uint64_t left, scanned_size = 0;
    if (pass->admission_scanned_size >=
        (uint64_t)TT_ADMISSION_SCANNED_SIZE_MAX * (pass->write_count > 0 ? 1 : 2)) {
        return TT_FAIL(err, TT_EBUSY, "the pass has spent its budget for scans in admission");
    }
    if (pass_capacity_lacks_memory(pass) && pass_capacity_has_grown(pass)) {
        return TT_FAIL(err, TT_EBUSY, "the pass has spent its memory for admission");
    }
    int r = tt_reviews_begin_object(pass->reviews, pass->write_count > 0, &left, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_issues causes;
    tt_issues_init(&causes, pass->arena);
    struct tt_admission admission = {.version = pass->version,
                                     .arena = pass->arena,
                                     .kinds = pass->kinds,
                                     .reviews = pass->reviews,
                                     .deputy = pass->deputy,
                                     .sealer = pass->seal != NULL ? pass->seal->sealer : NULL,
                                     .causes = &causes,
                                     .now_ms = pass->now_ms,
                                     .extra_op_count = pass->side_write_count,
                                     .scanned_size = &scanned_size};
    memcpy(admission.extra_ops, pass->side_writes, sizeof pass->side_writes);
    r = params != NULL ? tt_admit_create(&admission, object, params, err)
                       : admit_update(&admission, object, old, part, err);
    tt_reviews_end_object(pass->reviews, left);
    pass->admission_scanned_size += tt_u64_min(scanned_size, OBJECT_SCAN_CHARGE_MAX);
    if (r == TT_EPENDING) { /* continue, to collect further webhook requests */
        pass->is_pending = true;
        return TT_OK;
    }
    if (r == TT_OK) {
        r = rely_on_all(pass, &admission, err);
    }
    pass->ns_is_terminating |= admission.ns_is_terminating;
    return r != TT_OK ? r : keep_side_writes(pass, &admission, err);
}

/* Returns TT_EBUSY if the pass already writes this name. A spec may list a name twice; the next
 * pass then finds the first object. Invalid names are left to admission. */
static int check_unwritten(struct tt_pass *pass, const struct tt_object_ref *ref,
                           struct tt_err *err)
{
    struct tt_str key = TT_STR_NONE;
    if (ref->name.len == 0 || arena_key(pass, ref, false, &key, NULL) != TT_OK) {
        return TT_OK;
    }
    return tt_pass_has_written(pass, key)
               ? TT_FAIL(err, TT_EBUSY, "this pass already writes %.*s", TT_STR_ARG(key))
               : TT_OK;
}

static int create(struct tt_pass *pass, const struct tt_kind *kind, struct tt_str ns,
                  yyjson_mut_doc *doc, struct tt_err *err)
{
    struct tt_object object = {
        .kind = kind, .arena = pass->arena, .doc = doc, .root = yyjson_mut_doc_get_root(doc)};
    struct tt_issues issues;
    tt_issues_init(&issues, pass->arena);
    char uid[TT_UUID_TEXT_SIZE];
    char suffix[6];
    struct tt_str group = tt_kind_stored(kind)->group;
    generate_uid(pass, uid);
    name_suffix(pass, suffix);
    const struct tt_object_create params = {
        .ns = ns, .now_ms = pass->now_ms, .uid = uid, .name_suffix = suffix};
    int r = tt_object_adopt(&object, TT_FIELDS_STRICT, &issues, err);
    if (r == TT_OK) {
        const struct tt_object_ref requested = {group, kind->plural, ns, tt_object_name(&object)};
        r = check_unwritten(pass, &requested, err);
    }
    if (r == TT_OK) {
        r = admit(pass, &object, &params, NULL, TT_PART_MAIN, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "create %.*s", TT_STR_ARG(kind->kind));
    }
    const struct tt_object_ref ref = {group, kind->plural, ns, tt_object_name(&object)};
    struct tt_str key;
    r = arena_key(pass, &ref, false, &key, err);
    return r != TT_OK ? r : add_put(pass, key, 0, &object, err);
}

/* Checks an admitted write, whose result so far is `r`, against the store's limits. On failure,
 * discards its side writes, because the controller may still commit the rest of the pass. */
static int finish_admitted(struct tt_pass *pass, const struct tt_pass_savepoint *before,
                           bool is_scaling, int r, struct tt_err *err)
{
    if (r == TT_OK && pass->write_count > before->write_count) {
        r = pass_capacity_check_last(pass, pass->deputy != NULL && !is_scaling, err);
    }
    if (r != TT_OK) {
        pass->side_write_count = before->side_write_count;
        memcpy(pass->side_writes, before->side_writes, sizeof pass->side_writes);
    }
    return r;
}

int tt_pass_create(struct tt_pass *pass, const struct tt_kind *kind, struct tt_str ns,
                   yyjson_mut_doc *doc, struct tt_err *err)
{
    const struct tt_pass_savepoint before = tt_pass_save(pass);
    return finish_admitted(pass, &before, false, create(pass, kind, ns, doc, err), err);
}

/* Discards the write at index `at`, if any, if it stores the same text again. Encoding normalizes
 * values, so such an object differs from the stored one in every pass and would never converge. */
static void drop_if_unchanged(struct tt_pass *pass, const struct tt_view *view, size_t at)
{
    if (pass->write_count > at && open_edited(pass, view->item) &&
        tt_str_eq(pass->writes[at].json, pass->edited_text)) {
        tt_pass_truncate(pass, at);
    }
}

static int add_update(struct tt_pass *pass, const struct tt_view *view,
                      const struct tt_object *object, const struct tt_object *old,
                      struct tt_err *err)
{
    if (tt_object_deletion_complete(object)) {
        const struct tt_pass_write write = {
            .kind = TT_OP_DELETE, .key = view->item->key, .mod_revision = view->item->mod_revision};
        return add_write(pass, &write, err);
    }
    if (tt_object_equal(object, old)) {
        return TT_OK;
    }
    size_t before = pass->write_count;
    int r = add_put(pass, view->item->key, view->item->mod_revision, object, err);
    drop_if_unchanged(pass, view, before);
    return r;
}

int tt_pass_update(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                   enum tt_object_part part, struct tt_err *err)
{
    if (view->item == NULL) {
        return missing(view, err);
    }
    struct tt_object old;
    int r = tt_pass_edit_as(pass, view, object->kind, &old, err);
    if (r == TT_OK) {
        r = tt_object_prepare_update(object, &old, part, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "update %.*s", TT_STR_ARG(view->item->key));
    }
    return add_update(pass, view, object, &old, err);
}

static int update_admitted(struct tt_pass *pass, const struct tt_view *view,
                           struct tt_object *object, enum tt_object_part part, bool is_scaling,
                           struct tt_err *err)
{
    struct tt_object old;
    const struct tt_pass_savepoint before = tt_pass_save(pass);
    int r = tt_pass_edit_as(pass, view, object->kind, &old, err);
    if (r == TT_OK) {
        r = tt_object_prepare_update(object, &old, part, err);
    }
    if (r == TT_OK && !tt_object_equal(object, &old)) {
        r = admit(pass, object, NULL, &old, part, err);
    }
    r = r == TT_OK ? add_update(pass, view, object, &old, err)
                   : TT_WRAP(err, r, "change %.*s", TT_STR_ARG(view->item->key));
    return finish_admitted(pass, &before, is_scaling, r, err);
}

int tt_pass_update_admitted(struct tt_pass *pass, const struct tt_view *view,
                            struct tt_object *object, struct tt_err *err)
{
    return update_admitted(pass, view, object, TT_PART_MAIN, false, err);
}

int tt_pass_scale(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                  struct tt_err *err)
{
    return update_admitted(pass, view, object, TT_PART_MAIN, true, err);
}

int tt_pass_resize(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                   struct tt_err *err)
{
    return update_admitted(pass, view, object, TT_PART_RESIZE, true, err);
}

/* Relies on the object if the pass has `before` earlier writes but added no status write. `r` is
 * the result of the status update. */
static int rely_if_unwritten(struct tt_pass *pass, const struct tt_view *view, size_t before, int r,
                             struct tt_err *err)
{
    if ((r != TT_OK && r != TT_EBUSY) || before == 0 || pass->write_count > before) {
        return r;
    }
    int relied = tt_pass_rely(pass, view, err);
    return relied != TT_OK ? relied : r;
}

int tt_pass_update_status(struct tt_pass *pass, const struct tt_view *view,
                          struct tt_object *object, struct tt_err *err)
{
    size_t before = pass->write_count;
    int r = tt_pass_update(pass, view, object, TT_PART_STATUS, err);
    return rely_if_unwritten(pass, view, before, r, err);
}

int tt_pass_edit_status(struct tt_pass *pass, const struct tt_view *view,
                        struct tt_object *ret_object, struct tt_err *err)
{
    const struct tt_kind *kind = tt_pass_kind(pass, &view->ref);
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    yyjson_mut_val *root = doc != NULL ? yyjson_mut_obj(doc) : NULL;
    yyjson_val *status = yyjson_obj_get(view->root, "status");
    if (kind == NULL || kind->schema != NULL || kind->alias != NULL || view->root == NULL) {
        return TT_FAIL(err, TT_EINVALID,
                       "cannot edit the status of %.*s: it is unreadable or not of a built-in kind",
                       TT_STR_ARG(view->ref.name));
    }
    if (root == NULL ||
        (status != NULL &&
         !yyjson_mut_obj_add_val(doc, root, "status", yyjson_val_mut_copy(doc, status)))) {
        return too_large(err);
    }
    yyjson_mut_doc_set_root(doc, root);
    *ret_object = (struct tt_object){.kind = kind, .arena = pass->arena, .doc = doc, .root = root};
    return TT_OK;
}

int tt_pass_put_status(struct tt_pass *pass, const struct tt_view *view,
                       const struct tt_object *object, struct tt_err *err)
{
    size_t before = pass->write_count;
    yyjson_mut_val *status = yyjson_mut_obj_get(object->root, "status");
    yyjson_val *stored = yyjson_obj_get(view->root, "status");
    int r = TT_OK;
    if (!tt_json_equal(status, yyjson_val_mut_copy(object->doc, stored))) {
        r = tt_object_check_storable(object, err);
        if (r != TT_OK) {
            return r;
        }
        TT_AUTO_BUF struct tt_buf text;
        size_t reserve = tt_view_is_deleting(view) ? 0 : TT_DELETION_RESERVE_SIZE;
        tt_buf_init(&text, TT_OBJECT_GROWN_MAX - reserve);
        tt_object_write_status(&text, view->root, status);
        char *json = tt_buf_ok(&text) ? tt_arena_strndup(pass->arena, text.ptr, text.len) : NULL;
        const struct tt_pass_write write = {.kind = TT_OP_PUT,
                                            .key = view->item->key,
                                            .mod_revision = view->item->mod_revision,
                                            .json = tt_str(json, text.len),
                                            .splice = view->item->value.splice};
        r = json != NULL ? add_write(pass, &write, err) : too_large(err);
        drop_if_unchanged(pass, view, before);
    }
    return rely_if_unwritten(pass, view, before, r, err);
}

int tt_pass_replace(struct tt_pass *pass, const struct tt_view *view,
                    const struct tt_object *object, struct tt_err *err)
{
    if (view->item == NULL) {
        return missing(view, err);
    }
    return add_put(pass, view->item->key, view->item->mod_revision, object, err);
}

int tt_pass_remove(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err)
{
    if (view->item == NULL) {
        return missing(view, err);
    }
    const struct tt_pass_write write = {
        .kind = TT_OP_DELETE, .key = view->item->key, .mod_revision = view->item->mod_revision};
    return add_write(pass, &write, err);
}

int tt_pass_check_delete(struct tt_pass *pass, const struct tt_object_ref *ref, struct tt_err *err)
{
    struct tt_admission admission = {.version = pass->version,
                                     .arena = pass->arena,
                                     .kinds = pass->kinds,
                                     .deputy = pass->deputy,
                                     .now_ms = pass->now_ms};
    int r = tt_admit_removal(&admission, ref, err);
    return r == TT_OK ? rely_on_all(pass, &admission, err) : r;
}

static int row_key(struct tt_pass *pass, struct tt_str table, struct tt_str id,
                   struct tt_str *ret_key, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, 2 * TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_row(&buf, table, id, err);
    if (r != TT_OK) {
        return r;
    }
    char *copy = tt_arena_strndup(pass->arena, buf.ptr, buf.len);
    *ret_key = tt_str(copy, buf.len);
    return copy != NULL ? TT_OK : too_large(err);
}

int tt_pass_row(struct tt_pass *pass, struct tt_str table, struct tt_str id,
                const struct tt_item **ret_item, struct tt_err *err)
{
    struct tt_str key = TT_STR_NONE;
    int r = row_key(pass, table, id, &key, err);
    *ret_item = r == TT_OK ? tt_version_get(pass->version, key) : NULL;
    return r;
}

int tt_pass_put_row(struct tt_pass *pass, struct tt_str table, struct tt_str id,
                    const struct tt_buf *json, struct tt_err *err)
{
    struct tt_pass_write write = {.kind = TT_OP_PUT};
    int r = row_key(pass, table, id, &write.key, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_item *item = tt_version_get(pass->version, write.key);
    char *copy = tt_buf_ok(json) ? tt_arena_strndup(pass->arena, json->ptr, json->len) : NULL;
    if (copy == NULL) {
        return too_large(err);
    }
    write.mod_revision = item != NULL ? item->mod_revision : 0;
    write.json = tt_str(copy, json->len);
    return add_write(pass, &write, err);
}

int tt_pass_remove_row(struct tt_pass *pass, struct tt_str table, struct tt_str id,
                       struct tt_err *err)
{
    const struct tt_item *item = NULL;
    int r = tt_pass_row(pass, table, id, &item, err);
    if (r != TT_OK || item == NULL) {
        return r;
    }
    const struct tt_pass_write write = {
        .kind = TT_OP_DELETE, .key = item->key, .mod_revision = item->mod_revision};
    return add_write(pass, &write, err);
}

struct tt_str tt_pass_written_name(const struct tt_pass *pass)
{
    struct tt_object_ref ref;
    TT_ASSERT(pass->write_count > 0);
    bool parsed = tt_key_parse(pass->writes[pass->write_count - 1].key, &ref);
    TT_ASSERT(parsed);
    return ref.name;
}
