/* Applies image_check.h to an image before containerd creates its first container:
 *   ImageStatus (verbose) -> ImageFsInfo -> View -> check the layers -> View -> cri_name.c
 * A view only reveals the directories of the layers. It has no lease, so containerd's garbage
 * collector removes it. containerd never reuses a directory, so the second view proves that the
 * layers existed throughout the check. An image that cannot be checked is not used. */
#include <inttypes.h>
#include <stdio.h>

#include "agent/runtime/cri_driver_internal.h"
#include "agent/runtime/image_check.h"
#include "base/rng.h"
#include "proto/containerd.pb-c.h"

enum { CALL_MS = 20000, CONFIG_SIZE_MAX = 2 << 20, IMAGES_MAX = 4096 };

static void finish(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err cause;
    if (err != NULL) {
        cause = *err;
        (void)TT_WRAP(&cause, err->code, "check the image");
    }
    cri_op_end(op, err != NULL ? &cause : NULL);
}

static void retry_later(struct cri_op *op, const char *reason)
{
    struct tt_err err;
    tt_err_init(&err);
    (void)TT_FAIL(&err, TT_EBUSY, "%s", reason);
    finish(op, &err);
}

static void name_image(struct cri_op *op)
{
    cri_name_image(op, op->call->image, op->call->found.id, finish);
}

/* Remembers and names the image if it has passed, and otherwise ends `op`. */
static void inspected(struct cri_op *op, const struct tt_err *err)
{
    struct cri_driver *driver = op->driver;
    if (err != NULL) {
        finish(op, err);
        return;
    }
    if (driver->inspected == NULL || tt_map_count(driver->inspected) == IMAGES_MAX) {
        tt_map_free(driver->inspected);
        driver->inspected = tt_map_new(IMAGES_MAX, NULL);
    }
    TT_IGNORE(tt_map_set(driver->inspected, tt_str_c(op->call->found.id), driver, NULL));
    name_image(op);
}

static int check_layers(struct files_job *job, struct tt_err *err)
{
    const char *layers = cri_mounted_path(job->ctx, "lowerdir=");
    return layers[0] == '/' ? image_check_user_files(tt_str_c(layers), err)
                            : TT_FAIL(err, TT_EPROTO, "containerd did not report its layers");
}

static void create_view(struct cri_op *op)
{
    TT_AUTO_FREE char *key = tt_xasprintf("tutti-view-%016" PRIx64, tt_random_u64());
    Tutti__Containerd__ViewRequest request = TUTTI__CONTAINERD__VIEW_REQUEST__INIT;
    request.snapshotter = cri_text(CONTAINERD_OVERLAY);
    request.key = key;
    request.parent = op->id;
    cri_op_send(op, CONTAINERD_SNAPSHOTS "View", &request.base,
                &tutti__containerd__mounts_response__descriptor, CALL_MS);
}

static void view_repeated(struct cri_op *op, const struct tt_err *err)
{
    if (err == NULL && strcmp(cri_mounted_path(op, "lowerdir="), op->checked_layers) != 0) {
        retry_later(op, "it was pulled again meanwhile");
    } else {
        inspected(op, err);
    }
}

static void layers_checked(struct cri_op *op, const struct tt_err *err)
{
    if (err != NULL) {
        finish(op, err);
        return;
    }
    op->checked_layers = tt_xstrdup(cri_mounted_path(op, "lowerdir="));
    op->next = view_repeated;
    create_view(op);
}

/* Unpacks an image that was pulled for another snapshotter. Only a pull can do that without
 * creating a container from the unchecked files. */
static void unpack(struct cri_op *op)
{
    struct tt_err err;
    tt_err_init(&err);
    op->cri.reply_size_max = 0;
    int r = op->call->policy == RT_IMAGE_NEVER
                ? TT_FAIL(&err, TT_ENOTFOUND, "it is not unpacked, and the pull policy is Never")
                : cri_image_pull(op, &err);
    if (r != TT_OK) {
        finish(op, &err);
    }
}

static void view_created(struct cri_op *op, const struct tt_err *err)
{
    if (err == NULL) {
        op->next = layers_checked;
        cri_op_run(op, check_layers);
    } else if (op->is_preloaded && op->cri.grpc.status == TT_GRPC_NOT_FOUND) {
        name_image(op); /* an administrator has imported it without unpacking it */
    } else if (!op->has_intent && op->cri.grpc.status == TT_GRPC_NOT_FOUND) {
        unpack(op);
    } else {
        finish(op, err);
    }
}

static void image_fs_read(struct cri_op *op, const struct tt_err *err)
{
    if (err != NULL || !tt_str_ends(tt_str_c(cri_image_fs(op)), TT_STR(CONTAINERD_OVERLAY_DIR))) {
        inspected(op, err); /* other snapshotters have no directory for each layer */
        return;
    }
    op->next = view_created;
    create_view(op);
}

/* Checks the configuration as containerd has parsed it, and stores the top layer in op->id. */
static int check_status(struct cri_op *op, struct tt_err *err)
{
    const Tutti__Cri__ImageStatusResponse *reply = (const void *)op->cri.reply;
    const char *text = "";
    yyjson_doc *doc = NULL;
    if (reply->image == NULL) {
        return TT_FAIL(err, TT_EBUSY, "it has just been removed");
    }
    for (size_t i = 0; i < reply->n_info; i++) {
        text = strcmp(reply->info[i]->key, "info") == 0 ? reply->info[i]->value : text;
    }
    int r = tt_json_read_large(op->cri.arena, tt_str_c(text), CONFIG_SIZE_MAX, &doc, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "read its configuration");
    }
    yyjson_val *info = yyjson_doc_get_root(doc);
    struct tt_str layer = tt_json_get_str(info, "chainID");
    if (yyjson_obj_get(info, "imageSpec") == NULL || layer.len >= sizeof op->id) {
        return TT_FAIL(err, TT_EPROTO, "containerd reported an unsupported configuration");
    }
    (void)snprintf(op->id, sizeof op->id, "%.*s", TT_STR_ARG(layer));
    op->is_preloaded = pull_records_preloaded_name(op->driver->records, reply->image) != NULL;
    return image_check_config(tt_json_get(info, "imageSpec.config"), err);
}

static void status_read(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    if (err == NULL && check_status(op, &cause) != TT_OK) {
        err = &cause;
    }
    if (err != NULL || op->id[0] == '\0') { /* an image may have no layers */
        inspected(op, err);
        return;
    }
    Tutti__Cri__Empty request = TUTTI__CRI__EMPTY__INIT;
    op->next = image_fs_read;
    cri_op_send(op, CRI_IMAGES "ImageFsInfo", &request.base,
                &tutti__cri__image_fs_info_response__descriptor, CALL_MS);
}

void cri_inspect_image(struct cri_op *op)
{
    const struct cri_driver *driver = op->driver;
    char *id = op->call->found.id;
    if (driver->poll_open && driver->version[0] == '\0') {
        retry_later(op, "the runtime has not reported its name yet");
        return;
    }
    if (!cri_is_containerd(driver)) {
        cri_op_end(op, NULL);
        return;
    }
    if (op->pull != NULL) { /* a pull can be canceled, but a job on the pool cannot */
        cri_pull_end(op, NULL);
    }
    cri_image_resolved(op->driver, id); /* the garbage collector must not remove it meanwhile */
    if (driver->inspected != NULL && tt_map_get(driver->inspected, tt_str_c(id)) != NULL) {
        name_image(op);
        return;
    }
    Tutti__Cri__ImageSpec image = TUTTI__CRI__IMAGE_SPEC__INIT;
    Tutti__Cri__ImageStatusRequest request = TUTTI__CRI__IMAGE_STATUS_REQUEST__INIT;
    image.image = id;
    request.image = &image;
    request.verbose = true;
    op->cri.reply_size_max = CONFIG_SIZE_MAX;
    op->next = status_read;
    cri_op_send(op, CRI_IMAGES "ImageStatus", &request.base,
                &tutti__cri__image_status_response__descriptor, CALL_MS);
}
