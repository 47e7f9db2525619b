/* Happy path: the hash of a request's identity is cached, and nothing happens. Otherwise the row is
 * looked up, once per worker, and written if it is absent.
 *
 * Failure: a failed write is retried on the client's next request. Until it commits, the name can
 * still be granted, because an identity without a Node or an earlier request is unknown.
 * Revocations are scanned linearly because they preserve case; joining with a token for any name is
 * rare. */
#include "api/serve/names.h"

#include <stdio.h>

#include "api/auth/recreation.h"
#include "api/serve/worker.h"
#include "lib/json/find.h"
#include "model/kinds/core/dedicated_node.h"
#include "model/kinds/core/system_namespace.h"
#include "model/object/keys.h"
#include "model/schema/format.h"
#include "store/txn.h"

#define IDENTITIES  TT_STR("identities")
#define REVOCATIONS TT_STR("revocations")
enum { ID_SIZE = TT_REVOCATION_ID_SIZE };

/* Formats "<role>.<lower-case name>". */
static void row_id(enum tt_role role, const char *name, char out[ID_SIZE])
{
    tt_revocation_id(role, name, out);
    for (char *c = out; *c != '\0'; c++) {
        *c = (char)(*c >= 'A' && *c <= 'Z' ? *c - 'A' + 'a' : *c);
    }
}

static int copy_key(struct api_request *rq, const struct tt_buf *buf, struct tt_str *ret_key,
                    struct tt_err *err)
{
    char *copy = tt_arena_strndup(rq->arena, buf->ptr, buf->len);
    *ret_key = tt_str(copy, buf->len);
    return copy ? TT_OK : api_no_memory(err);
}

int api_row_key(struct api_request *rq, struct tt_str table, struct tt_str id,
                struct tt_str *ret_key, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_row(&buf, table, id, err);
    return r ? r : copy_key(rq, &buf, ret_key, err);
}

int api_name_row(struct api_request *rq, enum tt_role role, const char *name,
                 struct tt_str *ret_key, struct tt_err *err)
{
    char id[ID_SIZE];
    row_id(role, name, id);
    return api_row_key(rq, IDENTITIES, tt_str_c(id), ret_key, err);
}

int api_name_rows(struct api_request *rq, const char *name, struct tt_str ret_keys[API_NAME_ROWS],
                  struct tt_err *err)
{
    char id[ID_SIZE];
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_OBJECT_KEY_SIZE_MAX);
    int r = api_name_row(rq, TT_IDENTITY_SERVER, name, &ret_keys[0], err);
    if (r == TT_OK) {
        r = api_name_row(rq, TT_IDENTITY_AGENT, name, &ret_keys[1], err);
    }
    row_id(TT_IDENTITY_AGENT, name, id);
    const struct tt_object_ref node = {
        .resource = TT_STR("nodes"),
        .name = tt_str_skip(tt_str_c(id), strlen(tt_role_name(TT_IDENTITY_AGENT)) + 1)};
    if (r == TT_OK) {
        r = tt_key_object(&buf, &node, err);
    }
    return r ? r : copy_key(rq, &buf, &ret_keys[2], err);
}

static bool is_member(struct api_request *rq, const char *name)
{
    bool found = false;
    struct tt_cluster *cluster = rq->worker->api->config.cluster;
    struct tt_cluster_status *status = TT_NEW(struct tt_cluster_status);
    cluster->status(cluster, status);
    for (uint32_t i = 0; i < status->member_count && !found; i++) {
        found = tt_str_eq_nocase(tt_str_c(status->members[i].name), tt_str_c(name));
    }
    tt_free(status);
    return found;
}

/* Reports whether a server or agent with this name was revoked after the revision `since`. */
static bool is_revoked(struct tt_version *version, const char *name, uint64_t since)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO(tt_scan) scan = NULL;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_row(&from, REVOCATIONS, TT_STR(""), NULL);
    TT_ASSERT(r == TT_OK);
    tt_key_prefix_end(tt_buf_view(&from), &to);
    r = tt_scan_new(version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, NULL);
    const struct tt_item *item;
    while (r == TT_OK && (item = tt_scan_next(scan))) {
        struct tt_str id = tt_str_skip(item->key, from.len);
        struct tt_str role = TT_STR_NONE;
        if (item->mod_revision > since && tt_revocation_is_identity(id) &&
            tt_str_cut(&id, '.', &role) && !tt_str_eq_c(role, tt_role_name(TT_IDENTITY_USER)) &&
            !tt_str_eq_c(role, tt_role_name(TT_IDENTITY_SITE)) &&
            tt_str_eq_nocase(id, tt_str_c(name))) {
            return true;
        }
    }
    return r != TT_OK; /* unreachable: a version's own revision is never compacted */
}

int api_name_check_free(struct api_request *rq, struct tt_version *version, enum tt_role role,
                        const char *name, struct tt_err *err)
{
    struct tt_str keys[API_NAME_ROWS];
    int r = api_name_rows(rq, name, keys, err);
    if (r) {
        return r;
    }
    bool taken = is_member(rq, name) || is_revoked(version, name, 0);
    for (size_t i = 0; i < API_NAME_ROWS && !taken; i++) {
        taken = tt_version_get(version, keys[i]) != NULL;
    }
    return taken
               ? TT_FAIL(err, TT_EEXISTS,
                         "the name \"%s\" is or was in use; an administrator can reassign it "
                         "with tuttictl pki token %s --name %s%s",
                         name, tt_role_name(role), name,
                         role == TT_IDENTITY_AGENT ? ", unless a tenant controls this machine" : "")
               : TT_OK;
}

static int owner_row(struct api_request *rq, const char *name, struct tt_str *ret_key,
                     struct tt_err *err)
{
    char id[ID_SIZE];
    row_id(TT_IDENTITY_AGENT, name, id);
    const char *lower_case = id + strlen(tt_role_name(TT_IDENTITY_AGENT)) + 1;
    return api_row_key(rq, TT_STR(TT_NAME_OWNERS_TABLE), tt_str_c(lower_case), ret_key, err);
}

int api_name_owner(struct api_request *rq, struct tt_version *version, const char *name,
                   const char **ret_owner, struct tt_err *err)
{
    struct tt_str key;
    int r = owner_row(rq, name, &key, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_item *row = tt_version_get(version, key);
    struct tt_str owner = row != NULL ? row->value.bytes : TT_STR("");
    owner = tt_deleted_owner(owner).len > 0 ? tt_deleted_owner(owner) : owner;
    *ret_owner = format_dns1123_label(owner) == NULL
                     ? tt_arena_strndup(rq->arena, owner.ptr, owner.len)
                     : "";
    return *ret_owner != NULL ? TT_OK : api_no_memory(err);
}

/* ---- names in tokens ---- */

static struct tt_txn_op put_row(struct tt_str key, struct tt_str value)
{
    return (struct tt_txn_op){
        .kind = TT_OP_PUT, .key = key, .value = {.codec = TT_CODEC_RECORD, .bytes = value}};
}

/* Adds the write that records `owner` for the name, which depends on the row that it replaces. If
 * the previous owner was deleted, also revokes its certificates and tokens for the name. */
static int record_owner(struct api_request *rq, struct tt_version *version, const char *name,
                        struct tt_str owner, struct api_name_claim *claim, struct tt_err *err)
{
    char id[ID_SIZE];
    struct tt_str key;
    int r = owner_row(rq, name, &key, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_item *row = claim->replaced = tt_version_get(version, key);
    if (row != NULL && tt_deleted_owner(row->value.bytes).len > 0) {
        row_id(TT_IDENTITY_AGENT, name, id);
        r = api_revocation_op(rq, id, &claim->ops[claim->op_count++], err);
    }
    claim->compares[claim->compare_count++] =
        (struct tt_compare){key, row != NULL ? row->mod_revision : 0};
    claim->ops[claim->op_count++] = put_row(key, owner);
    return r;
}

static int register_name(struct api_request *rq, enum tt_role role, const char *name,
                         struct api_name_claim *claim, struct tt_err *err)
{
    struct tt_str key = TT_STR_NONE;
    int r = api_name_row(rq, role, name, &key, err);
    claim->ops[claim->op_count++] = put_row(key, TT_STR("named in a token"));
    return r;
}

/* Rejects a name whose owner may still have a valid certificate or token for it. */
static int check_unowned(struct tt_version *version, const struct tt_item *row, struct tt_err *err)
{
    if (row == NULL || format_dns1123_label(row->value.bytes) != NULL ||
        tt_namespace_is_system(row->value.bytes)) {
        return TT_OK;
    }
    TT_AUTO_FREE char *name =
        tt_str_xdup(tt_str_skip(row->key, strlen("t/" TT_NAME_OWNERS_TABLE "/")));
    return api_revoked_at(version, TT_IDENTITY_AGENT, name) > row->mod_revision
               ? TT_OK
               : TT_FAIL(
                     err, TT_EEXISTS,
                     "the name \"%s\" belongs to the namespace %.*s, which could impersonate "
                     "the new machine: choose another name, or pass --owner. To give the name to a "
                     "shared node that no tenant controls, first run tuttictl pki revoke agent/%s",
                     name, TT_STR_ARG(row->value.bytes), name);
}

int api_name_assign(struct api_request *rq, struct tt_version *version, enum tt_role role,
                    const char *name, struct api_name_claim *ret_claim, struct tt_err *err)
{
    *ret_claim = (struct api_name_claim){0};
    if (name[0] == '\0') {
        return TT_OK;
    }
    int r = register_name(rq, role, name, ret_claim, err);
    if (r != TT_OK || (role != TT_IDENTITY_AGENT && role != TT_IDENTITY_SERVER)) {
        return r;
    }
    /* An owner is a DNS label, so none has this name. */
    r = record_owner(rq, version, name, TT_STR("an administrator"), ret_claim, err);
    return r == TT_OK ? check_unowned(version, ret_claim->replaced, err) : r;
}

/* Reports whether the Node `item`, which may be NULL, is shared or dedicated to a namespace. */
static bool is_in_service(const struct tt_item *item)
{
    if (item == NULL) {
        return false;
    }
    struct tt_str metadata = tt_json_find_value(item->value.bytes, TT_STR("metadata"));
    return !tt_str_eq_c(tt_json_find_str(metadata, TT_STR("labels"), TT_STR(TT_DEDICATED_LABEL)),
                        TT_DEDICATED_TO_NONE);
}

int api_name_claim(struct api_request *rq, struct tt_version *version, const char *name,
                   struct tt_str owner, struct api_name_claim *ret_claim, struct tt_err *err)
{
    struct tt_str keys[API_NAME_ROWS];
    *ret_claim = (struct api_name_claim){0};
    int r = register_name(rq, TT_IDENTITY_AGENT, name, ret_claim, err);
    r = r == TT_OK ? record_owner(rq, version, name, owner, ret_claim, err) : r;
    r = r == TT_OK ? api_name_rows(rq, name, keys, err) : r;
    if (r != TT_OK) {
        return r;
    }
    const struct tt_item *row = ret_claim->replaced;
    const struct tt_item *node = tt_version_get(version, keys[API_NAME_ROWS - 1]);
    if (row != NULL && !is_revoked(version, name, row->mod_revision)) {
        if (tt_str_eq(row->value.bytes, owner)) {
            return TT_OK;
        }
        /* A later namespace must not take over a Node that an administrator has kept in service. */
        if (tt_str_eq(tt_deleted_owner(row->value.bytes), owner) && !is_in_service(node)) {
            ret_claim->compares[ret_claim->compare_count++] =
                (struct tt_compare){keys[API_NAME_ROWS - 1], node != NULL ? node->mod_revision : 0};
            return TT_OK;
        }
    }
    r = api_name_check_free(rq, version, TT_IDENTITY_AGENT, name, NULL);
    if (r != TT_OK) { /* a token without the owner would join the machine as a shared node */
        return r == TT_EEXISTS
                   ? TT_FAIL(
                         err, r,
                         "the name \"%s\" is or was in use, so a node of the namespace %.*s needs "
                         "another name",
                         name, TT_STR_ARG(owner))
                   : api_no_memory(err);
    }
    for (size_t i = 0; i < API_NAME_ROWS; i++) {
        ret_claim->compares[ret_claim->compare_count++] = (struct tt_compare){keys[i], 0};
    }
    return TT_OK;
}

/* ---- registration ---- */

static void on_registered(struct tt_propose_op *op)
{
    struct tt_api_worker *worker = op->ctx;
    worker->names->is_pending = false; /* the client's next request finds the row or retries */
    worker->ops_in_flight--;
}

/* Reports whether a restore has lost the agent's owner and brought back an earlier namespace of
 * that name. The agent then cannot create the Node that would record its owner. If so, writes the
 * key of the missing row to `key`. */
static bool has_lost_owner(const struct tt_version *version, const struct tt_peer_identity *peer,
                           struct tt_buf *key)
{
    char id[ID_SIZE];
    row_id(TT_IDENTITY_AGENT, peer->name, id);
    struct tt_str name = tt_str_skip(tt_str_c(id), strlen(tt_role_name(TT_IDENTITY_AGENT)) + 1);
    return peer->role == TT_IDENTITY_AGENT &&
           tt_check_node_owner(version, name, tt_str_c(peer->owner), peer->owner_revision, NULL) !=
               TT_OK &&
           tt_key_row(key, TT_STR(TT_NAME_OWNERS_TABLE), name, NULL) == TT_OK &&
           tt_version_get(version, tt_buf_view(key)) == NULL;
}

static void propose(struct tt_api_worker *worker, const struct tt_version *version,
                    struct tt_str key, const struct tt_peer_identity *peer)
{
    struct tt_proposer *proposer = worker->api->config.proposer;
    struct api_names *names = worker->names;
    char text[sizeof peer->uri + sizeof peer->serial + 8];
    int size = snprintf(text, sizeof text, "seen %s %s", peer->uri, peer->serial);
    TT_ASSERT(size > 0 && (size_t)size < sizeof text);
    TT_AUTO_BUF struct tt_buf owner_key;
    tt_buf_init(&owner_key, TT_OBJECT_KEY_SIZE_MAX);
    size_t count = has_lost_owner(version, peer, &owner_key) ? 2 : 1;
    TT_AUTO_FREE char *owner = tt_xasprintf("%s" TT_OWNER_DELETED, count > 1 ? peer->owner : "");
    const struct tt_compare absent[] = {{key, 0}, {tt_buf_view(&owner_key), 0}};
    const struct tt_txn_op puts[] = {put_row(key, tt_str_c(text)),
                                     put_row(tt_buf_view(&owner_key), tt_str_c(owner))};
    const struct tt_txn txn = {.compares = absent,
                               .compare_count = count,
                               .ops = puts,
                               .op_count = count,
                               .actor = tt_str_c(peer->uri),
                               .verb = TT_STR("seen")};
    names->op = (struct tt_propose_op){
        .reply = tt_loop_mailbox(worker->loop), .done = on_registered, .ctx = worker};
    if (tt_txn_encode(&txn, &names->op.command, NULL) == TT_OK &&
        proposer->propose(proposer, &names->op) == TT_OK) {
        names->is_pending = true;
        worker->ops_in_flight++;
    }
}

void api_name_register(struct tt_api_worker *worker, const struct tt_peer_identity *peer)
{
    struct api_names *names = worker->names;
    if (!peer || (peer->role != TT_IDENTITY_SERVER && peer->role != TT_IDENTITY_AGENT)) {
        return;
    }
    uint64_t hash = tt_str_hash(tt_str_c(peer->uri));
    uint64_t *known = &names->known[hash % API_NAMES_KNOWN];
    if (*known == hash || names->is_pending) {
        return;
    }
    char id[ID_SIZE];
    row_id(peer->role, peer->name, id);
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_row(&key, IDENTITIES, tt_str_c(id), NULL);
    TT_ASSERT(r == TT_OK); /* identity names are always valid in keys */
    TT_AUTO(tt_version) version = tt_store_version(worker->api->config.store);
    if (tt_version_get(version, tt_buf_view(&key))) {
        *known = hash;
    } else {
        propose(worker, version, tt_buf_view(&key), peer);
    }
}
