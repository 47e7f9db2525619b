/* The restart controller starts a rolling update of an annotated workload when the data of a Secret
 * or ConfigMap that it uses changes. Its keys are "<namespace>/".
 *
 * The workload's own metadata records a checksum of the references and one of their data. Only a
 * change of the second copies it into the pod template: opting in restarts nothing, and an edit of
 * the references is already a rolling update. A change during a failover is not lost. */
#include <openssl/evp.h>

#include "base/map.h"
#include "model/kinds/core/secret_versions.h"
#include "reconciler/engine/engine.h"
#include "reconciler/secrets/consumers.h"
#include "reconciler/secrets/credentials.h"

/* Identifies how a Secret is hashed. It is part of the checksum of the references, so that an
 * upgrade to another method restarts nothing. */
#define SECRET_DIGEST_VERSION "3"
#define SALT_TABLE            TT_STR("restart")
#define SALT_ROW              TT_STR("salt")
enum { DELAY_MS = 200, DIGEST_SIZE = 32, SHOWN_SIZE = 8, PART_LEN = 2 * SHOWN_SIZE };
/* The work of a pass, in bytes read. A reference and a key of an object each cost ENTRY_COST. */
enum { BUDGET = 128 << 20, ENTRY_COST = 1024 };

struct source { /* a Secret or ConfigMap, which a pass reads once */
    uint8_t digest[DIGEST_SIZE];
    bool is_read;
    bool is_ignored; /* a CredentialClaim owns it, and restarts its consumers */
};
struct restart_pass {
    struct tt_pass *pass;
    struct tt_map *sources; /* owned; store key to struct source */
    size_t budget;          /* what remains of BUDGET */
    bool has_salt;
    uint8_t salt[DIGEST_SIZE]; /* the digest of the salt's row */
};
struct checksums {
    struct restart_pass *rec;
    bool is_over_budget;
    uint8_t names[DIGEST_SIZE], data[DIGEST_SIZE];
    bool is_incomplete; /* a required object is missing or unreadable */
    struct tt_err *err;
};

/* Replaces `digest` by the SHA-256 of itself and `text`. */
static int extend(uint8_t digest[DIGEST_SIZE], struct tt_str text, struct tt_err *err)
{
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool ok = ctx != NULL && EVP_DigestInit_ex(ctx, EVP_sha256(), NULL) == 1 &&
              EVP_DigestUpdate(ctx, digest, DIGEST_SIZE) == 1 &&
              EVP_DigestUpdate(ctx, text.ptr, text.len) == 1 &&
              EVP_DigestFinal_ex(ctx, digest, NULL) == 1;
    EVP_MD_CTX_free(ctx);
    return ok ? TT_OK : TT_FAIL(err, TT_EINTERNAL, "compute SHA-256");
}

/* Adds the entries of a map to `digest`, independently of their order. Skips the version history
 * of a Secret. */
static int add_entries(uint8_t digest[DIGEST_SIZE], yyjson_val *map, bool is_secret,
                       struct tt_err *err)
{
    uint8_t total[DIGEST_SIZE] = {0};
    size_t i, n;
    yyjson_val *key, *value;
    yyjson_obj_foreach(map, i, n, key, value)
    {
        uint8_t entry[DIGEST_SIZE] = {0};
        int r;
        if (is_secret && yyjson_equals_str(key, TT_SECRET_VERSIONS_KEY)) {
            continue;
        }
        if ((r = extend(entry, tt_json_str_of(key), err)) != TT_OK ||
            (r = extend(entry, tt_json_str_of(value), err)) != TT_OK) {
            return r;
        }
        for (size_t at = 0; at < DIGEST_SIZE; at++) {
            total[at] ^= entry[at];
        }
    }
    return extend(digest, tt_str((const char *)total, sizeof total), err);
}

/* Deducts `cost` from the budget of the pass, or returns false if too little is left. */
static bool spend(struct checksums *sums, size_t cost)
{
    sums->is_over_budget |= cost > sums->rec->budget;
    sums->rec->budget -= sums->is_over_budget ? sums->rec->budget : cost;
    return !sums->is_over_budget;
}

/* Reads the cluster's salt, or adds its creation to the pass, which then conflicts with any other
 * creation. The API does not serve the row, so a reader of a checksum cannot test guesses. */
static int load_salt(struct restart_pass *rec, struct tt_err *err)
{
    const struct tt_item *row = NULL;
    int r = tt_pass_row(rec->pass, SALT_TABLE, SALT_ROW, &row, err);
    if (r != TT_OK || row != NULL) {
        return r == TT_OK ? extend(rec->salt, row->value.bytes, err) : r;
    }
    uint8_t bytes[DIGEST_SIZE];
    char hex[2 * DIGEST_SIZE + 1];
    TT_AUTO_BUF struct tt_buf text;
    tt_random_bytes(bytes, sizeof bytes);
    tt_hex_encode(bytes, sizeof bytes, hex);
    tt_buf_init(&text, 2 * sizeof hex);
    tt_buf_printf(&text, "{\"salt\":\"%s\"}", hex);
    r = tt_pass_put_row(rec->pass, SALT_TABLE, SALT_ROW, &text, err);
    return r == TT_OK ? extend(rec->salt, tt_buf_view(&text), err) : r;
}

/* Starts the digest of a Secret. Its uid keeps equal values from having equal digests, which a user
 * could otherwise compare with those of its own Secrets. */
static int add_salt(struct restart_pass *rec, const struct tt_view *secret,
                    uint8_t digest[DIGEST_SIZE], struct tt_err *err)
{
    int r = rec->has_salt ? TT_OK : load_salt(rec, err);
    rec->has_salt = r == TT_OK;
    memcpy(digest, rec->salt, DIGEST_SIZE);
    return r == TT_OK ? extend(digest, tt_view_uid(secret), err) : r;
}

static int read_source(struct checksums *sums, const struct tt_item *item, bool is_secret,
                       struct source *source)
{
    struct tt_str text, kind, name, uid;
    yyjson_doc *doc = NULL;
    TT_AUTO(tt_arena) scratch = tt_arena_new(16 << 10, TT_PASS_ARENA_MAX);
    if (!spend(sums, item->value.bytes.len) ||
        !tt_item_json(sums->rec->pass->seal, item, scratch, &text) ||
        tt_json_read(scratch, text, &doc, NULL) != TT_OK) {
        return TT_OK;
    }
    const struct tt_view view = {.item = item, .root = yyjson_doc_get_root(doc)};
    yyjson_val *data = yyjson_obj_get(view.root, "data");
    yyjson_val *binary = yyjson_obj_get(view.root, "binaryData");
    source->is_read = spend(sums, (yyjson_obj_size(data) + yyjson_obj_size(binary)) * ENTRY_COST);
    /* A secret that was deleted through the Vault API counts as missing. */
    source->is_read &= !is_secret || yyjson_obj_size(data) != 1 ||
                       yyjson_obj_get(data, TT_SECRET_VERSIONS_KEY) == NULL;
    source->is_ignored =
        tt_view_controller(&view, &kind, &name, &uid) && tt_str_eq_c(kind, "CredentialClaim");
    if (!source->is_read || source->is_ignored) {
        return TT_OK;
    }
    int r = is_secret ? add_salt(sums->rec, &view, source->digest, sums->err) : TT_OK;
    if (r == TT_OK) {
        r = add_entries(source->digest, data, is_secret, sums->err);
    }
    return r == TT_OK ? add_entries(source->digest, binary, is_secret, sums->err) : r;
}

static int add_reference(void *ctx, const struct consumer_reference *reference)
{
    struct checksums *sums = ctx;
    struct restart_pass *rec = sums->rec;
    const struct tt_object_ref ref = {TT_STR(""), tt_str_c(reference->plural), rec->pass->ns,
                                      reference->name};
    if (!spend(sums, ENTRY_COST)) {
        return TT_OK;
    }
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX + 1);
    const struct tt_item *item = tt_key_object(&key, &ref, NULL) == TT_OK
                                     ? tt_version_get(rec->pass->version, tt_buf_view(&key))
                                     : NULL;
    int r = extend(sums->names, tt_buf_view(&key), sums->err);
    bool is_secret = tt_str_eq_c(ref.resource, "secrets");
    if (r == TT_OK && is_secret) {
        r = extend(sums->names, TT_STR(SECRET_DIGEST_VERSION), sums->err);
    }
    if (r != TT_OK || item == NULL) {
        sums->is_incomplete |= !reference->is_optional;
        return r;
    }
    struct source *source = tt_map_get(rec->sources, item->key);
    if (source == NULL) {
        source = TT_NEW(struct source);
        if ((r = read_source(sums, item, is_secret, source)) != TT_OK ||
            (r = tt_map_set(rec->sources, item->key, source, sums->err)) != TT_OK) {
            tt_free(source);
            return r;
        }
    }
    sums->is_incomplete |= !source->is_read;
    return source->is_ignored
               ? TT_OK
               : extend(sums->data, tt_str((const char *)source->digest, DIGEST_SIZE), sums->err);
}

static int sync_workload(void *ctx, const struct tt_view *workload, struct tt_err *err)
{
    yyjson_val *annotations = tt_json_get(workload->root, "metadata.annotations");
    if (!tt_str_eq_c(tt_json_str_of(yyjson_obj_get(annotations, TT_RESTART_ON_CHANGE)), "true") ||
        tt_view_is_deleting(workload)) {
        return TT_OK;
    }
    struct checksums sums = {.rec = ctx, .err = err};
    struct tt_pass *pass = sums.rec->pass;
    struct tt_str recorded = tt_json_str_of(yyjson_obj_get(annotations, TT_RESTART_CHECKSUM));
    char text[2 * PART_LEN + 1];
    struct tt_str checksum = tt_str(text, sizeof text - 1);
    struct tt_object edited;
    int r = consumer_each_reference(tt_json_get(workload->root, "spec.template.spec"),
                                    add_reference, &sums);
    if (r == TT_OK && sums.is_over_budget) {
        tt_pass_event(pass, workload, TT_EVENT_WARNING, "TooManyReferences",
                      "the workload is not restarted on changes, because the annotated workloads "
                      "of this namespace refer to too much data in Secrets and ConfigMaps");
        return TT_OK;
    }
    tt_hex_encode(sums.names, SHOWN_SIZE, text);
    tt_hex_encode(sums.data, SHOWN_SIZE, text + PART_LEN);
    if (r != TT_OK || sums.is_incomplete || tt_str_eq(recorded, checksum) ||
        (r = tt_pass_edit(pass, workload, &edited, err)) != TT_OK) {
        return r;
    }
    bool restarts = tt_str_starts(recorded, tt_str_head(checksum, PART_LEN));
    if (!consumer_annotate(&edited, "metadata", TT_STR(TT_RESTART_CHECKSUM), checksum) ||
        (restarts && !consumer_annotate(&edited, "spec.template.metadata",
                                        TT_STR(TT_RESTART_CHECKSUM), checksum))) {
        return TT_TOO_LARGE(err, "the workload");
    }
    r = tt_pass_update(pass, workload, &edited, TT_PART_MAIN, err);
    if (r == TT_OK && restarts) {
        tt_pass_event(pass, workload, TT_EVENT_NORMAL, "Restarting",
                      "a Secret or ConfigMap that the pods use has changed");
    }
    return r;
}

static int reconcile_namespace(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                               struct tt_err *err)
{
    struct restart_pass rec = {
        .pass = pass, .sources = tt_map_new(BUDGET / ENTRY_COST, tt_free), .budget = BUDGET};
    const struct tt_pass_search search = {NULL, TT_STR(TT_RESTART_ON_CHANGE), sync_workload, &rec};
    (void)self, (void)key; /* the controller has no state, and pass->ns is the key's namespace */
    int r = consumer_search(pass, pass->ns, search, err);
    tt_map_free(rec.sources);
    return r;
}

static bool has_opted_in(const struct tt_change *change, const struct tt_object_ref *ref,
                         struct tt_observer *observer)
{
    (void)ref; /* all workloads are alike */
    return tt_observe_contains(observer, change->item, TT_RESTART_ON_CHANGE);
}

static const struct tt_controller declaration = {
    .name = "restart",
    .component = "restart-controller",
    .watches = {{"apps", "deployments", TT_ENQUEUE_NAMESPACE, .predicate = has_opted_in},
                {"apps", "statefulsets", TT_ENQUEUE_NAMESPACE, .predicate = has_opted_in},
                {"apps", "daemonsets", TT_ENQUEUE_NAMESPACE, .predicate = has_opted_in},
                {NULL, "secrets", TT_ENQUEUE_NAMESPACE, .delay_ms = DELAY_MS},
                {NULL, "configmaps", TT_ENQUEUE_NAMESPACE, .delay_ms = DELAY_MS}},
    .reconcile = reconcile_namespace,
};

struct tt_controller *tt_restart_controller_new(void)
{
    return tt_controller_new(&declaration);
}
