/* Each poll asks for changes since the known revision. The response is either "unchanged" or the
 * full list, which is applied to both TLS contexts and then written to disk. A failed poll is
 * retried on a later tick. An unreadable file is treated as missing, so no client is admitted based
 * on a partial list.
 *
 * If the cluster was restored from a backup, its servers present certificates of a store that this
 * list does not know, and only they can supply the new list. The client context therefore compares
 * revisions only. */
#include "agent/revoked.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "agent/request.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/intmath.h"
#include "base/log.h"
#include "lib/json/json.h"

enum {
    POLL_MS = 2000,
    LIST_SIZE_MAX = 16 << 20,
    ARENA_CHUNK = 64 << 10,
    ARENA_MAX = 256 << 20, /* fits the largest list once parsed */
    FILE_MODE = 0600,
    PATH_SIZE = 512,
};
static const char FILE_NAME[] = "revoked.json";

/* The list as the TLS contexts need it. Strings point into the document or the arena. */
struct list {
    struct tt_revocation *items; /* in the arena */
    size_t count;
    struct tt_str store_id; /* default for entries without one */
};

static int read_identity(struct tt_arena *arena, yyjson_val *entry, struct list *list,
                         struct tt_err *err)
{
    char id[TT_REVOCATION_ID_SIZE];
    struct tt_str store_id = tt_json_get_str(entry, "storeId");
    int r = tt_revocation_id_parse(tt_json_get_str(entry, "identity"), "x", id, err);
    char *copy = r == TT_OK ? tt_arena_strndup(arena, id, strlen(id)) : NULL;
    if (r == TT_OK && copy == NULL) {
        r = TT_FAIL(err, TT_ETOOLARGE, "the revocation list is too long");
    }
    if (r == TT_OK) {
        list->items[list->count++] = (struct tt_revocation){
            .id = tt_str_c(copy),
            .revision = (uint64_t)tt_json_get_i64(entry, "revision", INT64_MAX),
            .store_id = store_id.len > 0 ? store_id : list->store_id};
    }
    return r;
}

static int read_list(struct tt_arena *arena, yyjson_val *root, struct list *list,
                     struct tt_err *err)
{
    yyjson_val *serials = yyjson_obj_get(root, "revoked");
    yyjson_val *identities = yyjson_obj_get(root, "identities");
    size_t count = yyjson_arr_size(serials) + yyjson_arr_size(identities);
    size_t index;
    size_t max;
    yyjson_val *entry;
    *list = (struct list){.items = tt_arena_alloc(arena, (count + 1) * sizeof *list->items),
                          .store_id = tt_json_get_str(root, "storeId")};
    if (list->items == NULL || !yyjson_is_arr(serials) || !yyjson_is_arr(identities)) {
        return TT_FAIL(err, TT_EPROTO, "malformed revocation list");
    }
    yyjson_arr_foreach(serials, index, max, entry)
    {
        list->items[list->count++] =
            (struct tt_revocation){.id = tt_str(yyjson_get_str(entry), yyjson_get_len(entry))};
    }
    int r = TT_OK;
    yyjson_arr_foreach(identities, index, max, entry)
    {
        if (r == TT_OK) {
            r = read_identity(arena, entry, list, err);
        }
    }
    return r;
}

/* Applies a response or the stored file. Sets *ret_changed if it contained a list. */
static int apply_list(struct revoked *revoked, struct tt_str text, bool *ret_changed,
                      struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    struct list list;
    int r = tt_json_read(arena, text, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    struct tt_str store_id = tt_json_get_str(root, "storeId");
    int64_t revision = tt_json_get_i64(root, "revision", 0);
    if (store_id.len == 0 || store_id.len >= sizeof revoked->store_id || revision <= 0) {
        return TT_FAIL(err, TT_EPROTO, "the revocation list has no store ID or revision");
    }
    *ret_changed = !yyjson_get_bool(yyjson_obj_get(root, "unchanged"));
    bool same_store = tt_str_eq_c(store_id, revoked->store_id);
    if (!*ret_changed) { /* meaningless if from another store: request the full list next */
        revoked->revision = same_store ? tt_u64_max(revoked->revision, (uint64_t)revision) : 0;
        return TT_OK;
    }
    r = read_list(arena, root, &list, err);
    if (r != TT_OK) {
        return r;
    }
    memcpy(revoked->store_id, store_id.ptr, store_id.len);
    revoked->store_id[store_id.len] = '\0';
    revoked->revision = (uint64_t)revision;
    if (revoked->port_tls != NULL) {
        tt_tls_context_revoke(revoked->port_tls, revoked->store_id, list.items, list.count);
    }
    tt_tls_context_revoke(revoked->client_tls, "", list.items, list.count);
    return TT_OK;
}

static void file_path(const char *root, char out[PATH_SIZE])
{
    int size = snprintf(out, PATH_SIZE, "%s/%s", root, FILE_NAME);
    TT_ASSERT(size > 0 && size < PATH_SIZE); /* root has at most 399 characters */
}

static void poll_done(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct revoked *revoked = ctx;
    struct tt_err local_err;
    char path[PATH_SIZE];
    bool changed = false;
    (void)status; /* err has more detail */
    tt_err_init(&local_err);
    revoked->is_polling = false;
    if (err == NULL && apply_list(revoked, response, &changed, &local_err) != TT_OK) {
        err = &local_err;
    }
    file_path(revoked->root, path);
    if (err == NULL && changed &&
        tt_file_write_atomic(path, response, FILE_MODE, &local_err) != TT_OK) {
        err = &local_err;
    }
    if (err != NULL && err->code != TT_ECANCELED && !revoked->is_failure_logged) {
        TT_LOG(TT_LOG_WARN, "agent",
               "failed to fetch the revocation list: the last known list remains in effect, and "
               "this node's port does not enforce new revocations",
               TT_F_ERR(err));
    }
    revoked->is_failure_logged = err != NULL;
}

void revoked_joined(const char *root, const char *store_id)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    TT_AUTO_BUF struct tt_buf text = {0};
    char path[PATH_SIZE];
    yyjson_doc *doc = NULL;
    file_path(root, path);
    if (tt_path_exists(path) && tt_file_read(path, LIST_SIZE_MAX, &text, NULL) == TT_OK &&
        tt_json_read(arena, tt_buf_view(&text), &doc, NULL) == TT_OK &&
        !tt_str_eq_c(tt_json_get_str(yyjson_doc_get_root(doc), "storeId"), store_id) &&
        (unlink(path) != 0 || tt_dir_sync(root, NULL) != TT_OK)) {
        TT_LOG(TT_LOG_WARN, "agent",
               "failed to remove the revocation list of a previous cluster: remove it, or this "
               "cluster's servers may be rejected",
               TT_F_C("path", path));
    }
}

void revoked_init(struct revoked *revoked, struct tt_api_client *client,
                  struct tt_tls_context *port_tls, struct tt_tls_context *client_tls,
                  const char *root)
{
    *revoked = (struct revoked){
        .client = client, .port_tls = port_tls, .client_tls = client_tls, .root = root};
    TT_AUTO_BUF struct tt_buf text = {0};
    struct tt_err err;
    char path[PATH_SIZE];
    bool changed = false;
    tt_err_init(&err);
    file_path(revoked->root, path);
    if (!tt_path_exists(path)) {
        return;
    }
    int r = tt_file_read(path, LIST_SIZE_MAX, &text, &err);
    if (r == TT_OK) {
        r = apply_list(revoked, tt_buf_view(&text), &changed, &err);
    }
    if (r != TT_OK) {
        TT_LOG(TT_LOG_WARN, "agent",
               "failed to read the revocation list file: this node's port rejects all clients "
               "until a server responds",
               TT_F_C("path", path), TT_F_ERR(&err));
    }
}

void revoked_apply_stored(struct tt_tls_context *client_tls, const char *root)
{
    struct revoked revoked;
    revoked_init(&revoked, NULL, NULL, client_tls, root);
}

void revoked_tick(struct revoked *revoked, uint64_t mono_ms)
{
    char path[128];
    struct tt_err err;
    if (revoked->is_polling || mono_ms < revoked->next_ms) {
        return;
    }
    tt_err_init(&err);
    revoked->next_ms = mono_ms + POLL_MS;
    int size = snprintf(path, sizeof path, "/tutti/v1/certificates/revoked");
    if (revoked->revision > 0) {
        size =
            snprintf(path, sizeof path, "/tutti/v1/certificates/revoked?resourceVersion=%" PRIu64,
                     revoked->revision);
    }
    const struct request request = {
        .method = "GET", .path = tt_str(path, (size_t)size), .done = poll_done, .ctx = revoked};
    revoked->is_polling = request_send(revoked->client, &request, &err) == TT_OK;
    if (!revoked->is_polling) {
        TT_LOG(TT_LOG_WARN, "agent", "failed to request the revocation list", TT_F_ERR(&err));
    }
}
