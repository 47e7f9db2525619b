/* Example output:
 *   Stack default/shop: 2 of 3 resources ...
 *   └ Deployment default/web: 0 of 3 pods are available
 *     └ ReplicaSet default/web-5d9: 0 of 3 pods are ready
 *       └ Pod default/web-5d9-x (and 2 more): is not scheduled: ...
 *         last warning: FailedScheduling: ...
 *   Created for Stack default/shop.
 * An object that does not exist yet may belong to a Stack in its namespace, whose status then gives
 * the reason. The Stack is also consulted for an existing object that reports no problem.
 * Whatever the user may not read is listed at the end, and the rest is still explained. */
#include "ctl/objects/chain.h"

#include "base/elide.h"
#include "ctl/common/output.h"
#include "ctl/cost/scaling_text.h"
#include "ctl/describe/events.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"
#include "model/patch/three_way.h"

enum { LINKS_MAX = 16, PATH_MAX_SIZE = 16 << 10 };

struct chain {
    const struct ctl_chain_reader *reader; /* borrowed */
    struct tt_buf *text;                   /* borrowed; receives the output */
    yyjson_val *first;                     /* the object that is explained; may be NULL */
    yyjson_val *unscheduled;               /* a Pod of the chain without a node; may be NULL */
    size_t depth;                          /* number of links written */
    struct ctl_object_id last;             /* object of the last link; kind "" if none */
    yyjson_val *quarantines;               /* NULL if they cannot be listed */
    bool has_quarantines;                  /* the list was requested */
    struct ctl_lookup lookup;              /* the reader; its failures are recorded below */
    struct tt_buf forbidden;               /* what the user may not read: ", stacks, Node n1" */
    struct tt_err failure;                 /* the first other failure of the lookup */
};

/* Records the failure to read `what`. Returns true if `r` is no failure. */
static bool record(struct chain *chain, int r, const struct tt_err *cause, const char *what)
{
    TT_AUTO_FREE char *entry = tt_xasprintf(", %s", what);
    if (r == TT_EFORBIDDEN &&
        tt_str_find_str(tt_buf_view(&chain->forbidden), tt_str_c(entry)) < 0) {
        (void)ctl_write_printable(&chain->forbidden, tt_str_c(entry));
    } else if (r != TT_OK && r != TT_EFORBIDDEN && chain->failure.code == TT_OK) {
        chain->failure = *cause;
        TT_IGNORE(TT_WRAP(&chain->failure, r, "read %s", what)); /* returned at the end */
    }
    return r == TT_OK;
}

static bool lookup_get(void *ctx, const struct ctl_object_id *id, yyjson_val **ret_object)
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

static bool lookup_list(void *ctx, struct tt_str path, yyjson_val **ret_items)
{
    struct chain *chain = ctx;
    struct tt_err cause;
    TT_AUTO_FREE char *copy = tt_str_xdup(path);
    copy[strcspn(copy, "?")] = '\0';
    tt_err_init(&cause);
    return record(chain, chain->reader->list(chain->reader->ctx, path, ret_items, &cause), &cause,
                  strrchr(copy, '/') + 1);
}

static void write_object(struct tt_buf *text, const struct ctl_object_id *id)
{
    (void)ctl_write_printable(text, id->kind);
    tt_buf_char(text, ' ');
    if (id->ns.len > 0) {
        (void)ctl_write_printable(text, id->ns);
        tt_buf_char(text, '/');
    }
    (void)ctl_write_printable(text, id->name);
}

static void indent(struct chain *chain, const char *mark)
{
    for (size_t i = 1; i < chain->depth; i++) {
        tt_buf_c(chain->text, "  ");
    }
    tt_buf_c(chain->text, chain->depth > 0 ? mark : "");
}

static void write_link(struct chain *chain, const struct ctl_object_id *id, size_t more,
                       struct tt_str what)
{
    indent(chain, "└ ");
    write_object(chain->text, id);
    if (more > 0) {
        tt_buf_printf(chain->text, " (and %zu more)", more);
    }
    tt_buf_c(chain->text, ": ");
    (void)ctl_write_printable(chain->text, what);
    tt_buf_char(chain->text, '\n');
    chain->depth++;
}

/* ---- Stack status ---- */

static void check_owning_stack(struct chain *chain, yyjson_val *object,
                               const struct ctl_object_id *id, struct ctl_cause *cause)
{
    yyjson_val *annotations = tt_json_get(object, "metadata.annotations"), *stack = NULL;
    struct ctl_object_id owner = {TT_STR("infra.tutti.dev/v1"), TT_STR("Stack"), TT_STR(""),
                                  tt_json_str_of(yyjson_obj_get(annotations, TT_STACK_ANNOTATION))};
    if (owner.name.len > 0 && tt_str_cut(&owner.name, '/', &owner.ns) &&
        lookup_get(chain, &owner, &stack)) {
        (void)ctl_cause_from_stack(stack, id, cause); /* nothing to add if it is not listed */
    }
}

/* Searches the Stacks in the namespace of a missing object for one that is about to create it.
 * Returns false if they cannot be read. */
static bool search_stacks(struct chain *chain, const struct ctl_object_id *id,
                          struct ctl_cause *cause)
{
    TT_AUTO_BUF struct tt_buf path;
    yyjson_val *stacks = NULL, *stack;
    size_t i, n;
    tt_buf_init(&path, PATH_MAX_SIZE);
    tt_buf_c(&path, "/apis/infra.tutti.dev/v1/");
    if (id->ns.len > 0) {
        tt_buf_c(&path, "namespaces/");
        tt_uri_encode(&path, id->ns);
        tt_buf_char(&path, '/');
    }
    tt_buf_c(&path, "stacks");
    bool is_read = lookup_list(chain, tt_buf_view(&path), &stacks);
    yyjson_arr_foreach(stacks, i, n, stack)
    {
        if (ctl_cause_from_stack(stack, id, cause)) {
            break;
        }
    }
    return is_read;
}

/* ---- one link ---- */

/* Describes the object's Quarantine and returns true if it has one. A user who may not list
 * Quarantines sees the Warning Event instead. */
static bool find_quarantine(struct chain *chain, yyjson_val *object, struct ctl_cause *cause)
{
    struct tt_str uid = tt_json_get_str(object, "metadata.uid");
    yyjson_val *quarantine;
    size_t i, n;
    if (!chain->has_quarantines &&
        chain->reader->list(chain->reader->ctx, TT_STR("/apis/infra.tutti.dev/v1/quarantines"),
                            &chain->quarantines, NULL) != TT_OK) {
        chain->quarantines = NULL;
    }
    chain->has_quarantines = true;
    yyjson_arr_foreach(chain->quarantines, i, n, quarantine)
    {
        if (uid.len > 0 &&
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

static int find_cause(struct chain *chain, yyjson_val *object, const struct ctl_object_id *id,
                      struct ctl_cause *cause, struct tt_err *err)
{
    if (object == NULL) {
        bool is_read = search_stacks(chain, id, cause);
        return cause->text.len > 0 ? TT_OK
                                   : TT_FAIL(err, TT_ENOTFOUND, "not found%s",
                                             is_read ? ", and no Stack is about to create it" : "");
    }
    if (find_quarantine(chain, object, cause)) {
        return TT_OK;
    }
    ctl_cause_find(object, &chain->lookup, cause);
    if (cause->text.len == 0) {
        check_owning_stack(chain, object, id, cause);
    }
    return TT_OK;
}

/* Appends the newest warning Event of the chain's last object, unless its message is already
 * shown. */
static void write_warning(struct chain *chain)
{
    const struct ctl_object_id *id = &chain->last;
    TT_AUTO_BUF struct tt_buf fields;
    TT_AUTO_BUF struct tt_buf path;
    yyjson_val *events = NULL;
    if (id->kind.len == 0) {
        return;
    }
    tt_buf_init(&fields, PATH_MAX_SIZE);
    tt_buf_init(&path, PATH_MAX_SIZE);
    tt_buf_printf(&fields, "involvedObject.kind=%.*s,involvedObject.name=%.*s,type=Warning",
                  TT_STR_ARG(id->kind), TT_STR_ARG(id->name));
    const struct ctl_event_query query = {.ns = id->ns, .fields = tt_buf_view(&fields)};
    ctl_events_path(&query, &path);
    yyjson_val *event =
        lookup_list(chain, tt_buf_view(&path), &events) ? ctl_events_last(events) : NULL;
    struct tt_str message = tt_str_trim(tt_json_get_str(event, "message"));
    bool is_shown = tt_str_find_str(tt_buf_view(chain->text), message) >= 0;
    if (event != NULL && !is_shown) {
        indent(chain, "  ");
        tt_buf_c(chain->text, "last warning: ");
        ctl_event_write(event, chain->reader->now_ms, chain->text);
        tt_buf_char(chain->text, '\n');
    }
}

/* Appends the node autoscaler's newest Event about `object`. Accepts NULL. */
static void write_autoscaler_event(struct chain *chain, yyjson_val *object, const char *title)
{
    TT_AUTO_BUF struct tt_buf fields;
    TT_AUTO_BUF struct tt_buf path;
    yyjson_val *events = NULL;
    tt_buf_init(&fields, PATH_MAX_SIZE);
    tt_buf_init(&path, PATH_MAX_SIZE);
    tt_buf_printf(&fields, "involvedObject.uid=%.*s,source=node-autoscaler",
                  TT_STR_ARG(tt_json_get_str(object, "metadata.uid")));
    const struct ctl_event_query query = {.ns = tt_json_get_str(object, "metadata.namespace"),
                                          .fields = tt_buf_view(&fields)};
    ctl_events_path(&query, &path);
    yyjson_val *event = object != NULL && lookup_list(chain, tt_buf_view(&path), &events)
                            ? ctl_events_last(events)
                            : NULL;
    if (event != NULL) {
        tt_buf_c(chain->text, title);
        ctl_event_write(event, chain->reader->now_ms, chain->text);
        tt_buf_char(chain->text, '\n');
    }
}

/* Appends the decisions of the arbiter and the node autoscaler. */
static void write_scaling(struct chain *chain)
{
    write_autoscaler_event(chain, chain->unscheduled, "Node autoscaler: ");
    if (ctl_node_autoscaling_write(chain->first, chain->text)) {
        write_autoscaler_event(chain, chain->first, "  last event: ");
    }
    ctl_scaling_write(chain->first, chain->text);
}

/* Writes the link for one object. cause->next receives the next object of the chain. */
static int follow(struct chain *chain, const struct ctl_object_id *id, size_t more,
                  struct ctl_cause *cause, struct tt_err *err)
{
    yyjson_val *object = NULL;
    int r = chain->reader->get(chain->reader->ctx, id, &object, err);
    r = r == TT_OK ? find_cause(chain, object, id, cause, err) : r;
    if (r != TT_OK) {
        return r;
    }
    chain->first = chain->depth == 0 ? object : chain->first;
    if (cause->text.len == 0 && tt_scaling_is_stopped(object)) {
        cause->state = "is stopped by a ScalingBound";
    }
    if (cause->text.len == 0) { /* its dependents will be ready shortly */
        if (chain->depth == 0) {
            write_link(chain, id, 0,
                       tt_str_c(cause->state != NULL ? cause->state : "exists and is ready"));
        }
        return TT_OK;
    }
    write_link(chain, id, more, tt_buf_view(&cause->text));
    chain->last = *id;
    if (tt_str_eq_c(id->kind, "Pod") && tt_json_get_str(object, "spec.nodeName").len == 0) {
        chain->unscheduled = object;
    }
    if (tt_str_eq_c(id->kind, "Pod") && cause->next.kind.len > 0) {
        write_warning(chain); /* the agent reports volume and network failures as Events */
    }
    return TT_OK;
}

/* ---- owners ---- */

static bool find_owner(yyjson_val *object, const struct ctl_object_id *id,
                       struct ctl_object_id *ret_owner)
{
    yyjson_val *owner;
    size_t i, n;
    struct tt_str stack_ref = tt_json_str_of(
        yyjson_obj_get(tt_json_get(object, "metadata.annotations"), TT_STACK_ANNOTATION));
    yyjson_arr_foreach(tt_json_get(object, "metadata.ownerReferences"), i, n, owner)
    {
        if (yyjson_is_true(yyjson_obj_get(owner, "controller"))) {
            *ret_owner = (struct ctl_object_id){tt_json_get_str(owner, "apiVersion"),
                                                tt_json_get_str(owner, "kind"), id->ns,
                                                tt_json_get_str(owner, "name")};
            return true;
        }
    }
    *ret_owner = (struct ctl_object_id){TT_STR("infra.tutti.dev/v1"), TT_STR("Stack"), TT_STR(""),
                                        stack_ref};
    return stack_ref.len > 0 && tt_str_cut(&ret_owner->name, '/', &ret_owner->ns);
}

static void write_owners(struct chain *chain, const struct ctl_object_id *id)
{
    struct ctl_object_id at = *id, owner;
    yyjson_val *object = NULL;
    size_t count = 0;
    /* Unreadable owners are omitted, because they do not explain the problem. */
    while (count < LINKS_MAX &&
           chain->reader->get(chain->reader->ctx, &at, &object, NULL) == TT_OK &&
           find_owner(object, &at, &owner)) {
        tt_buf_c(chain->text, count == 0 ? "Created for " : ", for ");
        write_object(chain->text, &owner);
        at = owner;
        count++;
    }
    tt_buf_c(chain->text, count > 0 ? ".\n" : "");
}

int ctl_chain_write(const struct ctl_chain_reader *reader, const struct ctl_object_id *id,
                    struct tt_buf *text, bool *ret_is_blocked, struct tt_err *err)
{
    struct chain chain = {
        .reader = reader, .text = text, .lookup = {lookup_get, lookup_list, &chain}};
    struct ctl_object_id at = *id;
    size_t more = 0;
    int r = TT_OK;
    tt_buf_init(&chain.forbidden, PATH_MAX_SIZE);
    while (r == TT_OK && at.kind.len > 0 && chain.depth < LINKS_MAX) {
        struct ctl_cause cause;
        struct tt_err read_err;
        bool is_first = chain.depth == 0;
        ctl_cause_init(&cause);
        tt_err_init(&read_err);
        r = follow(&chain, &at, more, &cause, is_first ? err : &read_err);
        if (r != TT_OK && !is_first) {
            TT_AUTO_FREE char *message = tt_err_text(&read_err);
            write_link(&chain, &at, more, tt_str_c(message));
            at.kind = TT_STR("");
            r = TT_OK;
        } else {
            at = cause.next;
            more = cause.more;
        }
        ctl_cause_fini(&cause);
    }
    if (r == TT_OK) {
        write_warning(&chain);
        write_scaling(&chain);
        write_owners(&chain, id);
    }
    if (r == TT_OK && chain.forbidden.len > 0) {
        tt_buf_printf(text, "Not checked (no permission to read): %s.\n", chain.forbidden.ptr + 2);
    }
    if (r == TT_OK && chain.failure.code != TT_OK) {
        r = chain.failure.code;
        *err = chain.failure;
    }
    *ret_is_blocked = chain.last.kind.len > 0;
    tt_buf_fini(&chain.forbidden);
    return r != TT_OK ? TT_WRAP(err, r, "%.*s %.*s", TT_STR_ARG(id->kind), TT_STR_ARG(id->name))
                      : r;
}
