/* Ensures that an image is present and that the pod may use it:
 *   ImageStatus -> ListImages -> Leases.Create (containerd) -> PullImage -> ImageStatus
 * cri_inspect.c then checks the image, and cri_prune.c cleans up after each pull. */
#include <stdio.h>

#include "agent/runtime/cri_driver_internal.h"

enum { QUICK_MS = 20000, PULL_MS = 900000, NAME_SIZE_MAX = 600 };

/* Records the image's ID and user: a UID, a name, or root if the image specifies neither. */
static void store_image(struct rt_image *found, const Tutti__Cri__Image *image)
{
    (void)snprintf(found->id, sizeof found->id, "%s", image->id);
    found->uid = image->uid != NULL ? image->uid->value : 0;
    (void)snprintf(found->user, sizeof found->user, "%s",
                   image->uid != NULL ? "" : image->username);
}

static void image_status_done(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err local_err;
    tt_err_init(&local_err);
    const Tutti__Cri__ImageStatusResponse *reply = (const void *)op->cri.reply;
    if (err != NULL) {
        cri_op_end(op, err);
    } else if (reply->image != NULL &&
               pull_records_allow(op->driver->records, reply->image, &op->call->auth)) {
        store_image(&op->call->found, reply->image);
        cri_inspect_image(op);
    } else if (op->call->policy == RT_IMAGE_NEVER) {
        (void)TT_FAIL(&local_err, TT_ENOTFOUND,
                      "Container image \"%s\" is not present with pull policy of Never",
                      op->call->image);
        cri_op_end(op, &local_err);
    } else if (cri_image_pull(op, &local_err) != TT_OK) {
        cri_op_end(op, &local_err);
    }
}

static void pulled_status_done(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err local_err;
    tt_err_init(&local_err);
    const Tutti__Cri__ImageStatusResponse *reply = (const void *)op->cri.reply;
    struct rt_call *call = op->call;
    if (cri_image_is_oversized(op, err)) {
        cri_reject_image(op);
    } else if (err != NULL) {
        cri_op_end(op, err);
    } else if (reply->image == NULL) {
        (void)TT_FAIL(&local_err, TT_EBUSY, "image \"%s\" was removed after it was pulled",
                      call->image);
        cri_op_end(op, &local_err);
    } else {
        Tutti__Cri__Image image = *reply->image;
        if (!cri_pull_found(op, &image)) {
            image.n_repo_tags = image.n_repo_digests = 0; /* its other names are not aliases */
        }
        op->is_settled = pull_records_add(op->driver->records, call->image, &image, &call->auth,
                                          &local_err) == TT_OK;
        store_image(&call->found, reply->image);
        if (op->is_settled) {
            cri_inspect_image(op);
        } else {
            cri_op_end(op, &local_err);
        }
    }
}

static void pulled(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err local_err;
    tt_err_init(&local_err);
    op->call->pulled = err == NULL;
    if (err != NULL) {
        op->is_settled =
            err->code != TT_ECANCELED && err->code != TT_ECLOSED && err->code != TT_EUNAVAILABLE;
        cri_op_end(op, err);
        return;
    }
    /* Another pull may move the tag, so the image is identified by the reference. */
    const Tutti__Cri__PullImageResponse *reply = (const void *)op->cri.reply;
    TT_AUTO_FREE char *reference = tt_str_xdup(tt_str_c(reply->image_ref));
    (void)snprintf(op->id, sizeof op->id, "%s", reference);
    op->next = pulled_status_done;
    if (cri_send_image_status(op, reference, &local_err) != TT_OK) {
        cri_op_end(op, &local_err);
    }
}

static int send_pull(struct cri_op *op, struct tt_err *err)
{
    Tutti__Cri__ImageSpec image;
    tutti__cri__image_spec__init(&image);
    image.image = cri_text(op->call->image);
    Tutti__Cri__PullImageRequest request;
    tutti__cri__pull_image_request__init(&request);
    request.image = &image;
    Tutti__Cri__AuthConfig auth;
    tutti__cri__auth_config__init(&auth);
    if (op->call->auth.user != NULL) {
        auth.username = cri_text(op->call->auth.user);
        auth.password = cri_text(op->call->auth.password);
        request.auth = &auth;
    }
    op->next = pulled;
    return cri_op_first(op, CRI_IMAGES "PullImage", &request.base,
                        &tutti__cri__pull_image_response__descriptor, PULL_MS, err);
}

static void lease_created(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err local_err;
    tt_err_init(&local_err);
    if (err != NULL || send_pull(op, &local_err) != TT_OK) {
        op->is_settled = true;
        cri_op_end(op, err != NULL ? err : &local_err);
    }
}

static int begin_pull(struct cri_op *op, struct tt_err *err)
{
    int r = cri_check_pull_pause(op, err);
    if (r == TT_OK) {
        r = cri_op_take_share(op, op->driver->pulls, "image pulls", err);
    }
    if (r != TT_OK) {
        return r;
    }
    r = pull_records_begin(op->driver->records, op->call->image, (const void *)op->cri.reply, err);
    if (r != TT_OK) {
        return r;
    }
    op->has_intent = true;
    r = cri_pull_begin(op, (const void *)op->cri.reply, err);
    if (r != TT_OK) {
        return r;
    }
    if (op->call->pulling != NULL) {
        op->call->pulling(op->call);
    }
    op->next = lease_created;
    return cri_is_containerd(op->driver) ? cri_pull_create_lease(op, err) : send_pull(op, err);
}

static void images_listed(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err local_err;
    tt_err_init(&local_err);
    cri_prune_records(op->driver, err == NULL ? (const void *)op->cri.reply : NULL);
    /* An oversized image that is about to be removed must not prevent other pulls. */
    if (err != NULL && !cri_image_is_oversized(op, err)) {
        cri_op_end(op, err);
    } else if (begin_pull(op, &local_err) != TT_OK) {
        op->is_settled = true;
        cri_op_end(op, &local_err);
    }
}

/* Lists the images first, because the pull must not restrict those that are preloaded. */
int cri_image_pull(struct cri_op *op, struct tt_err *err)
{
    Tutti__Cri__Empty request;
    tutti__cri__empty__init(&request);
    op->next = images_listed;
    return cri_op_first(op, CRI_IMAGES "ListImages", &request.base,
                        &tutti__cri__list_images_response__descriptor, QUICK_MS, err);
}

int cri_send_image_status(struct cri_op *op, const char *name, struct tt_err *err)
{
    Tutti__Cri__ImageSpec image;
    tutti__cri__image_spec__init(&image);
    image.image = cri_text(name);
    Tutti__Cri__ImageStatusRequest request;
    tutti__cri__image_status_request__init(&request);
    request.image = &image;
    return cri_op_first(op, CRI_IMAGES "ImageStatus", &request.base,
                        &tutti__cri__image_status_response__descriptor, QUICK_MS, err);
}

int cri_image_start(struct cri_op *op, struct tt_err *err)
{
    /* The records and the cleanup of a pull must not truncate its name. */
    char repository[PULL_REPOSITORY_SIZE];
    pull_records_repository_of(op->call->image, repository);
    if (strlen(repository) + 1 == sizeof repository || strlen(op->call->image) > NAME_SIZE_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "the name of the image is too long");
    }
    if (op->call->policy == RT_IMAGE_ALWAYS) {
        return cri_image_pull(op, err);
    }
    op->next = image_status_done;
    return cri_send_image_status(op, op->call->image, err);
}
