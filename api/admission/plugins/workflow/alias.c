/* A StateMachineAlias routes to one version of its StateMachine, or splits new executions between
 * two. The version is chosen when the Execution is created, using its uid as the source of
 * randomness, so admission stays a pure function and the choice is recorded in the object.
 *
 *   write an alias   → its versions must exist (their rows are compared), and the row
 *                      t/workflow-aliases/NAMESPACE is written
 *   delete a version → no alias may route to it, and that row must be unchanged
 *
 * As a result, concurrent requests cannot leave an alias without its version. */
#include "api/admission/plugin.h"
#include "api/admission/plugins/workflow/version.h"
#include "base/clock.h"
#include "lib/json/build.h"
#include "lib/json/find.h"
#include "model/kinds/workflow/workflow.h"

enum { ROUTES_MAX = 2, WEIGHT_TOTAL = 100 };

static int too_large(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

static int reject(const struct tt_object *alias, struct tt_err *err, const char *why)
{
    return TT_FAIL(err, TT_EINVALID, "StateMachineAlias.workflow.tutti.dev \"%.*s\" is invalid: %s",
                   TT_STR_ARG(tt_object_name(alias)), why);
}

/* ---- writing an alias ---- */

/* Validates the alias's name and sets spec.title, which defaults to the part of the name after the
 * StateMachine's name. */
static int resolve_name(struct tt_admission *admission, const struct tt_object *alias,
                        struct tt_str machine, struct tt_err *err)
{
    struct tt_str name = tt_object_name(alias);
    struct tt_str title = tt_json_mut_get_str(alias->root, "spec.title");
    if (title.len == 0 && tt_str_starts(name, machine) && name.len > machine.len + 1) {
        title = tt_str_skip(name, machine.len + 1);
    }
    struct tt_str expected = tt_workflow_alias_name(admission->arena, machine, title);
    if (!tt_workflow_is_alias(title)) {
        return reject(alias, err,
                      "the part after the state machine's name and a dot may contain only letters, "
                      "digits, '-', '_' and '.', and must not be a number");
    }
    if (!tt_str_eq(name, expected)) {
        return TT_FAIL(err, TT_EINVALID, "alias %.*s of %.*s must be named %.*s", TT_STR_ARG(title),
                       TT_STR_ARG(machine), TT_STR_ARG(expected));
    }
    return tt_json_set_str(alias->doc, alias->root, "spec.title", title) ? TT_OK : too_large(err);
}

static bool is_deleting(const struct tt_item *item)
{
    return tt_json_find_str(item->value.bytes, TT_STR("metadata"), TT_STR("deletionTimestamp"))
               .len > 0;
}

static int check_routes(struct tt_admission *admission, const struct tt_object *alias,
                        struct tt_str machine, struct tt_err *err)
{
    yyjson_mut_val *routes = tt_json_mut_get(alias->root, "spec.routes"), *route;
    int64_t sum = 0, before = 0;
    size_t i, count = yyjson_mut_arr_size(routes);
    int r = count > 0 && count <= ROUTES_MAX
                ? TT_OK
                : reject(alias, err, "spec.routes: must have one or two versions");
    yyjson_mut_arr_foreach(routes, i, count, route)
    {
        int64_t version = tt_json_mut_get_i64(route, "version", 0);
        int64_t weight = tt_json_mut_get_i64(route, "weight", 0);
        const struct tt_item *item =
            r == TT_OK && version > 0
                ? admission_machine(admission, tt_object_namespace(alias), machine, version)
                : NULL;
        if (r != TT_OK) {
            break;
        }
        if (item == NULL || is_deleting(item)) {
            return TT_FAIL(err, TT_ENOTFOUND, "%.*s has no version %lld", TT_STR_ARG(machine),
                           (long long)version);
        }
        if (version == before || weight < 0 || weight > WEIGHT_TOTAL) {
            return reject(alias, err,
                          "spec.routes: versions must differ and have weights from 0 to 100");
        }
        sum += weight;
        before = version;
        r = tt_admission_compare(admission, item->key, item->mod_revision, err);
    }
    return r != TT_OK || sum == WEIGHT_TOTAL
               ? r
               : reject(alias, err, "spec.routes: the weights must sum to 100");
}

static int record_change(struct tt_admission *admission, const struct tt_object *alias,
                         struct tt_err *err)
{
    struct tt_txn_op put = {.kind = TT_OP_PUT,
                            .value = {.codec = TT_CODEC_RECORD, .bytes = TT_STR("1")}};
    char now[TT_TIME_TEXT_SIZE];
    size_t size = tt_time_format(admission->now_ms, now);
    if (!tt_json_set_str(alias->doc, alias->root, "status.updateTime", tt_str(now, size))) {
        return too_large(err);
    }
    int r = admission_alias_row_key(admission, tt_object_namespace(alias), &put.key, err);
    return r == TT_OK ? tt_admission_add_op(admission, &put, err) : r;
}

static int alias_create(struct tt_admission *admission, struct tt_object *alias, struct tt_err *err)
{
    const struct tt_item *item;
    yyjson_val *machine;
    const struct tt_object_ref all = {.group = TT_STR("workflow.tutti.dev"),
                                      .resource = TT_STR("statemachinealiases"),
                                      .ns = tt_object_namespace(alias),
                                      .name =
                                          tt_json_mut_get_str(alias->root, "spec.stateMachine")};
    int r = admission_machine_read(admission, alias, &item, &machine, err);
    if (r == TT_OK) {
        r = resolve_name(admission, alias, all.name, err);
    }
    if (r == TT_OK) {
        r = check_routes(admission, alias, all.name, err);
    }
    if (r == TT_OK) {
        r = admission_check_count(admission, &all, ADMISSION_ALIASES_MAX, err);
    }
    if (r == TT_OK && !admission_set_owner(alias, machine)) {
        r = too_large(err);
    }
    return r == TT_OK ? record_change(admission, alias, err) : r;
}

static int alias_update(struct tt_admission *admission, struct tt_object *alias,
                        const struct tt_object *old, struct tt_err *err)
{
    static const char title[] = "spec.title"; /* set when the alias was created */
    if (tt_json_mut_get(alias->root, title) == NULL &&
        !tt_json_set_str(alias->doc, alias->root, title, tt_json_mut_get_str(old->root, title))) {
        return too_large(err);
    }
    int r = admission_keep_owner(admission, alias, old, err);
    if (r != TT_OK ||
        tt_json_equal(tt_json_mut_get(alias->root, "spec"), tt_json_mut_get(old->root, "spec"))) {
        return r;
    }
    r = check_routes(admission, alias, tt_json_mut_get_str(old->root, "spec.stateMachine"), err);
    return r == TT_OK ? record_change(admission, alias, err) : r;
}

/* ---- starting an execution ---- */

/* If the alias is missing, the execution gets no version and fails when it starts. */
bool admission_alias_choose(const struct tt_admission *admission, const struct tt_object *execution)
{
    static const char field[] = "spec.version";
    struct tt_str alias = tt_json_mut_get_str(execution->root, "spec.alias");
    struct tt_str machine = tt_json_mut_get_str(execution->root, "spec.stateMachine");
    size_t i, count;
    yyjson_val *route;
    yyjson_doc *doc = NULL;
    if (alias.len == 0 || tt_json_mut_get_i64(execution->root, field, 0) > 0) {
        return true;
    }
    const struct tt_item *item =
        admission_alias(admission, tt_object_namespace(execution), machine, alias);
    if (item == NULL || tt_json_read(admission->arena, item->value.bytes, &doc, NULL) != TT_OK) {
        return true;
    }
    /* Skips one character, so that the choice is independent of the first step's seed, which is the
     * whole uid. */
    int64_t roll = (int64_t)(tt_str_hash(tt_str_skip(tt_object_uid(execution), 1)) % WEIGHT_TOTAL);
    int64_t chosen = 0;
    yyjson_arr_foreach(tt_json_get(yyjson_doc_get_root(doc), "spec.routes"), i, count, route)
    {
        if (chosen == 0 && roll < tt_json_get_i64(route, "weight", 0)) {
            chosen = tt_json_get_i64(route, "version", 0);
        }
        roll -= tt_json_get_i64(route, "weight", 0);
    }
    return chosen == 0 || tt_json_set(execution->doc, execution->root, field,
                                      yyjson_mut_sint(execution->doc, chosen));
}

const struct tt_admission_plugin admission_alias_plugin = {
    .name = "StateMachineAlias",
    .resources = {ADMISSION_RESOURCE("workflow.tutti.dev", "statemachinealiases")},
    .on_create = alias_create,
    .on_update = alias_update,
};
