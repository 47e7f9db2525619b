/* Writes the status of an Execution, for users and watch clients. The execution itself resumes from
 * separate rows. */
#include "base/clock.h"
#include "base/elide.h"
#include "base/json.h"
#include "lib/json/build.h"
#include "model/execution/history.h"
#include "model/kinds/workflow/workflow.h"
#include "model/object/condition.h"

#include <inttypes.h>

enum {
    ERROR_SIZE_MAX = 1024,        /* Step Functions allows 256 characters */
    CAUSE_SIZE_MAX = 32 << 10,    /* Step Functions allows 32,768 characters */
    CONDITION_SIZE_MAX = 4096,    /* the condition repeats the cause */
    PAYLOAD_SIZE_MAX = 256 << 10, /* same limit as Step Functions */
    /* Bytes per step: the state, the input and output in the object, and the input of the last task
     * created. Together with the other tasks and the framing, this fits in one transaction. */
    STEP_SIZE_MAX = 1152 << 10,
    STATE_SIZE_MAX = 1 << 20,
    /* Bytes of events per step. With two more large payloads, the events still fit in a history row
     * without truncation (history.c). */
    EVENTS_SIZE_MAX = 96 << 10,
};

struct tt_asl_limits tt_journal_limits(yyjson_val *machine)
{
    int64_t requested = tt_json_get_i64(machine, "spec.maxPayloadBytes", PAYLOAD_SIZE_MAX);
    size_t payload =
        requested > 0 && requested < PAYLOAD_SIZE_MAX ? (size_t)requested : PAYLOAD_SIZE_MAX;
    bool is_inline = tt_str_eq_c(tt_json_get_str(machine, "kind"), "Execution");
    size_t state = STEP_SIZE_MAX - 3 * payload - (is_inline ? TT_JOURNAL_INLINE_SIZE_MAX : 0);
    return (struct tt_asl_limits){.payload_size_max = payload,
                                  .state_size_max = state < STATE_SIZE_MAX ? state : STATE_SIZE_MAX,
                                  .transitions_max = 1000,
                                  .events_size_max = EVENTS_SIZE_MAX,
                                  .budget = 1000000};
}

bool tt_journal_set_time(const struct tt_object *execution, const char *field, uint64_t wall_ms)
{
    char text[TT_TIME_TEXT_SIZE];
    size_t size = tt_time_format_micro(wall_ms * 1000, text);
    return tt_json_set_str(execution->doc, execution->root, field, tt_str(text, size));
}

bool tt_journal_start(const struct tt_journal *journal, uint64_t machine_revision)
{
    const struct tt_object *object = journal->object;
    bool has_start_time = tt_json_mut_get(object->root, "status.startTime") != NULL;
    return (has_start_time || tt_journal_set_time(object, "status.startTime", journal->now_ms)) &&
           (machine_revision == 0 ||
            tt_json_set(object->doc, object->root, "status.machineRevision",
                        yyjson_mut_uint(object->doc, machine_revision)));
}

bool tt_journal_step(struct tt_journal *journal, const struct tt_asl_outcome *outcome)
{
    const struct tt_object *object = journal->object;
    struct tt_str state = TT_STR_NONE;
    journal_add_events(journal, outcome);
    for (size_t i = 0; i < outcome->event_count; i++) {
        if (tt_str_ends(tt_str_c(outcome->events[i].type), TT_STR("StateEntered"))) {
            state = tt_json_mut_get_str(outcome->events[i].details, "name");
        }
    }
    return (outcome->map_runs == NULL || journal_set_map_runs(journal, outcome->map_runs)) &&
           (state.ptr == NULL ||
            tt_json_set_str(object->doc, object->root, "status.state", state)) &&
           (outcome->event_count == 0 ||
            tt_json_set(
                object->doc, object->root, "status.eventCount",
                yyjson_mut_uint(object->doc, outcome->events[outcome->event_count - 1].id)));
}

static const char *phase_of(enum tt_asl_status status)
{
    static const char *const phases[] = {"Running", "Succeeded", "Failed", "TimedOut", "Aborted"};
    return phases[status];
}

static bool set_result(const struct tt_journal *journal, const struct tt_asl_outcome *outcome)
{
    struct tt_object *object = journal->object;
    yyjson_mut_doc *doc = object->doc;
    bool succeeded = outcome->status == TT_ASL_SUCCEEDED;
    struct tt_str error =
        outcome->error.ptr != NULL ? tt_utf8_head(outcome->error, ERROR_SIZE_MAX) : TT_STR("");
    struct tt_str whole = outcome->cause.ptr != NULL ? outcome->cause : TT_STR("");
    struct tt_str cause = tt_elide_copy(object->arena, whole, CAUSE_SIZE_MAX + 1);
    const struct tt_condition complete = {
        .type = "Complete",
        .status = succeeded ? "True" : "False",
        .reason = phase_of(outcome->status),
        .message = tt_elide_copy(object->arena, whole, CONDITION_SIZE_MAX + 1)};
    return tt_journal_set_time(object, "status.completionTime", journal->now_ms) &&
           (!succeeded ||
            tt_json_set(doc, object->root, "status.output", tt_json_copy(doc, outcome->output))) &&
           (error.len == 0 || tt_json_set_str(doc, object->root, "status.error", error)) &&
           (cause.len == 0 || tt_json_set_str(doc, object->root, "status.cause", cause)) &&
           tt_object_set_condition(object, &complete, journal->now_ms, false);
}

bool tt_journal_phase(const struct tt_journal *journal, const struct tt_asl_outcome *outcome)
{
    const struct tt_object *object = journal->object;
    return tt_json_mut_get(object->root, "status.completionTime") != NULL ||
           (tt_json_set_str(object->doc, object->root, "status.phase",
                            tt_str_c(phase_of(outcome->status))) &&
            (outcome->status == TT_ASL_RUNNING || set_result(journal, outcome)));
}

static bool has_pending_request(const struct tt_object *execution, bool has_ended)
{
    return has_ended ? tt_json_mut_get_i64(execution->root, "spec.redrive", 0) >
                           tt_json_mut_get_i64(execution->root, "status.redriveCount", 0)
                     : yyjson_mut_is_true(tt_json_mut_get(execution->root, "spec.stop"));
}

/* Returns the time at which a finished Execution is deleted, or 0 for never. */
static uint64_t expiry_of(const struct tt_object *execution)
{
    int64_t ttl_s = tt_json_mut_get_i64(execution->root, "spec.ttlSecondsAfterFinished", -1);
    struct tt_str end = tt_json_mut_get_str(execution->root, "status.completionTime");
    uint64_t end_ms = 0;
    return ttl_s >= 0 && tt_time_parse(end, &end_ms) ? end_ms + (uint64_t)ttl_s * 1000 : 0;
}

bool tt_journal_set_idle(const struct tt_object *object, const struct tt_asl_outcome *outcome,
                         bool is_idle)
{
    bool has_ended = outcome->status != TT_ASL_RUNNING;
    uint64_t wake_ms = has_ended ? expiry_of(object) : outcome->wake_ms;
    (void)tt_json_remove_path(object->root, "status.observedGeneration"); /* may be absent */
    (void)tt_json_remove_path(object->root, "status.wakeTime");           /* may be absent */
    if (!is_idle || (!has_ended && wake_ms == 0) || has_pending_request(object, has_ended)) {
        return true;
    }
    int64_t generation = tt_json_mut_get_i64(object->root, "metadata.generation", 0);
    return tt_json_set(object->doc, object->root, "status.observedGeneration",
                       yyjson_mut_sint(object->doc, generation)) &&
           (wake_ms == 0 || tt_journal_set_time(object, "status.wakeTime", wake_ms));
}

bool tt_journal_is_cold(struct tt_str key, struct tt_str json)
{
    return tt_str_starts(key, TT_STR("t/" TT_HISTORY_TABLE "/")) ||
           ((tt_str_starts(key, TT_STR("o/workflow.tutti.dev/executions/")) ||
             tt_str_starts(key, TT_STR("t/stack-expired/"))) && /* replaces an Execution */
            tt_str_find_str(json, TT_STR("\"completionTime\":\"")) >= 0);
}

/* ---- row ids ---- */

static struct tt_str id_of(const char *text)
{
    return tt_str_c(text != NULL ? text : "");
}

uint64_t tt_journal_revision(const struct tt_object *execution)
{
    int64_t revision = tt_json_mut_get_i64(execution->root, "status.machineRevision", 0);
    return revision > 0 ? (uint64_t)revision : 0;
}

struct tt_str tt_journal_part_row(struct tt_arena *arena, struct tt_str uid, uint64_t revision,
                                  const char *part)
{
    return id_of(revision > 0 ? tt_arena_printf(arena, "%" PRIu64 ".%.*s.%s", revision,
                                                TT_STR_ARG(uid), part)
                              : tt_arena_printf(arena, "%.*s.%s", TT_STR_ARG(uid), part));
}

struct tt_str tt_journal_part_id(const struct tt_object *execution, const char *part)
{
    return tt_journal_part_row(execution->arena, tt_object_uid(execution),
                               tt_journal_revision(execution), part);
}

struct tt_str tt_journal_machine_row(struct tt_arena *arena, const struct tt_object_ref *machine,
                                     uint64_t revision)
{
    return id_of(tt_arena_printf(arena, "%.*s.%.*s.%" PRIu64, TT_STR_ARG(machine->ns),
                                 TT_STR_ARG(machine->name), revision));
}

struct tt_object_ref tt_journal_machine(const struct tt_object *execution)
{
    return tt_workflow_machine(execution->arena, tt_object_namespace(execution),
                               tt_json_mut_get_str(execution->root, "spec.stateMachine"),
                               tt_json_mut_get_i64(execution->root, "spec.version", 0));
}

struct tt_str tt_journal_machine_id(const struct tt_object *execution)
{
    const struct tt_object_ref machine = tt_journal_machine(execution);
    return tt_journal_machine_row(execution->arena, &machine, tt_journal_revision(execution));
}

/* ---- finalizer and context ---- */

bool tt_journal_set_finalizer(const struct tt_object *object, bool is_present)
{
    yyjson_mut_doc *doc = object->doc;
    yyjson_mut_val *list = tt_json_mut_get(object->root, "metadata.finalizers"), *item;
    size_t i, count;
    yyjson_mut_arr_foreach(list, i, count, item)
    {
        if (tt_str_eq_c(tt_json_mut_str_of(item), TT_EXECUTION_FINALIZER)) {
            return is_present || yyjson_mut_arr_remove(list, i) != NULL;
        }
    }
    if (!is_present) {
        return true;
    }
    if (list == NULL) {
        list = yyjson_mut_arr(doc);
        if (!tt_json_set(doc, object->root, "metadata.finalizers", list)) {
            return false;
        }
    }
    return yyjson_mut_arr_add_str(doc, list, TT_EXECUTION_FINALIZER);
}

/* Returns spec.input as JSON text, or {} if it is unset. */
static struct tt_str input_of(const struct tt_object *execution)
{
    yyjson_mut_val *input = tt_json_mut_get(execution->root, "spec.input");
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    if (input == NULL) {
        return TT_STR("{}");
    }
    tt_json_mut_write(&text, input);
    char *copy = tt_arena_strndup(execution->arena, text.ptr, text.len);
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("{}");
}

struct tt_str tt_journal_task_prefix(const struct tt_object *execution)
{
    const char *text =
        tt_arena_printf(execution->arena, "%.*s-%.*s", TT_STR_ARG(tt_object_name(execution)),
                        TT_STR_ARG(tt_str_head(tt_object_uid(execution), 8)));
    return tt_str_c(text != NULL ? text : "");
}

struct tt_asl_execution_info tt_journal_context(const struct tt_object *execution,
                                                yyjson_val *machine)
{
    struct tt_arena *arena = execution->arena;
    struct tt_str title = tt_json_mut_get_str(execution->root, "spec.title");
    struct tt_str name = title.len > 0 ? title : tt_object_name(execution);
    struct tt_str machine_name = tt_workflow_title(machine);
    int64_t redrives = tt_json_mut_get_i64(execution->root, "status.redriveCount", 0);
    return (struct tt_asl_execution_info){
        .id = tt_execution_arn(arena, machine_name, name),
        .name = tt_workflow_execution_name(name),
        .role = tt_json_get_str(machine, "spec.roleArn"),
        .machine_id = tt_workflow_arn(arena, "stateMachine", machine_name),
        .machine_name = machine_name,
        .task_prefix = tt_journal_task_prefix(execution),
        .input = input_of(execution),
        .object_name = tt_object_name(execution),
        .map_run_updates = tt_json_mut_get(execution->root, "spec.mapRuns"),
        .redrive_count = redrives > 0 ? (uint64_t)redrives : 0};
}
