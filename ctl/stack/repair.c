/* Sends one merge patch for each Stack and each object of an external resource. */
#include "ctl/stack/repair.h"

#include <stdio.h>

#include "base/json.h"
#include "base/map.h"
#include "ctl/common/output.h"
#include "model/object/repair.h"

enum { TEXT_SIZE_MAX = 8192, REQUEST_SIZE_MAX = 64 << 10, BODY_SIZE_MAX = 4 << 20 };

struct repair {
    struct ctl_session *session;
    struct ctl_resources *resources;
    int first;     /* the first failure */
    size_t failed; /* number of failures */
};
struct subject {
    struct tt_str version, kind, ns, name;
    struct tt_str value; /* of the annotation */
};

static int annotate(const struct repair *repair, const struct subject *subject, struct tt_err *err)
{
    const struct ctl_resource *resource = NULL;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    struct tt_json_writer w;
    tt_buf_init(&path, TEXT_SIZE_MAX);
    tt_buf_init(&body, BODY_SIZE_MAX);
    int r = ctl_resources_kind(repair->resources, subject->version, subject->kind, &resource, err);
    if (r != TT_OK) {
        return r;
    }
    ctl_resource_path(resource, subject->ns, subject->name, &path);
    tt_buf_c(&path, "?fieldManager=tuttictl-repair");
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_object(&w, "metadata");
    tt_json_object(&w, "annotations");
    tt_json_str(&w, TT_REPAIR_ANNOTATION, subject->value);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    const struct ctl_request request = {.method = "PATCH",
                                        .path = tt_buf_view(&path),
                                        .body = tt_buf_view(&body),
                                        .content_type = "application/merge-patch+json"};
    return ctl_send_json(repair->session, &request, &response, err);
}

static void request_repair(struct repair *repair, const struct subject *subject)
{
    struct tt_err cause;
    tt_err_init(&cause);
    TT_AUTO_FREE char *label =
        tt_xasprintf("%.*s %.*s%s%.*s", TT_STR_ARG(subject->kind), TT_STR_ARG(subject->ns),
                     subject->ns.len > 0 ? "/" : "", TT_STR_ARG(subject->name));
    int r = annotate(repair, subject, &cause);
    if (r == TT_OK) {
        ctl_print_to(stderr, "%s: repair requested\n", label);
        return;
    }
    ctl_print_error(label, &cause);
    repair->first = repair->failed++ == 0 ? r : repair->first;
}

/* Writes the annotation's value for the Stack `id`. Omits the changes that do not fit. */
static void write_request(yyjson_val *plan, struct tt_str id, struct tt_buf *value)
{
    yyjson_arr_iter changes = yyjson_arr_iter_with(yyjson_obj_get(plan, "changes"));
    struct tt_json_writer w;
    tt_json_begin(&w, value);
    tt_json_object(&w, NULL);
    tt_json_i64(&w, "revision", tt_json_get_i64(plan, "revision", 0));
    tt_json_object(&w, "resources");
    for (yyjson_val *change; (change = yyjson_arr_iter_next(&changes)) != NULL;) {
        const char *name = yyjson_get_str(yyjson_obj_get(change, "resource"));
        if (name == NULL || !tt_str_eq(tt_json_get_str(change, "stack"), id)) {
            continue;
        }
        if (value->len > REQUEST_SIZE_MAX) {
            ctl_print_to(stderr,
                         "Stack %.*s: too many changes for one request: repeat the command after "
                         "this repair\n",
                         TT_STR_ARG(id));
            break;
        }
        tt_json_str(&w, name, tt_json_get_str(change, "action"));
    }
    tt_json_object_end(&w);
    tt_json_object_end(&w);
}

static void repair_stacks(struct repair *repair, yyjson_val *plan)
{
    yyjson_val *changes = yyjson_obj_get(plan, "changes");
    struct tt_map *seen = tt_map_new(yyjson_arr_size(changes) + 1, NULL);
    yyjson_val *change;
    size_t i, n;
    yyjson_arr_foreach(changes, i, n, change)
    {
        struct tt_str id = tt_json_get_str(change, "stack");
        struct subject subject = {
            .version = TT_STR("infra.tutti.dev/v1"), .kind = TT_STR("Stack"), .name = id};
        if (id.len > 0 && tt_map_get(seen, id) == NULL &&
            tt_map_set(seen, id, change, NULL) == TT_OK &&
            tt_str_cut(&subject.name, '/', &subject.ns)) {
            TT_AUTO_BUF struct tt_buf value;
            tt_buf_init(&value, BODY_SIZE_MAX);
            write_request(plan, id, &value);
            subject.value = tt_buf_view(&value);
            request_repair(repair, &subject);
        }
    }
    tt_map_free(seen);
}

int ctl_drift_repair(struct ctl_session *session, yyjson_val *plan, const struct ctl_drift *drift,
                     struct tt_err *err)
{
    TT_AUTO(ctl_resources) resources = NULL;
    int r = ctl_resources_load(session, &resources, err);
    if (r != TT_OK) {
        return r;
    }
    struct repair repair = {.session = session, .resources = resources};
    yyjson_mut_val *entry;
    size_t i, n;
    (void)fflush(stdout); /* keeps the order if both streams go to one file */
    repair_stacks(&repair, plan);
    yyjson_mut_arr_foreach(drift->list, i, n, entry)
    {
        request_repair(&repair, &(struct subject){tt_json_mut_get_text(entry, "apiVersion"),
                                                  tt_json_mut_get_text(entry, "kind"),
                                                  tt_json_mut_get_text(entry, "namespace"),
                                                  tt_json_mut_get_text(entry, "name"),
                                                  tt_json_mut_get_text(entry, "since")});
    }
    return repair.failed == 0
               ? TT_OK
               : TT_FAIL(err, repair.first, "%zu repairs could not be requested", repair.failed);
}
