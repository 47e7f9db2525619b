/* Requests the server's drift view (model/view/drift.h) and formats it. */
#include "ctl/stack/drift.h"

#include "ctl/common/output.h"
#include "ctl/common/targets.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum { NAMES_SIZE_MAX = 64 << 10 };

static void join_names(yyjson_val *names, struct tt_buf *text)
{
    yyjson_val *name;
    size_t i, n;
    tt_buf_init(text, NAMES_SIZE_MAX);
    yyjson_arr_foreach(names, i, n, name)
    {
        tt_buf_c(text, i > 0 ? ", " : "");
        (void)ctl_write_printable(text, tt_json_str_of(name));
    }
}

int ctl_drift_find(struct ctl_session *session, struct tt_str stack, struct ctl_drift *drift,
                   struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    yyjson_val *item;
    size_t i, n;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    tt_buf_c(&path, "/tutti/v1/drift?namespace=");
    tt_uri_encode(&path, drift->all_namespaces ? TT_STR("") : ctl_session_namespace(session));
    tt_buf_c(&path, "&stack=");
    tt_uri_encode(&path, stack);
    int r = ctl_get(session, tt_buf_view(&path), &drift->response, err);
    yyjson_val *root = r == TT_OK ? yyjson_doc_get_root(drift->response.doc) : NULL;
    join_names(yyjson_obj_get(root, "unreadable"), &drift->unread);
    join_names(yyjson_obj_get(root, "namespaces"), &drift->namespaces);
    drift->list = yyjson_val_mut_copy(drift->doc, yyjson_obj_get(root, "outside"));
    drift->stack_count = yyjson_arr_size(yyjson_obj_get(root, "stacks"));
    drift->stacks = tt_xcalloc(2 * drift->stack_count + 1, sizeof *drift->stacks);
    drift->stack_namespaces = drift->stacks + drift->stack_count;
    yyjson_arr_foreach(yyjson_obj_get(root, "stacks"), i, n, item)
    {
        drift->stacks[i] = tt_json_get_str(item, "name");
        drift->stack_namespaces[i] = tt_json_get_str(item, "namespace");
    }
    struct tt_str incomplete = tt_json_get_str(root, "incomplete");
    return incomplete.len > 0 ? TT_FAIL(err, TT_EINTERNAL, "%.*s", TT_STR_ARG(incomplete)) : r;
}

void ctl_drift_fini(struct ctl_drift *drift)
{
    ctl_response_fini(&drift->response);
    tt_free(drift->stacks);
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
