/* Example output:
 *   Stack default/shop: 2 of 3 resources ...
 *   └ Deployment default/web: 0 of 3 pods are available
 *     └ ReplicaSet default/web-5d9: 0 of 3 pods are ready
 *       └ Pod default/web-5d9-x (and 2 more): is not scheduled: ...
 *         last warning: FailedScheduling: ...
 *   Created for Stack default/shop. */
#include "ctl/objects/why.h"

#include "base/clock.h"
#include "ctl/common/output.h"
#include "ctl/describe/events.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

/* Appends `before` and a member of `value`. */
static void write_member(struct tt_buf *text, const char *before, yyjson_val *value,
                         const char *member)
{
    tt_buf_c(text, before);
    (void)ctl_write_printable(text, tt_json_get_str(value, member));
}

static void write_object(struct tt_buf *text, const char *before, yyjson_val *id)
{
    write_member(text, before, id, "kind");
    write_member(text, " ", id, "namespace");
    write_member(text, tt_json_get_str(id, "namespace").len > 0 ? "/" : "", id, "name");
}

static void write_event(struct tt_buf *text, yyjson_val *event, uint64_t now_ms)
{
    if (event != NULL) {
        write_member(text, "", event, "reason");
        tt_buf_c(text, ", ");
        ctl_age(tt_json_get_str(event, "time"), now_ms, text);
        write_member(text, " ago: ", event, "message");
    }
    tt_buf_char(text, '\n');
}

static void write_link(struct tt_buf *text, yyjson_val *link, int depth, uint64_t now_ms)
{
    int64_t more = tt_json_get_i64(link, "more", 0);
    tt_buf_printf(text, "%*s", depth > 0 ? 2 * (depth - 1) : 0, "");
    write_object(text, depth > 0 ? "└ " : "", link);
    if (more > 0) {
        tt_buf_printf(text, " (and %lld more)", (long long)more);
    }
    write_member(text, ": ", link, "message");
    tt_buf_char(text, '\n');
    if (yyjson_obj_get(link, "warning") != NULL) {
        tt_buf_printf(text, "%*slast warning: ", 2 * (depth + 1), "");
        write_event(text, yyjson_obj_get(link, "warning"), now_ms);
    }
}

void ctl_why_format(yyjson_val *why, uint64_t now_ms, struct tt_buf *text)
{
    yyjson_val *item;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(why, "chain"), i, n, item)
    {
        write_link(text, item, (int)i, now_ms);
    }
    yyjson_arr_foreach(yyjson_obj_get(why, "notes"), i, n, item)
    {
        write_member(text, "", item, "text");
        write_event(text, yyjson_obj_get(item, "event"), now_ms);
    }
    yyjson_arr_foreach(yyjson_obj_get(why, "owners"), i, n, item)
    {
        write_object(text, i == 0 ? "Created for " : ", for ", item);
    }
    tt_buf_c(text, n > 0 ? ".\n" : "");
    yyjson_arr_foreach(yyjson_obj_get(why, "unreadable"), i, n, item)
    {
        tt_buf_c(text, i == 0 ? "Not checked (no permission to read): " : ", ");
        (void)ctl_write_printable(text, tt_json_str_of(item));
    }
    tt_buf_c(text, n > 0 ? ".\n" : "");
}

int ctl_why_stack(struct ctl_session *session, struct tt_str ns, struct tt_str name,
                  struct tt_buf *text, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    tt_buf_c(&path, "/apis/infra.tutti.dev/v1/namespaces/");
    tt_uri_encode(&path, ns);
    tt_buf_c(&path, "/stacks/");
    tt_uri_encode(&path, name);
    tt_buf_c(&path, "/why");
    int r = ctl_get(session, tt_buf_view(&path), &response, err);
    if (r == TT_OK) {
        ctl_why_format(yyjson_doc_get_root(response.doc), tt_clock_wall_ms(tt_clock_real()), text);
    }
    return r;
}
