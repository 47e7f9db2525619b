/* Follows the chain link by link, and then adds the decisions of autoscalers and the owners.
 *
 * An object that does not exist yet may belong to a Stack in its namespace, whose status then gives
 * the reason. The Stack is also consulted for an existing object that reports no problem.
 * Whatever the user may not read is listed at the end, and the rest is still explained. */
#include "model/view/why/why.h"

#include "base/elide.h"
#include "model/object/selector.h"
#include "model/patch/three_way.h"
#include "model/view/event.h"
#include "model/view/state.h"
#include "model/view/why/cause.h"
#include "model/view/why/scaling_text.h"

enum { LINKS_MAX = 16, NAMES_SIZE_MAX = 16 << 10, NOTES_SIZE_MAX = 1 << 20 };

struct link {
    struct tt_object_id id;
    enum tt_view_state state;
    char *message;       /* owned */
    size_t more;         /* number of other objects in the same state */
    yyjson_val *warning; /* an Event; may be NULL */
};
struct chain {
    const struct tt_view_reader *reader; /* borrowed */
    struct link links[LINKS_MAX];
    size_t depth;               /* number of links */
    yyjson_val *first;          /* the object that is explained; may be NULL */
    yyjson_val *unscheduled;    /* a Pod of the chain without a node; may be NULL */
    struct tt_object_id last;   /* the last object with a problem; kind "" if none */
    yyjson_val *quarantines;    /* NULL if they cannot be listed */
    bool has_quarantines;       /* the list was requested */
    struct cause_lookup lookup; /* the reader; its failures are recorded below */
    struct tt_buf forbidden;    /* what the user may not read, each after a newline */
    struct tt_err failure;      /* the first other failure of the lookup */
};

/* Records the failure to read `what`. Returns true if `r` is no failure. */
static bool record(struct chain *chain, int r, const struct tt_err *cause, const char *what)
{
    TT_AUTO_FREE char *entry = tt_xasprintf("\n%s", what);
    if (r == TT_EFORBIDDEN &&
        tt_str_find_str(tt_buf_view(&chain->forbidden), tt_str_c(entry)) < 0) {
        tt_buf_c(&chain->forbidden, entry);
    } else if (r != TT_OK && r != TT_EFORBIDDEN && chain->failure.code == TT_OK) {
        chain->failure = *cause;
        TT_IGNORE(TT_WRAP(&chain->failure, r, "read %s", what)); /* reported at the end */
    }
    return r == TT_OK;
}

static bool lookup_get(void *ctx, const struct tt_object_id *id, yyjson_val **ret_object)
{
    struct chain *chain = ctx;
    struct tt_err cause;
    TT_AUTO_FREE char *what = tt_xasprintf("%.*s %.*s", TT_STR_ARG(id->kind), TT_STR_ARG(id->name));
    tt_err_init(&cause);
    int r = chain->reader->get(chain->reader->ctx, id, ret_object, &cause);
    if (r == TT_ENOTFOUND) { /* the kind is not served, so no such object exists */
        *ret_object = NULL;
        return true;
    }
    return record(chain, r, &cause, what);
}

static bool lookup_list(void *ctx, const struct tt_view_list *list, yyjson_val **ret_items)
{
    struct chain *chain = ctx;
    struct tt_err cause;
    TT_AUTO_FREE char *what = tt_str_xdup(list->plural);
    tt_err_init(&cause);
    return record(chain, chain->reader->list(chain->reader->ctx, list, ret_items, &cause), &cause,
                  what);
}

/* Returns the state of `object`, which may be NULL. One that has a problem is not ready. */
static enum tt_view_state state_of(const struct chain *chain, yyjson_val *object, bool has_problem)
{
    const struct tt_object_id id = tt_view_id(object);
    const struct tt_kind *kind = tt_view_kind(chain->reader->kinds, &id);
    char message[TT_MISSING_SIZE];
    enum tt_view_state state =
        kind != NULL ? tt_view_state_of(kind->group, kind->kind, object, message) : TT_VIEW_WAITING;
    return has_problem && state == TT_VIEW_READY ? TT_VIEW_WARNING : state;
}

static void add_link(struct chain *chain, const struct tt_object_id *id, enum tt_view_state state,
                     size_t more, struct tt_str message)
{
    chain->links[chain->depth++] = (struct link){*id, state, tt_str_xdup(message), more, NULL};
}

/* ---- Stack status ---- */

static void check_owning_stack(struct chain *chain, yyjson_val *object,
                               const struct tt_object_id *id, struct tt_cause *cause)
{
    yyjson_val *annotations = tt_json_get(object, "metadata.annotations"), *stack = NULL;
    struct tt_object_id owner = {TT_STR("infra.tutti.dev/v1"), TT_STR("Stack"), TT_STR(""),
                                 tt_json_str_of(yyjson_obj_get(annotations, TT_STACK_ANNOTATION))};
    if (owner.name.len > 0 && tt_str_cut(&owner.name, '/', &owner.ns) &&
        lookup_get(chain, &owner, &stack)) {
        (void)tt_cause_from_stack(stack, id, cause); /* nothing to add if it is not listed */
    }
}

/* Searches the Stacks in the namespace of a missing object for one that is about to create it.
 * Returns false if they cannot be read. */
static bool search_stacks(struct chain *chain, const struct tt_object_id *id,
                          struct tt_cause *cause)
{
    const struct tt_view_list list = {TT_STR("infra.tutti.dev/v1"), TT_STR("stacks"), .ns = id->ns};
    yyjson_val *stacks = NULL, *stack;
    size_t i, n;
    bool is_read = lookup_list(chain, &list, &stacks);
    yyjson_arr_foreach(stacks, i, n, stack)
    {
        if (tt_cause_from_stack(stack, id, cause)) {
            break;
        }
    }
    return is_read;
}

/* ---- one link ---- */

/* Describes the object's Quarantine and returns true if it has one. A user who may not list
 * Quarantines sees the Warning Event instead. */
static bool find_quarantine(struct chain *chain, yyjson_val *object, struct tt_cause *cause)
{
    struct tt_str uid = tt_json_get_str(object, "metadata.uid");
    const struct tt_view_list list = {TT_STR("infra.tutti.dev/v1"),
                                      .plural = TT_STR("quarantines")};
    yyjson_val *quarantine;
    size_t i, n;
    if (!chain->has_quarantines &&
        chain->reader->list(chain->reader->ctx, &list, &chain->quarantines, NULL) != TT_OK) {
        chain->quarantines = NULL;
    }
    chain->has_quarantines = true;
    yyjson_arr_foreach(chain->quarantines, i, n, quarantine)
    {
        struct tt_str phase = tt_json_get_str(quarantine, "status.phase");
        bool ends_with_change =
            phase.len == 0 || (tt_str_eq_c(phase, "Active") &&
                               tt_str_eq_c(tt_json_get_str(quarantine, "status.scope"), "Object"));
        if (uid.len > 0 && ends_with_change &&
            tt_str_ends(tt_json_get_str(quarantine, "spec.object.fingerprint"), uid)) {
            tt_buf_printf(&cause->text,
                          "is quarantined because it crashed the %.*s controller; change its spec, "
                          "delete it, or run \"tuttictl delete quarantine %.*s\"",
                          TT_STR_ARG(tt_json_get_str(quarantine, "spec.controller")),
                          TT_STR_ARG(tt_json_get_str(quarantine, "metadata.name")));
            return true;
        }
    }
    return false;
}

/* Appends the Quarantines that pause a controller in `ns` to the description of a problem. */
static void append_pauses(const struct chain *chain, struct tt_str ns, struct tt_cause *cause)
{
    yyjson_val *quarantine;
    size_t i, n;
    yyjson_arr_foreach(chain->quarantines, i, n, quarantine)
    {
        struct tt_str paused = tt_json_get_str(quarantine, "status.pausedNamespace");
        if (tt_str_eq_c(paused, "*") || (ns.len > 0 && tt_str_eq(paused, ns))) {
            tt_buf_printf(&cause->text, "; the %.*s controller crashed, so %.*s (quarantine/%.*s)",
                          TT_STR_ARG(tt_json_get_str(quarantine, "spec.controller")),
                          TT_STR_ARG(tt_json_get_str(quarantine, "status.message")),
                          TT_STR_ARG(tt_json_get_str(quarantine, "metadata.name")));
        }
    }
}

static int find_cause(struct chain *chain, yyjson_val *object, const struct tt_object_id *id,
                      struct tt_cause *cause, struct tt_err *err)
{
    if (object == NULL) {
        bool is_read = search_stacks(chain, id, cause);
        return cause->text.len > 0 ? TT_OK
                                   : TT_FAIL(err, TT_ENOTFOUND, "not found%s",
                                             is_read ? ", and no Stack is about to create it" : "");
    }
    if (!find_quarantine(chain, object, cause)) {
        tt_cause_find(object, &chain->lookup, cause);
    }
    if (cause->text.len == 0) {
        check_owning_stack(chain, object, id, cause);
    }
    if (cause->text.len > 0 && chain->depth == 0) {
        append_pauses(chain, id->ns, cause);
    }
    return TT_OK;
}

/* Returns the newest Event that matches `fields` and contains `mention`, or NULL. The Events of
 * cluster-scoped objects are in "default"; any tenant could forge one in its own namespace. */
static yyjson_val *last_event(struct chain *chain, struct tt_str ns, const char *fields,
                              struct tt_str mention)
{
    const struct tt_view_list list = {TT_STR("v1"), TT_STR("events"),
                                      ns.len > 0 ? ns : TT_STR("default"),
                                      .fields = tt_str_c(fields), .mentions = mention};
    yyjson_val *events = NULL;
    return lookup_list(chain, &list, &events) ? tt_events_last(events) : NULL;
}

/* Returns the part of `text` before the first character that JSON escapes. */
static struct tt_str literal_prefix(struct tt_str text)
{
    size_t size = 0;
    while (size < text.len && text.ptr[size] >= ' ' && text.ptr[size] != '"' &&
           text.ptr[size] != '\\') {
        size++;
    }
    return tt_str_head(text, size);
}

/* Adds the newest warning Event of the last object with a problem to the last link, unless the
 * chain already has its message. */
static void add_warning(struct chain *chain)
{
    const struct tt_object_id *id = &chain->last;
    if (id->kind.len == 0) {
        return;
    }
    TT_AUTO_FREE char *name = tt_field_selector_escape(id->name);
    TT_AUTO_FREE char *fields = tt_xasprintf(
        "involvedObject.kind=%.*s,involvedObject.name=%s,type=Warning", TT_STR_ARG(id->kind), name);
    yyjson_val *event = last_event(chain, id->ns, fields, literal_prefix(id->name));
    struct tt_str message = tt_str_trim(tt_json_get_str(event, "message"));
    for (size_t i = 0; i < chain->depth && event != NULL; i++) {
        const struct link *link = &chain->links[i];
        if (tt_str_find_str(tt_str_c(link->message), message) >= 0 ||
            tt_str_eq(tt_str_trim(tt_json_get_str(link->warning, "message")), message)) {
            return;
        }
    }
    if (event != NULL) {
        chain->links[chain->depth - 1].warning = event;
    }
}

/* Adds the link for one object. cause->next receives the next object of the chain. */
static int follow(struct chain *chain, const struct tt_object_id *id, size_t more,
                  struct tt_cause *cause, struct tt_err *err)
{
    yyjson_val *object = NULL;
    int r = chain->reader->get(chain->reader->ctx, id, &object, err);
    if (r == TT_OK) {
        r = find_cause(chain, object, id, cause, err);
    }
    if (r != TT_OK) {
        return r;
    }
    chain->first = chain->depth == 0 ? object : chain->first;
    if (cause->text.len == 0 && tt_scaling_is_stopped(object)) {
        cause->state = "is stopped by a ScalingBound";
    }
    if (cause->text.len == 0) { /* its dependents will be ready shortly */
        if (chain->depth == 0) {
            add_link(chain, id, state_of(chain, object, false), 0,
                     tt_str_c(cause->state != NULL ? cause->state : "exists and is ready"));
        }
        return TT_OK;
    }
    add_link(chain, id, state_of(chain, object, true), more, tt_buf_view(&cause->text));
    chain->last = *id;
    if (tt_str_eq_c(id->kind, "Pod") && tt_json_get_str(object, "spec.nodeName").len == 0) {
        chain->unscheduled = object;
    }
    if (tt_str_eq_c(id->kind, "Pod") && cause->next.kind.len > 0) {
        add_warning(chain); /* the agent reports volume and network failures as Events */
    }
    return TT_OK;
}

static int follow_all(struct chain *chain, const struct tt_object_id *id, struct tt_err *err)
{
    struct tt_object_id at = *id;
    size_t more = 0;
    for (size_t steps = 0; at.kind.len > 0 && steps < LINKS_MAX; steps++) {
        struct tt_cause cause;
        struct tt_err read_err;
        bool is_first = chain->depth == 0;
        tt_cause_init(&cause);
        tt_err_init(&read_err);
        int r = follow(chain, &at, more, &cause, is_first ? err : &read_err);
        tt_cause_fini(&cause);
        if (r != TT_OK && is_first) {
            return r;
        }
        if (r != TT_OK) {
            TT_AUTO_FREE char *message = tt_err_text(&read_err);
            add_link(chain, &at, TT_VIEW_WARNING, more, tt_str_c(message));
            break;
        }
        at = cause.next;
        more = cause.more;
    }
    add_warning(chain);
    return TT_OK;
}

/* ---- the document ---- */

static bool find_owner(yyjson_val *object, const struct tt_object_id *id,
                       struct tt_object_id *ret_owner)
{
    yyjson_val *owner;
    size_t i, n;
    struct tt_str stack_ref = tt_json_str_of(
        yyjson_obj_get(tt_json_get(object, "metadata.annotations"), TT_STACK_ANNOTATION));
    yyjson_arr_foreach(tt_json_get(object, "metadata.ownerReferences"), i, n, owner)
    {
        if (yyjson_is_true(yyjson_obj_get(owner, "controller"))) {
            *ret_owner = (struct tt_object_id){tt_json_get_str(owner, "apiVersion"),
                                               tt_json_get_str(owner, "kind"), id->ns,
                                               tt_json_get_str(owner, "name")};
            return true;
        }
    }
    *ret_owner =
        (struct tt_object_id){TT_STR("infra.tutti.dev/v1"), TT_STR("Stack"), TT_STR(""), stack_ref};
    return stack_ref.len > 0 && tt_str_cut(&ret_owner->name, '/', &ret_owner->ns);
}

static void write_owners(struct chain *chain, const struct tt_object_id *id,
                         struct tt_json_writer *w)
{
    struct tt_object_id at = *id, owner;
    yyjson_val *object = NULL;
    tt_json_array(w, "owners");
    /* Unreadable owners are omitted, because they do not explain the problem. */
    for (size_t count = 0;
         count < LINKS_MAX && chain->reader->get(chain->reader->ctx, &at, &object, NULL) == TT_OK &&
         find_owner(object, &at, &owner);
         count++) {
        tt_json_object(w, NULL);
        tt_view_write_id(w, chain->reader->kinds, &owner);
        tt_json_object_end(w);
        at = owner;
    }
    tt_json_array_end(w);
}

/* Writes nothing if `event` is NULL. */
static void write_event(struct tt_json_writer *w, const char *key, yyjson_val *event)
{
    if (event != NULL) {
        tt_json_object(w, key);
        tt_json_str(w, "reason", tt_json_get_str(event, "reason"));
        tt_json_str(w, "message", tt_str_trim(tt_json_get_str(event, "message")));
        tt_json_str(w, "time", tt_event_time(event));
        tt_json_object_end(w);
    }
}

static void write_links(const struct chain *chain, struct tt_json_writer *w)
{
    tt_json_array(w, "chain");
    for (const struct link *link = chain->links; link < chain->links + chain->depth; link++) {
        tt_json_object(w, NULL);
        tt_view_write_id(w, chain->reader->kinds, &link->id);
        tt_json_c(w, "state", tt_view_state_name(link->state));
        tt_json_c(w, "message", link->message);
        tt_json_u64(w, "more", link->more);
        write_event(w, "warning", link->warning);
        tt_json_object_end(w);
    }
    tt_json_array_end(w);
}

static void write_note(struct tt_json_writer *w, struct tt_str text, yyjson_val *event)
{
    tt_json_object(w, NULL);
    tt_json_str(w, "text", text);
    write_event(w, "event", event);
    tt_json_object_end(w);
}

/* Writes one note for each line of `lines`, and empties it. */
static void write_lines(struct tt_json_writer *w, struct tt_buf *lines)
{
    struct tt_str rest = tt_buf_view(lines), line;
    while (rest.len > 0 && tt_str_cut(&rest, '\n', &line)) {
        write_note(w, line, NULL);
    }
    tt_buf_reset(lines);
}

/* Writes the node autoscaler's newest Event about `object` as a note. Accepts NULL. */
static void write_autoscaler_event(struct chain *chain, yyjson_val *object, const char *title,
                                   struct tt_json_writer *w)
{
    struct tt_str uid = tt_json_get_str(object, "metadata.uid");
    TT_AUTO_FREE char *fields =
        tt_xasprintf("involvedObject.uid=%.*s,source=node-autoscaler", TT_STR_ARG(uid));
    yyjson_val *event =
        object != NULL
            ? last_event(chain, tt_json_get_str(object, "metadata.namespace"), fields, uid)
            : NULL;
    if (event != NULL) {
        write_note(w, tt_str_c(title), event);
    }
}

/* Writes the decisions of the arbiter and the node autoscaler. */
static void write_notes(struct chain *chain, struct tt_json_writer *w)
{
    TT_AUTO_BUF struct tt_buf lines;
    tt_buf_init(&lines, NOTES_SIZE_MAX);
    tt_json_array(w, "notes");
    write_autoscaler_event(chain, chain->unscheduled, "Node autoscaler: ", w);
    if (tt_node_autoscaling_write(chain->first, &lines)) {
        write_lines(w, &lines);
        write_autoscaler_event(chain, chain->first, "  last event: ", w);
    }
    tt_scaling_write(chain->first, &lines);
    write_lines(w, &lines);
    tt_json_array_end(w);
}

static void write_gaps(const struct chain *chain, struct tt_json_writer *w)
{
    struct tt_str rest = tt_str_skip(tt_buf_view(&chain->forbidden), chain->forbidden.len > 0),
                  name;
    tt_json_array(w, "unreadable");
    while (rest.len > 0 && tt_str_cut(&rest, '\n', &name)) {
        tt_json_str(w, NULL, name);
    }
    tt_json_array_end(w);
    if (chain->failure.code != TT_OK) {
        TT_AUTO_FREE char *message = tt_err_text(&chain->failure);
        tt_json_c(w, "incomplete", message);
    }
}

int tt_why_write(const struct tt_view_reader *reader, const struct tt_object_id *id, bool is_paused,
                 struct tt_buf *out, struct tt_err *err)
{
    struct chain chain = {.reader = reader, .lookup = {lookup_get, lookup_list, &chain}};
    struct tt_json_writer w;
    tt_buf_init(&chain.forbidden, NAMES_SIZE_MAX);
    int r = follow_all(&chain, id, err);
    if (r == TT_OK) {
        tt_json_begin(&w, out);
        tt_json_object(&w, NULL);
        tt_json_c(&w, "kind", "Why");
        tt_json_c(&w, "state", tt_view_state_name(chain.links[0].state));
        tt_json_bool(&w, "blocked", chain.last.kind.len > 0);
        tt_json_bool(&w, "paused", is_paused);
        write_links(&chain, &w);
        write_notes(&chain, &w);
        write_owners(&chain, id, &w);
        write_gaps(&chain, &w);
        tt_json_object_end(&w);
    }
    for (size_t i = 0; i < chain.depth; i++) {
        tt_free(chain.links[i].message);
    }
    tt_buf_fini(&chain.forbidden);
    return r != TT_OK ? TT_WRAP(err, r, "%.*s %.*s", TT_STR_ARG(id->kind), TT_STR_ARG(id->name))
                      : r;
}
