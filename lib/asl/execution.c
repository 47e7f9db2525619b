#include "lib/asl/execution.h"

#include "base/clock.h"

enum {
    LIST_FIRST = 8,
    STEP_BUDGETS_MAX = 8, /* evaluation budgets that one step may use */
    EVENT_SIZE = 64,      /* bytes per event, excluding its details */
};

void *asl_alloc(struct asl_execution *x, size_t size)
{
    void *block = tt_arena_alloc(x->arena, size);
    x->is_full = x->is_full || block == NULL;
    return block != NULL ? memset(block, 0, size) : NULL;
}

void *asl_append(struct asl_execution *x, struct asl_list *list, size_t item_size)
{
    if (list->count == list->capacity) {
        size_t capacity = list->capacity > 0 ? 2 * list->capacity : LIST_FIRST;
        void *items = asl_alloc(x, capacity * item_size);
        if (items == NULL) {
            return NULL;
        }
        if (list->count > 0) {
            memcpy(items, list->items, list->count * item_size);
        }
        list->items = items;
        list->capacity = capacity;
    }
    return (char *)list->items + list->count++ * item_size;
}

bool asl_is(const struct asl_thread *t, const char *type)
{
    return tt_str_eq_c(tt_json_mut_str_of(tt_json_member(t->state, TT_STR("Type"))), type);
}

size_t asl_find_state(struct asl_thread *t)
{
    yyjson_mut_val *states = tt_json_member(t->machine, TT_STR("States"));
    t->state = tt_json_member(states, t->at);
    return yyjson_mut_obj_size(states) / ASL_SCANNED_PER_UNIT;
}

/* ---- threads ---- */

struct asl_thread *asl_thread_new(struct asl_execution *x, struct asl_thread *parent, size_t index)
{
    struct asl_thread *t = asl_alloc(x, sizeof *t);
    if (t == NULL) {
        return NULL;
    }
    t->parent = parent;
    t->index = index;
    t->machine = x->run->machine->root;
    if (parent != NULL) {
        yyjson_mut_val *branches = tt_json_member(parent->state, TT_STR("Branches"));
        t->machine = branches != NULL ? yyjson_mut_arr_get(branches, index)
                                      : asl_item_processor(parent->state);
        t->scope.outer = &parent->scope;
        t->is_quiet = parent->is_quiet;
        t->last_event = parent->last_event;
        asl_thread_add(&parent->children, t);
    }
    return t;
}

void asl_thread_add(struct asl_thread **first, struct asl_thread *t)
{
    t->next = *first;
    t->previous = NULL;
    if (t->next != NULL) {
        t->next->previous = t;
    }
    *first = t;
}

void asl_thread_remove(struct asl_thread *t)
{
    TT_ASSERT(t->parent != NULL);
    if (t->previous != NULL) {
        t->previous->next = t->next;
    } else {
        t->parent->children = t->next;
    }
    if (t->next != NULL) {
        t->next->previous = t->previous;
    }
    t->next = NULL;
    t->previous = NULL;
}

void asl_ready(struct asl_execution *x, struct asl_thread *t, enum asl_phase phase)
{
    t->phase = phase;
    t->due_ms = 0;
    if (t->is_queued) {
        return;
    }
    t->is_queued = true;
    t->queued = NULL;
    if (x->queue == NULL) {
        x->queue = t;
    } else {
        x->queue_end->queued = t;
    }
    x->queue_end = t;
}

struct asl_thread *asl_take_ready(struct asl_execution *x)
{
    struct asl_thread *t = x->queue;
    if (t != NULL) {
        x->queue = t->queued;
        t->queued = NULL;
        t->is_queued = false;
    }
    return t;
}

/* ---- events ---- */

yyjson_mut_val *asl_details(struct asl_execution *x)
{
    yyjson_mut_val *details = yyjson_mut_obj(x->doc);
    x->is_full = x->is_full || details == NULL;
    return details;
}

void asl_put(struct asl_execution *x, yyjson_mut_val *details, const char *key, yyjson_mut_val *val)
{
    if (!yyjson_mut_obj_add(details, yyjson_mut_str(x->doc, key), tt_json_share(x->doc, val))) {
        x->is_full = true;
    }
}

void asl_put_str(struct asl_execution *x, yyjson_mut_val *details, const char *key,
                 struct tt_str text)
{
    if (text.ptr != NULL) {
        asl_put(x, details, key, yyjson_mut_strn(x->doc, text.ptr, text.len));
    }
}

void asl_put_u64(struct asl_execution *x, yyjson_mut_val *details, const char *key, uint64_t value)
{
    asl_put(x, details, key, yyjson_mut_uint(x->doc, value));
}

void asl_event(struct asl_execution *x, struct asl_thread *t, const char *type,
               const char *details_key, yyjson_mut_val *details)
{
    struct tt_asl_event *event =
        t->is_quiet ? NULL : asl_append(x, &x->events, sizeof(struct tt_asl_event));
    if (event != NULL) {
        size_t size_max = x->run->limits->events_size_max;
        x->events_size += EVENT_SIZE + (details != NULL ? asl_size(details, size_max, 1) : 0);
        *event = (struct tt_asl_event){.type = type,
                                       .details_key = details_key,
                                       .id = ++x->event_count,
                                       .previous = t->last_event,
                                       .details = details};
        t->last_event = event->id;
    }
}

void asl_state_event(struct asl_execution *x, struct asl_thread *t, const char *suffix,
                     const char *details_key, yyjson_mut_val *details)
{
    struct tt_str type = tt_json_mut_get_str(t->state, "Type");
    const char *name = tt_arena_printf(x->arena, "%.*s%s", TT_STR_ARG(type), suffix);
    x->is_full = x->is_full || name == NULL;
    asl_event(x, t, name != NULL ? name : suffix, details_key, details);
}

/* ---- the context object ---- */

static void put_time(struct asl_execution *x, yyjson_mut_val *object, const char *key, uint64_t ms)
{
    char text[TT_TIME_TEXT_SIZE];
    size_t size = tt_time_format_ms(ms, text);
    asl_put(x, object, key, yyjson_mut_strncpy(x->doc, text, size));
}

static yyjson_mut_val *map_context(struct asl_execution *x, size_t index, yyjson_mut_val *item)
{
    yyjson_mut_val *map = asl_details(x);
    yyjson_mut_val *entry = asl_details(x);
    asl_put_u64(x, entry, "Index", index);
    asl_put(x, entry, "Value", item);
    asl_put(x, map, "Item", entry);
    return map;
}

static yyjson_mut_val *state_context(struct asl_execution *x, const struct asl_thread *t)
{
    yyjson_mut_val *state = asl_details(x);
    put_time(x, state, "EnteredTime", t->entered_ms);
    asl_put_str(x, state, "Name", t->at);
    if (asl_is(t, "Task") || asl_is(t, "Parallel") || asl_is(t, "Map")) {
        asl_put_u64(x, state, "RetryCount", t->retry_count);
    }
    return state;
}

/* Reports whether the task completes asynchronously. Only such tasks see their token in the context
 * object. */
static bool is_async_task(const struct asl_thread *t)
{
    struct tt_str resource = tt_json_mut_get_str(t->state, "Resource");
    return tt_str_find_str(resource, TT_STR(".waitForTaskToken")) >= 0 ||
           tt_str_find_str(resource, TT_STR(".sync")) >= 0;
}

static yyjson_mut_val *build_context(struct asl_execution *x, const struct asl_thread *t)
{
    if (x->run->context != NULL) {
        return x->run->context;
    }
    yyjson_mut_val *context = asl_details(x);
    yyjson_mut_val *execution = asl_details(x);
    yyjson_mut_val *machine = asl_details(x);
    asl_put_str(x, execution, "Id", x->info.id);
    asl_put(x, execution, "Input", x->input);
    asl_put_str(x, execution, "Name", x->info.name);
    asl_put(x, execution, "RoleArn",
            x->info.role.ptr != NULL ? yyjson_mut_strn(x->doc, x->info.role.ptr, x->info.role.len)
                                     : yyjson_mut_null(x->doc));
    put_time(x, execution, "StartTime", x->start_ms);
    asl_put_u64(x, execution, "RedriveCount", x->info.redrive_count);
    asl_put_str(x, machine, "Id", x->info.machine_id);
    asl_put_str(x, machine, "Name", x->info.machine_name);
    asl_put(x, context, "Execution", execution);
    asl_put(x, context, "StateMachine", machine);
    asl_put(x, context, "State", state_context(x, t));
    if (t->job.token.ptr != NULL && is_async_task(t)) {
        yyjson_mut_val *task = asl_details(x);
        asl_put_str(x, task, "Token", t->job.token);
        asl_put(x, context, "Task", task);
    }
    const struct asl_thread *in_map = t;
    while (in_map != NULL && in_map->item == NULL) {
        in_map = in_map->parent;
    }
    if (in_map != NULL) {
        asl_put(x, context, "Map", map_context(x, in_map->index, in_map->item));
    }
    return context;
}

size_t asl_budget(const struct asl_execution *x)
{
    size_t budget = x->run->limits->budget;
    return x->spent / STEP_BUDGETS_MAX < budget ? budget : 0;
}

void asl_eval_init(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e)
{
    *e = (struct asl_eval){
        .arena = x->arena,
        .doc = x->doc,
        .input = t->input,
        .context = x->run->machine->uses_context ? build_context(x, t) : NULL,
        .scope = &t->scope,
        .rng = &x->rng,
        .budget = asl_budget(x),
        .spent = &x->spent,
        .is_jsonata =
            x->run->machine->has_jsonata && asl_uses_jsonata(x->run->machine->root, t->state),
        .state_input = t->input,
        .now_ms = x->run->env.now_ms,
    };
}

void asl_eval_item(struct asl_execution *x, struct asl_eval *e, size_t index, yyjson_mut_val *item)
{
    size_t i, count;
    yyjson_mut_val *key, *val;
    if (e->context == NULL) {
        return;
    }
    yyjson_mut_val *context = asl_details(x);
    yyjson_mut_obj_foreach(e->context, i, count, key, val)
    {
        if (!tt_str_eq_c(tt_json_mut_str_of(key), "Map")) {
            asl_put(x, context, tt_json_mut_str_of(key).ptr, val);
        }
    }
    asl_put(x, context, "Map", map_context(x, index, item));
    e->context = context;
}
