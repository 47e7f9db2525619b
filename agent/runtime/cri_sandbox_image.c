/* Gives the sandbox image its immutable name before containerd uses it:
 *   ImageStatus -> PullImage, if it is absent -> cri_name.c -> RunPodSandbox
 * The pull has no records, like the one that containerd would start, so the image counts as
 * preloaded. containerd 2 does not report the image; see cri_protect_sandbox_image. */
#include "agent/runtime/cri_driver_internal.h"

enum { PULL_MS = 120000 };

static void image_named(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    if (err != NULL) {
        cause = *err;
        (void)TT_WRAP(&cause, err->code, "prepare the sandbox image %s", op->driver->sandbox_image);
    }
    if (err != NULL || cri_run_sandbox(op, &cause) != TT_OK) {
        cri_op_end(op, &cause);
    }
}

static void image_pulled(struct cri_op *op, const struct tt_err *err)
{
    if (err == NULL) {
        cri_name_image(op, op->driver->sandbox_image, NULL, image_named);
    } else {
        /* containerd may have restarted with another image. Otherwise its own pull fails too. */
        image_named(op, op->driver->closing ? err : NULL);
    }
}

static void status_read(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Cri__ImageStatusResponse *reply = (const void *)op->cri.reply;
    if (err != NULL || cri_has_immutable_name(reply->image)) {
        image_named(op, err);
    } else if (reply->image != NULL) {
        image_pulled(op, NULL);
    } else {
        Tutti__Cri__ImageSpec image = TUTTI__CRI__IMAGE_SPEC__INIT;
        Tutti__Cri__PullImageRequest request = TUTTI__CRI__PULL_IMAGE_REQUEST__INIT;
        image.image = op->driver->sandbox_image;
        request.image = &image;
        op->next = image_pulled;
        cri_op_send(op, CRI_IMAGES "PullImage", &request.base,
                    &tutti__cri__pull_image_response__descriptor, PULL_MS);
    }
}

int cri_prepare_sandbox_image(struct cri_op *op, struct tt_err *err)
{
    op->next = status_read;
    return cri_is_containerd(op->driver) && op->driver->sandbox_image[0] != '\0'
               ? cri_send_image_status(op, op->driver->sandbox_image, err)
               : cri_run_sandbox(op, err);
}
