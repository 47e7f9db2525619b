#include "ctl/common/listing.h"

#include "lib/http/uri.h"
#include "lib/json/json.h"

enum { PAGE_SIZE = 500, TOKEN_SIZE_MAX = 16 << 10 };

/* Fetches the page after `token` and replaces `token` with the next continue token. The token is
 * empty before the first page and after the last. */
static int list_page(struct ctl_session *session, const struct ctl_listing *listing,
                     struct tt_buf *token, struct tt_err *err)
{
    CTL_AUTO_ANSWER struct ctl_answer answer = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, listing->path.len + 2 * TOKEN_SIZE_MAX);
    tt_buf_printf(&path, "%.*slimit=%d", TT_STR_ARG(listing->path), PAGE_SIZE);
    if (token->len > 0) {
        tt_buf_printf(&path, "&continue=%.*s", TT_STR_ARG(tt_buf_view(token)));
    }
    const struct ctl_request request = {
        .method = "GET", .path = tt_buf_view(&path), .accept = listing->accept};
    int r = ctl_ask(session, &request, &answer, err);
    yyjson_val *root = yyjson_doc_get_root(answer.doc);
    r = r == TT_OK ? listing->page(listing->ctx, root, err) : r;
    tt_buf_reset(token);
    if (r == TT_OK) {
        tt_uri_encode(token, tt_json_get_str(root, "metadata.continue"));
    }
    return r;
}

int ctl_list_pages(struct ctl_session *session, const struct ctl_listing *listing,
                   struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf token;
    int r;
    tt_buf_init(&token, TOKEN_SIZE_MAX);
    do {
        r = list_page(session, listing, &token, err);
    } while (r == TT_OK && token.len > 0);
    return r;
}

/* ---- merging pages ---- */

struct joining {
    yyjson_mut_doc *doc;   /* owned; its root is the first page */
    yyjson_mut_val *items; /* the root's items; NULL before the first page */
};

static int join_page(void *ctx, yyjson_val *root, struct tt_err *err)
{
    struct joining *joining = ctx;
    yyjson_val *item;
    size_t index, count;
    if (joining->items == NULL) {
        yyjson_mut_val *first = yyjson_val_mut_copy(joining->doc, root);
        yyjson_mut_doc_set_root(joining->doc, first);
        (void)tt_json_remove_path(first, "metadata.continue"); /* absent if this is the only page */
        (void)tt_json_remove_path(first, "metadata.remainingItemCount");
        joining->items = yyjson_mut_obj_get(first, "items");
        return joining->items != NULL ? TT_OK : TT_FAIL(err, TT_EPROTO, "the response is not a list");
    }
    yyjson_arr_foreach(yyjson_obj_get(root, "items"), index, count, item)
    {
        if (!yyjson_mut_arr_append(joining->items, yyjson_val_mut_copy(joining->doc, item))) {
            return TT_FAIL(err, TT_ETOOLARGE, "the list is too large");
        }
    }
    return TT_OK;
}

int ctl_list(struct ctl_session *session, struct tt_str path, struct ctl_answer *ret,
             struct tt_err *err)
{
    struct joining joining = {.doc = yyjson_mut_doc_new(NULL)};
    const struct ctl_listing listing = {.path = path, .page = join_page, .ctx = &joining};
    int r = ctl_list_pages(session, &listing, err);
    if (r == TT_OK) {
        ret->doc = yyjson_mut_doc_imut_copy(joining.doc, NULL);
        r = ret->doc != NULL ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the list is too large");
    }
    yyjson_mut_doc_free(joining.doc);
    return r;
}
