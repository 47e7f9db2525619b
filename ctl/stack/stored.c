/* Each function builds or sends one request. */
#include "ctl/stack/stored.h"

#include "lib/http/uri.h"

enum { PATH_SIZE_MAX = 4096 };

void ctl_infra_path(struct tt_buf *path, struct tt_str ns, const char *plural, struct tt_str name)
{
    tt_buf_init(path, PATH_SIZE_MAX);
    tt_buf_c(path, "/apis/infra.tutti.dev/v1/namespaces/");
    tt_uri_encode(path, ns);
    tt_buf_printf(path, "/%s%s", plural, name.len > 0 ? "/" : "");
    tt_uri_encode(path, name);
}

int ctl_get_mutable(struct ctl_session *session, const struct tt_buf *path, struct tt_arena *arena,
                    yyjson_mut_doc **ret_doc, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = ctl_get(session, tt_buf_view(path), &response, err);
    if (r != TT_OK) {
        return r;
    }
    *ret_doc = tt_json_new(arena);
    yyjson_mut_val *root = yyjson_val_mut_copy(*ret_doc, yyjson_doc_get_root(response.doc));
    yyjson_mut_doc_set_root(*ret_doc, root);
    return root != NULL ? TT_OK : TT_TOO_LARGE(err, "the response");
}
