/* Serves version 2 of the key/value engine at secret/.
 *
 * Happy path: every operation reads the Secret and loads its versions (record.h). One that changes
 * them writes the Secret back with its resourceVersion, so a change is atomic. Failure: after a
 * conflict, the operation starts again, which also repeats its check-and-set comparison. */
#include <stdlib.h>

#include "api/vault/call.h"
#include "api/vault/record.h"
#include "lib/json/patch.h"
#include "model/patch/three_way.h"

enum { TRIES_MAX = 64 };

struct operation {
    void (*run)(struct vault_call *call, struct operation *op); /* once the record is loaded */
    struct tt_str name;                                         /* of the Secret */
    struct vault_record record;
    bool exists;
    yyjson_mut_val *result; /* data of the response to a write; NULL for status 204 */
    unsigned tries;
};

/* ---- loading and saving ---- */

static yyjson_mut_val *new_secret(const struct vault_call *call, struct tt_str name)
{
    yyjson_mut_val *annotations = yyjson_mut_obj(call->doc);
    if (!tt_json_put_str(call->doc, annotations, TT_STR(VAULT_PATH_ANNOTATION), call->path)) {
        return NULL;
    }
    return TT_JSON_BUILD(
        call->doc,
        "{apiVersion: %, kind: %, metadata: {name: %, creationTimestamp: %, annotations: %}}",
        TT_IN("v1"), TT_IN("Secret"), TT_IN(name), TT_IN(vault_time(call, vault_now_ms(call))),
        TT_IN(annotations));
}

static void on_loaded(struct vault_call *call)
{
    struct operation *op = call->state;
    struct tt_err err;
    tt_err_init(&err);
    op->exists = call->http_status == 200;
    if (!op->exists && call->http_status != 404) {
        vault_forward_error(call);
        return;
    }
    op->record =
        (struct vault_record){.arena = call->arena,
                              .doc = call->doc,
                              .secret = op->exists ? call->out : new_secret(call, op->name)};
    if (vault_record_load(&op->record, &err) != TT_OK) {
        vault_fail(call, 400, "%s", tt_err_cause(&err));
        return;
    }
    op->run(call, op);
}

static void load(struct vault_call *call)
{
    const struct operation *op = call->state;
    vault_send(call, &(struct vault_subrequest){TT_HTTP_GET, "/api/v1", "secrets", op->name, NULL,
                                                on_loaded});
}

static void start(struct vault_call *call, void (*run)(struct vault_call *, struct operation *))
{
    struct operation *op = tt_arena_alloc(call->arena, sizeof *op);
    struct tt_str name = vault_secret_name(call->arena, call->path);
    if (op == NULL || name.len == 0) {
        vault_respond_json(call, 413, NULL);
        return;
    }
    *op = (struct operation){.run = run, .name = name};
    call->state = op;
    load(call);
}

static void on_saved(struct vault_call *call)
{
    struct operation *op = call->state;
    bool is_stale = call->http_status == 409 || (call->http_status == 404 && op->exists);
    if (is_stale && ++op->tries < TRIES_MAX) {
        load(call);
    } else if (call->http_status >= 300) {
        vault_forward_error(call);
    } else if (op->result != NULL) {
        vault_respond_data(call, 200, op->result);
    } else {
        vault_respond_empty(call);
    }
}

static void save(struct vault_call *call, struct operation *op)
{
    struct tt_err err;
    tt_err_init(&err);
    if (vault_record_store(&op->record, &err) != TT_OK) {
        vault_fail(call, 400, "%s", tt_err_cause(&err));
        return;
    }
    vault_send(call, &(struct vault_subrequest){op->exists ? TT_HTTP_PUT : TT_HTTP_POST, "/api/v1",
                                                "secrets", op->exists ? op->name : TT_STR(""),
                                                op->record.secret, on_saved});
}

/* ---- data ---- */

/* Returns a copy that can be attached to another value, or null for NULL. */
static yyjson_mut_val *copy(const struct vault_call *call, yyjson_mut_val *value)
{
    return value != NULL ? tt_json_copy_values(call->doc, value) : yyjson_mut_null(call->doc);
}

static yyjson_mut_val *describe(const struct vault_call *call, const struct vault_record *record,
                                int64_t number)
{
    yyjson_mut_val *version = vault_record_version(record, number);
    return TT_JSON_BUILD(
        call->doc,
        "{created_time: %, custom_metadata: %, deletion_time: %, destroyed: %, version: %}",
        TT_IN(tt_json_mut_get_text(version, "created_time")),
        TT_IN(copy(call, yyjson_mut_obj_get(record->metadata, "custom_metadata"))),
        TT_IN(tt_json_mut_get_text(version, "deletion_time")),
        TT_IN((bool)yyjson_mut_is_true(yyjson_mut_obj_get(version, "destroyed"))), TT_IN(number));
}

static void run_read(struct vault_call *call, struct operation *op)
{
    int64_t number = call->version > 0 ? (int64_t)call->version : op->record.current;
    yyjson_mut_val *version = vault_record_version(&op->record, number);
    yyjson_mut_val *data = vault_version_data(version);
    if (version == NULL) {
        vault_not_found(call);
        return;
    }
    vault_respond_data(call, data != NULL ? 200 : 404,
                       TT_JSON_BUILD(call->doc, "{data: %, metadata: %}", TT_IN(copy(call, data)),
                                     TT_IN(describe(call, &op->record, number))));
}

/* Returns why the request may not add a version, or NULL. The messages are Vault's. */
static const char *write_problem(const struct vault_call *call, const struct vault_record *record)
{
    yyjson_mut_val *cas = tt_json_mut_get(call->in, "options.cas");
    int64_t expected = 0;
    if (!yyjson_mut_is_obj(yyjson_mut_obj_get(call->in, "data"))) {
        return "no data provided";
    }
    if (cas == NULL) {
        return yyjson_mut_is_true(yyjson_mut_obj_get(record->metadata, "cas_required"))
                   ? "check-and-set parameter required for this call"
                   : NULL;
    }
    if (!vault_integer(cas, &expected)) {
        return "error parsing check-and-set parameter";
    }
    return expected != record->current ? "check-and-set parameter did not match the current version"
                                       : NULL;
}

static void append(struct vault_call *call, struct operation *op, yyjson_mut_val *data)
{
    const char *problem = write_problem(call, &op->record);
    struct tt_err err;
    tt_err_init(&err);
    if (problem != NULL) {
        vault_fail(call, 400, "%s", problem);
        return;
    }
    if (vault_record_append(&op->record, data, vault_time(call, vault_now_ms(call)), &err) !=
        TT_OK) {
        vault_fail(call, 400, "%s", tt_err_cause(&err));
        return;
    }
    op->result = describe(call, &op->record, op->record.current);
    save(call, op);
}

static void run_write(struct vault_call *call, struct operation *op)
{
    append(call, op, copy(call, yyjson_mut_obj_get(call->in, "data")));
}

/* Returns a copy of `target` with a JSON merge patch applied, or NULL if the arena is full. */
static yyjson_mut_val *merge(const struct vault_call *call, yyjson_mut_val *target,
                             yyjson_mut_val *patch)
{
    yyjson_mut_val *merged = NULL;
    target = copy(call, target);
    patch = copy(call, patch);
    return target != NULL && patch != NULL &&
                   tt_json_merge_patch(call->doc, target, patch, &merged, NULL) == TT_OK
               ? merged
               : NULL;
}

static void run_patch(struct vault_call *call, struct operation *op)
{
    yyjson_mut_val *version = vault_record_version(&op->record, op->record.current);
    yyjson_mut_val *data = vault_version_data(version);
    if (version == NULL) {
        vault_not_found(call);
    } else if (data == NULL) {
        vault_respond_data(call, 404, describe(call, &op->record, op->record.current));
    } else {
        append(call, op, merge(call, data, yyjson_mut_obj_get(call->in, "data")));
    }
}

/* ---- deleting versions ---- */

static bool delete_version(const struct vault_call *call, yyjson_mut_val *version)
{
    return vault_version_data(version) == NULL ||
           tt_json_set_str(call->doc, version, "deletion_time",
                           vault_time(call, vault_now_ms(call)));
}

static bool undelete_version(const struct vault_call *call, yyjson_mut_val *version)
{
    return yyjson_mut_obj_get(version, "data") == NULL ||
           tt_json_set_str(call->doc, version, "deletion_time", TT_STR(""));
}

static bool destroy_version(const struct vault_call *call, yyjson_mut_val *version)
{
    (void)tt_json_remove(version, TT_STR("data")); /* may be absent */
    return tt_json_set(call->doc, version, "destroyed", yyjson_mut_true(call->doc));
}

static int compare_numbers(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

/* Applies `change` once to each version that `list` names. The client controls the size of both the
 * list and the record, so the versions are visited in one pass. */
static void change_versions(struct vault_call *call, struct operation *op, yyjson_mut_val *list,
                            bool (*change)(const struct vault_call *, yyjson_mut_val *))
{
    yyjson_mut_val *item, *key, *version;
    size_t i, count, size = yyjson_mut_arr_size(list);
    if (size == 0) {
        vault_fail(call, 400, "no version number provided");
        return;
    }
    int64_t *numbers = tt_arena_alloc(call->arena, size * sizeof *numbers), number = 0;
    if (numbers == NULL) {
        vault_respond_json(call, 413, NULL);
        return;
    }
    yyjson_mut_arr_foreach(list, i, count, item)
    {
        if (!vault_integer(item, &numbers[i])) {
            vault_fail(call, 400, "versions must be a list of integers");
            return;
        }
    }
    qsort(numbers, size, sizeof *numbers, compare_numbers);
    yyjson_mut_obj_foreach(op->record.versions, i, count, key, version)
    {
        if (yyjson_mut_is_obj(version) && vault_integer(key, &number) &&
            bsearch(&number, numbers, size, sizeof *numbers, compare_numbers) != NULL &&
            !change(call, version)) {
            vault_respond_json(call, 413, NULL);
            return;
        }
    }
    if (op->exists) {
        save(call, op);
    } else {
        vault_respond_empty(call);
    }
}

static void run_delete_current(struct vault_call *call, struct operation *op)
{
    change_versions(call, op, TT_JSON_BUILD(call->doc, "[%]", TT_IN(op->record.current)),
                    delete_version);
}

static void run_delete(struct vault_call *call, struct operation *op)
{
    change_versions(call, op, yyjson_mut_obj_get(call->in, "versions"), delete_version);
}

static void run_undelete(struct vault_call *call, struct operation *op)
{
    change_versions(call, op, yyjson_mut_obj_get(call->in, "versions"), undelete_version);
}

static void run_destroy(struct vault_call *call, struct operation *op)
{
    /* kubectl apply copies the values into this annotation, which may be absent. */
    (void)tt_json_remove(tt_json_mut_get(op->record.secret, "metadata.annotations"),
                         TT_STR(TT_LAST_APPLIED));
    change_versions(call, op, yyjson_mut_obj_get(call->in, "versions"), destroy_version);
}

/* ---- metadata ---- */

static void run_read_metadata(struct vault_call *call, struct operation *op)
{
    yyjson_mut_val *key, *version;
    size_t i, count;
    if (!op->exists) {
        vault_not_found(call);
        return;
    }
    yyjson_mut_obj_foreach(op->record.versions, i, count, key, version)
    {
        (void)tt_json_remove(version, TT_STR("data")); /* may be absent */
    }
    bool ok = tt_json_set_str(call->doc, op->record.metadata, "delete_version_after", TT_STR("0s"));
    vault_respond_data(call, 200, ok ? op->record.metadata : NULL);
}

/* Returns the request's member `name`, or NULL if it is absent or null. */
static yyjson_mut_val *setting(const struct vault_call *call, const char *name)
{
    yyjson_mut_val *value = yyjson_mut_obj_get(call->in, name);
    return yyjson_mut_is_null(value) ? NULL : value;
}

/* Returns why the request's settings are invalid, or NULL. */
static const char *settings_problem(const struct vault_call *call, int64_t *ret_max_versions)
{
    yyjson_mut_val *max = setting(call, "max_versions"), *cas = setting(call, "cas_required");
    yyjson_mut_val *custom = setting(call, "custom_metadata");
    int64_t after_s = 0;
    if (!vault_duration(setting(call, "delete_version_after"), &after_s) || after_s != 0) {
        return "delete_version_after is not supported";
    }
    if (max != NULL && (!vault_integer(max, ret_max_versions) || *ret_max_versions < 0)) {
        return "max_versions must be an integer that is not negative";
    }
    if (cas != NULL && !yyjson_mut_is_bool(cas)) {
        return "cas_required must be true or false";
    }
    return custom != NULL && !yyjson_mut_is_obj(custom) ? "custom_metadata must be an object"
                                                        : NULL;
}

static void run_write_metadata(struct vault_call *call, struct operation *op)
{
    yyjson_mut_val *metadata = op->record.metadata, *cas = setting(call, "cas_required");
    yyjson_mut_val *custom = setting(call, "custom_metadata");
    bool is_patch = call->http->method == TT_HTTP_PATCH;
    int64_t max_versions = tt_json_mut_get_i64(metadata, "max_versions", 0);
    const char *problem = settings_problem(call, &max_versions);
    if (problem != NULL) {
        vault_fail(call, 400, "%s", problem);
        return;
    }
    if (is_patch && !op->exists) {
        vault_not_found(call);
        return;
    }
    yyjson_mut_val *base = is_patch ? yyjson_mut_obj_get(metadata, "custom_metadata") : NULL;
    bool ok = tt_json_put_i64(call->doc, metadata, TT_STR("max_versions"), max_versions) &&
              (cas == NULL || tt_json_set(call->doc, metadata, "cas_required", copy(call, cas))) &&
              (custom == NULL ||
               tt_json_set(call->doc, metadata, "custom_metadata", merge(call, base, custom)));
    if (ok) {
        save(call, op);
    } else {
        vault_respond_json(call, 413, NULL);
    }
}

static void delete_metadata(struct vault_call *call)
{
    struct tt_str name = vault_secret_name(call->arena, call->path);
    if (name.len == 0) { /* would name the collection */
        vault_respond_json(call, 413, NULL);
        return;
    }
    vault_send(call, &(struct vault_subrequest){TT_HTTP_DELETE, "/api/v1", "secrets", name, NULL,
                                                vault_respond_deleted});
}

/* ---- listing ---- */

static int compare_keys(const void *a, const void *b)
{
    return tt_str_cmp(*(const struct tt_str *)a, *(const struct tt_str *)b);
}

/* Returns the entry of `folder` that leads to `path`, with a slash if it is a folder, or "". */
static struct tt_str entry_of(struct tt_str folder, struct tt_str path)
{
    if (folder.len > 0) {
        if (!tt_str_starts(path, folder) ||
            !tt_str_starts(tt_str_skip(path, folder.len), TT_STR("/"))) {
            return TT_STR("");
        }
        path = tt_str_skip(path, folder.len + 1);
    }
    ptrdiff_t slash = tt_str_find(path, '/');
    return slash < 0 ? path : tt_str_head(path, (size_t)slash + 1);
}

static void on_listed(struct vault_call *call)
{
    yyjson_mut_val *items = yyjson_mut_obj_get(call->out, "items"), *item;
    yyjson_mut_val *keys = yyjson_mut_arr(call->doc);
    struct tt_str *entries =
        tt_arena_alloc(call->arena, (yyjson_mut_arr_size(items) + 1) * sizeof *entries);
    size_t i, count, found = 0;
    if (call->http_status != 200 || entries == NULL) {
        vault_forward_error(call);
        return;
    }
    yyjson_mut_arr_foreach(items, i, count, item)
    {
        entries[found] = entry_of(call->path, vault_secret_path(call->arena, item));
        found += entries[found].len > 0;
    }
    if (found == 0) {
        vault_not_found(call);
        return;
    }
    qsort(entries, found, sizeof *entries, compare_keys);
    for (i = 0; i < found; i++) {
        if ((i == 0 || !tt_str_eq(entries[i], entries[i - 1])) &&
            !yyjson_mut_arr_add_strn(call->doc, keys, entries[i].ptr, entries[i].len)) {
            keys = NULL;
        }
    }
    vault_respond_data(call, 200, TT_JSON_BUILD(call->doc, "{keys: %}", TT_IN(keys)));
}

static void list(struct vault_call *call)
{
    vault_send(call, &(struct vault_subrequest){TT_HTTP_GET, "/api/v1", "secrets", TT_STR(""), NULL,
                                                on_listed});
}

/* ---- routes ---- */

#define OPERATION(name)                                                                            \
    static void begin_##name(struct vault_call *call)                                              \
    {                                                                                              \
        start(call, run_##name);                                                                   \
    }
OPERATION(read)
OPERATION(write)
OPERATION(patch)
OPERATION(delete_current)
OPERATION(delete)
OPERATION(undelete)
OPERATION(destroy)
OPERATION(read_metadata)
OPERATION(write_metadata)

const struct vault_route vault_kv_routes[] = {
    {"secret/data/", VAULT_READ, begin_read},
    {"secret/data/", VAULT_WRITE, begin_write},
    {"secret/data/", VAULT_PATCH, begin_patch},
    {"secret/data/", VAULT_DELETE, begin_delete_current},
    {"secret/delete/", VAULT_WRITE, begin_delete},
    {"secret/undelete/", VAULT_WRITE, begin_undelete},
    {"secret/destroy/", VAULT_WRITE, begin_destroy},
    {"secret/metadata/", VAULT_READ, begin_read_metadata},
    {"secret/metadata/", VAULT_LIST, list},
    {"secret/metadata/", VAULT_WRITE, begin_write_metadata},
    {"secret/metadata/", VAULT_PATCH, begin_write_metadata},
    {"secret/metadata/", VAULT_DELETE, delete_metadata},
    {NULL, VAULT_READ, NULL},
};
