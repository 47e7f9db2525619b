/* Serves TokenReviews, with which other services authenticate this cluster's tokens.
 *
 * Happy path: the token is verified as if it came with a request, and must have one of the
 * requested audiences (by default, the API server). Failure: an invalid token yields a successful
 * response with the reason, not an error. */
#include "api/routes/auth/review.h"
#include "api/serve/worker.h"
#include "base/json.h"

struct review {
    struct tt_object object;       /* the TokenReview, in the request's arena */
    struct tt_account_token token; /* valid after verification */
};

/* Writes the requested audiences that the token has, defaulting to the API server's. Returns their
 * number. */
static size_t write_audiences(struct tt_json_writer *w, const struct review *review)
{
    yyjson_mut_val *requested = tt_json_mut_get(review->object.root, "spec.audiences");
    size_t count = 0;
    yyjson_mut_val *audience;
    yyjson_mut_arr_iter iter;
    tt_json_array(w, "audiences");
    yyjson_mut_arr_iter_init(requested, &iter);
    while ((audience = yyjson_mut_arr_iter_next(&iter))) {
        if (tt_account_token_has_audience(&review->token, tt_json_mut_str_of(audience))) {
            tt_json_str(w, NULL, tt_json_mut_str_of(audience));
            count++;
        }
    }
    if (yyjson_mut_arr_size(requested) == 0 && api_token_has_api_audience(&review->token)) {
        tt_json_str(w, NULL, review->token.issuer);
        count++;
    }
    tt_json_array_end(w);
    return count;
}

static void write_user(struct tt_json_writer *w, const struct tt_subject *subject)
{
    tt_json_object(w, "user");
    tt_json_str(w, "username", subject->user);
    tt_json_str(w, "uid", subject->uid);
    tt_json_array(w, "groups");
    for (uint32_t i = 0; i < subject->group_count; i++) {
        tt_json_str(w, NULL, subject->groups[i]);
    }
    tt_json_array_end(w);
    tt_json_object(w, "extra");
    for (uint32_t i = 0; i < subject->extra_count; i++) {
        TT_AUTO_FREE char *key = tt_str_xdup(subject->extra[i].key);
        tt_json_array(w, key);
        for (uint32_t j = 0; j < subject->extra[i].value_count; j++) {
            tt_json_str(w, NULL, subject->extra[i].values[j]);
        }
        tt_json_array_end(w);
    }
    tt_json_object_end(w);
    tt_json_object_end(w);
}

/* Writes the `status` object. Returns false if no audience matches. */
static bool write_status(struct tt_buf *buf, const struct review *review,
                         const struct tt_subject *subject)
{
    struct tt_json_writer w;
    tt_buf_reset(buf);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_bool(&w, "authenticated", true);
    write_user(&w, subject);
    bool matches = write_audiences(&w, review) > 0;
    tt_json_object_end(&w);
    return matches;
}

static void write_rejection(struct tt_buf *buf, const char *why)
{
    struct tt_json_writer w;
    tt_buf_reset(buf);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_bool(&w, "authenticated", false);
    tt_json_c(&w, "error", why);
    tt_json_object_end(&w);
}

static int respond(struct api_request *rq, struct review *review, struct tt_err *err)
{
    struct tt_object *object = &review->object;
    struct tt_buf *buf = &rq->worker->text;
    yyjson_mut_doc *status = NULL;
    int r =
        tt_json_parse(rq->arena, tt_buf_view(buf), TT_JSON_DUPLICATES_REJECT, NULL, &status, err);
    if (r) {
        return r;
    }
    yyjson_mut_val *copy = tt_json_copy(object->doc, yyjson_mut_doc_get_root(status));
    if (!copy || !tt_json_set(object->doc, object->root, "status", copy)) {
        return api_no_memory(err);
    }
    (void)tt_json_remove_path(object->root, "spec.token"); /* do not echo the token */
    tt_buf_reset(buf);
    tt_json_mut_write(buf, object->root);
    if (!tt_buf_ok(buf)) {
        return api_no_memory(err);
    }
    api_respond_json(rq, 201, tt_buf_view(buf));
    return TT_OK;
}

static int review_with(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct review *review = rq->op;
    struct tt_buf *buf = &rq->worker->text;
    struct tt_subject subject;
    struct tt_str text = tt_json_mut_get_str(review->object.root, "spec.token");
    struct tt_err why;
    tt_err_init(&why);
    int r = api_token_read(rq->worker, version, rq->arena, text, &review->token, &why);
    if (r == TT_OK && !api_token_subject(rq->arena, &review->token, &subject)) {
        return api_no_memory(err);
    }
    if (r == TT_OK) {
        if (!write_status(buf, review, &subject)) {
            write_rejection(buf, "the token is for other audiences");
        }
    } else if (r == TT_ENOTFOUND || r == TT_EUNAUTHORIZED) {
        char message[512];
        (void)tt_err_format(&why, message, sizeof message); /* truncation is harmless */
        write_rejection(buf, message);
    } else {
        *err = why;
        return r;
    }
    return respond(rq, review, err);
}

int api_review_token(struct api_request *rq, const struct tt_object *object, struct tt_err *err)
{
    struct review *review = tt_arena_alloc(rq->arena, sizeof *review);
    if (!review) {
        return api_no_memory(err);
    }
    if (tt_json_mut_get_str(object->root, "spec.token").len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "token is required for TokenReview in authentication");
    }
    memset(review, 0, sizeof *review);
    review->object = *object;
    rq->op = review;
    api_barrier(rq, review_with); /* the token may have just been issued by another server */
    return TT_OK;
}
