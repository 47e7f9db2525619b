/* Lists all objects of the kinds that manage external resources, because a drifted object may
 * belong to a Stack indirectly (Stack → ServerPool → Server). A Stack's objects may be in any
 * namespace. If the user may not list across namespaces, those that the Stack names are
 * searched. */
#include "ctl/stack/drift.h"

#include "base/map.h"
#include "ctl/common/listing.h"
#include "ctl/common/output.h"
#include "ctl/common/targets.h"
#include "lib/http/uri.h"
#include "lib/json/build.h"
#include "model/patch/three_way.h"

enum { OBJECTS_MAX = 1 << 20, DEPTH_MAX = 16, NAMESPACES_MAX = 64, NAMES_SIZE_MAX = 64 << 10 };

struct seen {
    struct seen *next;     /* the previously added node */
    struct tt_str owner;   /* UID of its controller; may be empty */
    struct tt_str stack;   /* "NAMESPACE/NAME" of its Stack; may be empty */
    yyjson_mut_val *entry; /* its entry in ctl_drift.list; NULL: no drift */
    bool plans_nested;     /* a Stack whose plan includes its nested Stacks */
};
struct search {
    struct ctl_session *session;              /* borrowed */
    struct ctl_drift *drift;                  /* borrowed */
    struct tt_str stack;                      /* the requested Stack; empty: all */
    struct tt_str namespaces[NAMESPACES_MAX]; /* in the arena; the Stack's own and those it names */
    size_t namespace_count;                   /* 0 until they have been determined */
    struct tt_map *known;                     /* owned; by UID, and Stacks by "NAMESPACE/NAME" */
    struct seen *nodes;                       /* list head; all nodes are in the arena */
    const struct ctl_resource *resource;      /* borrowed; the type being listed */
};

static int too_large(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "too many objects: check one Stack at a time");
}

static struct tt_str copy_text(struct search *search, struct tt_str text)
{
    char *copy = tt_arena_strndup(search->drift->arena, text.len > 0 ? text.ptr : "", text.len);
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

static struct tt_str controller_of(yyjson_val *object)
{
    yyjson_arr_iter iter = yyjson_arr_iter_with(tt_json_get(object, "metadata.ownerReferences"));
    yyjson_val *owner;
    while ((owner = yyjson_arr_iter_next(&iter)) != NULL) {
        if (yyjson_is_true(yyjson_obj_get(owner, "controller"))) {
            return tt_json_get_str(owner, "uid");
        }
    }
    return TT_STR("");
}

static yyjson_mut_val *entry_of(const struct search *search, yyjson_val *object)
{
    const struct ctl_resource *resource = search->resource;
    yyjson_val *drift = tt_json_get(object, "status.drift");
    char *version = tt_arena_printf(search->drift->arena, "%.*s/%.*s", TT_STR_ARG(resource->group),
                                    TT_STR_ARG(resource->version));
    if (version == NULL) {
        return NULL;
    }
    return TT_JSON_BUILD(
        search->drift->doc,
        "{apiVersion: %, kind: %, namespace: %?, name: %, driftPolicy: %?,"
        " since: %, differences: %}",
        TT_IN(version), TT_IN(resource->kind), TT_IN(tt_json_get_str(object, "metadata.namespace")),
        TT_IN(tt_json_get_str(object, "metadata.name")),
        TT_IN(tt_json_get_str(object, "spec.driftPolicy")), TT_IN(tt_json_get_str(drift, "since")),
        TT_IN(yyjson_obj_get(drift, "differences")));
}

/* Also indexes a Stack by its name, which is how its objects refer to it. */
static int index_stack(struct search *search, yyjson_val *object, struct seen *node,
                       struct tt_err *err)
{
    struct ctl_drift *drift = search->drift;
    struct tt_str name = copy_text(search, tt_json_get_str(object, "metadata.name"));
    bool is_included = search->stack.len == 0; /* otherwise only the requested Stack is planned */
    char *key = tt_arena_printf(drift->arena, "%.*s/%.*s",
                                TT_STR_ARG(tt_json_get_str(object, "metadata.namespace")),
                                TT_STR_ARG(name));
    if (key == NULL || (is_included && drift->stack_count == CTL_DRIFT_STACKS_MAX)) {
        return too_large(err);
    }
    node->plans_nested = !yyjson_is_true(tt_json_get(object, "spec.suspend"));
    if (is_included) {
        drift->stack_namespaces[drift->stack_count] =
            copy_text(search, tt_json_get_str(object, "metadata.namespace"));
        drift->stacks[drift->stack_count++] = name;
    }
    return tt_map_set(search->known, tt_str_c(key), node, err);
}

static int add_object(struct search *search, yyjson_val *object, struct tt_err *err)
{
    struct seen *node = tt_arena_alloc(search->drift->arena, sizeof *node);
    yyjson_val *annotations = tt_json_get(object, "metadata.annotations");
    if (node == NULL) {
        return too_large(err);
    }
    *node = (struct seen){
        .next = search->nodes,
        .owner = copy_text(search, controller_of(object)),
        .stack =
            copy_text(search, tt_json_str_of(yyjson_obj_get(annotations, TT_STACK_ANNOTATION)))};
    search->nodes = node;
    if (tt_json_get(object, "status.drift") != NULL) {
        node->entry = entry_of(search, object);
    }
    int r = tt_map_set(search->known, tt_json_get_str(object, "metadata.uid"), node, err);
    return r == TT_OK && tt_str_eq_c(search->resource->kind, "Stack")
               ? index_stack(search, object, node, err)
               : r;
}

static int add_page(void *ctx, yyjson_val *root, struct tt_err *err)
{
    yyjson_arr_iter iter = yyjson_arr_iter_with(yyjson_obj_get(root, "items"));
    yyjson_val *item;
    int r = TT_OK;
    while (r == TT_OK && (item = yyjson_arr_iter_next(&iter)) != NULL) {
        r = add_object(ctx, item, err);
    }
    return r;
}

/* Lists the current type in `ns`, which is "" for all namespaces or a cluster-scoped type. */
static int list_in(struct search *search, struct tt_str ns, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_resource_path(search->resource, ns, TT_STR(""), &path);
    tt_buf_char(&path, '?');
    const struct ctl_listing listing = {
        .path = tt_buf_view(&path), .page = add_page, .ctx = search};
    return ctl_list_pages(search->session, &listing, err);
}

static void add_name(struct tt_buf *names, struct tt_str name)
{
    tt_buf_c(names, names->len > 0 ? ", " : "");
    (void)ctl_write_printable(names, name);
}

static void add_namespace(struct search *search, struct tt_str ns)
{
    bool is_known = ns.len == 0 || search->namespace_count == NAMESPACES_MAX;
    for (size_t i = 0; !is_known && i < search->namespace_count; i++) {
        is_known = tt_str_eq(search->namespaces[i], ns);
    }
    if (!is_known) {
        search->namespaces[search->namespace_count++] = copy_text(search, ns);
        add_name(&search->drift->namespaces, ns);
    }
}

/* Collects the namespaces that the Stack names. The session's namespace is always included, because
 * the user may not be allowed to read the Stack. */
static void find_namespaces(struct search *search)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    struct tt_err ignored;
    struct tt_str own = ctl_session_namespace(search->session);
    tt_err_init(&ignored);
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    tt_buf_c(&path, "/apis/infra.tutti.dev/v1/namespaces/");
    tt_uri_encode(&path, own);
    tt_buf_c(&path, "/stacks/");
    tt_uri_encode(&path, search->stack);
    add_namespace(search, own);
    if (ctl_get(search->session, tt_buf_view(&path), &response, &ignored) != TT_OK) {
        return;
    }
    yyjson_arr_iter iter =
        yyjson_arr_iter_with(tt_json_get(yyjson_doc_get_root(response.doc), "spec.resources"));
    yyjson_val *item;
    while ((item = yyjson_arr_iter_next(&iter)) != NULL) {
        struct tt_str ns = tt_json_get_str(item, "object.metadata.namespace");
        add_namespace(search, tt_str_find(ns, '$') < 0 ? ns : own);
    }
    /* Only the status has the namespaces that expressions compute. */
    iter = yyjson_arr_iter_with(tt_json_get(yyjson_doc_get_root(response.doc), "status.resources"));
    while ((item = yyjson_arr_iter_next(&iter)) != NULL) {
        struct tt_str object = tt_json_get_str(item, "object");
        ptrdiff_t slash = tt_str_find(object, '/');
        add_namespace(search, slash > 0 ? tt_str_head(object, (size_t)slash) : own);
    }
}

/* Lists namespace by namespace, for a user who may not list all. Returns TT_EFORBIDDEN if any of
 * them is forbidden. */
static int list_namespaces(struct search *search, struct tt_err *err)
{
    bool is_forbidden = false;
    int r = TT_OK;
    if (search->namespace_count == 0) {
        find_namespaces(search);
    }
    for (size_t i = 0; r == TT_OK && i < search->namespace_count; i++) {
        r = list_in(search, search->namespaces[i], err);
        is_forbidden |= r == TT_EFORBIDDEN;
        r = r == TT_EFORBIDDEN ? TT_OK : r;
    }
    return r == TT_OK && is_forbidden ? TT_EFORBIDDEN : r;
}

/* Lists the current type. A forbidden type is recorded in drift->unread, unless it is
 * cluster-scoped and no Stack was requested. */
static int list(struct search *search, struct tt_err *err)
{
    bool is_everywhere =
        !search->resource->namespaced || search->stack.len > 0 || search->drift->all_namespaces;
    int r =
        list_in(search, is_everywhere ? TT_STR("") : ctl_session_namespace(search->session), err);
    if (r == TT_EFORBIDDEN && search->drift->all_namespaces &&
        tt_str_eq_c(search->resource->kind, "Stack")) {
        return r; /* otherwise a pipeline would pass although nothing was checked */
    }
    if (r == TT_EFORBIDDEN && search->resource->namespaced && search->stack.len > 0) {
        r = list_namespaces(search, err);
    }
    if (r == TT_EFORBIDDEN && (search->resource->namespaced || search->stack.len > 0)) {
        add_name(&search->drift->unread, search->resource->plural);
    }
    return r == TT_EFORBIDDEN ? TT_OK : r;
}

/* Reports whether the node belongs, directly or indirectly, to `stack` ("NAMESPACE/NAME"). */
static bool is_within(const struct search *search, const struct seen *node, struct tt_str stack,
                      int depth)
{
    if (node == NULL || depth == DEPTH_MAX) {
        return false;
    }
    return tt_str_eq(node->stack, stack) ||
           (node->owner.len > 0 &&
            is_within(search, tt_map_get(search->known, node->owner), stack, depth + 1)) ||
           (node->stack.len > 0 &&
            is_within(search, tt_map_get(search->known, node->stack), stack, depth + 1));
}

/* Removes the nested Stacks that are planned with their outer Stack, so that their drift is
 * reported once. */
static void omit_nested(const struct search *search)
{
    struct ctl_drift *drift = search->drift;
    size_t count = 0;
    for (size_t i = 0; i < drift->stack_count; i++) {
        TT_AUTO_FREE char *key = tt_xasprintf("%.*s/%.*s", TT_STR_ARG(drift->stack_namespaces[i]),
                                              TT_STR_ARG(drift->stacks[i]));
        const struct seen *node = tt_map_get(search->known, tt_str_c(key));
        const struct seen *outer =
            node != NULL && node->stack.len > 0 ? tt_map_get(search->known, node->stack) : NULL;
        /* Only an edited annotation can make a Stack contain itself. */
        if (outer == NULL || !outer->plans_nested || is_within(search, node, tt_str_c(key), 0)) {
            drift->stack_namespaces[count] = drift->stack_namespaces[i];
            drift->stacks[count++] = drift->stacks[i];
        }
    }
    drift->stack_count = count;
}

int ctl_drift_find(struct ctl_session *session, struct tt_str stack, struct ctl_drift *drift,
                   struct tt_err *err)
{
    struct search search = {
        .session = session, .drift = drift, .stack = stack, .known = tt_map_new(OBJECTS_MAX, NULL)};
    TT_AUTO(ctl_resources) resources = NULL;
    TT_AUTO_FREE char *stack_key =
        tt_xasprintf("%.*s/%.*s", TT_STR_ARG(ctl_session_namespace(session)), TT_STR_ARG(stack));
    tt_buf_init(&drift->unread, NAMES_SIZE_MAX);
    tt_buf_init(&drift->namespaces, NAMES_SIZE_MAX);
    int r = ctl_resources_load(session, &resources, err);
    drift->list = yyjson_mut_arr(drift->doc);
    drift->stacks = tt_arena_alloc(drift->arena, 2 * CTL_DRIFT_STACKS_MAX * sizeof *drift->stacks);
    TT_ASSERT(drift->stacks != NULL); /* the arena is new and far larger */
    drift->stack_namespaces = drift->stacks + CTL_DRIFT_STACKS_MAX;
    int first = r;
    for (size_t i = 0; r == TT_OK && i < ctl_resources_count(resources); i++) {
        struct tt_err cause;
        tt_err_init(&cause);
        search.resource = ctl_resources_at(resources, i);
        bool has_drift = search.resource->has_drift && search.resource->has_list;
        int listed = has_drift ? list(&search, &cause) : TT_OK;
        if (listed != TT_OK && first == TT_OK) {
            first = listed;
            *err = cause;
        }
    }
    for (const struct seen *node = search.nodes; node != NULL; node = node->next) {
        if (node->entry != NULL &&
            (stack.len == 0 || is_within(&search, node, tt_str_c(stack_key), 0))) {
            (void)yyjson_mut_arr_append(drift->list, node->entry); /* cannot fail: same document */
        }
    }
    omit_nested(&search);
    if (stack.len > 0) {
        drift->stack_namespaces[0] = ctl_session_namespace(session);
        drift->stacks[0] = stack;
        drift->stack_count = 1;
    }
    tt_map_free(search.known);
    return first;
}

void ctl_drift_fini(struct ctl_drift *drift)
{
    tt_buf_fini(&drift->unread);
    tt_buf_fini(&drift->namespaces);
}

/* ---- output ---- */

static void show_text(yyjson_mut_val *value, const char *member, const char *fallback,
                      struct tt_buf *text)
{
    struct tt_str str = tt_json_mut_get_str(value, member);
    (void)ctl_write_printable(text, str.len > 0 ? str : tt_str_c(fallback));
}

static void show_object(yyjson_mut_val *object, struct tt_buf *text)
{
    size_t i, count;
    yyjson_mut_val *one;
    tt_buf_c(text, "  ");
    show_text(object, "kind", "", text);
    tt_buf_char(text, ' ');
    if (tt_json_mut_get_str(object, "namespace").len > 0) {
        show_text(object, "namespace", "", text);
        tt_buf_char(text, '/');
    }
    show_text(object, "name", "", text);
    tt_buf_c(text, ", since ");
    show_text(object, "since", "", text);
    tt_buf_c(text, ", driftPolicy ");
    show_text(object, "driftPolicy", "Repair", text);
    tt_buf_char(text, '\n');
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(object, "differences"), i, count, one)
    {
        tt_buf_c(text, "      ");
        show_text(one, "field", "", text);
        if (tt_json_mut_get(one, "desired") != NULL || tt_json_mut_get(one, "actual") != NULL) {
            tt_buf_c(text, ": ");
            show_text(one, "actual", "(none)", text);
            tt_buf_c(text, ", desired ");
            show_text(one, "desired", "(none)", text);
        }
        tt_buf_char(text, '\n');
    }
}

void ctl_drift_show(yyjson_mut_val *list, struct tt_buf *text)
{
    size_t i, count;
    yyjson_mut_val *object;
    if (yyjson_mut_arr_size(list) > 0) {
        tt_buf_c(text, "Objects changed outside of tutti:\n");
    }
    yyjson_mut_arr_foreach(list, i, count, object)
    {
        show_object(object, text);
    }
}
