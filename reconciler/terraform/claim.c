/* Claims are rows that only the controller writes, so a tenant cannot forge one with a status or an
 * import, and a new leader or a restore has the same ones:
 *
 *   terraform-claims/<ID hash>.<revision of the create>.<uid>   {providerHash}
 *   terraform-claimants/<namespace>.<plural>.<name>             {claim}, for the cleanup
 *
 * A claim only selects a candidate. The decision uses the current state of its object. A request
 * carries these members of `ownership` with its state:
 *
 *   acquired       the revision at which the object created, renamed or imported the resource
 *   checked        claims that were stored up to this revision have been compared
 *   providerHash   of the run that compared them; credentials may have been rotated since
 *   superseded     a claim has matched */
#include "reconciler/terraform/claim.h"

#include <inttypes.h>

#include "base/hash.h"
#include "lib/json/build.h"
#include "reconciler/engine/effects/effects.h"
#include "reconciler/terraform/identity.h"

#define CLAIMS    "terraform-claims"
#define CLAIMANTS "terraform-claimants"
#define CLAIMED   "another object has created a resource with the same ID"

enum {
    ROW_SIZE_MAX = 1024,
    HASH_SIZE = 8,      /* hexadecimal digits in a claim's key */
    REVISION_SIZE = 16, /* likewise */
    COMPARED_MAX = 16,  /* claims per read; each decrypts a state on the dispatcher's loop */
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 64 << 20,
};

/* ---- the controller ---- */

/* Returns the revision at which a run with a state started. The revision of its row cannot order
 * claims, because a key rotation rewrites the row. */
static uint64_t started_at(const struct tt_effect_row *run)
{
    return (uint64_t)tt_json_get_i64(run->result, "checked", 0);
}

/* Reads the ID of the object's row in CLAIMANTS, and that of its claim or "". */
static int read_claimant(struct tt_pass *pass, const struct tt_object_ref *ref,
                         struct tt_str *ret_id, struct tt_str *ret_claim, struct tt_err *err)
{
    const struct tt_item *item = NULL;
    yyjson_doc *doc = NULL;
    const char *id = tt_arena_printf(pass->arena, "%.*s.%.*s.%.*s", TT_STR_ARG(ref->ns),
                                     TT_STR_ARG(ref->resource), TT_STR_ARG(ref->name));
    if (id == NULL) {
        return TT_TOO_LARGE(err, "the claim");
    }
    *ret_id = tt_str_c(id);
    int r = tt_pass_row(pass, TT_STR(CLAIMANTS), *ret_id, &item, err);
    if (r == TT_OK && item != NULL) {
        r = tt_json_read(pass->arena, item->value.bytes, &doc, err);
    }
    *ret_claim = tt_json_get_str(yyjson_doc_get_root(doc), "claim");
    return r;
}

int resource_remove_claim(struct tt_pass *pass, const struct tt_object_ref *ref, struct tt_err *err)
{
    struct tt_str id = TT_STR(""), claim = TT_STR("");
    int r = read_claimant(pass, ref, &id, &claim, err);
    if (r != TT_OK || claim.len == 0) {
        return r;
    }
    r = tt_pass_remove_row(pass, TT_STR(CLAIMS), claim, err);
    return r != TT_OK ? r : tt_pass_remove_row(pass, TT_STR(CLAIMANTS), id, err);
}

static int put_claim(const struct resource_pass *res, struct tt_str claimant, const char *claim,
                     struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, ROW_SIZE_MAX);
    tt_buf_printf(&text, "{\"providerHash\":%" PRId64 "}",
                  tt_json_get_i64(res->run.request, "providerHash", 0));
    int r = tt_pass_put_row(res->pass, TT_STR(CLAIMS), tt_str_c(claim), &text, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_reset(&text);
    tt_buf_printf(&text, "{\"claim\":\"%s\"}", claim);
    return tt_pass_put_row(res->pass, TT_STR(CLAIMANTS), claimant, &text, err);
}

/* A failed create claims nothing, because some providers return the requested ID with the error
 * that it is taken. */
int resource_store_claim(const struct resource_pass *res, struct tt_err *err)
{
    int64_t hash = tt_json_get_i64(res->run.result, "claim", -1);
    struct tt_str claimant = TT_STR(""), previous = TT_STR("");
    if (hash < 0 || !res->state.has_succeeded) {
        return TT_OK;
    }
    const char *claim =
        tt_arena_printf(res->pass->arena, "%08" PRIx32 ".%016" PRIx64 ".%.*s", (uint32_t)hash,
                        started_at(&res->run), TT_STR_ARG(tt_view_uid(&res->view)));
    if (claim == NULL) {
        return TT_TOO_LARGE(err, "the claim");
    }
    int r = read_claimant(res->pass, &res->view.ref, &claimant, &previous, err);
    if (r != TT_OK || tt_str_eq_c(previous, claim)) {
        return r;
    }
    r = previous.len > 0 ? tt_pass_remove_row(res->pass, TT_STR(CLAIMS), previous, err) : TT_OK;
    return r != TT_OK ? r : put_claim(res, claimant, claim, err);
}

static bool has_state(yyjson_val *request_or_result)
{
    return tt_json_get_str(request_or_result, "state").len > 0;
}

/* A match after a Provider change is not final: the object's resource may still exist in the
 * previous account. */
bool resource_is_superseded(const struct tt_effect_row *run)
{
    int64_t found = tt_json_get_i64(run->request, "foundProviderHash", 0);
    if (run->state == TT_EFFECT_DONE && run->code == TF_ECLAIMED &&
        (found == 0 || found == tt_json_get_i64(run->request, "providerHash", 0))) {
        return true;
    }
    return !has_state(run->result) &&
           yyjson_is_true(tt_json_get(run->request, "ownership.superseded"));
}

bool resource_carry_ownership(const struct resource_pass *res, yyjson_mut_val *request)
{
    const struct tt_effect_row *run = &res->run;
    int64_t acquired = tt_json_get_i64(run->request, "ownership.acquired", 0);
    int64_t checked = tt_json_get_i64(run->request, "ownership.checked", 0);
    int64_t hash = tt_json_get_i64(run->request, "ownership.providerHash", 0);
    bool is_superseded = resource_is_superseded(run);
    if (has_state(run->result)) {
        bool is_new = !has_state(run->request) || yyjson_obj_get(run->result, "claim") != NULL;
        acquired = is_new ? (int64_t)started_at(run) : acquired;
        checked = tt_json_get_i64(run->result, "checked", 0);
        hash = tt_json_get_i64(run->request, "providerHash", 0);
    }
    return (checked == 0 && !is_superseded) ||
           tt_json_set(res->object.doc, request, "ownership",
                       TT_JSON_BUILD(res->object.doc,
                                     "{acquired: %, checked: %, providerHash: %?, superseded: %?}",
                                     TT_IN(acquired), TT_IN(checked), TT_IN(hash),
                                     TT_IN(is_superseded)));
}

struct tt_str resource_conflict_message(const struct resource_pass *res)
{
    if (!resource_is_superseded(&res->run)) {
        return TT_STR(CLAIMED ", and the Provider has changed: revert that change, or delete this "
                              "object with spec.deletionPolicy: Retain");
    }
    return TT_STR(CLAIMED ", so this object no longer manages it: delete this object, which keeps "
                          "the resource, and recreate it with another name for the resource");
}

/* ---- the effector ---- */

/* Hashes the type and the ID. The hash is short because an ID may be secret; a collision only adds
 * a candidate. */
static uint32_t hash_of(struct tt_str type_name, struct tt_str id)
{
    uint64_t hash = tt_fnv1a_str(tt_fnv1a_str(TT_FNV_OFFSET_BASIS, type_name), id);
    return (uint32_t)(hash ^ (hash >> 32));
}

static bool is_create(yyjson_val *request)
{
    return tt_str_eq_c(tt_json_get_str(request, "do"), "apply") && !has_state(request) &&
           tt_json_get_str(request, "import").len == 0;
}

void tf_claim_begin(struct tf_claim_check *check, struct tt_list *creates,
                    const struct tt_effect_call *call)
{
    TT_AUTO(tt_version) version = tt_store_version(call->config->store);
    *check = (struct tf_claim_check){
        .creates = creates, .call = call, .revision = tt_version_revision(version)};
    tt_list_init(&check->link);
    if (is_create(call->request)) {
        tt_list_push_back(creates, &check->link);
    }
}

void tf_claim_write(const struct tf_claim_check *check, const struct tf_operation *op,
                    struct tt_json_writer *w)
{
    struct tt_str id = tf_identity_id(op->type_name, op->state);
    tt_json_u64(w, "checked", check->revision);
    bool is_renamed = check->read_id.len > 0 && !tt_str_eq(id, check->read_id);
    if (id.len > 0 && (is_renamed || is_create(check->call->request))) {
        tt_json_u64(w, "claim", hash_of(op->type_name, id));
    }
}

/* Returns the UID of the object that holds `claim`. */
static struct tt_str claimant_uid(const struct tt_item *claim)
{
    return tt_str_skip(claim->key, strlen("t/" CLAIMS "/..") + HASH_SIZE + REVISION_SIZE);
}

/* Returns the state of the object that holds `claim`, or NULL if it has none of the type.
 * Changes call->key to that of its row. */
static yyjson_mut_val *claimant_state(struct tt_effect_call *call, struct tt_version *version,
                                      const struct tt_item *claim)
{
    struct tt_str uid = claimant_uid(claim);
    const char *key =
        tt_arena_printf(call->arena, "t/" TT_EFFECT_TABLE "/%.*s." TF_RUN, TT_STR_ARG(uid));
    struct tt_effect_row run;
    struct tt_str plain = TT_STR("");
    yyjson_doc *doc = NULL;
    if (key == NULL) {
        return NULL;
    }
    call->key = tt_str_c(key);
    if (!tt_effect_read(call->arena, tt_version_get(version, call->key), &run) ||
        !tt_str_eq(tt_json_get_str(run.request, "type"), tt_json_get_str(call->request, "type")) ||
        resource_state(&run).len == 0 ||
        tt_effect_unseal(call, resource_state(&run), &plain, NULL) != TT_OK ||
        tt_json_read(call->arena, plain, &doc, NULL) != TT_OK) {
        return NULL;
    }
    return yyjson_val_mut_copy(tt_json_new(call->arena),
                               yyjson_obj_get(yyjson_doc_get_root(doc), "state"));
}

/* Reports whether `read` is the resource of `claim`. */
static bool matches(const struct tf_claim_check *check, struct tt_version *version,
                    const struct tt_item *claim, const struct tf_read *read)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    struct tt_effect_call call = *check->call; /* decrypts with the claimant's key */
    yyjson_doc *doc = NULL;
    tt_arena_hold_secret(arena);
    call.arena = arena;
    if (tt_json_read(arena, claim->value.bytes, &doc, NULL) != TT_OK) {
        return false;
    }
    int64_t hash = tt_json_get_i64(yyjson_doc_get_root(doc), "providerHash", 0);
    bool is_same_provider = hash == tt_json_get_i64(call.request, "providerHash", -1) ||
                            hash == tt_json_get_i64(call.request, "ownership.providerHash", -1);
    return tf_identity_matches(read, claimant_state(&call, version, claim), is_same_provider);
}

/* Compares `read` with the claims for its ID that are newer than the object's own resource. */
static int check_claims(const struct tf_claim_check *check, uint32_t hash,
                        const struct tf_read *read, struct tt_err *err)
{
    yyjson_val *request = check->call->request;
    uint64_t acquired = (uint64_t)tt_json_get_i64(request, "ownership.acquired", 0);
    uint64_t checked = (uint64_t)tt_json_get_i64(request, "ownership.checked", 0);
    TT_AUTO_FREE char *from =
        tt_xasprintf("t/" CLAIMS "/%08" PRIx32 ".%016" PRIx64, hash, acquired + 1);
    TT_AUTO_FREE char *to = tt_xasprintf("t/" CLAIMS "/%08" PRIx32 "/", hash);
    TT_AUTO(tt_version) version = tt_store_version(check->call->config->store);
    TT_AUTO(tt_scan) scan = NULL;
    const struct tt_item *claim;
    size_t compared = 0;
    bool is_claimed = false;
    int r = tt_scan_new(version, tt_str_c(from), tt_str_c(to), 0, &scan, err);
    while (r == TT_OK && (claim = tt_scan_next(scan)) != NULL) {
        /* The object's own claim, and older ones, are in range if a leader of an earlier release
         * dropped `ownership`. */
        if (tt_str_find_str(check->call->key, claimant_uid(claim)) >= 0) {
            is_claimed = false;
        } else if (!is_claimed && claim->mod_revision > checked && compared++ < COMPARED_MAX) {
            is_claimed = matches(check, version, claim, read);
        }
    }
    return is_claimed ? TT_FAIL(err, TF_ECLAIMED, CLAIMED) : r;
}

/* Reports whether a running create with the same type and Provider has `id` as an argument. */
static bool is_being_created(const struct tf_claim_check *check, struct tt_str id)
{
    yyjson_val *own = check->call->request, *name, *value;
    size_t i, count;
    for (struct tt_list *at = check->creates->next; at != check->creates; at = at->next) {
        yyjson_val *other = TT_CONTAINER_OF(at, struct tf_claim_check, link)->call->request;
        bool is_comparable =
            tt_str_eq(tt_json_get_str(other, "type"), tt_json_get_str(own, "type")) &&
            tt_json_get_i64(other, "providerHash", 0) == tt_json_get_i64(own, "providerHash", -1);
        yyjson_obj_foreach(yyjson_obj_get(other, "arguments"), i, count, name, value)
        {
            if (is_comparable && tt_str_eq(tt_json_str_of(value), id)) {
                return true;
            }
        }
    }
    return false;
}

int tf_claim_check(struct tf_claim_check *check, const struct tf_operation *op,
                   yyjson_mut_val *prior, struct tt_err *err)
{
    yyjson_val *request = check->call->request;
    struct tt_str id = tf_identity_id(op->type_name, op->state);
    const struct tf_read read = {.type = op->schema.type,
                                 .prior = prior,
                                 .refreshed = op->state,
                                 .was_missing = yyjson_is_true(yyjson_obj_get(request, "missing"))};
    check->read_id = id;
    if (!has_state(request)) {
        return TT_OK; /* an import, which the Provider has allowed */
    }
    if (yyjson_is_true(tt_json_get(request, "ownership.superseded"))) {
        return TT_FAIL(err, TF_ECLAIMED, CLAIMED);
    }
    if (id.len == 0) {
        return TT_OK;
    }
    /* Only for a missing resource: otherwise a tenant's failing creates could block any object. */
    if (read.was_missing && is_being_created(check, id)) {
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "another object is creating a resource with the same ID");
    }
    return check_claims(check, hash_of(op->type_name, id), &read, err);
}
