/* The restart controller starts a rolling update of an annotated workload when the data of a Secret
 * or ConfigMap that it uses changes. Its keys are namespaces.
 *
 * The workload's own metadata records a checksum of the references and one of their data. Only a
 * change of the second copies it into the pod template: opting in restarts nothing, and an edit of
 * the references is already a rolling update. A change during a failover is not lost. */
#include <openssl/evp.h>

#include "reconciler/engine/engine.h"
#include "reconciler/secrets/consumers.h"
#include "reconciler/secrets/credentials.h"

#define OPT_IN   TT_SECRETS_GROUP "/restart-on-change"
#define CHECKSUM TT_SECRETS_GROUP "/checksum"
enum { DELAY_MS = 200, DIGEST_SIZE = 32, SHOWN_SIZE = 8, PART_LEN = 2 * SHOWN_SIZE };

struct checksums {
    struct tt_pass *pass;
    struct tt_str ns;
    struct tt_arena *scratch;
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

/* Adds the entries of a map to the checksum, independently of their order. */
static int add_entries(struct checksums *sums, yyjson_val *map)
{
    uint8_t total[DIGEST_SIZE] = {0};
    size_t i, n;
    yyjson_val *key, *value;
    yyjson_obj_foreach(map, i, n, key, value)
    {
        uint8_t entry[DIGEST_SIZE] = {0};
        int r;
        if ((r = extend(entry, tt_json_str_of(key), sums->err)) != TT_OK ||
            (r = extend(entry, tt_json_str_of(value), sums->err)) != TT_OK) {
            return r;
        }
        for (size_t at = 0; at < DIGEST_SIZE; at++) {
            total[at] ^= entry[at];
        }
    }
    return extend(sums->data, tt_str((const char *)total, sizeof total), sums->err);
}

static int add_reference(void *ctx, const struct consumer_reference *reference)
{
    struct checksums *sums = ctx;
    const struct tt_object_ref ref = {TT_STR(""), tt_str_c(reference->plural), sums->ns,
                                      reference->name};
    struct tt_str text, kind, name, uid;
    yyjson_doc *doc = NULL;
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX + 1);
    const struct tt_item *item = tt_key_object(&key, &ref, NULL) == TT_OK
                                     ? tt_version_get(sums->pass->version, tt_buf_view(&key))
                                     : NULL;
    int r = extend(sums->names, tt_buf_view(&key), sums->err);
    tt_arena_reset(sums->scratch);
    if (r != TT_OK || !tt_item_json(sums->pass->seal, item, sums->scratch, &text) ||
        tt_json_read(sums->scratch, text, &doc, NULL) != TT_OK) {
        sums->is_incomplete |= item != NULL || !reference->is_optional;
        return r;
    }
    const struct tt_view view = {.item = item, .root = yyjson_doc_get_root(doc)};
    if (tt_view_controller(&view, &kind, &name, &uid) && tt_str_eq_c(kind, "CredentialClaim")) {
        return TT_OK; /* the claim restarts its consumers */
    }
    /* Users who can read only the workload do not know the uid, so they cannot test guesses. */
    if (tt_str_eq_c(ref.resource, "secrets") &&
        (r = extend(sums->data, tt_view_uid(&view), sums->err)) != TT_OK) {
        return r;
    }
    r = add_entries(sums, yyjson_obj_get(view.root, "data"));
    return r == TT_OK ? add_entries(sums, yyjson_obj_get(view.root, "binaryData")) : r;
}

static int sync_workload(void *ctx, const struct tt_view *workload, struct tt_err *err)
{
    yyjson_val *annotations = tt_json_get(workload->root, "metadata.annotations");
    if (!tt_str_eq_c(tt_json_str_of(yyjson_obj_get(annotations, OPT_IN)), "true") ||
        tt_view_is_deleting(workload)) {
        return TT_OK;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(16 << 10, TT_PASS_ARENA_MAX);
    struct checksums sums = {.pass = ctx, .ns = workload->ref.ns, .scratch = scratch, .err = err};
    struct tt_str recorded = tt_json_str_of(yyjson_obj_get(annotations, CHECKSUM));
    char text[2 * PART_LEN + 1];
    struct tt_str checksum = tt_str(text, sizeof text - 1);
    struct tt_object edited;
    int r = consumer_each_reference(tt_json_get(workload->root, "spec.template.spec"),
                                    add_reference, &sums);
    tt_hex_encode(sums.names, SHOWN_SIZE, text);
    tt_hex_encode(sums.data, SHOWN_SIZE, text + PART_LEN);
    if (r != TT_OK || sums.is_incomplete || tt_str_eq(recorded, checksum) ||
        (r = tt_pass_edit(sums.pass, workload, &edited, err)) != TT_OK) {
        return r;
    }
    bool restarts = tt_str_starts(recorded, tt_str_head(checksum, PART_LEN));
    if (!consumer_annotate(&edited, "metadata", TT_STR(CHECKSUM), checksum) ||
        (restarts &&
         !consumer_annotate(&edited, "spec.template.metadata", TT_STR(CHECKSUM), checksum))) {
        return TT_TOO_LARGE(err, "the workload");
    }
    r = tt_pass_update(sums.pass, workload, &edited, TT_PART_MAIN, err);
    if (r == TT_OK && restarts) {
        tt_pass_event(sums.pass, workload, TT_EVENT_NORMAL, "Restarting",
                      "a Secret or ConfigMap that the pods use has changed");
    }
    return r;
}

static int reconcile_namespace(struct tt_controller *self, struct tt_pass *pass, struct tt_str ns,
                               struct tt_err *err)
{
    const struct tt_pass_search search = {NULL, TT_STR(OPT_IN), sync_workload, pass};
    (void)self; /* the controller has no state */
    pass->ns = ns;
    return consumer_search(pass, ns, search, err);
}

static bool has_opted_in(const struct tt_change *change, const struct tt_object_ref *ref,
                         struct tt_observer *observer)
{
    (void)ref; /* all workloads are alike */
    return tt_observe_contains(observer, change->item, OPT_IN);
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
