/* Example output:
 *   Deleting Namespace shop also deletes:
 *     deployments.apps (2): api, web
 *     stacks.infra.tutti.dev (1): shop
 *   Deleting Stack shop/shop also deletes:
 *     Deployment shop/web
 *     S3Bucket shop/media (retained, not deleted)
 * The Stacks of a Namespace are expanded, because their objects may be in other namespaces. */
#include "ctl/objects/contents.h"

#include "ctl/common/listing.h"
#include "ctl/common/output.h"
#include "lib/json/json.h"

enum { NAMES_SHOWN = 10, DEPTH_MAX = 8, UNREAD_SIZE_MAX = 1 << 20 };
#define STACK_GROUP "infra.tutti.dev"

static bool is_stack(const struct ctl_resource *resource)
{
    return tt_str_eq_c(resource->group, STACK_GROUP) && tt_str_eq_c(resource->kind, "Stack");
}

/* ---- Stacks ---- */

/* Appends the kind and name of the resource's object. Its status entry is preferred, because the
 * name in the spec may contain expressions, but `entry` may be NULL. Returns the object's
 * namespace. */
static struct tt_str write_object(const struct ctl_contents *contents, yyjson_val *entry,
                                  yyjson_val *resource, struct tt_str ns, struct tt_buf *text)
{
    struct tt_str kind = tt_json_get_str(resource, "object.kind");
    struct tt_str name = tt_json_get_str(resource, "object.metadata.name");
    struct tt_str own = tt_json_get_str(resource, "object.metadata.namespace");
    const struct ctl_resource *type = NULL;
    name = name.len > 0 ? name : tt_json_get_str(resource, "name");
    if (entry != NULL) {
        name = tt_json_get_str(entry, "object");
        (void)(tt_str_find(name, '/') >= 0 && tt_str_cut(&name, '/', &ns));
    } else if (own.len > 0) {
        ns = own;
    }
    (void)ctl_write_printable(text, kind);
    tt_buf_char(text, ' ');
    if (ctl_resources_kind(contents->resources, tt_json_get_str(resource, "object.apiVersion"),
                           kind, &type, NULL) != TT_OK ||
        type->namespaced) {
        (void)ctl_write_printable(text, ns);
        tt_buf_char(text, '/');
    }
    (void)ctl_write_printable(text, name);
    return ns;
}

/* A Stack whose objects are being listed. */
struct level {
    yyjson_val *stack;
    struct tt_str ns;
    int depth;
};

static void write_resources(const struct ctl_contents *contents, const struct level *level,
                            struct tt_buf *text);

static void write_resource(const struct ctl_contents *contents, const struct level *level,
                           yyjson_val *resource, yyjson_val *entry, struct tt_buf *text)
{
    bool is_retained =
        contents->is_orphaning ||
        tt_str_eq_c(tt_json_get_str(level->stack, "spec.deletionPolicy"), "Retain") ||
        tt_str_eq_c(tt_json_get_str(resource, "deletionPolicy"), "Retain");
    bool is_protected = yyjson_is_true(yyjson_obj_get(resource, "protect"));
    tt_buf_printf(text, "%*s", 2 * level->depth, "");
    struct level nested = {.stack = yyjson_obj_get(resource, "object"), .depth = level->depth + 1};
    nested.ns = write_object(contents, entry, resource, level->ns, text);
    if (entry == NULL && yyjson_obj_get(resource, "forEach") != NULL) {
        tt_buf_c(text, " (each instance)");
    } else if (entry == NULL && yyjson_obj_get(resource, "when") != NULL) {
        tt_buf_c(text, " (if enabled)");
    }
    tt_buf_c(text, is_retained    ? " (retained, not deleted)\n"
                   : is_protected ? " (protected, blocks the deletion)\n"
                                  : "\n");
    if (!is_retained && level->depth < DEPTH_MAX &&
        tt_str_eq_c(tt_json_get_str(resource, "object.kind"), "Stack")) {
        write_resources(contents, &nested, text);
    }
}

/* Reports whether status.resources lists every resource. That of a large Stack does not. */
static bool is_status_complete(yyjson_val *stack)
{
    struct tt_str total = tt_json_get_str(stack, "status.progress"), ready;
    uint64_t count;
    return tt_str_cut(&total, '/', &ready) && tt_str_to_u64(total, &count) &&
           count <= yyjson_arr_size(tt_json_get(stack, "status.resources"));
}

static void write_resources(const struct ctl_contents *contents, const struct level *level,
                            struct tt_buf *text)
{
    bool is_complete = is_status_complete(level->stack);
    yyjson_val *resource, *entry;
    size_t i, n, j, m;
    yyjson_arr_foreach(tt_json_get(level->stack, "spec.resources"), i, n, resource)
    {
        bool is_loop = yyjson_obj_get(resource, "forEach") != NULL;
        bool is_done = is_complete && (is_loop || yyjson_obj_get(resource, "when") != NULL);
        yyjson_arr_foreach(tt_json_get(level->stack, "status.resources"), j, m, entry)
        {
            struct tt_str rest = tt_json_get_str(entry, "name"), name; /* NAME or NAME[KEY] */
            if ((is_complete || !is_loop) && tt_str_cut(&rest, '[', &name) &&
                tt_str_eq(name, tt_json_get_str(resource, "name"))) {
                write_resource(contents, level, resource, entry, text);
                is_done = true;
            }
        }
        if (!is_done) {
            write_resource(contents, level, resource, NULL, text);
        }
    }
}

static void write_stack(const struct ctl_contents *contents, yyjson_val *stack, struct tt_buf *text)
{
    struct tt_str ns = tt_json_get_str(stack, "metadata.namespace");
    tt_buf_printf(text, "Deleting Stack %.*s/%.*s also deletes:\n", TT_STR_ARG(ns),
                  TT_STR_ARG(tt_json_get_str(stack, "metadata.name")));
    size_t before = text->len;
    write_resources(contents, &(struct level){stack, ns, 1}, text);
    tt_buf_c(text, text->len == before ? "  no objects\n" : "");
}

/* ---- Namespaces ---- */

static void write_type(const struct ctl_resource *type, struct tt_buf *text)
{
    tt_buf_printf(text, "%.*s%s%.*s", TT_STR_ARG(type->plural), type->group.len > 0 ? "." : "",
                  TT_STR_ARG(type->group));
}

/* Appends the number of objects in `list`, which may be a first page, and their first names. */
static void write_names(const struct ctl_resource *type, yyjson_val *list, struct tt_buf *text)
{
    yyjson_val *items = yyjson_obj_get(list, "items"), *item;
    int64_t rest = tt_json_get_i64(list, "metadata.remainingItemCount", 0);
    bool has_more = tt_json_get_str(list, "metadata.continue").len > 0;
    size_t i, n = yyjson_arr_size(items);
    if (n == 0) {
        return;
    }
    tt_buf_c(text, "  ");
    write_type(type, text);
    tt_buf_printf(text, " (%s%lld):", has_more && rest == 0 ? "more than " : "",
                  (long long)n + rest);
    yyjson_arr_foreach(items, i, n, item)
    {
        if (i < NAMES_SHOWN) {
            tt_buf_c(text, i > 0 ? ", " : " ");
            (void)ctl_write_printable(text, tt_json_get_str(item, "metadata.name"));
        }
    }
    tt_buf_c(text, has_more || n > NAMES_SHOWN ? ", …\n" : "\n");
}

/* Reports whether to list the type. Of a type with several versions, only the first is listed. */
static bool is_listed(const struct ctl_resources *resources, size_t index)
{
    const struct ctl_resource *type = ctl_resources_at(resources, index);
    bool is_shown = type->namespaced && type->is_stored && !tt_str_eq_c(type->plural, "events");
    for (size_t i = 0; is_shown && i < index; i++) {
        const struct ctl_resource *earlier = ctl_resources_at(resources, i);
        is_shown =
            !tt_str_eq(earlier->plural, type->plural) || !tt_str_eq(earlier->group, type->group);
    }
    return is_shown;
}

/* Reads all Stacks, or the first objects of another type. */
static int read_type(const struct ctl_contents *contents, const struct ctl_resource *type,
                     struct tt_str ns, struct ctl_response *ret)
{
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_resource_path(type, ns, TT_STR(""), &path);
    tt_buf_char(&path, '?');
    if (is_stack(type)) {
        return ctl_list(contents->session, tt_buf_view(&path), ret, NULL);
    }
    tt_buf_printf(&path, "limit=%d", NAMES_SHOWN);
    return ctl_get(contents->session, tt_buf_view(&path), ret, NULL);
}

static void write_namespace(const struct ctl_contents *contents, struct tt_str ns,
                            struct tt_buf *text)
{
    CTL_AUTO_RESPONSE struct ctl_response stacks = {0};
    TT_AUTO_BUF struct tt_buf unread;
    struct ctl_contents within = *contents;
    yyjson_val *stack;
    size_t i, n;
    within.is_orphaning = false; /* the mode does not apply to the content of a Namespace */
    tt_buf_init(&unread, UNREAD_SIZE_MAX);
    tt_buf_printf(text, "Deleting Namespace %.*s also deletes:\n", TT_STR_ARG(ns));
    size_t before = text->len;
    for (i = 0; i < ctl_resources_count(contents->resources); i++) {
        const struct ctl_resource *type = ctl_resources_at(contents->resources, i);
        CTL_AUTO_RESPONSE struct ctl_response other = {0};
        struct ctl_response *list = is_stack(type) ? &stacks : &other;
        if (!is_listed(contents->resources, i)) {
            continue;
        }
        if (read_type(contents, type, ns, list) != TT_OK) {
            tt_buf_c(&unread, unread.len > 0 ? ", " : "");
            write_type(type, &unread);
        }
        write_names(type, yyjson_doc_get_root(list->doc), text);
    }
    if (unread.len > 0) {
        tt_buf_printf(text, "  all objects of these types, which could not be listed: %s\n",
                      unread.ptr);
    }
    tt_buf_c(text, text->len == before ? "  no objects\n" : "");
    yyjson_arr_foreach(yyjson_obj_get(yyjson_doc_get_root(stacks.doc), "items"), i, n, stack)
    {
        write_stack(&within, stack, text);
    }
}

void ctl_contents_write(const struct ctl_contents *contents, const struct ctl_target *target,
                        struct tt_str ns, struct tt_buf *text)
{
    const struct ctl_resource *type = target->resource;
    bool is_namespace = type->group.len == 0 && tt_str_eq_c(type->kind, "Namespace");
    if (!is_namespace && !is_stack(type)) {
        return;
    }
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_resource_path(type, ns, target->name, &path);
    int r = ctl_get(contents->session, tt_buf_view(&path), &response, NULL);
    if (r == TT_ENOTFOUND) {
        return;
    }
    if (is_namespace) {
        write_namespace(contents, target->name, text);
    } else if (r == TT_OK) {
        write_stack(contents, yyjson_doc_get_root(response.doc), text);
    } else {
        tt_buf_printf(text,
                      "Deleting Stack %.*s/%.*s also deletes its objects, "
                      "which could not be listed.\n",
                      TT_STR_ARG(ns), TT_STR_ARG(target->name));
    }
}
