/* Runs the first step of an Execution during admission. An execution that needs no external work
 * finishes in the write that creates it, at the cost of one log entry and no controller pass.
 *
 *   StateMachine or version (rows are compared) → first step → succeeded or waiting:
 *                                     status, history and state are part of the write
 *
 * In every other case (the step has tasks, fails, or exceeds the limits of a request) the result is
 * discarded and the controller runs the same step. The limits here are lower, but a step that
 * succeeds within them has the same result under higher ones. */
#include "api/admission/plugin.h"
#include "api/admission/plugins/workflow/version.h"
#include "model/execution/journal.h"
#include "model/kinds/workflow/workflow.h"
#include "model/object/storable.h"

enum {
    DEFINITION_SIZE_MAX = 64 << 10, /* bytes; validated again for each execution */
    TRANSITIONS_MAX = 100,
    BUDGET = 20000,            /* per state */
    STATE_SIZE_MAX = 64 << 10, /* bytes; of a waiting execution */
    SCRATCH_CHUNK = 32 << 10,
    SCRATCH_MAX = 2 << 20,       /* bytes of memory for the step */
    STANDARD_TTL_S = 90 * 86400, /* the retention period of Step Functions */
    EXPRESS_TTL_S = 300,
};

/* Returns the StateMachine or the version that the execution runs, or NULL if it does not exist. */
static const struct tt_item *find_machine(const struct tt_admission *admission,
                                          const struct tt_object *execution)
{
    int64_t version = tt_json_mut_get_i64(execution->root, "spec.version", 0);
    /* The alias does not exist. */
    bool is_unresolved = version == 0 && tt_json_mut_get_str(execution->root, "spec.alias").len > 0;
    return is_unresolved
               ? NULL
               : admission_machine(admission, tt_object_namespace(execution),
                                   tt_json_mut_get_str(execution->root, "spec.stateMachine"),
                                   version);
}

/* Randomness is seeded from the object's random uid, so admission stays pure. */
static bool run_first_step(const struct tt_object *execution, yyjson_val *machine,
                           const struct tt_asl_machine *definition, struct tt_arena *scratch,
                           uint64_t now_ms, struct tt_asl_outcome *ret)
{
    struct tt_asl_limits limits = tt_journal_limits(machine);
    limits.transitions_max = TRANSITIONS_MAX;
    limits.budget = BUDGET;
    const struct tt_asl_run run = {
        .machine = definition,
        .limits = &limits,
        .arena = scratch,
        .info = tt_journal_context(execution, machine),
        .env = {.now_ms = now_ms, .seed = tt_str_hash(tt_object_uid(execution))}};
    return tt_asl_start(&run, ret, NULL) == TT_OK &&
           ((ret->status == TT_ASL_SUCCEEDED && tt_value_is_storable(ret->output, 2)) ||
            (ret->status == TT_ASL_RUNNING && ret->task_count == 0 && ret->wake_ms > now_ms &&
             ret->state.len <= STATE_SIZE_MAX));
}

static int too_large(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

/* Adds a row to the transaction that writes the object. */
static int add_row(struct tt_admission *admission, const char *table, struct tt_str id,
                   struct tt_str json, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_row(&key, tt_str_c(table), id, err);
    char *own_key = r == TT_OK ? tt_arena_strndup(admission->arena, key.ptr, key.len) : NULL;
    char *own_json =
        own_key != NULL ? tt_arena_strndup(admission->arena, json.ptr, json.len) : NULL;
    if (own_json == NULL) {
        return r != TT_OK ? r : too_large(err);
    }
    const struct tt_txn_op change = {
        .kind = TT_OP_PUT,
        .key = tt_str(own_key, key.len),
        .value = {.codec = TT_CODEC_JSON, .bytes = tt_str(own_json, json.len)}};
    return tt_admission_add_op(admission, &change, err);
}

/* Stores a snapshot of the StateMachine, unless another execution has already stored this one. */
static int snapshot_machine(struct tt_admission *admission, const struct tt_object *execution,
                            const struct tt_item *machine, struct tt_err *err)
{
    struct tt_str id = tt_journal_machine_id(execution);
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_row(&key, TT_STR(TT_MACHINE_TABLE), id, err);
    return r != TT_OK || tt_version_get(admission->version, tt_buf_view(&key)) != NULL
               ? r
               : add_row(admission, TT_MACHINE_TABLE, id, machine->value.bytes, err);
}

static int write_step(struct tt_admission *admission, struct tt_object *execution,
                      const struct tt_item *machine, const struct tt_asl_outcome *now,
                      struct tt_err *err)
{
    struct tt_journal journal;
    tt_journal_open(&journal, execution, admission->now_ms);
    bool ok = tt_journal_start(&journal, machine->mod_revision) && tt_journal_step(&journal, now) &&
              tt_journal_phase(&journal, now) && tt_journal_set_idle(execution, now, true) &&
              tt_journal_set_finalizer(execution, true) && tt_buf_ok(tt_journal_row(&journal));
    int r = ok ? add_row(admission, TT_HISTORY_TABLE, tt_journal_row_id(&journal),
                         tt_buf_view(&journal.history), err)
               : too_large(err);
    tt_journal_close(&journal);
    if (r == TT_OK && now->status == TT_ASL_RUNNING) { /* waiting: save what the next step needs */
        r = add_row(admission, TT_EXECUTION_TABLE, tt_journal_part_id(execution, "state"),
                    now->state, err);
        if (r == TT_OK) {
            r = snapshot_machine(admission, execution, machine, err);
        }
    }
    return r;
}

static const char ttl_field[] = "spec.ttlSecondsAfterFinished";

static const char logging_field[] = "spec.logging";

/* Defaults spec.logging from `machine`, which may be NULL. */
static bool fill_logging(const struct tt_object *execution, yyjson_val *machine)
{
    yyjson_val *logging = tt_json_get(machine, logging_field);
    struct tt_str level = tt_json_get_str(logging, "level");
    return level.len == 0 || tt_str_eq_c(level, "Off") ||
           tt_json_mut_get(execution->root, logging_field) != NULL ||
           tt_json_set(execution->doc, execution->root, logging_field,
                       yyjson_val_mut_copy(execution->doc, logging));
}

/* Defaults the TTL from `machine`, which may be NULL, so that no finished execution is kept forever
 * by accident. */
static bool fill_ttl(const struct tt_object *execution, yyjson_val *machine)
{
    bool is_express = tt_str_eq_c(tt_json_get_str(machine, "spec.type"), "Express");
    int64_t ttl_s =
        tt_json_get_i64(machine, ttl_field, is_express ? EXPRESS_TTL_S : STANDARD_TTL_S);
    return tt_json_mut_get(execution->root, ttl_field) != NULL ||
           tt_json_set(execution->doc, execution->root, ttl_field,
                       yyjson_mut_sint(execution->doc, ttl_s));
}

/* Restores the controller's finalizer if a client or its deputy has removed it, because nothing
 * else deletes the execution's rows. A superuser may still force a pending deletion. */
static bool keep_finalizer(struct tt_admission *admission, const struct tt_object *execution,
                           const struct tt_object *old)
{
    const struct tt_str finalizer = TT_STR(TT_EXECUTION_FINALIZER);
    bool is_controller = admission->subject == NULL && admission->deputy == NULL;
    return is_controller || !tt_object_has_finalizer(old, finalizer) ||
           tt_object_has_finalizer(execution, finalizer) ||
           (tt_object_is_deleting(old) && admission_is_superuser(admission)) ||
           tt_journal_set_finalizer(execution, true);
}

/* Preserves the defaulted fields when a user replaces the execution with its original manifest. A
 * redrive clears an earlier stop request. */
static int execution_update(struct tt_admission *admission, struct tt_object *execution,
                            const struct tt_object *old, struct tt_err *err)
{
    static const char *const fields[] = {ttl_field, logging_field, "spec.version"};
    static const char *const stops[] = {"spec.stop", "spec.stopError", "spec.stopCause"};
    bool is_redriven = tt_json_mut_get_i64(execution->root, "spec.redrive", 0) >
                       tt_json_mut_get_i64(old->root, "spec.redrive", 0);
    bool ok = keep_finalizer(admission, execution, old);
    for (size_t i = 0; is_redriven && i < sizeof stops / sizeof stops[0]; i++) {
        /* A later stop applies to the new run. */
        (void)tt_json_remove_path(execution->root, stops[i]);
    }
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        yyjson_mut_val *before = tt_json_mut_get(old->root, fields[i]);
        ok = ok && (before == NULL || tt_json_mut_get(execution->root, fields[i]) != NULL ||
                    tt_json_set(execution->doc, execution->root, fields[i],
                                tt_json_copy(execution->doc, before)));
    }
    return ok ? TT_OK : too_large(err);
}

/* Admits an execution of a StateMachine, which must not set fields that require an inline
 * definition. */
static int admit_machine(struct tt_admission *admission, const struct tt_object *execution,
                         struct tt_err *err)
{
    return tt_json_mut_get(execution->root, "spec.variables") == NULL &&
                   tt_json_mut_get(execution->root, "spec.roleArn") == NULL
               ? admission_rely_on_machine(admission, execution, err)
               : TT_FAIL(err, TT_EINVALID,
                         "spec.variables and spec.roleArn require spec.definition");
}

/* Limits the size of the inline JSON, which is part of every write of the execution. */
static bool is_small(const struct tt_object *execution)
{
    static const char *const fields[] = {"spec.definition", "spec.variables"};
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_JOURNAL_INLINE_SIZE_MAX);
    for (size_t i = 0; i < 2; i++) {
        yyjson_mut_val *value = tt_json_mut_get(execution->root, fields[i]);
        if (value != NULL) {
            tt_json_mut_write(&text, value);
        }
    }
    return tt_buf_ok(&text);
}

/* Admits an execution with an inline definition. It is authorized like a StateMachine written by
 * the same user, and must not pose as an execution of an existing StateMachine. */
static int admit_definition(struct tt_admission *admission, struct tt_object *execution,
                            struct tt_err *err)
{
    const struct tt_rbac_request request = {.verb = TT_STR("create"),
                                            .group = TT_STR("workflow.tutti.dev"),
                                            .resource = TT_STR("statemachines"),
                                            .subresource = TT_STR(""),
                                            .ns = tt_object_namespace(execution),
                                            .name = TT_STR(""),
                                            .every_name = true};
    yyjson_mut_val *variables = tt_json_mut_get(execution->root, "spec.variables");
    bool is_chosen = tt_json_mut_get_i64(execution->root, "spec.version", 0) > 0 ||
                     tt_json_mut_get_str(execution->root, "spec.alias").len > 0;
    if (variables != NULL && !yyjson_mut_is_obj(variables)) {
        return TT_FAIL(err, TT_EINVALID, "spec.variables must be an object");
    }
    if (is_chosen || !tt_str_eq(tt_json_mut_get_str(execution->root, "spec.stateMachine"),
                                tt_object_name(execution))) {
        return TT_FAIL(err, TT_EINVALID,
                       "with spec.definition, spec.stateMachine must be the execution's own name, "
                       "without a version or alias");
    }
    if (!is_small(execution)) {
        return TT_FAIL(err, TT_EINVALID,
                       "spec.definition and spec.variables must not exceed %d KiB in total: create "
                       "a StateMachine instead",
                       TT_JOURNAL_INLINE_SIZE_MAX >> 10);
    }
    if (find_machine(admission, execution) != NULL) {
        return TT_FAIL(err, TT_EINVALID,
                       "an execution with spec.definition must not be named after a StateMachine");
    }
    if (admission->subject == NULL || !tt_admission_allows(admission, &request)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "executions.workflow.tutti.dev: spec.definition requires permission to "
                       "create statemachines");
    }
    int r = admission_state_machine_plugin.on_create(admission, execution, err);
    return r == TT_OK ? admission_rely_on_machine(admission, execution, err) : r;
}

static int execution_create(struct tt_admission *admission, struct tt_object *execution,
                            struct tt_err *err)
{
    bool is_chosen = admission_alias_choose(admission, execution);
    bool is_inline = tt_json_mut_get_str(execution->root, "spec.definition").len > 0;
    const struct tt_item *item = is_inline ? NULL : find_machine(admission, execution);
    struct tt_asl_outcome now;
    yyjson_doc *doc = NULL;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    TT_AUTO(tt_asl_machine) definition = NULL;
    struct tt_asl_diagnostics diagnostics = {.arena = scratch};
    bool is_read = item != NULL && tt_json_read(scratch, item->value.bytes, &doc, NULL) == TT_OK;
    yyjson_val *machine = is_read ? yyjson_doc_get_root(doc) : NULL;
    if (!is_chosen || !tt_journal_set_time(execution, "status.startTime", admission->now_ms) ||
        !fill_ttl(execution, machine) || !fill_logging(execution, machine)) {
        return too_large(err);
    }
    int r = is_inline ? admit_definition(admission, execution, err)
                      : admit_machine(admission, execution, err);
    if (r != TT_OK || admission->subject == NULL || !is_read) {
        return r; /* a child execution is run together with its parent */
    }
    struct tt_str text = tt_json_get_str(machine, "spec.definition");
    if (text.len > DEFINITION_SIZE_MAX ||
        tt_asl_machine_load(text, &diagnostics, &definition, NULL) != TT_OK ||
        !run_first_step(execution, machine, definition, scratch, admission->now_ms, &now)) {
        return TT_OK;
    }
    return write_step(admission, execution, item, &now, err);
}

const struct tt_admission_plugin admission_execution_plugin = {
    .name = "Execution",
    .resources = {ADMISSION_RESOURCE("workflow.tutti.dev", "executions")},
    .on_create = execution_create,
    .on_update = execution_update,
};
