/* Issues identities: join tokens, joining and certificate renewal.
 *
 * A token is a row t/tokens/<id> that stores only the hash of the secret. Joining is one
 * transaction that deletes this row, comparing its revision, and registers the name (names.h), so a
 * token works once even if two servers see it concurrently. The certificate is signed before the
 * commit, so that a bad request does not consume the token, and is returned after it.
 *
 * A token for any name cannot claim a name that is or was in use; otherwise its finder could
 * impersonate a node and read its Secrets. The same transaction compares that the name is unused,
 * so only one of two concurrent requests gets it. Renewal signs exactly the identity of the current
 * certificate, unless it is revoked. A revoked identity needs a token created after the revocation.
 * Only servers get host names, so that an agent cannot impersonate the API.
 *
 * A server that joins with a withKeys token also receives the CA key and the encryption key. This
 * cannot be undone, so an administrator grants it to one named server, for that one response. No
 * request authenticated by a certificate gets the keys (docs/adr/0150).
 *
 * An invitation is a token for one user. It fixes the name, the groups and the validity of the
 * certificate, and requires the permission to impersonate that identity (docs/adr/0308).
 *
 * Failure: every invalid token gets the same message. A name conflict is reported only to the
 * holder of a valid token. */
#include "api/admission/context.h"
#include "api/auth/recreation.h"
#include "api/routes/auth/reissue.h"
#include "api/routes/auth/signer.h"
#include "api/routes/features.h"
#include "api/serve/names.h"
#include "api/serve/rbac_cache.h"
#include "api/serve/worker.h"
#include "base/json.h"
#include "base/log.h"
#include "lib/tls/join_token.h"
#include "lib/tls/pki.h"
#include "lib/tls/reissue/possession.h"
#include "model/schema/format.h"

enum {
    TOKEN_TTL_S_DEFAULT = 3600,
    TOKEN_TTL_S_MAX = 7 * 86400,
    INVITATION_TTL_S_DEFAULT = 86400,
    INVITATION_VALIDITY_S_MAX = 365 * 86400,
    NAME_SIZE = 128,
    HOSTS_SIZE = 1024,
    GROUPS_SIZE = TT_GROUPS_MAX * (TT_GROUP_SIZE + 1),
};

struct join_op {
    struct tt_join_token token; /* wiped at the end */
    struct tt_str csr;          /* PEM; from the parsed body, in the arena */
    struct tt_str token_key;    /* of the row t/tokens/<id> */
    bool is_any_name;           /* the token is valid for any unused name */
    bool with_keys;             /* the token grants the cluster's keys */
    bool is_retry;              /* second attempt, to diagnose a failed compare */
    char name[NAME_SIZE];       /* requested, or the invited user's */
    char hosts[HOSTS_SIZE];     /* requested; granted only to servers */
    struct tt_str certificate;  /* PEM, in the arena */
    struct tt_str cluster_id;   /* of a joining site, in the arena; "" if unknown */
    bool is_first_join;         /* that cluster has no record of an earlier join */
};

static int parse_body(struct api_request *rq, yyjson_mut_val **ret_root, struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    struct tt_str json;
    int r = api_body_json(rq, &json, err);
    if (r == TT_OK) {
        r = tt_json_parse(rq->arena, json, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    }
    if (r == TT_OK) {
        *ret_root = yyjson_mut_doc_get_root(doc);
    }
    return r;
}

static bool copy_text(struct tt_str text, char *out, size_t out_size)
{
    if (text.len >= out_size || (text.len > 0 && memchr(text.ptr, '\0', text.len))) {
        return false;
    }
    if (text.len > 0) {
        memcpy(out, text.ptr, text.len);
    }
    out[text.len] = '\0';
    return true;
}

/* ---- tokens ---- */

struct token_op {
    char name[NAME_SIZE];         /* "" for any */
    enum tt_role role;            /* role that the token grants */
    char text[TT_JOIN_TEXT_SIZE]; /* the secret token; wiped at the end */
    char id[TT_JOIN_ID_SIZE];     /* row ID; not secret */
    uint64_t expires_ms;          /* Unix time */
    struct tt_str owner;          /* in the arena; "": an administrator's token */
    int64_t ttl_s;
    bool with_keys;
    int64_t validity_s;               /* of an invited user's certificate; 0: the default */
    char groups[TT_JOIN_GROUPS_SIZE]; /* of an invited user */
};

static void token_cleanup(struct api_request *rq)
{
    struct token_op *op = rq->op;
    explicit_bzero(op, sizeof *op);
}

static int token_stored(struct api_request *rq, const struct api_outcome *outcome,
                        struct tt_err *err)
{
    struct token_op *op = rq->op;
    if (outcome->code) {
        return TT_FAIL(err, outcome->code, "the token could not be stored");
    }
    char stamp[TT_TIME_TEXT_SIZE];
    size_t stamp_size = tt_time_format(op->expires_ms, stamp);
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, 1024);
    struct tt_json_writer w;
    tt_json_begin(&w, &buf);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "token", op->text);
    tt_json_c(&w, "id", op->id);
    tt_json_str(&w, "expires", tt_str(stamp, stamp_size));
    tt_json_object_end(&w);
    api_respond_json(rq, 201, tt_buf_view(&buf));
    explicit_bzero(buf.ptr, buf.len);
    return TT_OK;
}

static enum tt_role role_of(struct tt_str text)
{
    return tt_str_eq_c(text, "server")  ? TT_IDENTITY_SERVER
           : tt_str_eq_c(text, "agent") ? TT_IDENTITY_AGENT
           : tt_str_eq_c(text, "site")  ? TT_IDENTITY_SITE
                                        : TT_IDENTITY_NONE;
}

static bool read_ttl(yyjson_mut_val *root, int64_t fallback_s, struct token_op *op)
{
    op->ttl_s = tt_json_mut_get_i64(root, "ttlSeconds", fallback_s);
    return op->ttl_s > 0 && op->ttl_s <= TOKEN_TTL_S_MAX;
}

static int read_token_request(yyjson_mut_val *root, struct token_op *op, struct tt_err *err)
{
    op->role = role_of(tt_json_mut_get_str(root, "role"));
    if (op->role == TT_IDENTITY_NONE || !read_ttl(root, TOKEN_TTL_S_DEFAULT, op) ||
        !copy_text(tt_json_mut_get_str(root, "name"), op->name, sizeof op->name) ||
        (op->role == TT_IDENTITY_SITE && op->name[0] == '\0')) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "a token requires a role (server, agent or site), a name if it is for a "
                       "site, and ttlSeconds between 1 and %d",
                       TOKEN_TTL_S_MAX);
    }
    yyjson_mut_val *keys = yyjson_mut_obj_get(root, "withKeys");
    op->with_keys = yyjson_mut_is_true(keys);
    if ((keys != NULL && !yyjson_mut_is_bool(keys)) ||
        (op->with_keys && (op->role != TT_IDENTITY_SERVER || op->name[0] == '\0'))) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "withKeys must be a boolean, and true requires role server and a name");
    }
    return TT_OK;
}

static int create_token(struct api_request *rq, struct token_op *op,
                        char stored_text[TT_JOIN_STORED_SIZE], struct tt_err *err)
{
    char fingerprint[TT_PKI_FINGERPRINT_SIZE];
    struct tt_join_token token;
    struct tt_join_token_stored stored;
    int r = tt_pki_ca_fingerprint(api_signer(rq), fingerprint, err);
    if (r == TT_OK) {
        r = tt_join_token_new(op->role, fingerprint, &token, err);
    }
    if (r) {
        return r;
    }
    op->expires_ms = tt_clock_wall_ms(rq->worker->api->config.clock) + (uint64_t)op->ttl_s * 1000;
    r = tt_join_token_store(&token, op->expires_ms, op->name, &stored, err);
    if (r == TT_OK) {
        stored.with_keys = op->with_keys;
        stored.validity_s = (uint64_t)op->validity_s;
        memcpy(stored.groups, op->groups, sizeof stored.groups);
        tt_join_stored_format(&stored, stored_text);
        tt_join_token_format(&token, op->text);
        memcpy(op->id, token.id, sizeof op->id);
    }
    tt_join_token_wipe(&token);
    return r;
}

/* Creates and proposes the token. `claim` registers its name at the same time, so that a token for
 * any name cannot take it. */
static int propose_token(struct api_request *rq, struct api_name_claim *claim, struct tt_err *err)
{
    struct token_op *op = rq->op;
    char stored[TT_JOIN_STORED_SIZE];
    struct tt_str key;
    int r = create_token(rq, op, stored, err);
    if (r == TT_OK) {
        r = api_row_key(rq, TT_STR("tokens"), tt_str_c(op->id), &key, err);
    }
    if (r) {
        return r;
    }
    claim->compares[claim->compare_count++] = (struct tt_compare){key, 0};
    claim->ops[claim->op_count++] =
        (struct tt_txn_op){.kind = TT_OP_PUT,
                           .key = key,
                           .value = {.codec = TT_CODEC_RECORD, .bytes = tt_str_c(stored)}};
    const struct tt_txn txn = {.compares = claim->compares,
                               .compare_count = claim->compare_count,
                               .ops = claim->ops,
                               .op_count = claim->op_count,
                               .actor = rq->subject.actor,
                               .impersonator = rq->subject.impersonator,
                               .verb = TT_STR("token")};
    return api_propose_txn(rq, &txn, token_stored, err);
}

static int issue_token(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct token_op *op = rq->op;
    struct api_name_claim claim;
    int r = api_name_assign(rq, version, op->role, op->name, &claim, err);
    return r ? r : propose_token(rq, &claim, err);
}

/* Parses the body, and sets rq->op to an empty token_op. */
static int begin_token(struct api_request *rq, yyjson_mut_val **ret_root, struct tt_err *err)
{
    if (!api_signer(rq)) {
        return api_no_signer(err);
    }
    struct token_op *op = tt_arena_alloc(rq->arena, sizeof *op);
    if (!op) {
        return api_no_memory(err);
    }
    memset(op, 0, sizeof *op);
    rq->op = op;
    rq->cleanup = token_cleanup;
    return parse_body(rq, ret_root, err);
}

static int handle_tokens(struct api_request *rq, struct tt_err *err)
{
    yyjson_mut_val *root = NULL;
    int r = begin_token(rq, &root, err);
    if (r == TT_OK) {
        r = read_token_request(root, rq->op, err);
    }
    if (r == TT_OK) {
        api_barrier(rq, issue_token);
    }
    return r;
}

static int issue_for_owner(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct token_op *op = rq->op;
    struct api_name_claim claim;
    int r = api_name_claim(rq, version, op->name, op->owner, &claim, err);
    return r ? r : propose_token(rq, &claim, err);
}

static int handle_agent_tokens(struct api_request *rq, struct tt_err *err)
{
    yyjson_mut_val *root = NULL;
    int r = begin_token(rq, &root, err);
    if (r == TT_OK) {
        r = read_token_request(root, rq->op, err);
    }
    if (r) {
        return r;
    }
    struct token_op *op = rq->op;
    op->owner = tt_json_mut_get_str(root, "owner");
    if (op->role != TT_IDENTITY_AGENT || format_dns1123_subdomain(tt_str_c(op->name)) != NULL ||
        format_dns1123_label(op->owner) != NULL) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "a token for an owner requires the role agent, a lower-case node name, and an "
            "owner that is a DNS label, such as a namespace");
    }
    api_barrier(rq, issue_for_owner);
    return TT_OK;
}

/* ---- invitations ---- */

static int check_impersonation(struct api_request *rq, struct tt_version *version,
                               const char *resource, struct tt_str name, struct tt_err *err)
{
    const struct tt_auth_basis basis = {version, api_rbac_index(rq->worker)};
    const struct tt_rbac_request request = {.verb = TT_STR("impersonate"),
                                            .group = TT_STR(""),
                                            .resource = tt_str_c(resource),
                                            .subresource = TT_STR(""),
                                            .ns = TT_STR(""),
                                            .name = name};
    struct tt_rbac_grant rows = {0};
    if (tt_auth_allows(&rq->subject, &request, &basis, &rows)) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "the invitation is forbidden: User \"%.*s\" cannot impersonate %s \"%.*s\"",
                   TT_STR_ARG(rq->subject.user), resource, TT_STR_ARG(name));
}

/* Issues the invitation if the inviter, who could redeem it, may already act as that identity. */
static int invite_with(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct token_op *op = rq->op;
    struct tt_str rest = tt_str_c(op->groups);
    struct tt_str group;
    int r = check_impersonation(rq, version, "users", tt_str_c(op->name), err);
    while (r == TT_OK && rest.len > 0 && tt_str_cut(&rest, ',', &group)) {
        r = check_impersonation(rq, version, "groups", group, err);
    }
    return r ? r : issue_token(rq, version, err);
}

static int handle_invitations(struct api_request *rq, struct tt_err *err)
{
    yyjson_mut_val *root = NULL;
    int r = begin_token(rq, &root, err);
    if (r) {
        return r;
    }
    struct token_op *op = rq->op;
    yyjson_mut_val *groups = yyjson_mut_obj_get(root, "groups");
    op->role = TT_IDENTITY_USER;
    op->validity_s = tt_json_mut_get_i64(root, "validitySeconds", 0);
    if (!copy_text(tt_json_mut_get_str(root, "name"), op->name, sizeof op->name) ||
        op->name[0] == '\0' || !read_ttl(root, INVITATION_TTL_S_DEFAULT, op) ||
        op->validity_s < 0 || op->validity_s > INVITATION_VALIDITY_S_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "an invitation requires a name, ttlSeconds between 1 and %d, and "
                       "validitySeconds of at most %d",
                       TOKEN_TTL_S_MAX, INVITATION_VALIDITY_S_MAX);
    }
    if ((groups && !yyjson_mut_is_str(groups)) ||
        !copy_text(tt_json_mut_str_of(groups), op->groups, sizeof op->groups) ||
        !tt_join_groups_valid(tt_str_c(op->groups))) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "groups must be at most %d comma-separated names of 1 to %d ASCII "
                       "characters, without spaces",
                       TT_GROUPS_MAX, TT_GROUP_SIZE - 1);
    }
    api_barrier(rq, invite_with);
    return TT_OK;
}

/* ---- responses ---- */

static void write_members(struct tt_json_writer *w, const struct tt_cluster_status *status)
{
    tt_json_array(w, "members");
    for (uint32_t i = 0; i < status->member_count; i++) {
        const struct tt_member *member = &status->members[i];
        tt_json_object(w, NULL);
        tt_json_u64(w, "id", member->id);
        tt_json_c(w, "name", member->name);
        tt_json_c(w, "peerAddress", member->peer_address);
        tt_json_c(w, "apiAddress", member->api_address);
        tt_json_object_end(w);
    }
    tt_json_array_end(w);
}

/* Writes the CA key and the encryption key for a new server. The encryption key is omitted if the
 * cluster uses a passphrase. */
static int write_keys(const struct api_request *rq, struct tt_json_writer *w, struct tt_err *err)
{
    const struct tt_api_config *config = &rq->worker->api->config;
    struct tt_buf ca_key;
    int r = tt_pki_ca_key_pem(api_signer(rq), &ca_key, err);
    if (r == TT_OK) {
        tt_json_str(w, "caKey", tt_buf_view(&ca_key));
        tt_pki_buf_wipe(&ca_key);
    }
    if (r == TT_OK && config->key_path != NULL) {
        TT_AUTO(tt_secret) keys = tt_seal_ring_export(config->key_ring);
        tt_json_str(w, "sealKey", tt_str_trim(tt_secret_reveal(keys)));
    }
    return r;
}

/* Responds with the certificate, the trusted CAs and the members, plus the cluster's keys if
 * `with_keys` is set. */
static int respond_certificate(struct api_request *rq, struct tt_str certificate, bool with_keys,
                               struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf ca_pem = {0};
    int r = api_ca_bundle(rq, &ca_pem, err);
    struct tt_cluster_status *status = tt_arena_alloc(rq->arena, sizeof *status);
    if (r == TT_OK && !status) {
        return api_no_memory(err);
    }
    if (r) {
        return r;
    }
    struct tt_cluster *cluster = rq->worker->api->config.cluster;
    cluster->status(cluster, status);
    struct tt_buf *buf = &rq->worker->text;
    struct tt_json_writer w;
    tt_buf_reset(buf);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "certificate", certificate);
    tt_json_str(&w, "ca", tt_buf_view(&ca_pem));
    tt_json_c(&w, "cluster", rq->worker->api->config.cluster_name);
    tt_json_c(&w, "clusterId", status->cluster_id);
    write_members(&w, status);
    r = with_keys ? write_keys(rq, &w, err) : TT_OK;
    tt_json_object_end(&w);
    if (r == TT_OK) {
        api_respond_json(rq, 201, tt_buf_view(buf));
    }
    if (with_keys) {
        explicit_bzero(buf->ptr, buf->len);
    }
    return r;
}

/* ---- joining ---- */

static int reject_token(struct tt_err *err)
{
    tt_err_init(err);
    return TT_FAIL(
        err, TT_EUNAUTHORIZED,
        "invalid token: unknown, expired, already used, or for another name. An "
        "administrator can create a new one: tuttictl pki token agent|server --name "
        "NAME (with --owner NAMESPACE for a tenant's node), or tuttictl site|user invite NAME");
}

static void join_cleanup(struct api_request *rq)
{
    struct join_op *op = rq->op;
    tt_join_token_wipe(&op->token);
}

static int join_with(struct api_request *rq, struct tt_version *version, struct tt_err *err);

static int joined(struct api_request *rq, const struct api_outcome *outcome, struct tt_err *err)
{
    struct join_op *op = rq->op;
    if (outcome->code == TT_ECONFLICT && !op->is_retry) {
        op->is_retry = true;
        api_barrier(rq, join_with); /* find out whether the token or the name was taken */
        return TT_OK;
    }
    if (outcome->code == TT_ECONFLICT) {
        return reject_token(err);
    }
    if (outcome->code) {
        return TT_FAIL(err, outcome->code, "the join could not be committed");
    }
    if (op->with_keys) {
        TT_LOG(TT_LOG_WARN, "api", "sending the cluster's keys to a new server",
               TT_F_C("name", op->name));
    }
    return respond_certificate(rq, op->certificate, op->with_keys, err);
}

static int propose_join(struct api_request *rq, struct join_op *op, uint64_t token_revision,
                        struct tt_err *err)
{
    char uri[256];
    struct tt_str identity_key;
    struct tt_str free_keys[API_NAME_ROWS];
    int r = tt_identity_format(rq->worker->api->config.cluster_name, op->token.role,
                               tt_str_c(op->name), uri, sizeof uri, err);
    if (r == TT_OK) {
        r = api_name_row(rq, op->token.role, op->name, &identity_key, err);
    }
    if (r == TT_OK) {
        r = api_name_rows(rq, op->name, free_keys, err);
    }
    if (r) {
        return r;
    }
    struct tt_compare compares[1 + API_NAME_ROWS] = {{op->token_key, token_revision}};
    for (size_t i = 0; i < API_NAME_ROWS; i++) {
        compares[1 + i] = (struct tt_compare){free_keys[i], 0};
    }
    struct tt_txn_op ops[2] = {
        {.kind = TT_OP_DELETE, .key = op->token_key},
        {.kind = TT_OP_PUT,
         .key = identity_key,
         .value = {.codec = TT_CODEC_RECORD, .bytes = op->certificate}},
    };
    struct tt_txn txn = {.compares = compares,
                         .compare_count = op->is_any_name ? 1 + API_NAME_ROWS : 1,
                         .ops = ops,
                         .op_count = 2,
                         .actor = tt_str_c(uri),
                         .verb = TT_STR("join")};
    return api_propose_txn(rq, &txn, joined, err);
}

/* Rejects a cluster that joins under the name of another cluster's Site (ADR 0761). A Site without
 * a recorded ID belongs to another cluster if an agent has reported and this is a first join. */
static int check_site_cluster(struct api_request *rq, struct tt_version *version,
                              struct tt_err *err)
{
    const struct join_op *op = rq->op;
    const struct tt_object_ref ref = {TT_STR("site.tutti.dev"), TT_STR("sites"), TT_STR(""),
                                      tt_str_c(op->name)};
    struct tt_admission lookup = {.version = version, .arena = rq->arena};
    yyjson_val *site = NULL;
    if (op->token.role != TT_IDENTITY_SITE || format_dns1123_label(op->cluster_id) != NULL) {
        return TT_OK;
    }
    int r = admission_find(&lookup, &ref, &site, err);
    struct tt_str recorded = tt_json_get_str(site, "status.clusterId");
    bool is_other = recorded.len > 0
                        ? !tt_str_eq(recorded, op->cluster_id)
                        : op->is_first_join && tt_json_get(site, "status.version") != NULL;
    if (r != TT_OK || !is_other) {
        return r;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "the Site belongs to another cluster: check --context; to replace that "
                   "cluster, run \"tuttictl site accept %s %.*s\" on the hub",
                   op->name, TT_STR_ARG(op->cluster_id));
}

static int join_with(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct join_op *op = rq->op;
    const struct tt_item *item = tt_version_get(version, op->token_key);
    struct tt_join_token_stored stored;
    if (!item || tt_join_stored_parse(item->value.bytes, &stored, err)) {
        return reject_token(err);
    }
    if (op->name[0] == '\0') {
        memcpy(op->name, stored.name, sizeof op->name);
    }
    if (tt_join_token_verify(&op->token, &stored, tt_str_c(op->name),
                             tt_clock_wall_ms(rq->worker->api->config.clock), err)) {
        return reject_token(err);
    }
    if (item->mod_revision <= api_revoked_at(version, op->token.role, op->name)) {
        return reject_token(err); /* the token must be newer than the revocation */
    }
    op->is_any_name = stored.name[0] == '\0';
    op->with_keys = stored.with_keys;
    int r = op->is_any_name ? api_name_check_free(rq, version, op->token.role, op->name, err)
                            : check_site_cluster(rq, version, err);
    if (r) {
        return r;
    }
    struct tt_pki_subject subject = {.role = op->token.role,
                                     .name = op->name,
                                     .groups = stored.groups,
                                     .validity_s = stored.validity_s,
                                     .hosts =
                                         op->token.role == TT_IDENTITY_SERVER ? op->hosts : NULL};
    r = api_sign(rq, version, op->csr, &subject, &op->certificate, err);
    return r ? r : propose_join(rq, op, item->mod_revision, err);
}

static int handle_join(struct api_request *rq, struct tt_err *err)
{
    if (!api_signer(rq)) {
        return api_no_signer(err);
    }
    yyjson_mut_val *root = NULL;
    struct join_op *op = tt_arena_alloc(rq->arena, sizeof *op);
    if (!op) {
        return api_no_memory(err);
    }
    int r = parse_body(rq, &root, err);
    if (r) {
        return r;
    }
    memset(op, 0, sizeof *op);
    if (tt_join_token_parse(tt_json_mut_get_str(root, "token"), &op->token, err)) {
        return reject_token(err);
    }
    rq->op = op;
    rq->cleanup = join_cleanup;
    op->csr = tt_json_mut_get_str(root, "csr");
    op->cluster_id = tt_json_mut_get_str(root, "clusterId");
    op->is_first_join = yyjson_mut_is_true(yyjson_mut_obj_get(root, "firstJoin"));
    struct tt_str name = tt_json_mut_get_str(root, "name");
    if (op->csr.len == 0 || (name.len == 0 && op->token.role != TT_IDENTITY_USER) ||
        !copy_text(name, op->name, sizeof op->name) ||
        !copy_text(tt_json_mut_get_str(root, "hosts"), op->hosts, sizeof op->hosts)) {
        return TT_FAIL(err, TT_EBADREQUEST, "joining requires token, name and csr");
    }
    r = api_row_key(rq, TT_STR("tokens"), tt_str_c(op->token.id), &op->token_key, err);
    if (r) {
        return r;
    }
    api_barrier(rq, join_with);
    return TT_OK;
}

/* ---- renewal ---- */

static void join_groups(const struct tt_peer_identity *peer, char out[GROUPS_SIZE])
{
    size_t size = 0;
    out[0] = '\0';
    for (uint32_t i = 0; i < peer->group_count && i < TT_GROUPS_MAX; i++) {
        size_t length = strlen(peer->groups[i]);
        TT_ASSERT(size + length + 2 <= GROUPS_SIZE);
        if (i > 0) {
            out[size++] = ',';
        }
        memcpy(out + size, peer->groups[i], length + 1);
        size += length;
    }
}

/* Rejects the renewal for a node whose owner a restore has lost, if another namespace has that
 * name. The new certificate would make the node pass as that namespace's. */
static int check_owner(struct api_request *rq, struct tt_version *version,
                       const struct tt_peer_identity *peer, struct tt_err *err)
{
    const char *recorded = "";
    if (peer->role != TT_IDENTITY_AGENT) {
        return TT_OK;
    }
    const struct tt_str owner = tt_str_c(peer->owner);
    if (!tt_node_owner_is_newer(version, owner, peer->owner_revision, peer->issued_revision)) {
        return tt_check_node_owner(version, tt_str_c(peer->name), owner, peer->owner_revision, err);
    }
    int r = api_name_owner(rq, version, peer->name, &recorded, err);
    return r != TT_OK || recorded[0] != '\0'
               ? r
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "the node %s belongs to an earlier namespace named %s: join it again",
                         peer->name, peer->owner);
}

/* A renewal request. */
struct renew_op {
    struct tt_str csr;      /* PEM; from the parsed body, in the arena */
    char hosts[HOSTS_SIZE]; /* granted only to servers; may be "" */
};

static int reject_revoked(const struct tt_peer_identity *peer, struct tt_err *err)
{
    /* A token without the owner would join a tenant's machine as a shared node. */
    if (peer->role == TT_IDENTITY_AGENT && peer->owner[0] != '\0') {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is revoked and cannot be renewed: join it under another name (tuttictl "
                       "pki token agent --name NEW-NAME --owner %s)",
                       peer->uri, peer->owner);
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is revoked and cannot be renewed: an administrator must readmit it "
                   "(tuttictl pki %s %s)",
                   peer->uri, peer->role == TT_IDENTITY_USER ? "issue user" : "token",
                   peer->role == TT_IDENTITY_USER ? peer->name : tt_role_name(peer->role));
}

static int renew_with(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct renew_op *op = rq->op;
    const struct tt_peer_identity *peer = tt_http_peer(rq->ex);
    char store_id[TT_STORE_ID_SIZE];
    char groups[GROUPS_SIZE];
    api_store_id(rq->worker->api, version, store_id);
    if (api_is_revoked(version, store_id, peer)) {
        return reject_revoked(peer, err);
    }
    join_groups(peer, groups);
    struct tt_pki_subject subject = {
        .role = peer->role,
        .name = peer->name,
        .hosts = peer->role == TT_IDENTITY_SERVER ? op->hosts : NULL,
        .groups = peer->role == TT_IDENTITY_USER ? groups : NULL,
        .owner = peer->role == TT_IDENTITY_AGENT ? peer->owner : NULL,
        .owner_revision = peer->owner_revision,
        .validity_s = tt_pki_renewal_validity_s(peer),
    };
    struct tt_str certificate;
    int r = check_owner(rq, version, peer, err);
    if (r == TT_OK) {
        r = api_sign(rq, version, op->csr, &subject, &certificate, err);
    }
    return r ? r : respond_certificate(rq, certificate, false, err);
}

static int handle_renew(struct api_request *rq, struct tt_err *err)
{
    if (!api_signer(rq)) {
        return api_no_signer(err);
    }
    if (!tt_http_peer(rq->ex) || rq->claims) {
        return TT_FAIL(
            err, TT_EFORBIDDEN,
            "only the caller's own certificate can be renewed: present it, without impersonation");
    }
    if (strchr(tt_http_peer(rq->ex)->name, ':') != NULL) { /* the provider must confirm the user */
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "a certificate from a sign-in cannot be renewed: run \"tuttictl login\"");
    }
    yyjson_mut_val *root = NULL;
    struct renew_op *op = tt_arena_alloc(rq->arena, sizeof *op);
    if (!op) {
        return api_no_memory(err);
    }
    int r = parse_body(rq, &root, err);
    if (r) {
        return r;
    }
    rq->op = op;
    op->csr = tt_json_mut_get_str(root, "csr");
    if (op->csr.len == 0 ||
        !copy_text(tt_json_mut_get_str(root, "hosts"), op->hosts, sizeof op->hosts)) {
        return TT_FAIL(err, TT_EBADREQUEST, "renewal requires a csr");
    }
    api_barrier(rq, renew_with);
    return TT_OK;
}

/* A request to reissue a node's expired certificate, which cannot authenticate a connection. */
struct reissue_op {
    struct tt_str csr;            /* PEM; for the certificate's own key */
    struct tt_peer_identity node; /* from the verified certificate */
};

static int reissue_with(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct reissue_op *op = rq->op;
    const struct tt_pki_subject subject = {.role = TT_IDENTITY_AGENT,
                                           .name = op->node.name,
                                           .owner = op->node.owner,
                                           .owner_revision = op->node.owner_revision,
                                           .validity_s = tt_pki_renewal_validity_s(&op->node)};
    struct tt_str certificate;
    int r = api_reissue_check(rq, version, &op->node, err);
    if (r == TT_OK) {
        r = check_owner(rq, version, &op->node, err);
    }
    if (r == TT_OK) {
        r = api_sign(rq, version, op->csr, &subject, &certificate, err);
    }
    if (r != TT_OK) {
        return r;
    }
    TT_LOG(TT_LOG_INFO, "api", "reissued the expired certificate of a node",
           TT_F_C("name", op->node.name), TT_F_C("serial", op->node.serial));
    return respond_certificate(rq, certificate, false, err);
}

static int handle_reissue(struct api_request *rq, struct tt_err *err)
{
    if (!api_signer(rq)) {
        return api_no_signer(err);
    }
    TT_AUTO_BUF struct tt_buf bundle = {0};
    yyjson_mut_val *root = NULL;
    struct reissue_op *op = tt_arena_alloc(rq->arena, sizeof *op);
    if (op == NULL) {
        return api_no_memory(err);
    }
    int r = parse_body(rq, &root, err);
    if (r == TT_OK) {
        r = api_ca_bundle(rq, &bundle, err);
    }
    if (r != TT_OK) {
        return r;
    }
    op->csr = tt_json_mut_get_str(root, "csr");
    r = tt_possession_verify(tt_buf_view(&bundle), tt_json_mut_get_str(root, "certificate"),
                             op->csr, &op->node, err);
    if (r == TT_OK) {
        rq->op = op;
        api_barrier(rq, reissue_with);
    }
    return r;
}

/* ---- feature ---- */

static const struct api_route routes[] = {
    {"/tutti/v1/join", TT_HTTP_POST, TT_ACCESS_PUBLIC, handle_join},
    {"/tutti/v1/tokens", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_tokens},
    {"/tutti/v1/agent-tokens", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_agent_tokens},
    {"/tutti/v1/invitations", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_invitations},
    {"/tutti/v1/certificates/renew", TT_HTTP_POST, TT_ACCESS_AUTHENTICATED, handle_renew},
    {"/tutti/v1/certificates/reissue", TT_HTTP_POST, TT_ACCESS_PUBLIC, handle_reissue},
};
const struct api_feature api_join_feature = {.name = "joining", API_ROUTES(routes)};
