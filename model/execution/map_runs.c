/* Copies the progress of distributed Map states from a step's outcome to status.mapRuns. */
#include "model/execution/map_runs.h"

#include "base/clock.h"
#include "model/execution/history.h"

enum { RUNS_MAX = 50 };

static bool put_time(yyjson_mut_doc *doc, yyjson_mut_val *run, const char *name, uint64_t wall_ms)
{
    char text[TT_TIME_TEXT_SIZE];
    size_t size = tt_time_format_ms(wall_ms, text);
    return tt_json_put_str(doc, run, tt_str_c(name), tt_str(text, size));
}

/* Removes the oldest run that has ended, or the oldest of all. */
static void evict(yyjson_mut_val *runs)
{
    size_t i, count;
    yyjson_mut_val *id, *run;
    struct tt_str oldest = TT_STR(""), oldest_time = TT_STR("");
    bool has_ended = false;
    yyjson_mut_obj_foreach(runs, i, count, id, run)
    {
        struct tt_str time = tt_json_mut_get_str(run, "startTime");
        bool is_ended = tt_json_member(run, TT_STR("completionTime")) != NULL;
        if (i == 0 || is_ended > has_ended ||
            (is_ended == has_ended && tt_str_cmp(time, oldest_time) < 0)) {
            oldest = tt_json_mut_str_of(id);
            oldest_time = time;
            has_ended = is_ended;
        }
    }
    (void)tt_json_remove(runs, oldest);
}

bool journal_set_map_runs(const struct tt_journal *journal, yyjson_mut_val *reports)
{
    const struct tt_object *object = journal->object;
    yyjson_mut_doc *doc = object->doc;
    yyjson_mut_val *runs = tt_json_mut_get(object->root, "status.mapRuns"), *id, *report;
    size_t i, count;
    if (runs == NULL) {
        runs = yyjson_mut_obj(doc);
        if (!tt_json_set(doc, object->root, "status.mapRuns", runs)) {
            return false;
        }
    }
    yyjson_mut_obj_foreach(reports, i, count, id, report)
    {
        yyjson_mut_val *run = tt_json_copy(doc, report);
        uint64_t start_ms = (uint64_t)tt_json_mut_get_i64(report, "startTime", 0);
        bool is_running = tt_str_eq_c(tt_json_mut_get_str(report, "phase"), "Running");
        if (!put_time(doc, run, "startTime", start_ms) ||
            (!is_running && !put_time(doc, run, "completionTime", journal->now_ms)) ||
            !tt_json_put(doc, runs, tt_json_mut_str_of(id), run)) {
            return false;
        }
        if (yyjson_mut_obj_size(runs) > RUNS_MAX) {
            evict(runs);
        }
    }
    return true;
}

bool tt_map_runs_need_step(const struct tt_object *execution)
{
    size_t i, count, n, setting_count;
    yyjson_mut_val *id, *run, *name, *value;
    yyjson_mut_val *overrides = tt_json_mut_get(execution->root, "spec.mapRuns");
    yyjson_mut_obj_foreach(tt_json_mut_get(execution->root, "status.mapRuns"), i, count, id, run)
    {
        bool is_running = tt_str_eq_c(tt_json_mut_get_str(run, "phase"), "Running");
        yyjson_mut_val *settings = tt_json_member(overrides, tt_json_mut_str_of(id));
        yyjson_mut_obj_foreach(settings, n, setting_count, name, value)
        {
            double desired = 0, applied = 0;
            (void)tt_json_to_double(value, &desired);
            (void)tt_json_to_double(tt_json_member(run, tt_json_mut_str_of(name)), &applied);
            if (is_running && desired != applied) {
                return true;
            }
        }
    }
    return false;
}
