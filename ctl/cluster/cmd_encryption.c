/* tuttictl cluster rotate-root-key: replaces the root key on all servers (ADR 0417).
 *
 * Each step finishes on every server before the next starts, so no server encrypts with a key that
 * another lacks. Failure: the command stops, and can be repeated with the same key. */
#include <inttypes.h>
#include <time.h>

#include "base/clock.h"
#include "base/file.h"
#include "ctl/cluster/leader.h"
#include "ctl/common/output.h"
#include "ctl/common/watch.h"
#include "lib/json/json.h"
#include "lib/tls/pki.h"
#include "lib/tls/seal.h"

#define KEYS_PATH "/tutti/v1/encryption-keys"

enum { TIMEOUT_S_DEFAULT = 600, BODY_SIZE_MAX = 2 * TT_SEAL_NAME_SIZE_MAX };
enum { RECENT_S = 24 * 3600 }; /* a rotation within this time is probably a repeated command */

struct rotation {
    const char *key_path;     /* --new-key */
    const char *timeout_text; /* --timeout */
    bool supersede;           /* --supersede */
    const struct ctl_common *common;
    struct ctl_session *session;
    yyjson_val *members;
    const struct tt_secret *key; /* hex digits */
    uint64_t deadline_ms;
    int64_t reencrypted_count;
};

/* Rejects the creation of a key while the last rotation is unfinished or recent, which suggests a
 * wrong path (ADR 0750). */
static int check_creation(struct ctl_session *leader, const char *path, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = ctl_get(leader, TT_STR(KEYS_PATH), &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    bool is_unfinished = yyjson_arr_size(yyjson_obj_get(root, "keys")) > 1;
    if (!is_unfinished && tt_json_get_i64(root, "secondsSinceActivation", RECENT_S) >= RECENT_S) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_ECONFLICT,
                   "%s does not exist, and %s: pass that rotation's key file, or add --supersede "
                   "to create another key",
                   path,
                   is_unfinished ? "a rotation is unfinished"
                                 : "the key was rotated in the last 24 hours");
}

/* Reads the new key, and creates its file if there is none. */
static int load_key(const char *path, struct tt_secret **ret_key, struct tt_err *err)
{
    TT_AUTO(tt_seal_ring) ring = tt_seal_ring_new();
    bool exists = tt_path_exists(path);
    int r = exists ? TT_OK : tt_seal_root_create(path, err);
    if (r == TT_OK) {
        r = tt_seal_ring_add_file(ring, path, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "--new-key");
    }
    ctl_print("%s %s\n", exists ? "continuing with the key in" : "created the key", path);
    *ret_key = tt_seal_ring_export(ring);
    return tt_str_trim(tt_secret_reveal(*ret_key)).len == 2 * TT_SEAL_KEY_SIZE
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "--new-key: %s must contain only one key", path);
}

/* Performs a step on one server, and stores the number of keys that the server then has. */
static int step_on(const struct rotation *rotation, yyjson_val *member, const char *step,
                   size_t *ret_key_count, struct tt_err *err)
{
    TT_AUTO(ctl_session) session = NULL;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    struct tt_buf body;
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_buf_printf(&body, "{\"step\":\"%s\",\"key\":\"%.*s\"}", step,
                  TT_STR_ARG(tt_str_trim(tt_secret_reveal(rotation->key))));
    const struct ctl_request request = {
        .method = "POST", .path = TT_STR(KEYS_PATH), .body = tt_buf_view(&body)};
    struct tt_str address = tt_json_get_str(member, "apiAddress");
    int r = address.len > 0 ? ctl_session_open_at(rotation->common, address, &session, err)
                            : TT_FAIL(err, TT_EUNAVAILABLE, "its API address is unknown");
    if (r == TT_OK) {
        r = ctl_send_json(session, &request, &response, err);
    }
    tt_pki_buf_wipe(&body);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "server %.*s", TT_STR_ARG(tt_json_get_str(member, "name")));
    }
    *ret_key_count = yyjson_arr_size(yyjson_obj_get(yyjson_doc_get_root(response.doc), "keys"));
    return TT_OK;
}

/* Performs a step on every server, and reports whether any of them still has an old key. */
static int step_on_all(const struct rotation *rotation, const char *step, bool *ret_has_old_key,
                       struct tt_err *err)
{
    size_t i, n;
    yyjson_val *member;
    *ret_has_old_key = false;
    yyjson_arr_foreach(rotation->members, i, n, member)
    {
        size_t key_count = 0;
        int r = step_on(rotation, member, step, &key_count, err);
        if (r != TT_OK) {
            return r;
        }
        *ret_has_old_key |= key_count != 1;
    }
    return TT_OK;
}

/* Re-encrypts the store once, and stores the number of values that must be tried again. */
static int reencrypt(struct rotation *rotation, int64_t *ret_pending, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf body;
    struct tt_str next = TT_STR("");
    tt_buf_init(&body, BODY_SIZE_MAX);
    *ret_pending = 0;
    do {
        tt_buf_reset(&body);
        tt_buf_printf(&body, "{\"continue\":\"%.*s\"}", TT_STR_ARG(next));
        const struct ctl_request request = {
            .method = "POST", .path = TT_STR(KEYS_PATH "/reencrypt"), .body = tt_buf_view(&body)};
        int r = ctl_send_json(rotation->session, &request, &response, err);
        if (r != TT_OK) {
            return r;
        }
        yyjson_val *root = yyjson_doc_get_root(response.doc);
        rotation->reencrypted_count += tt_json_get_i64(root, "reencrypted", 0);
        *ret_pending += tt_json_get_i64(root, "pending", 0);
        next = tt_json_get_str(root, "continue");
    } while (next.len > 0);
    return TT_OK;
}

/* Re-encrypts until every server has retired its old keys. */
static int finish(struct rotation *rotation, struct tt_err *err)
{
    for (;;) {
        int64_t pending = 0;
        bool has_old_key = true;
        int r = reencrypt(rotation, &pending, err);
        if (r == TT_OK && pending == 0) {
            r = step_on_all(rotation, "Retire", &has_old_key, err);
        }
        if (r != TT_OK || !has_old_key) {
            return r;
        }
        if (tt_clock_ms(tt_clock_real()) >= rotation->deadline_ms) {
            return TT_FAIL(err, TT_ETIMEOUT,
                           "timed out while writes or provider calls still use the old key");
        }
        (void)nanosleep(&(struct timespec){.tv_sec = 1}, NULL);
    }
}

static int rotate(struct rotation *rotation, struct tt_err *err)
{
    bool has_old_key = false;
    int r = step_on_all(rotation, "Add", &has_old_key, err);
    if (r != TT_OK) {
        return r;
    }
    ctl_print("added the key in %s to every server\n", rotation->key_path);
    r = step_on_all(rotation, "Activate", &has_old_key, err);
    if (r != TT_OK) {
        return r;
    }
    ctl_print("activated the new key; re-encrypting the stored data\n");
    r = finish(rotation, err);
    if (r == TT_OK) {
        ctl_print("re-encrypted %" PRId64 " values and retired the old key\n"
                  "keep %s for new backups; older backups need the old key, which each server "
                  "saved next to its key file\n",
                  rotation->reencrypted_count, rotation->key_path);
    }
    return r;
}

static int run_rotate(const struct ctl_args *args, struct tt_err *err)
{
    struct rotation *rotation = args->state;
    TT_AUTO(ctl_session) session = NULL;
    TT_AUTO(tt_secret) key = NULL;
    CTL_AUTO_RESPONSE struct ctl_response status = {0};
    if (rotation->key_path == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--new-key is required: name a file for the new key");
    }
    int r =
        ctl_deadline_parse(rotation->timeout_text, TIMEOUT_S_DEFAULT, &rotation->deadline_ms, err);
    if (r == TT_OK) {
        r = ctl_leader_open(&args->common, &session, &status, err);
    }
    if (r == TT_OK && !rotation->supersede && !tt_path_exists(rotation->key_path)) {
        r = check_creation(session, rotation->key_path, err);
    }
    if (r == TT_OK) {
        r = load_key(rotation->key_path, &key, err);
    }
    if (r != TT_OK) {
        return r;
    }
    rotation->common = &args->common;
    rotation->session = session;
    rotation->members = yyjson_obj_get(yyjson_doc_get_root(status.doc), "members");
    rotation->key = key;
    r = rotate(rotation, err);
    return r != TT_OK && r != TT_EINVALID
               ? TT_WRAP(err, r, "the rotation is incomplete; repeat it with --new-key %s",
                         rotation->key_path)
               : r;
}

static const struct ctl_option rotate_options[] = {
    CTL_OPTION(struct rotation, key_path, "new-key", 0, "FILE",
               "File with the new key; created if it does not exist"),
    CTL_OPTION(struct rotation, supersede, "supersede", 0, NULL,
               "Create a key although the last rotation is unfinished or recent"),
    CTL_OPTION(struct rotation, timeout_text, "timeout", 0, "DURATION",
               "Time to wait for data that still uses the old key (default: 10m)"),
    {.name = NULL},
};

const struct ctl_command ctl_encryption_commands[] = {
    {
        .name = "cluster rotate-root-key",
        .usage = "--new-key FILE [--supersede] [--timeout DURATION]",
        .summary = "Replace the key that encrypts Secrets at rest.",
        .help = "Sends the new key to every server, re-encrypts the stored data and retires the\n"
                "old key, without downtime. Keep FILE, because later backups need it. After a\n"
                "failure, repeat the command with the same FILE.\n"
                "See docs/guides/governance/encryption-key.md.\n\n"
                "Examples:\n"
                "  tuttictl cluster rotate-root-key --new-key new.key",
        .options = rotate_options,
        .state = CTL_ZERO_STATE(struct rotation),
        .has_connection_options = true,
        .run = run_rotate,
    },
    {.name = NULL},
};
