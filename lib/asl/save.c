/* Serializes an execution between steps as one JSON object. Threads form a flat list with parents
 * before their children, so only payloads add nesting. The members correspond to those in
 * execution.h. Data that is passed to every step is not saved, except in state written before ADR
 * 0135, which keeps it until the execution ends. */
#include "base/json.h"
#include "lib/asl/map_run.h"

/* ---- writing ---- */

static void put_value(struct tt_json_writer *w, const char *key, yyjson_mut_val *val)
{
    if (val != NULL) {
        tt_json_raw(w, key, TT_STR(""));
        tt_json_mut_write(w->buf, val);
    }
}

static void put_str(struct tt_json_writer *w, const char *key, struct tt_str text)
{
    if (text.ptr != NULL) {
        tt_json_str(w, key, text);
    }
}

static void put_number(struct tt_json_writer *w, const char *key, uint64_t value)
{
    if (value != 0) {
        tt_json_u64(w, key, value);
    }
}

static void write_job(struct tt_json_writer *w, const struct asl_job *job)
{
    put_number(w, "task", job->number);
    put_str(w, "token", job->token);
    put_number(w, "deadline", job->deadline_ms);
    put_number(w, "heartbeat", job->heartbeat_ms);
    put_number(w, "silent", job->heartbeat_due_ms);
}

static void write_fanout(struct tt_json_writer *w, const struct asl_fanout *fanout)
{
    tt_json_u64(w, "count", fanout->count);
    put_number(w, "begun", fanout->started);
    put_number(w, "done", fanout->done);
    put_number(w, "failed", fanout->failed);
    put_number(w, "concurrency", fanout->concurrency);
    if (fanout->run != NULL) {
        asl_map_run_save(w, fanout->run);
    }
    tt_json_array(w, "outputs");
    for (size_t i = 0; i < fanout->started; i++) {
        if (fanout->outputs[i] != NULL) {
            tt_json_u64(w, NULL, i);
            put_value(w, NULL, fanout->outputs[i]);
        }
    }
    tt_json_array_end(w);
}

static void write_attempts(struct tt_json_writer *w, const struct asl_thread *t)
{
    size_t count = yyjson_mut_arr_size(tt_json_member(t->state, TT_STR("Retry")));
    if (t->attempts != NULL) {
        tt_json_array(w, "tries");
        for (size_t i = 0; i < count; i++) {
            tt_json_u64(w, NULL, t->attempts[i]);
        }
        tt_json_array_end(w);
    }
}

/* Writes a thread and its descendants. The recursion is bounded by the depth of the definition. */
static void write_thread(const struct asl_execution *x, struct tt_json_writer *w,
                         const struct asl_thread *t, size_t parent, size_t *count)
{
    size_t own = (*count)++;
    tt_json_object(w, NULL);
    put_number(w, "parent", parent);
    put_number(w, "index", t->index);
    put_number(w, "phase", t->phase);
    put_str(w, "at", t->at);
    /* Omit if it is the execution input. */
    put_value(w, "input", t->input != x->input ? t->input : NULL);
    /* Only "$$" and the results of a Map Run need the item. */
    put_value(w, "item", x->run->machine->uses_context || t->item_count > 0 ? t->item : NULL);
    put_number(w, "items", t->item_count);
    put_value(w, "variables", t->scope.variables);
    put_number(w, "lastEvent", t->last_event);
    put_number(w, "enteredEvent", t->entered_event);
    put_number(w, "entered", t->entered_ms);
    put_number(w, "due", t->due_ms);
    put_number(w, "seed", t->items_seed);
    put_number(w, "retries", t->retry_count);
    put_number(w, "quiet", t->is_quiet);
    write_attempts(w, t);
    if (asl_has_task(t)) {
        write_job(w, &t->job);
    }
    if (t->phase == ASL_FANOUT) {
        write_fanout(w, &t->fanout);
    }
    tt_json_object_end(w);
    const struct asl_thread *child = t->children;
    while (child != NULL && child->next != NULL) {
        child = child->next;
    }
    for (; child != NULL; child = child->previous) { /* oldest first; new children are prepended */
        write_thread(x, w, child, own, count);
    }
}

static void write_legacy_info(const struct asl_execution *x, struct tt_json_writer *w)
{
    put_str(w, "id", x->info.id);
    put_str(w, "name", x->info.name);
    put_str(w, "role", x->info.role);
    put_str(w, "machineId", x->info.machine_id);
    put_str(w, "machineName", x->info.machine_name);
    put_str(w, "taskPrefix", x->info.task_prefix);
    put_value(w, "input", x->input);
}

int asl_save(struct asl_execution *x, struct tt_str *ret, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf buf;
    struct tt_json_writer w;
    size_t count = 0;
    tt_buf_init(&buf, x->run->limits->state_size_max);
    tt_json_begin(&w, &buf);
    tt_json_object(&w, NULL);
    if (x->is_legacy) {
        write_legacy_info(x, &w);
    }
    put_number(&w, "start", x->start_ms);
    put_number(&w, "deadline", x->deadline_ms);
    put_number(&w, "events", x->event_count);
    put_number(&w, "tasks", x->task_count);
    tt_json_array(&w, "threads");
    write_thread(x, &w, x->root, 0, &count);
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    char *copy = tt_buf_ok(&buf) ? tt_arena_strndup(x->arena, buf.ptr, buf.len) : NULL;
    if (copy == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the execution state exceeds %zu bytes",
                       x->run->limits->state_size_max);
    }
    *ret = tt_str(copy, buf.len);
    return TT_OK;
}

/* ---- reading ---- */

static uint64_t number(yyjson_mut_val *object, const char *key)
{
    int64_t value = tt_json_mut_get_i64(object, key, 0);
    return value > 0 ? (uint64_t)value : 0;
}

static void read_job(yyjson_mut_val *saved, struct asl_job *job)
{
    job->number = number(saved, "task");
    job->token = tt_json_mut_get_str(saved, "token");
    job->deadline_ms = number(saved, "deadline");
    job->heartbeat_ms = number(saved, "heartbeat");
    job->heartbeat_due_ms = number(saved, "silent");
}

static bool read_fanout(struct asl_execution *x, yyjson_mut_val *saved, struct asl_fanout *fanout)
{
    size_t i, count;
    yyjson_mut_val *item;
    size_t at = 0;
    fanout->run = asl_map_run_load(x, tt_json_member(saved, TT_STR("run")));
    fanout->count = number(saved, "count");
    fanout->started = number(saved, "begun");
    fanout->done = number(saved, "done");
    fanout->failed = number(saved, "failed");
    fanout->concurrency = number(saved, "concurrency");
    if (fanout->started > fanout->count || fanout->done > fanout->started ||
        fanout->count > TT_JSON_SIZE_MAX) {
        return false;
    }
    fanout->outputs = asl_alloc(x, (fanout->count + 1) * sizeof(yyjson_mut_val *));
    yyjson_mut_arr_foreach(tt_json_member(saved, TT_STR("outputs")), i, count, item)
    {
        int64_t index;
        if (i % 2 == 0) {
            at = tt_json_mut_to_i64(item, &index) && index >= 0 ? (size_t)index : fanout->count;
        } else if (at < fanout->count && fanout->outputs != NULL) {
            fanout->outputs[at] = item;
        }
    }
    return fanout->outputs != NULL;
}

static bool read_attempts(struct asl_execution *x, yyjson_mut_val *saved, struct asl_thread *t)
{
    yyjson_mut_val *attempts = tt_json_member(saved, TT_STR("tries"));
    size_t i, count = yyjson_mut_arr_size(attempts);
    yyjson_mut_val *item;
    if (attempts == NULL) {
        return true;
    }
    t->attempts = asl_alloc(x, (count + 1) * sizeof *t->attempts);
    yyjson_mut_arr_foreach(attempts, i, count, item)
    {
        int64_t value = 0;
        (void)tt_json_mut_to_i64(item, &value);
        if (t->attempts != NULL) {
            t->attempts[i] = (uint64_t)value;
        }
    }
    return t->attempts != NULL &&
           count == yyjson_mut_arr_size(tt_json_member(t->state, TT_STR("Retry")));
}

/* Restores one thread. Returns false if it does not match the definition. */
static bool read_thread(struct asl_execution *x, yyjson_mut_val *saved, struct asl_thread *t)
{
    t->at = tt_json_mut_get_str(saved, "at");
    x->load_cost += asl_find_state(t);
    t->input = tt_json_member(saved, TT_STR("input"));
    t->input = t->input != NULL ? t->input : x->input;
    t->item = tt_json_member(saved, TT_STR("item"));
    t->scope.variables = tt_json_member(saved, TT_STR("variables"));
    t->last_event = number(saved, "lastEvent");
    t->entered_event = number(saved, "enteredEvent");
    t->entered_ms = number(saved, "entered");
    t->items_seed = number(saved, "seed");
    t->retry_count = number(saved, "retries");
    t->is_quiet = number(saved, "quiet") > 0;
    t->phase = (enum asl_phase)number(saved, "phase");
    if (t->state == NULL || t->phase >= ASL_ENDED || !read_attempts(x, saved, t)) {
        return false;
    }
    if (t->phase == ASL_ENTER) {
        asl_ready(x, t, ASL_ENTER);
    }
    t->due_ms = number(saved, "due");
    t->item_count = number(saved, "items");
    read_job(saved, &t->job);
    return t->phase != ASL_FANOUT || read_fanout(x, saved, &t->fanout);
}

static bool read_threads(struct asl_execution *x, yyjson_mut_val *list)
{
    size_t i, count = yyjson_mut_arr_size(list);
    yyjson_mut_val *saved;
    struct asl_thread **threads = asl_alloc(x, (count + 1) * sizeof *threads);
    yyjson_mut_arr_foreach(list, i, count, saved)
    {
        size_t parent = number(saved, "parent");
        size_t index = number(saved, "index");
        bool has_parent = i > 0 && parent < i && threads != NULL;
        if (threads == NULL || (i > 0 && (!has_parent || threads[parent]->phase != ASL_FANOUT))) {
            return false;
        }
        if (has_parent && asl_is(threads[parent], "Parallel")) {
            x->load_cost += index / ASL_SCANNED_PER_UNIT; /* the thread looks up its branch */
        }
        threads[i] = asl_thread_new(x, has_parent ? threads[parent] : NULL, index);
        if (threads[i] == NULL || !read_thread(x, saved, threads[i])) {
            return false;
        }
    }
    x->root = count > 0 ? threads[0] : NULL;
    return count > 0;
}

int asl_read_input(struct asl_execution *x, struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    struct tt_str input = x->info.input.len > 0 ? x->info.input : TT_STR("{}");
    int r = tt_json_parse(x->arena, input, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    x->input = r == TT_OK ? yyjson_mut_doc_get_root(doc) : NULL;
    return r;
}

static void read_legacy_info(struct asl_execution *x, yyjson_mut_val *saved)
{
    x->is_legacy = true;
    x->info = (struct tt_asl_execution_info){
        .id = tt_json_mut_get_str(saved, "id"),
        .name = tt_json_mut_get_str(saved, "name"),
        .role = tt_json_mut_get_str(saved, "role"),
        .machine_id = tt_json_mut_get_str(saved, "machineId"),
        .machine_name = tt_json_mut_get_str(saved, "machineName"),
        .task_prefix = tt_json_mut_get_str(saved, "taskPrefix"),
        .redrive_count = x->info.redrive_count,
    };
    x->input = tt_json_member(saved, TT_STR("input"));
}

int asl_load(struct asl_execution *x, struct tt_str state, struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    int r = tt_json_parse(x->arena, state, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    yyjson_mut_val *saved = r == TT_OK ? yyjson_mut_doc_get_root(doc) : NULL;
    if (tt_json_member(saved, TT_STR("input")) != NULL) {
        read_legacy_info(x, saved);
    } else if (r == TT_OK) {
        r = asl_read_input(x, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "load the execution state");
    }
    x->start_ms = number(saved, "start");
    x->deadline_ms = number(saved, "deadline");
    x->event_count = number(saved, "events");
    x->task_count = number(saved, "tasks");
    if (x->input == NULL || !read_threads(x, tt_json_member(saved, TT_STR("threads")))) {
        return TT_FAIL(err, TT_ECORRUPT, "the execution state does not match its definition");
    }
    return TT_OK;
}
