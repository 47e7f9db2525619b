/* Tries the name itself, then the name that the Step Functions API derives from it, and then
 * searches spec.title. Executions are always searched, because those of different state machines
 * may share a name. Without permission to read, the derived name is used. */
#include "ctl/common/workflow_name.h"

#include "ctl/common/listing.h"
#include "lib/http/uri.h"
#include "model/kinds/workflow/lookup.h"

enum { PATH_SIZE_MAX = 16 << 10, MATCHES_SHOWN = 5 };

struct search {
    struct ctl_session *session; /* borrowed */
    struct tt_arena *arena;      /* borrowed */
    struct tt_str plural, title;
    struct tt_str machine; /* object name of an execution's state machine; empty: any */
    struct tt_buf matches; /* object names, separated by ", " */
    size_t count;
};

void ctl_workflow_path(const struct ctl_session *session, struct tt_str plural, struct tt_buf *path)
{
    tt_buf_c(path, "/apis/" TT_WORKFLOW_GROUP "/v1/namespaces/");
    tt_uri_encode(path, ctl_session_namespace(session));
    tt_buf_printf(path, "/%.*s", TT_STR_ARG(plural));
}

static int get(const struct search *search, struct tt_str name)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, PATH_SIZE_MAX);
    ctl_workflow_path(search->session, search->plural, &path);
    tt_buf_char(&path, '/');
    tt_uri_encode(&path, name);
    return ctl_get(search->session, tt_buf_view(&path), &response, NULL);
}

static int match_page(void *ctx, yyjson_val *root, struct tt_err *err)
{
    struct search *search = ctx;
    yyjson_val *item;
    size_t i, n;
    (void)err;
    yyjson_arr_foreach(yyjson_obj_get(root, "items"), i, n, item)
    {
        struct tt_str title = tt_workflow_title(item);
        bool is_match = (tt_str_eq(title, search->title) ||
                         tt_str_eq(tt_workflow_execution_name(title), search->title)) &&
                        (search->machine.len == 0 ||
                         tt_str_eq(tt_json_get_str(item, "spec.stateMachine"), search->machine));
        if (is_match && search->count++ < MATCHES_SHOWN) {
            tt_buf_printf(&search->matches, "%s%.*s", search->count > 1 ? ", " : "",
                          TT_STR_ARG(tt_json_get_str(item, "metadata.name")));
        }
    }
    return TT_OK;
}

/* Sets *name to the only object with the title, or to `derived` if listing is forbidden. */
static int find_title(struct search *search, struct tt_str derived, struct tt_str *name,
                      struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, PATH_SIZE_MAX);
    tt_buf_init(&search->matches, PATH_SIZE_MAX);
    ctl_workflow_path(search->session, search->plural, &path);
    tt_buf_char(&path, '?');
    const struct ctl_listing listing = {
        .path = tt_buf_view(&path), .page = match_page, .ctx = search};
    int r = ctl_list_pages(search->session, &listing, err);
    if (r == TT_EFORBIDDEN) {
        *name = tt_workflow_is_object_name(*name) ? *name : derived;
        r = TT_OK;
    } else if (r == TT_OK && search->count == 1) {
        *name = tt_str_c(tt_arena_printf(search->arena, "%s", search->matches.ptr));
    } else if (r == TT_OK && search->count > 1) {
        r = TT_FAIL(err, TT_EBADREQUEST, "%zu %.*s are named \"%.*s\"; specify one of them: %s%s",
                    search->count, TT_STR_ARG(search->plural), TT_STR_ARG(search->title),
                    search->matches.ptr, search->count > MATCHES_SHOWN ? ", …" : "");
    }
    tt_buf_fini(&search->matches);
    return r;
}

int ctl_workflow_name(struct ctl_session *session, struct tt_arena *arena, struct tt_str plural,
                      struct tt_str *name, struct tt_err *err)
{
    struct search search = {.session = session, .arena = arena, .plural = plural, .title = *name};
    bool is_execution = tt_str_eq_c(plural, "executions");
    bool has_title =
        is_execution || tt_str_eq_c(plural, "statemachines") || tt_str_eq_c(plural, "activities");
    struct tt_str part;
    if (tt_workflow_is_object_name(*name) && (!has_title || get(&search, *name) != TT_ENOTFOUND)) {
        return TT_OK;
    }
    if (tt_str_starts(*name, TT_STR(TT_ARN_PREFIX))) {
        search.title = tt_str_skip(*name, sizeof TT_ARN_PREFIX - 1);
        (void)tt_str_cut(&search.title, ':', &part); /* the resource type */
    }
    if (is_execution && tt_str_find(search.title, ':') > 0) {
        (void)tt_str_cut(&search.title, ':', &part); /* cannot fail: there is a colon */
        search.machine = tt_workflow_is_object_name(part)
                             ? part
                             : tt_workflow_object_name(arena, part, TT_STR(""));
    }
    if (search.title.len == 0) {
        return TT_OK;
    }
    struct tt_str derived = tt_workflow_stored_name(arena, plural, search.title);
    derived = tt_str_c(tt_arena_printf(arena, "%.*s", TT_STR_ARG(derived)));
    if (!is_execution && get(&search, derived) != TT_ENOTFOUND) {
        *name = derived;
        return TT_OK;
    }
    /* With a state machine, the derived name may be that of another one's execution. */
    return has_title ? find_title(&search, search.machine.len > 0 ? *name : derived, name, err)
                     : TT_OK;
}
