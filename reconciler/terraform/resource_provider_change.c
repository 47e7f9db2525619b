/* Keeps an edit of a Provider from recreating, replacing or orphaning its resources, and from
 * taking over others (ADRs 0600, 0613 and 0763). Each request records:
 *
 *   providerHash        the hash of the Provider for this run
 *   secretRevisions     the sum of the revisions of its Secrets, for a Provider that is deleted
 *   foundProviderHash   that of the last run that found the resource and planned no replacement
 *   missing             the last successful refresh did not find the resource
 *   verify              when and how the effector verifies the identity of the resource
 *   verify.lost         the state predates a failed create, so its ID may be reused (ADR 0832)
 *
 * A data source records the hash for its published attributes in status.appliedHash (ADR 0641). */
#include "base/hash.h"
#include "lib/json/build.h"
#include "model/lookup/item.h"
#include "model/object/repair.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/effects/effects.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/terraform/claim.h"
#include "reconciler/terraform/definition.h"
#include "reconciler/terraform/identity.h"
#include "reconciler/terraform/resource.h"
#include "reconciler/terraform/schema.h"

#define DRIFT_SINCE "status.drift.since" /* a repair request names this value */

bool resource_is_data(const struct resource_pass *res)
{
    return tt_str_starts(tt_view_str(&res->view, "spec.type"), TT_STR(TF_DATA_PREFIX));
}

static uint64_t secret_revision(const struct tt_version *version, yyjson_val *entry)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"),
                                      tt_json_get_str(entry, "namespace"),
                                      tt_json_get_str(entry, "secret")};
    const struct tt_item *item = tt_object_item(version, &ref);
    return item != NULL ? item->mod_revision : 0;
}

/* Sums the revisions of a Provider's Secrets. */
static uint64_t secret_revisions(const struct tt_version *version, yyjson_val *secrets)
{
    uint64_t sum = 0;
    size_t i, count;
    yyjson_val *entry;
    yyjson_arr_foreach(secrets, i, count, entry)
    {
        sum += secret_revision(version, entry);
    }
    return sum;
}

static uint64_t current_revisions(const struct resource_pass *res)
{
    return secret_revisions(res->pass->version,
                            res->provider.item != NULL
                                ? tt_json_get(res->provider.root, "spec.secrets")
                                : tt_json_get(res->run.request, "provider.secrets"));
}

/* Hashes the parts of the Provider that can select an account, a region or a version. For a
 * deleted Provider, returns the hash of the last run, whose settings a deletion uses, or another
 * value if its Secrets have changed since. */
static int64_t provider_hash(const struct resource_pass *res)
{
    static const char *const fields[] = {
        "spec.configuration", "spec.secrets", "spec.workloadIdentity", "spec.hostIdentity",
        "spec.source",        "spec.sha256",  "spec.version",          "status.lock.version"};
    uint64_t hash = TT_FNV_OFFSET_BASIS;
    if (res->provider.item == NULL) {
        int64_t last = tt_json_get_i64(res->run.request, "providerHash", 0);
        int64_t revisions = (int64_t)current_revisions(res);
        return tt_json_get_i64(res->run.request, "secretRevisions", revisions) == revisions ? last
                                                                                            : -last;
    }
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        yyjson_val *value = tt_json_get(res->provider.root, fields[i]);
        hash = tt_fnv1a_str(hash, tt_drift_text(res->pass, value));
    }
    /* Some results, such as the caller's identity, change with each rotation. */
    hash += resource_is_data(res) ? 0 : current_revisions(res);
    return (int64_t)(hash % INT64_MAX) + 1;
}

/* Reports whether the provider plans to replace a resource that is not tainted. */
static bool plans_replacement(const struct resource_pass *res)
{
    return res->state.pending == PENDING_REPLACE && res->taint.len == 0;
}

/* Returns foundProviderHash after the last run, or 0. A failed run can return the previous state
 * without having read the resource, and a proposal does not plan the stored spec. */
static int64_t found_hash(const struct resource_pass *res)
{
    bool is_found = res->state.has_succeeded && res->state.exists && !plans_replacement(res) &&
                    yyjson_obj_get(res->run.request, "proposal") == NULL;
    return tt_json_get_i64(res->run.request, is_found ? "providerHash" : "foundProviderHash", 0);
}

bool resource_is_mismatched(const struct resource_pass *res)
{
    return res->run.state == TT_EFFECT_DONE && res->run.code == TF_EMISMATCH;
}

bool resource_verifies_lost_state(const struct tt_effect_row *run)
{
    return yyjson_is_true(tt_json_get(run->request, "verify.lost"));
}

/* Another Provider gets the state only if the resource went missing through a change of its
 * Provider, and may therefore still exist. */
struct tt_str resource_lost_state(const struct resource_pass *res, enum resource_run last)
{
    yyjson_val *request = res->run.request;
    bool is_same = tt_str_eq(tt_json_get_str(request, "by"), resource_provider_name(res));
    int64_t found = tt_json_get_i64(request, "foundProviderHash", 0);
    bool may_exist = found != 0 && found != tt_json_get_i64(request, "providerHash", 0);
    if (res->tf_state.len > 0 || (!is_same && !may_exist)) {
        return TT_STR("");
    }
    if (last == RUN_REFRESH && !resource_verifies_lost_state(&res->run)) {
        return tt_json_get_str(request, "state");
    }
    /* An import resolves a failed create, and only a request without a state imports. A deletion
     * does not verify the identity, and could destroy a resource that has reused the ID. */
    bool has_import =
        resource_import(res, "spec.import").len > 0 || resource_import_secret(res).len > 0;
    return has_import || tt_view_is_deleting(&res->view)
               ? TT_STR("")
               : tt_json_get_str(request, last == RUN_REFRESH ? "state" : "lostState");
}

static bool is_missing(const struct resource_pass *res)
{
    return res->state.existed || resource_is_mismatched(res) ||
           (res->state.exists && !res->state.has_succeeded &&
            yyjson_is_true(yyjson_obj_get(res->run.request, "missing")));
}

bool resource_has_same_provider(const struct resource_pass *res)
{
    return tt_json_get_i64(res->run.request, "providerHash", 0) == provider_hash(res);
}

bool resource_is_moving(const struct resource_pass *res)
{
    struct tt_str last = tt_json_get_str(res->run.request, "by");
    return (res->state.exists || res->state.existed) && last.len > 0 &&
           !tt_str_eq(last, resource_provider_name(res));
}

/* With other settings, the state can select any resource whose ID a tenant has reproduced. */
bool resource_is_move_denied(const struct resource_pass *res)
{
    return resource_is_moving(res) && !resource_is_data(res) && !resource_may_import(res) &&
           !resource_has_same_provider(res) && tt_pass_has_tenants(res->pass, res->view.ref.ns);
}

bool resource_is_cleanup_denied(const struct resource_pass *res)
{
    return res->state.is_deleting && !resource_has_same_provider(res) &&
           !(resource_is_allowed(res) &&
             resource_is_exposed(res, tt_view_str(&res->view, "spec.type")));
}

/* Reports whether the Provider differs from that of foundProviderHash, now or in the last run. */
static bool has_changed(const struct resource_pass *res)
{
    int64_t found = found_hash(res);
    return found != 0 && (found != provider_hash(res) || !resource_has_same_provider(res));
}

/* Reports whether a repair request accepts the resource that failed the verification. */
static bool is_accepted(const struct resource_pass *res)
{
    return resource_is_mismatched(res) && resource_has_same_provider(res) &&
           yyjson_obj_get(res->run.request, "verify") != NULL &&
           tt_repair_is_requested(res->view.root);
}

static bool record_verification(struct resource_pass *res)
{
    yyjson_mut_doc *doc = res->object.doc;
    bool is_lost = resource_verifies_lost_state(&res->run)
                       ? res->state.existed || resource_is_mismatched(res)
                       : res->state.existed && res->state.last == RUN_APPLY;
    if ((found_hash(res) == 0 && !is_lost) || yyjson_mut_obj_get(res->request, "state") == NULL ||
        is_accepted(res)) {
        return true;
    }
    bool is_changed = is_lost || found_hash(res) != provider_hash(res);
    bool ignores_drift = res->state.drift == TT_DRIFT_IGNORE && res->state.is_applied;
    return tt_json_set(doc, res->request, "verify",
                       TT_JSON_BUILD(doc,
                                     "{changed: %?, lost: %?, ignoreDrift: %?, secretRevisions: %}",
                                     TT_IN(is_changed), TT_IN(is_lost), TT_IN(ignores_drift),
                                     TT_IN((int64_t)current_revisions(res))));
}

bool resource_needs_verification(const struct tt_effect_call *call)
{
    yyjson_val *verify = yyjson_obj_get(call->request, "verify");
    if (verify == NULL) {
        return false;
    }
    TT_AUTO(tt_version) version = tt_store_version(call->config->store);
    return yyjson_is_true(yyjson_obj_get(verify, "changed")) ||
           (uint64_t)tt_json_get_i64(verify, "secretRevisions", 0) !=
               secret_revisions(version, tt_json_get(call->request, "provider.secrets"));
}

bool resource_record_identity(struct resource_pass *res)
{
    struct tt_drift drift = {.doc = res->object.doc};
    bool is_claimed = res->run.code == TF_ECLAIMED;
    struct tt_str actual = is_claimed ? TT_STR("the resource of another object") : res->run.message;
    return !(is_claimed || resource_is_mismatched(res)) ||
           (tt_drift_add(&drift, TT_STR("identity"), TT_STR("unchanged"), actual) &&
            tt_drift_write(res->pass, &res->view, &res->object, &drift));
}

/* Invalidates a pending repair request if the Provider has changed since the last run, or if that
 * run found a management conflict. The request would otherwise confirm the effects of a change that
 * its author has not seen. */
static bool expire_repair_request(struct resource_pass *res)
{
    char text[TT_TIME_TEXT_SIZE];
    uint64_t since_ms = 0, now_ms = res->pass->now_ms;
    bool is_valid = resource_has_same_provider(res) && res->run.code != TF_ECLAIMED;
    if (is_valid || !tt_repair_is_requested(res->view.root)) {
        return true;
    }
    (void)tt_time_parse(tt_view_str(&res->view, DRIFT_SINCE), &since_ms); /* invalid: any differs */
    since_ms = since_ms / 1000 == now_ms / 1000 ? now_ms + 1000 : now_ms;
    return tt_json_set_str(res->object.doc, res->object.root, DRIFT_SINCE,
                           tt_str(text, tt_time_format(since_ms, text)));
}

bool resource_record_provider(struct resource_pass *res)
{
    yyjson_mut_doc *doc = res->object.doc;
    /* No later change of the Provider is the cause of an external deletion. */
    bool is_deleted = res->state.existed && res->state.has_succeeded && !has_changed(res);
    return tt_json_put_i64(doc, res->request, TT_STR("providerHash"), provider_hash(res)) &&
           tt_json_put_i64(doc, res->request, TT_STR("secretRevisions"),
                           (int64_t)current_revisions(res)) &&
           tt_json_put_i64(doc, res->request, TT_STR("foundProviderHash"),
                           is_deleted ? 0 : found_hash(res)) &&
           record_verification(res) && expire_repair_request(res) &&
           (!is_missing(res) || tt_json_set(doc, res->request, "missing", yyjson_mut_true(doc)));
}

/* Reports whether a deletion needs a refresh first. In a wrong account, it would succeed without
 * effect. A resource that cannot be refreshed is deleted anyway, unless it was missing before. */
static bool must_find(const struct resource_pass *res)
{
    return is_missing(res) ||
           (res->state.exists && !res->state.has_import && !resource_has_same_provider(res));
}

/* Returns the hash of the Provider that the last read of a data source used. */
static struct tt_str read_hash(const struct resource_pass *res)
{
    return tt_drift_text(res->pass, yyjson_obj_get(res->run.request, "providerHash"));
}

bool resource_is_published(const struct resource_pass *res)
{
    return tt_view_i64(&res->view, "status.appliedGeneration", 0) ==
           tt_view_i64(&res->view, "metadata.generation", -1);
}

/* Reports whether the last read changes a published attribute, and adds their names to `drift`
 * unless it is NULL. Ignores new attributes, which a provider upgrade can add. */
static bool changes_attributes(const struct resource_pass *res, struct tt_drift *drift)
{
    yyjson_val *read = yyjson_obj_get(res->run.result, "attributes"), *name, *old;
    bool is_changed = false;
    size_t i, count;
    yyjson_obj_foreach(tt_json_get(res->view.root, "status.attributes"), i, count, name, old)
    {
        yyjson_val *now = yyjson_obj_get(read, yyjson_get_str(name));
        if (now == NULL ? !yyjson_is_null(old) : !tt_json_iequal(old, now)) {
            is_changed |=
                drift == NULL || tt_drift_add(drift, tt_json_str_of(name), TT_STR(""), TT_STR(""));
        }
    }
    return is_changed;
}

static bool is_read_held(const struct resource_pass *res)
{
    return res->state.has_succeeded && resource_is_published(res) &&
           !tt_str_eq(read_hash(res), tt_view_str(&res->view, "status.appliedHash")) &&
           !tt_repair_is_requested(res->view.root) && changes_attributes(res, NULL);
}

bool resource_keeps_attributes(const struct resource_pass *res)
{
    return resource_is_data(res) && resource_is_published(res) &&
           (res->is_provider_changed || !res->state.has_succeeded);
}

bool resource_record_read(struct resource_pass *res)
{
    yyjson_mut_doc *doc = res->object.doc;
    struct tt_drift drift = {.doc = doc};
    int64_t generation = tt_view_i64(&res->view, "metadata.generation", 0);
    bool ok = res->is_provider_changed
                  ? changes_attributes(res, &drift)
                  : tt_json_set_str(doc, res->object.root, "status.appliedHash", read_hash(res)) &&
                        tt_json_set(doc, res->object.root, "status.appliedGeneration",
                                    yyjson_mut_sint(doc, generation));
    return ok && tt_drift_write(res->pass, &res->view, &res->object, &drift);
}

void resource_check_provider(struct resource_pass *res)
{
    struct resource_state *state = &res->state;
    bool may_replace =
        state->may_replace || yyjson_is_true(yyjson_obj_get(res->run.request, "mayReplace"));
    if (resource_is_data(res)) {
        res->is_provider_changed = is_read_held(res);
    } else if (resource_is_mismatched(res)) {
        res->is_provider_changed = true;
        state->must_find = state->is_deleting;
        state->is_recent = state->is_recent && !is_accepted(res);
    } else if (state->is_deleting) {
        state->must_find = has_changed(res) && must_find(res);
        res->is_provider_changed = state->must_find;
    } else if ((state->existed || (may_replace && plans_replacement(res))) && has_changed(res)) {
        /* The change counts as drift until it is complete, so a repair request stays valid. */
        res->is_provider_changed = !tt_repair_is_requested(res->view.root);
        state->is_applied = true;
        state->drift = res->is_provider_changed ? TT_DRIFT_REPORT : TT_DRIFT_REPAIR;
    }
}

struct tt_str resource_provider_message(const struct resource_pass *res)
{
    if (resource_is_data(res)) {
        return TT_STR("the data source has another result after its Provider changed: revert that "
                      "change, or run \"tuttictl drift --repair\" to accept the result, which may "
                      "replace the resources that use it");
    }
    if (resource_is_mismatched(res) && resource_verifies_lost_state(&res->run)) {
        return tt_str_c(tt_arena_printf(
            res->pass->arena,
            "%.*s since the resource was missing, so this may be another resource with the same "
            "name: delete the object with spec.deletionPolicy: Retain, or run \"tuttictl drift "
            "--repair\" to %s this resource",
            TT_STR_ARG(res->run.message),
            res->state.is_deleting ? "delete" : "manage and overwrite"));
    }
    if (resource_is_mismatched(res)) {
        return tt_str_c(tt_arena_printf(
            res->pass->arena,
            "%.*s since the Provider changed, so this may be another resource with the same name: "
            "revert that change, or run \"tuttictl drift --repair\" to %s this resource",
            TT_STR_ARG(res->run.message),
            res->state.is_deleting ? "delete" : "manage and overwrite"));
    }
    if (res->state.is_deleting) {
        return TT_STR("the resource was not found after its Provider changed, and may still exist: "
                      "revert that change to delete it, or set spec.deletionPolicy: Retain to "
                      "delete only the object");
    }
    if (res->state.exists) {
        return TT_STR(
            "the resource requires a replacement after its Provider changed: revert that change, "
            "or run \"tuttictl drift --repair\" to delete and recreate the resource");
    }
    return TT_STR("the resource was not found after its Provider changed: revert that change, or "
                  "run \"tuttictl drift --repair\" to create a new resource");
}

int resource_report_no_provider(struct resource_pass *res, const struct tt_view *creator,
                                struct tt_err *err)
{
    bool exists = res->provider.item != NULL, has_creator = creator->item != NULL;
    char *message = tt_arena_printf(
        res->pass->arena,
        has_creator ? "the Provider %.*s created this resource: specify that "
                      "Provider, or import it into another object"
        : tf_provider_needs_lock(res->provider.root) ? "the Provider %.*s is not installed yet"
        : !exists                                    ? "the Provider %.*s does not exist"
        : !resource_is_allowed(res) ? "the Provider %.*s does not allow this namespace"
        : resource_is_import_denied(res)
            ? "the Provider %.*s does not list this namespace in spec.importNamespaces"
        : resource_is_move_denied(res)
            ? "the Provider %.*s has other settings than the one that created this resource, and "
              "does not list this namespace in spec.importNamespaces"
            : "the Provider %.*s does not list this type in spec.resources",
        TT_STR_ARG(has_creator ? creator->ref.name : resource_provider_name(res)));
    if (message != NULL && resource_is_cleanup_denied(res)) {
        message = tt_arena_printf(res->pass->arena,
                                  "%s, and its settings or Secrets have changed since the last "
                                  "refresh: ask an administrator to restore the access, or set "
                                  "spec.deletionPolicy: Retain to delete only the object",
                                  message);
    }
    const struct tt_condition ready = {.type = "Ready",
                                       .status = "False",
                                       .reason = "ProviderNotReady",
                                       .message = tt_str_c(message)};
    return message != NULL && tt_pass_set_condition(res->pass, &res->view, &res->object, &ready)
               ? tt_pass_update_status(res->pass, &res->view, &res->object, err)
               : TT_TOO_LARGE(err, "the resource status");
}
