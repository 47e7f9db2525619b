/* Runs every controller on stored objects that a user could have written.
 *
 * The input is a JSON array of manifests. The target creates them and then takes random steps,
 * which the input's checksum determines: it changes a field or the status of any stored object,
 * creates an object of any kind, deletes one, completes effects, advances the clock or changes the
 * leader. New values follow the kind's schema and prefer extremes. Only writes that pass validation
 * are stored. A stored CustomResourceDefinition takes effect at once, so that later manifests and
 * steps can use its kinds. A GitRepository fetches commits that contain the input's manifests.
 * A manifest that names an existing object of the namespace "default" replaces it, and the item
 * "reconcile" runs the controllers before the next manifest.
 * An item {"controller": NAME, "result": {...}} is the result of that controller's effects.
 * Some inputs also run the readers of readers.h, before a controller can correct a change.
 * In some runs, passes have so little memory that an allocation fails at a random point.
 * Controllers and readers may return errors, but must not crash. */
#include <stdio.h>
#include <stdlib.h>

#include "api/admission/definitions.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "model/metrics/store.h"
#include "reconciler/core/core.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/gitops/fetches.h"
#include "reconciler/gitops/gitops.h"
#include "server/reconcilers.h"
#include "store/direct.h"
#include "tests/fuzz/coverage.h"
#include "tests/fuzz/readers.h"
#include "tests/unit/reconciler/settle.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum {
    STEPS = 24,
    ATTEMPTS = 6,    /* per step, until validation accepts the change */
    ROUNDS_MAX = 6,  /* passes per controller and step; objects need not converge */
    WRITES_MAX = 16, /* per pass, so that a large `replicas` stays cheap */
    WORDS_MAX = 4096,
    DEPTH_MAX = 12,
    READER_RUNS = 4,     /* one run in this many has readers, which double its cost */
    LOW_MEMORY_RUNS = 3, /* one run in this many exhausts the arenas of passes */
    REPORT_STEPS = 8,    /* between reports */
};

struct fuzz {
    struct world *world;
    struct tt_rng rng;
    struct tt_arena *arena;         /* holds the words */
    struct tt_str words[WORDS_MAX]; /* strings of stored objects, which makes references resolve */
    size_t word_count;
    yyjson_val *manifests;                      /* the input */
    struct server_state_metrics *state_metrics; /* NULL in a run without readers */
    bool has_low_memory;
    bool is_dense; /* generated objects have most of their optional fields */
};

#define PICK(fuzz, table) (table)[below((fuzz), sizeof(table) / sizeof((table)[0]))]

static size_t below(struct fuzz *fuzz, size_t count)
{
    return (size_t)tt_rng_below(&fuzz->rng, count);
}

/* Values. */

static void collect_words(struct fuzz *fuzz, yyjson_mut_val *val)
{
    yyjson_mut_val *key, *item;
    size_t i, n;
    struct tt_str text = tt_json_mut_str_of(val);
    const char *copy = text.len > 0 ? tt_arena_strndup(fuzz->arena, text.ptr, text.len) : NULL;
    if (copy != NULL) {
        size_t at = fuzz->word_count < WORDS_MAX ? fuzz->word_count++ : below(fuzz, WORDS_MAX);
        fuzz->words[at] = tt_str(copy, text.len);
    }
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        collect_words(fuzz, item);
    }
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        collect_words(fuzz, item);
    }
}

static struct tt_str any_text(struct fuzz *fuzz)
{
    static const char *const texts[] = {"",           "a",
                                        "default",    "a/b",
                                        "/",          "a b",
                                        "*",          "0",
                                        "-1",         "é\n",
                                        "True",       "10.244.0.1",
                                        "10.0.0.0/8", "0.0.0.0/0",
                                        "::",         "255.255.255.255",
                                        "${a}",       "%s",
                                        "$.a[0]",     "*/7 * * * *",
                                        "2147483647", "9223372036854775807"};
    static char long_text[2000];
    if (below(fuzz, 16) == 0) {
        static const size_t sizes[] = {63, 253, sizeof long_text};
        memset(long_text, 'x', sizeof long_text);
        return tt_str(long_text, PICK(fuzz, sizes));
    }
    return fuzz->word_count > 0 && below(fuzz, 2) == 0 ? fuzz->words[below(fuzz, fuzz->word_count)]
                                                       : tt_str_c(PICK(fuzz, texts));
}

static int64_t any_integer(struct fuzz *fuzz, bool is_wide)
{
    static const int64_t narrow[] = {0, 1, 2, 3, -1, 100, 65535, INT32_MAX, INT32_MAX, INT32_MIN};
    static const int64_t wide[] = {INT64_MAX, INT64_MIN, INT64_MAX / 1000 + 1};
    return is_wide && below(fuzz, 2) == 0 ? PICK(fuzz, wide) : PICK(fuzz, narrow);
}

/* Returns a value that readers compare this field of a status with, or "". */
static struct tt_str any_keyword(struct fuzz *fuzz, struct tt_str field)
{
    static const char *const types[] = {
        "Ready",  "Ready",    "Ready",  "PodScheduled",  "Available",      "Progressing",
        "Failed", "Complete", "Synced", "ScalingActive", "ScalingLimited", "ReplicaFailure"};
    static const char *const statuses[] = {"True", "False", "False", "Unknown"};
    static const char *const phases[] = {"Pending", "Running", "Succeeded", "Failed", "Bound"};
    return tt_str_c(tt_str_eq_c(field, "type")     ? PICK(fuzz, types)
                    : tt_str_eq_c(field, "status") ? PICK(fuzz, statuses)
                    : tt_str_eq_c(field, "phase")  ? PICK(fuzz, phases)
                                                   : "");
}

static struct tt_str any_formatted(struct fuzz *fuzz, enum tt_type_kind kind)
{
    static const char *const amounts[] = {"0", "1n", "1", "-1", "7Ei", "9223372036854775807"};
    static const char *const portions[] = {"0%", "100%", "1000%", "2147483647%", "http"};
    static const char *const times[] = {"0001-01-01T00:00:01Z", "1969-12-31T23:59:59Z",
                                        "2023-11-14T22:13:20Z", "9999-12-31T23:59:59Z"};
    static const char *const micro[] = {"1970-01-01T00:00:00.000000Z",
                                        "9999-12-31T23:59:59.999999Z"};
    static const char *const durations[] = {"0s", "-1s", "2562047h"};
    return kind == TT_TYPE_QUANTITY        ? tt_str_c(PICK(fuzz, amounts))
           : kind == TT_TYPE_INT_OR_STRING ? tt_str_c(PICK(fuzz, portions))
           : kind == TT_TYPE_TIME          ? tt_str_c(PICK(fuzz, times))
           : kind == TT_TYPE_MICRO_TIME    ? tt_str_c(PICK(fuzz, micro))
           : kind == TT_TYPE_DURATION      ? tt_str_c(PICK(fuzz, durations))
           : kind == TT_TYPE_BYTES         ? TT_STR("AP8=")
                                           : any_text(fuzz);
}

static yyjson_mut_val *string(yyjson_mut_doc *doc, struct tt_str text)
{
    return yyjson_mut_strncpy(doc, text.ptr, text.len);
}

static yyjson_mut_val *generate_scalar(struct fuzz *fuzz, yyjson_mut_doc *doc,
                                       enum tt_type_kind kind)
{
    if (kind == TT_TYPE_BOOL) {
        return yyjson_mut_bool(doc, below(fuzz, 2) == 0);
    }
    if (kind == TT_TYPE_INT32 || kind == TT_TYPE_INT64 || kind == TT_TYPE_NUMBER ||
        (kind == TT_TYPE_INT_OR_STRING && below(fuzz, 2) == 0)) {
        return yyjson_mut_sint(doc, any_integer(fuzz, kind == TT_TYPE_INT64));
    }
    return string(doc, any_formatted(fuzz, kind));
}

/* Returns a random value of `type`, or of any type if that is NULL. */
static yyjson_mut_val *generate(struct fuzz *fuzz, yyjson_mut_doc *doc, const struct tt_type *type,
                                unsigned depth);

static yyjson_mut_val *generate_field(struct fuzz *fuzz, yyjson_mut_doc *doc,
                                      const struct tt_field *field, unsigned depth)
{
    if (field->enum_count > 0 && field->type->kind == TT_TYPE_STRING) {
        return string(doc, field->enums[below(fuzz, field->enum_count)]);
    }
    struct tt_str keyword = fuzz->is_dense ? any_keyword(fuzz, field->name) : TT_STR("");
    if (keyword.len > 0 && field->type->kind == TT_TYPE_STRING) {
        return string(doc, keyword);
    }
    if (field->has_max && below(fuzz, 2) == 0) {
        return yyjson_mut_sint(doc, field->max);
    }
    return generate(fuzz, doc, field->type, depth);
}

static yyjson_mut_val *generate(struct fuzz *fuzz, yyjson_mut_doc *doc, const struct tt_type *type,
                                unsigned depth)
{
    static const enum tt_type_kind any[] = {TT_TYPE_STRING, TT_TYPE_STRING, TT_TYPE_INT64,
                                            TT_TYPE_BOOL,   TT_TYPE_LIST,   TT_TYPE_MAP};
    bool is_any = type == NULL || type->kind == TT_TYPE_ANY;
    enum tt_type_kind kind = is_any ? PICK(fuzz, any) : type->kind;
    if (kind > TT_TYPE_MAP) {
        return generate_scalar(fuzz, doc, kind);
    }
    yyjson_mut_val *val = kind == TT_TYPE_LIST ? yyjson_mut_arr(doc) : yyjson_mut_obj(doc);
    size_t count = kind == TT_TYPE_OBJECT ? type->field_count : below(fuzz, 3);
    for (size_t i = 0; i < count && depth < DEPTH_MAX; i++) {
        if (kind != TT_TYPE_OBJECT) {
            yyjson_mut_val *item = generate(fuzz, doc, is_any ? NULL : type->item, depth + 1);
            TT_IGNORE(kind == TT_TYPE_LIST ? yyjson_mut_arr_append(val, item)
                                           : tt_json_put(doc, val, any_text(fuzz), item));
        } else if (type->fields[i].required || below(fuzz, count + 1) < 2 ||
                   (fuzz->is_dense && below(fuzz, 4) > 0)) {
            TT_IGNORE(tt_json_put(doc, val, type->fields[i].name,
                                  generate_field(fuzz, doc, &type->fields[i], depth + 1)));
        }
    }
    return val;
}

/* Returns the field with this name, or a random one if `name` is NULL. Returns NULL if there is
 * none. */
static const struct tt_field *find_field(struct fuzz *fuzz, const struct tt_type *type,
                                         const struct tt_str *name)
{
    size_t count = type != NULL && type->kind == TT_TYPE_OBJECT ? type->field_count : 0;
    if (name == NULL) {
        return count > 0 ? &type->fields[below(fuzz, count)] : NULL;
    }
    for (size_t i = 0; i < count; i++) {
        if (tt_str_eq(type->fields[i].name, *name)) {
            return &type->fields[i];
        }
    }
    return NULL;
}

/* Replaces, removes or adds one value somewhere in the array or object `val`. */
static void mutate(struct fuzz *fuzz, yyjson_mut_doc *doc, const struct tt_type *type,
                   yyjson_mut_val *val)
{
    const struct tt_type *child_type = type != NULL ? type->item : NULL;
    size_t count = unsafe_yyjson_get_len(val);
    size_t at = below(fuzz, count + 1); /* `count` adds a value */
    struct tt_str name = any_text(fuzz);
    yyjson_mut_val *key, *item;
    size_t i, n;
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        name = i == at ? tt_json_mut_str_of(key) : name;
    }
    const struct tt_field *field = find_field(fuzz, type, at < count ? &name : NULL);
    name = field != NULL ? field->name : name;
    child_type = field != NULL ? field->type : child_type;
    bool is_list = yyjson_mut_is_arr(val);
    yyjson_mut_val *child = is_list ? yyjson_mut_arr_get(val, at) : tt_json_member(val, name);
    if (yyjson_mut_is_ctn(child) && below(fuzz, 6) > 0) {
        mutate(fuzz, doc, child_type, child);
        return;
    }
    yyjson_mut_val *fresh =
        field != NULL ? generate_field(fuzz, doc, field, 0) : generate(fuzz, doc, child_type, 0);
    if (below(fuzz, 5) == 0) {
        (void)(is_list ? yyjson_mut_arr_remove(val, at) != NULL : tt_json_remove(val, name));
    } else if (is_list) {
        (void)yyjson_mut_arr_append(val, child != NULL ? tt_json_copy(doc, child) : fresh);
    } else {
        TT_IGNORE(tt_json_put(doc, val, name, fresh));
    }
}

/* Returns a text, number, time, quantity or JSON document, as annotations contain them. */
static yyjson_mut_val *generate_annotation(struct fuzz *fuzz, yyjson_mut_doc *doc)
{
    static const enum tt_type_kind kinds[] = {TT_TYPE_STRING, TT_TYPE_STRING, TT_TYPE_TIME,
                                              TT_TYPE_QUANTITY, TT_TYPE_DURATION};
    if (below(fuzz, 3) > 0) {
        return generate_scalar(fuzz, doc, PICK(fuzz, kinds));
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    tt_json_mut_write(&text, generate(fuzz, doc, NULL, 0));
    return string(doc, tt_buf_view(&text));
}

/* Sets labels or annotations whose keys occur in the product's source. */
static void add_known_keys(struct fuzz *fuzz, const struct tt_object *object)
{
    static const char *const keys[] = {
#include "tests/fuzz/dictionary/keys.inc"
    };
    static const char *const labels[] = {"", "a", "0", "true", "default", "9223372036854775807"};
    yyjson_mut_doc *doc = object->doc;
    bool is_label = below(fuzz, 4) == 0;
    const char *path = is_label ? "metadata.labels" : "metadata.annotations";
    TT_IGNORE(yyjson_mut_is_obj(tt_json_mut_get(object->root, path)) ||
              tt_json_set(doc, object->root, path, yyjson_mut_obj(doc)));
    for (size_t i = (size_t)8 << below(fuzz, 5); i > 0; i--) {
        struct tt_str key = tt_str_c(PICK(fuzz, keys));
        TT_IGNORE(tt_json_put(doc, tt_json_mut_get(object->root, path), key,
                              is_label ? yyjson_mut_str(doc, PICK(fuzz, labels))
                                       : generate_annotation(fuzz, doc)));
    }
}

/* Replaces the conditions with many whose types and reasons occur in the product's source. */
static void add_known_conditions(struct fuzz *fuzz, const struct tt_object *object)
{
    static const char *const words[] = {
#include "tests/fuzz/dictionary/conditions.inc"
    };
    yyjson_mut_doc *doc = object->doc;
    yyjson_mut_val *list = yyjson_mut_arr(doc);
    size_t stride = (size_t)2 << below(fuzz, 3);
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i += 1 + below(fuzz, stride)) {
        yyjson_mut_val *item = yyjson_mut_arr_add_obj(doc, list);
        (void)yyjson_mut_obj_add_str(doc, item, "type", words[i]);
        (void)yyjson_mut_obj_add_str(doc, item, "status", below(fuzz, 2) ? "True" : "False");
        TT_IGNORE(below(fuzz, 2) || yyjson_mut_obj_add_str(doc, item, "reason", PICK(fuzz, words)));
        TT_IGNORE(below(fuzz, 2) || tt_json_set_str(doc, item, "lastTransitionTime",
                                                    any_formatted(fuzz, TT_TYPE_TIME)));
    }
    TT_IGNORE(tt_json_set(doc, object->root, "status.conditions", list));
}

/* Mutates the object, mostly in one value of the parts that controllers read. */
static void mutate_object(struct fuzz *fuzz, const struct tt_object *object)
{
    size_t choice = below(fuzz, 16);
    if (choice < 2) {
        (choice == 0 ? add_known_keys : add_known_conditions)(fuzz, object);
        return;
    }
    static const char *const parts[] = {"spec", "spec", "spec", "status", "status", ""};
    struct tt_str name = tt_str_c(PICK(fuzz, parts));
    const struct tt_type *type = object->kind->type;
    yyjson_mut_val *part = tt_json_member(object->root, name);
    for (size_t i = 0; yyjson_mut_is_obj(part) && i < type->field_count; i++) {
        if (tt_str_eq(type->fields[i].name, name)) {
            mutate(fuzz, object->doc, type->fields[i].type, part);
            return;
        }
    }
    mutate(fuzz, object->doc, type, object->root);
}

/* Writes. */

/* Commits and frees the pass. Returns whether it changed the store. */
static bool commit(struct fuzz *fuzz, struct tt_pass *pass, int r)
{
    struct world *world = fuzz->world;
    struct tt_bytes *command = NULL;
    struct tt_apply_result result = {.code = TT_EINVALID};
    if ((r == TT_OK || r == TT_EBUSY) && pass->write_count > 0 &&
        tt_pass_encode(pass, TT_STR("fuzz"), &command, NULL) == TT_OK) {
        struct tt_str bytes = tt_str((const char *)command->ptr, command->size);
        if (tt_store_apply(world->store, ++world->index, bytes, &result, NULL) != TT_OK) {
            abort(); /* a server would exit */
        }
        tt_store_publish(world->store);
        tt_bytes_unref(command);
        TT_AUTO(tt_version) version = tt_store_version(world->store);
        tt_definitions_load(world->registry, version);
    }
    tt_pass_free(pass);
    return result.code == TT_OK;
}

/* Validates and writes a changed object as the API does, except for admission of its status. */
static int update(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                  bool is_status)
{
    struct tt_object old;
    struct tt_issues issues;
    struct tt_err err;
    tt_err_init(&err);
    tt_issues_init(&issues, pass->arena);
    if (tt_object_adopt(object, TT_FIELDS_STRICT, &issues, &err) != TT_OK) {
        return TT_EINVALID;
    }
    if (!is_status) {
        return tt_pass_update_admitted(pass, view, object, &err);
    }
    bool is_valid = tt_pass_edit(pass, view, &old, &err) == TT_OK &&
                    tt_object_prepare_update(object, &old, TT_PART_STATUS, &err) == TT_OK &&
                    tt_object_validate_update(object, &old, TT_PART_STATUS, &issues, &err) == TT_OK;
    return is_valid ? tt_pass_update(pass, view, object, TT_PART_STATUS, &err) : TT_EINVALID;
}

static int create(struct tt_pass *pass, const struct tt_kind *kind, yyjson_mut_doc *doc)
{
    struct tt_err err;
    tt_err_init(&err);
    struct tt_str ns = tt_json_mut_get_str(yyjson_mut_doc_get_root(doc), "metadata.namespace");
    ns = !kind->namespaced ? TT_STR("") : ns.len > 0 ? ns : TT_STR("default");
    const struct tt_str admins = TT_STR(TT_GROUP_ADMINS);
    struct tt_deputy administrator = {.rbac = NULL};
    tt_subject_from_names(TT_STR("admin"), &admins, 1, &administrator.subject);
    /* Only a user can name a ServiceAccount or authorize the tasks of a workflow. */
    bool needs_user = tt_str_eq_c(kind->kind, "GitRepository") ||
                      tt_str_eq_c(kind->kind, "Secret") ||
                      tt_str_eq_c(kind->group, "workflow.tutti.dev");
    pass->deputy = needs_user ? &administrator : NULL;
    int r = tt_pass_create(pass, kind, ns, doc, &err);
    pass->deputy = NULL;
    return r;
}

static int apply(struct tt_pass *pass, const struct tt_kind *kind, yyjson_mut_doc *doc)
{
    struct tt_object object = {
        .kind = kind, .arena = pass->arena, .doc = doc, .root = yyjson_mut_doc_get_root(doc)};
    const struct tt_object_ref ref = {kind->group, kind->plural, TT_STR("default"),
                                      tt_object_name(&object)};
    struct tt_view view;
    bool exists = ref.name.len > 0 && tt_object_namespace(&object).len == 0 &&
                  tt_pass_get(pass, &ref, &view, NULL) == TT_OK && view.item != NULL;
    return exists ? update(pass, &view, &object, false) : create(pass, kind, doc);
}

static void apply_manifest(struct fuzz *fuzz, yyjson_val *manifest)
{
    struct tt_pass *pass = world_pass(fuzz->world);
    const struct tt_kind *kind = tt_kinds_kind(pass->kinds, tt_json_get_str(manifest, "apiVersion"),
                                               tt_json_get_str(manifest, "kind"));
    yyjson_mut_doc *doc = NULL;
    bool is_known = kind != NULL && tt_json_mutable(pass->arena, manifest, &doc, NULL) == TT_OK;
    if (is_known) {
        collect_words(fuzz, yyjson_mut_doc_get_root(doc));
    }
    (void)commit(fuzz, pass, is_known ? apply(pass, kind, doc) : TT_EINVALID);
}

static int create_any(struct fuzz *fuzz, struct tt_pass *pass)
{
    const struct tt_kind *kind = tt_kinds_at(pass->kinds, below(fuzz, tt_kinds_count(pass->kinds)));
    if (kind->is_other_version || tt_str_find_str(kind->verbs, TT_STR("watch")) < 0) {
        return TT_EINVALID; /* not stored */
    }
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    yyjson_mut_val *root = generate(fuzz, doc, kind->type, 0);
    yyjson_mut_doc_set_root(doc, root);
    (void)tt_json_remove(root, TT_STR("metadata"));
    bool is_built = tt_json_set_str(doc, root, "kind", kind->kind) &&
                    tt_json_set_str(doc, root, "apiVersion", kind->api_version) &&
                    tt_json_set_str(doc, root, "metadata.generateName", TT_STR("a"));
    return is_built ? create(pass, kind, doc) : TT_EINVALID;
}

/* Returns a random row of a key range, or NULL. Resources with few objects are as likely as
 * others. */
static const struct tt_item *pick_row(struct fuzz *fuzz, struct tt_pass *pass, const char *from,
                                      const char *to)
{
    TT_AUTO(tt_scan) scan = NULL;
    const struct tt_item *picked = NULL;
    struct tt_object_ref ref = {0};
    struct tt_str resource = TT_STR("");
    size_t groups = 0, members = 0;
    bool is_chosen = false;
    TT_IGNORE(tt_scan_new(pass->version, tt_str_c(from), tt_str_c(to), 0, &scan, NULL));
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        if (!tt_key_parse(item->key, &ref) || !tt_str_eq(ref.resource, resource)) {
            resource = ref.resource;
            is_chosen = below(fuzz, ++groups) == 0;
            members = 0;
        }
        picked = is_chosen && below(fuzz, ++members) == 0 ? item : picked;
    }
    return picked;
}

/* Changes, copies or deletes a stored object. */
static int change_any(struct fuzz *fuzz, struct tt_pass *pass)
{
    const struct tt_item *item = pick_row(fuzz, pass, "o/", "o0");
    struct tt_view view;
    struct tt_object object;
    if (item == NULL || tt_pass_view(pass, item, &view, NULL) != TT_OK ||
        tt_pass_edit(pass, &view, &object, NULL) != TT_OK) {
        return TT_EINVALID;
    }
    size_t action = below(fuzz, 20);
    if (action == 0 && !tt_str_eq_c(view.ref.name, "default")) {
        return tt_pass_delete(pass, &view, -1, NULL);
    }
    collect_words(fuzz, yyjson_mut_obj_get(object.root, "metadata"));
    for (size_t i = below(fuzz, 2); i < 2; i++) {
        mutate_object(fuzz, &object);
    }
    if (action < 6) { /* a copy can differ in immutable fields */
        bool is_named =
            tt_json_remove_path(object.root, "metadata.name") &&
            tt_json_set_str(object.doc, object.root, "metadata.generateName", view.ref.name);
        return is_named ? create(pass, object.kind, object.doc) : TT_EINVALID;
    }
    bool is_status =
        object.kind->has_status && !tt_json_same(yyjson_mut_obj_get(object.root, "status"),
                                                 yyjson_obj_get(view.root, "status"));
    return update(pass, &view, &object, is_status);
}

/* Replaces most fields of a stored object's status, and reads the object if that is valid. */
static void replace_status(struct fuzz *fuzz)
{
    struct tt_pass *pass = world_pass(fuzz->world);
    const struct tt_item *item = pick_row(fuzz, pass, "o/", "o0");
    const struct tt_str name = TT_STR("status");
    const struct tt_field *status = NULL;
    struct tt_view view;
    struct tt_object object;
    if (item == NULL || tt_pass_view(pass, item, &view, NULL) != TT_OK ||
        tt_pass_edit(pass, &view, &object, NULL) != TT_OK ||
        (status = find_field(fuzz, object.kind->type, &name)) == NULL) {
        tt_pass_free(pass);
        return;
    }
    const char *key = tt_arena_strndup(fuzz->arena, item->key.ptr, item->key.len);
    collect_words(fuzz, yyjson_mut_obj_get(object.root, "status"));
    fuzz->is_dense = true;
    TT_IGNORE(
        tt_json_put(object.doc, object.root, name, generate(fuzz, object.doc, status->type, 0)));
    fuzz->is_dense = false;
    if (commit(fuzz, pass, update(pass, &view, &object, object.kind->has_status)) && key != NULL) {
        read_objects(fuzz->world, tt_str_c(key));
    }
}

/* Writes the input's result for the effects of `controller`, sometimes mutated or empty. */
static void write_result(struct fuzz *fuzz, struct tt_arena *arena, struct tt_str controller,
                         struct tt_buf *text)
{
    yyjson_val *item;
    size_t i, n;
    yyjson_arr_foreach(fuzz->manifests, i, n, item)
    {
        yyjson_val *result = yyjson_obj_get(item, "result");
        yyjson_mut_doc *doc;
        if (tt_str_eq(tt_json_get_str(item, "controller"), controller) && yyjson_is_obj(result) &&
            below(fuzz, 8) > 0 && tt_json_mutable(arena, result, &doc, NULL) == TT_OK) {
            if (below(fuzz, 3) == 0) {
                mutate(fuzz, doc, NULL, yyjson_mut_doc_get_root(doc));
            }
            tt_json_mut_write(text, yyjson_mut_doc_get_root(doc));
            return;
        }
    }
    tt_buf_c(text, "{}");
}

static int complete_effect(struct fuzz *fuzz, struct tt_pass *pass)
{
    static const int codes[] = {TT_OK, TT_OK, TT_ETIMEOUT, TT_EINVALID};
    const struct tt_item *item = pick_row(fuzz, pass, "t/effects/", "t/effects0");
    struct tt_effect_row row;
    if (!tt_effect_read(pass->arena, item, &row) || row.state != TT_EFFECT_OPEN) {
        return TT_EINVALID;
    }
    TT_AUTO_BUF struct tt_buf json;
    TT_AUTO_BUF struct tt_buf result;
    tt_buf_init(&json, TT_JSON_SIZE_MAX);
    tt_buf_init(&result, TT_JSON_SIZE_MAX);
    write_result(fuzz, pass->arena, row.controller, &result);
    row.state = TT_EFFECT_DONE;
    row.code = PICK(fuzz, codes);
    row.ended_ms = pass->now_ms;
    tt_effect_write(&row, tt_buf_view(&result), &json);
    for (size_t i = 0; i < fuzz->world->controller_count; i++) {
        TT_IGNORE(!tt_str_eq_c(row.controller, fuzz->world->controllers[i]->name) ||
                  tt_key_queue_add(fuzz->world->queues[i], row.key, pass->now_ms));
    }
    return tt_pass_put_row(pass, TT_STR(TT_EFFECT_TABLE),
                           tt_str_skip(item->key, sizeof "t/effects/" - 1), &json, NULL);
}

/* Adds a file with a copy of `manifest` to the commit, under another name and sometimes mutated. */
static void add_file(struct fuzz *fuzz, struct tt_git_manifests *commit, yyjson_val *manifest)
{
    struct tt_pass *pass = world_pass(fuzz->world);
    struct tt_object object = {.kind = tt_kinds_kind(pass->kinds,
                                                     tt_json_get_str(manifest, "apiVersion"),
                                                     tt_json_get_str(manifest, "kind"))};
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    if (object.kind != NULL && object.kind->namespaced &&
        tt_json_mutable(pass->arena, manifest, &object.doc, NULL) == TT_OK) {
        object.root = yyjson_mut_doc_get_root(object.doc);
        const char *name = tt_arena_printf(pass->arena, "git-%.*s",
                                           TT_STR_ARG(tt_json_get_str(manifest, "metadata.name")));
        TT_IGNORE(tt_json_set_str(object.doc, object.root, "metadata.name", tt_str_c(name)));
        if (below(fuzz, 8) == 0) {
            mutate_object(fuzz, &object);
        }
        tt_json_mut_write(&text, object.root);
        tt_git_manifests_add_file(commit, TT_STR("a.json"), tt_buf_view(&text));
    }
    tt_pass_free(pass);
}

/* Enqueues the owners of the fetches that have ended. Every fetch fails without an event loop, so
 * most results are replaced by a commit with some of the input's manifests. */
static void complete_fetches(struct fuzz *fuzz, size_t controller)
{
    struct world *world = fuzz->world;
    struct gitops_fetches *fetches = tt_gitops_get_fetches(world->controllers[controller]);
    for (size_t slot = 0; slot < GITOPS_FETCHES_MAX; slot++) {
        struct gitops_fetch *fetch = &fetches->slots[slot];
        if (!fetch->needs_pass) {
            continue;
        }
        fetch->needs_pass = false;
        TT_IGNORE(tt_key_queue_add(world->queues[controller], fetch->owner->key, world->now_ms));
        if (fetch->state != FETCH_DONE || below(fuzz, 8) == 0) {
            continue;
        }
        tt_free(TT_TAKE(fetch->error));
        fetch->result = FETCH_CHANGED;
        fetch->manifests = tt_git_manifests_new();
        (void)snprintf(fetch->commit.hash, sizeof fetch->commit.hash, "%040zx", below(fuzz, 1000));
        yyjson_val *manifest;
        size_t i, n;
        yyjson_arr_foreach(fuzz->manifests, i, n, manifest)
        {
            if (below(fuzz, 2) == 0) {
                add_file(fuzz, fetch->manifests, manifest);
            }
        }
    }
}

/* Controllers. */

static bool run_pass(struct fuzz *fuzz, size_t i)
{
    struct world *world = fuzz->world;
    struct tt_str key;
    struct tt_err err;
    tt_err_init(&err);
    if (!tt_key_queue_take(world->queues[i], world->now_ms, &key)) {
        return false;
    }
    struct tt_pass *pass = world_pass_for(world, i, key);
    if (fuzz->has_low_memory && below(fuzz, 2) == 0) {
        tt_arena_free(pass->arena);
        pass->arena = tt_arena_new(4 << 10, below(fuzz, (size_t)2048 << below(fuzz, 8)));
    }
    int r = tt_controller_reconcile(world->controllers[i], pass, key, &err);
    uint64_t delay_ms = r == TT_OK ? pass->requeue_after_ms : 1;
    TT_IGNORE(delay_ms == 0 ||
              tt_key_queue_add_at(world->queues[i], key, world->now_ms + delay_ms));
    if (commit(fuzz, pass, pass->write_count <= WRITES_MAX ? r : TT_ECONFLICT)) {
        coverage[i].has_written = true;
        world_observe(world);
    }
    tt_key_queue_done(world->queues[i], key, TT_KEY_DONE, world->now_ms);
    if (strcmp(world->controllers[i]->name, TT_GITOPS_CONTROLLER) == 0) {
        complete_fetches(fuzz, i);
    }
    return true;
}

static void poll_controllers(struct world *world)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    for (size_t i = 0; i < world->controller_count; i++) {
        struct tt_observer observer = {.queue = world->queues[i], .now_ms = world->now_ms};
        if (world->controllers[i]->poll != NULL) {
            world->controllers[i]->poll(world->controllers[i], version, &observer);
        }
    }
}

static void run_controllers(struct fuzz *fuzz)
{
    bool is_busy = true;
    world_observe(fuzz->world);
    for (size_t round = 0; is_busy && round < ROUNDS_MAX; round++) {
        is_busy = false;
        poll_controllers(fuzz->world);
        for (size_t i = 0; i < fuzz->world->controller_count; i++) {
            is_busy |= run_pass(fuzz, i);
        }
    }
}

static void add_controllers(struct world *world, const struct tt_domain_env *env)
{
    const struct tt_domain *domain;
    for (size_t d = 0; (domain = server_reconcilers_domain(d)) != NULL; d++) {
        for (size_t i = 0; i < domain->controller_count; i++) {
            const struct tt_controller_entry *entry = &domain->controllers[i];
            world_add(world, entry->create != NULL ? entry->create() : entry->create_with_env(env));
        }
    }
}

static void run_readers(struct fuzz *fuzz, size_t step)
{
    if (below(fuzz, 2) == 0) {
        replace_status(fuzz);
    }
    if (step % REPORT_STEPS == REPORT_STEPS - 1) {
        read_reports(fuzz->world, fuzz->state_metrics);
    }
    if (step == STEPS / 2) {
        read_objects(fuzz->world, TT_STR("o/"));
    }
}

static void take_step(struct fuzz *fuzz, size_t step)
{
    /* Node leases expire only in steps that are too short to look like a suspended server. */
    static const uint64_t delays_ms[] = {1, 1, 1000, 1000, 25000, 25000, 60000, 7200000};
    struct world *world = fuzz->world;
    for (size_t i = 0; i < ATTEMPTS; i++) {
        struct tt_pass *pass = world_pass(world);
        int r = below(fuzz, 8) == 0 ? create_any(fuzz, pass) : change_any(fuzz, pass);
        if (commit(fuzz, pass, r)) {
            break;
        }
    }
    if (below(fuzz, 2) == 0) {
        struct tt_pass *pass = world_pass(world);
        (void)commit(fuzz, pass, complete_effect(fuzz, pass)); /* no effect may be open */
    }
    world->now_ms += PICK(fuzz, delays_ms);
    if (fuzz->state_metrics != NULL) {
        run_readers(fuzz, step);
    }
    if (below(fuzz, STEPS) == 0) { /* a new leader */
        world_observe(world);
        for (size_t i = 0; i < world->controller_count; i++) {
            tt_controller_reset(world->controllers[i]);
        }
        world_show_all(world);
    }
    run_controllers(fuzz);
}

static void run_world(struct fuzz *fuzz, yyjson_val *manifests)
{
    static struct tt_registry *registry; /* loading the schemas costs more than a run */
    if (registry == NULL && tt_registry_new(&registry, NULL) != TT_OK) {
        abort();
    }
    tt_registry_define(registry, NULL, 0, 0); /* revisions restart with each run */
    tt_log_setup(-1, TT_LOG_ERROR, "fuzz");
    struct world *world = fuzz->world = world_new_with(registry);
    struct tt_direct *direct = tt_direct_new(world->store, &world->clock);
    const struct tt_domain_env env = {.cluster = tt_direct_cluster(direct),
                                      .ca_bundle = tt_cell_new(sizeof(struct tt_ca_bundle)),
                                      .pod_cidr = {.first = 0x0af40000, .bits = 16},
                                      .data_dir = "/nonexistent",
                                      .metrics = tt_metric_store_new(&world->clock)};
    fuzz->manifests = manifests;
    const struct tt_engine_config config = {.store = world->store,
                                            .cluster = env.cluster,
                                            .registry = registry,
                                            .clock = &world->clock};
    fuzz->state_metrics =
        below(fuzz, READER_RUNS) == 0 ? server_state_metrics_new(&config, false) : NULL;
    fuzz->has_low_memory = below(fuzz, LOW_MEMORY_RUNS) == 0;
    add_controllers(world, &env);
    coverage_start(world);
    world_create_in(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"default\"}}");
    run_controllers(fuzz);
    yyjson_val *manifest;
    size_t i, n;
    yyjson_arr_foreach(manifests, i, n, manifest)
    {
        if (yyjson_equals_str(manifest, "reconcile")) {
            run_controllers(fuzz);
            world->now_ms += 1000; /* some controllers delay their passes */
            run_controllers(fuzz);
        } else {
            apply_manifest(fuzz, manifest);
        }
    }
    run_controllers(fuzz);
    for (i = 0; i < STEPS; i++) {
        take_step(fuzz, i);
    }
    server_state_metrics_free(fuzz->state_metrics);
    tt_direct_free(direct);
    world->registry = NULL;
    world_free(world);
    tt_metric_store_free(env.metrics);
    tt_cell_free(env.ca_bundle);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 16 << 20);
    TT_AUTO_FREE struct fuzz *fuzz = TT_NEW(struct fuzz);
    yyjson_doc *doc;
    if (tt_json_read_strict(arena, tt_str((const char *)data, size), &doc, NULL) == TT_OK) {
        fuzz->arena = arena;
        tt_rng_seed(&fuzz->rng, tt_crc32c(0, data, size));
        run_world(fuzz, yyjson_doc_get_root(doc));
    }
    return 0;
}
