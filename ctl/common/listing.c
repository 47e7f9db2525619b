#include "ctl/common/listing.h"

#include "lib/http/uri.h"
#include "lib/json/find.h"
#include "lib/json/json.h"

enum { PAGE_SIZE = 500, TOKEN_SIZE_MAX = 16 << 10 };

/* Fetches the page after `token` and replaces `token` with the next continue token. The token is
 * empty before the first page and after the last.
 *
 * Any tenant can make a token expire within seconds by writing large objects. The error then has a
 * token that continues from the same key at the current revision. */
static int list_page(struct ctl_session *session, const struct ctl_listing *listing,
                     struct tt_buf *token, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, listing->path.len + 2 * TOKEN_SIZE_MAX);
    tt_buf_printf(&path, "%.*slimit=%d", TT_STR_ARG(listing->path), PAGE_SIZE);
    if (token->len > 0) {
        tt_buf_printf(&path, "&continue=%.*s", TT_STR_ARG(tt_buf_view(token)));
    }
    const struct ctl_request request = {
        .method = "GET", .path = tt_buf_view(&path), .accept = listing->accept};
    int r = ctl_send_json(session, &request, &response, err);
    struct tt_str next = r == TT_EEXPIRED ? tt_json_find_str(tt_buf_view(&response.body),
                                                             TT_STR("metadata"), TT_STR("continue"))
                                          : TT_STR("");
    if (next.len > 0) {
        if (err != NULL) {
            tt_err_init(err);
        }
        tt_buf_reset(token);
        tt_uri_encode(token, next);
        return TT_OK;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    if (r == TT_OK) {
        r = listing->page(listing->ctx, root, err);
    }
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

struct merge {
    yyjson_mut_doc *doc;   /* owned; its root is the first page */
    yyjson_mut_val *items; /* the root's items; NULL before the first page */
};

static int merge_page(void *ctx, yyjson_val *root, struct tt_err *err)
{
    struct merge *merge = ctx;
    yyjson_val *item;
    size_t index, count;
    if (merge->items == NULL) {
        yyjson_mut_val *first = yyjson_val_mut_copy(merge->doc, root);
        yyjson_mut_doc_set_root(merge->doc, first);
        (void)tt_json_remove_path(first, "metadata.continue"); /* absent if this is the only page */
        (void)tt_json_remove_path(first, "metadata.remainingItemCount");
        merge->items = yyjson_mut_obj_get(first, "items");
        return merge->items != NULL ? TT_OK : TT_FAIL(err, TT_EPROTO, "the response is not a list");
    }
    yyjson_arr_foreach(yyjson_obj_get(root, "items"), index, count, item)
    {
        if (!yyjson_mut_arr_append(merge->items, yyjson_val_mut_copy(merge->doc, item))) {
            return TT_FAIL(err, TT_ETOOLARGE, "the list is too large");
        }
    }
    return TT_OK;
}

int ctl_list(struct ctl_session *session, struct tt_str path, struct ctl_response *ret,
             struct tt_err *err)
{
    struct merge merge = {.doc = yyjson_mut_doc_new(NULL)};
    const struct ctl_listing listing = {.path = path, .page = merge_page, .ctx = &merge};
    int r = ctl_list_pages(session, &listing, err);
    if (r == TT_OK) {
        ret->doc = yyjson_mut_doc_imut_copy(merge.doc, NULL);
        r = ret->doc != NULL ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the list is too large");
    }
    yyjson_mut_doc_free(merge.doc);
    return r;
}
