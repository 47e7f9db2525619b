/* Gives an image an immutable name, REPOSITORY:TAG@DIGEST:
 *   ImageStatus -> Images.Get -> Content.Read -> Images.Create -> ImageStatus...
 * containerd takes a container's root file system from the first name of its image, even if the
 * request has an ID. A tenant can add a tag to any public image and then move that tag. A name with
 * both a tag and a digest precedes all others, and no pull can write one. See ADR 0571.
 * Source: containerd, pkg/cri/store/image and toContainerdImage. */
#include <stdio.h>

#include "agent/runtime/cri_driver_internal.h"
#include "agent/runtime/image_check.h"
#include "proto/containerd.pb-c.h"

enum { CALL_MS = 20000, POLLS_MAX = 11 }; /* the delays double from 1 ms, and add up to 2 s */
enum { MANIFEST_SIZE_MAX = 1 << 20 };     /* containerd sends that much in one message */

bool cri_name_is_immutable(const char *name)
{
    const char *last = strrchr(name, '/');
    return last != NULL && last[strcspn(last, ":@")] == ':' && strchr(last, '@') != NULL;
}

bool cri_has_immutable_name(const Tutti__Cri__Image *image)
{
    return image != NULL && image->n_repo_digests > 0 &&
           cri_name_is_immutable(image->repo_digests[0]);
}

static void fail(struct cri_op *op, int code, const char *message)
{
    struct tt_err err;
    tt_err_init(&err);
    (void)TT_FAIL(&err, code, "%s", message);
    op->naming->done(op, &err);
}

static void read_status(struct cri_op *op, const char *reference)
{
    struct tt_err err;
    tt_err_init(&err);
    if (cri_send_image_status(op, reference, &err) != TT_OK) {
        cri_op_end(op, &err);
    }
}

static void delay_closed(struct tt_timer *timer)
{
    struct cri_op *op = TT_CONTAINER_OF(timer, struct cri_naming, delay)->op;
    struct cri_driver *driver = op->driver;
    if (driver->closing) {
        fail(op, TT_ECANCELED, "the runtime driver is closing");
    } else {
        read_status(op, op->id);
    }
    cri_driver_part_closed(driver);
}

static void delay_fired(struct tt_timer *timer)
{
    tt_timer_close(timer, delay_closed);
}

/* Waits until CRI lists the name, which it learns from an event. */
static void status_polled(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Cri__ImageStatusResponse *reply = (const void *)op->cri.reply;
    if (err != NULL || cri_has_immutable_name(reply->image)) {
        op->naming->done(op, err);
    } else if (op->naming->poll_count < POLLS_MAX) {
        op->driver->parts_open++;
        tt_timer_init(&op->naming->delay, op->driver->loop, delay_fired);
        tt_timer_start(&op->naming->delay, UINT64_C(1) << op->naming->poll_count++, 0);
    } else {
        fail(op, TT_EBUSY, "containerd has not registered its immutable name yet");
    }
}

static void name_created(struct cri_op *op, const struct tt_err *err)
{
    if (err != NULL && op->cri.grpc.status != TT_GRPC_ALREADY_EXISTS) {
        op->naming->done(op, err);
        return;
    }
    op->next = status_polled;
    read_status(op, op->id);
}

static void create_name(struct cri_op *op)
{
    struct cri_naming *naming = op->naming;
    TT_AUTO_FREE char *name = tt_xasprintf("%s@%s", naming->tag, naming->digest);
    Tutti__Containerd__Label label = TUTTI__CONTAINERD__LABEL__INIT, *labels = &label;
    Tutti__Containerd__Descriptor target = TUTTI__CONTAINERD__DESCRIPTOR__INIT;
    Tutti__Containerd__Image image = TUTTI__CONTAINERD__IMAGE__INIT;
    Tutti__Containerd__GetImageResponse request = TUTTI__CONTAINERD__GET_IMAGE_RESPONSE__INIT;
    label.key = cri_text(CONTAINERD_IMAGE_LABEL);
    label.value = cri_text("managed");
    target.media_type = naming->media_type;
    target.digest = naming->digest;
    target.size = naming->size;
    image.name = name;
    image.labels = &labels;
    image.n_labels = 1;
    image.target = &target;
    request.image = &image;
    op->next = name_created;
    cri_op_send(op, CONTAINERD_IMAGES "Create", &request.base, &tutti__cri__empty__descriptor,
                CALL_MS);
}

static void manifest_read(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Containerd__ReadContentResponse *reply = (const void *)op->cri.reply;
    struct tt_err cause;
    tt_err_init(&cause);
    if (err != NULL ||
        image_check_manifest(op->cri.arena, tt_str((const char *)reply->data.data, reply->data.len),
                             &cause) != TT_OK) {
        op->naming->done(op, err != NULL ? err : &cause);
        return;
    }
    create_name(op);
}

static void source_read(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Containerd__GetImageResponse *reply = (const void *)op->cri.reply;
    struct cri_naming *naming = op->naming;
    if (err != NULL && op->cri.grpc.status != TT_GRPC_NOT_FOUND) {
        naming->done(op, err);
        return;
    }
    if (err != NULL || reply->image == NULL || reply->image->target == NULL) {
        fail(op, TT_EBUSY, "its name has just been removed");
        return;
    }
    const Tutti__Containerd__Descriptor *target = reply->image->target;
    if (target->size > MANIFEST_SIZE_MAX) {
        fail(op, TT_ETOOLARGE, "its manifest exceeds 1 MiB");
        return;
    }
    (void)snprintf(naming->media_type, sizeof naming->media_type, "%s", target->media_type);
    (void)snprintf(naming->digest, sizeof naming->digest, "%s", target->digest);
    naming->size = target->size;
    Tutti__Containerd__ImageName request = TUTTI__CONTAINERD__IMAGE_NAME__INIT;
    request.name = naming->digest;
    op->next = manifest_read;
    cri_op_send(op, CONTAINERD_CONTENT "Read", &request.base,
                &tutti__containerd__read_content_response__descriptor, CALL_MS);
}

/* Returns the first of `names` that is in `repository`, or NULL. */
static char *find_name(char *const *names, size_t count, const char *repository)
{
    char other[PULL_REPOSITORY_SIZE];
    for (size_t i = 0; i < count; i++) {
        pull_records_repository_of(names[i], other);
        if (strcmp(other, repository) == 0) {
            return names[i];
        }
    }
    return NULL;
}

/* Returns the image's name in the repository of `reference` whose manifest the new name gets, or
 * NULL, and sets naming->tag. Prefers a digest, which cannot have moved to another image. */
static char *choose_source(struct cri_naming *naming, const Tutti__Cri__Image *image,
                           const char *reference)
{
    char repository[PULL_REPOSITORY_SIZE];
    pull_records_repository_of(reference, repository);
    char *tag = find_name(image->repo_tags, image->n_repo_tags, repository);
    char *digest = find_name(image->repo_digests, image->n_repo_digests, repository);
    (void)snprintf(naming->tag, sizeof naming->tag, "%s%s", tag != NULL ? tag : repository,
                   tag != NULL ? "" : ":untagged");
    return digest != NULL ? digest : tag;
}

static void status_read(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Cri__ImageStatusResponse *reply = (const void *)op->cri.reply;
    if (err != NULL || cri_has_immutable_name(reply->image)) {
        op->naming->done(op, err);
        return;
    }
    const Tutti__Cri__Image *image = reply->image;
    if (image == NULL || image->n_repo_tags + image->n_repo_digests == 0) {
        fail(op, TT_EBUSY, "it has no name on the node; pull or import it by name");
        return;
    }
    /* A preloaded image is never removed, so it must not keep a tenant's manifest. */
    const char *preloaded = pull_records_preloaded_name(op->driver->records, image);
    const char *source =
        choose_source(op->naming, image, preloaded != NULL ? preloaded : op->naming->requested);
    const char *first = image->n_repo_digests > 0 ? image->repo_digests[0] : image->repo_tags[0];
    source = source != NULL ? source : choose_source(op->naming, image, first);
    TT_AUTO_FREE char *name = tt_xstrdup(source); /* the next call frees the response */
    Tutti__Containerd__ImageName request = TUTTI__CONTAINERD__IMAGE_NAME__INIT;
    (void)snprintf(op->id, sizeof op->id, "%s", image->id);
    request.name = name;
    op->next = source_read;
    cri_op_send(op, CONTAINERD_IMAGES "Get", &request.base,
                &tutti__containerd__get_image_response__descriptor, CALL_MS);
}

void cri_name_image(struct cri_op *op, const char *name, const char *id,
                    void (*done)(struct cri_op *op, const struct tt_err *err))
{
    tt_free(op->naming);
    op->naming = TT_NEW(struct cri_naming);
    op->naming->op = op;
    op->naming->done = done;
    (void)snprintf(op->naming->requested, sizeof op->naming->requested, "%s", name);
    op->next = status_read;
    read_status(op, id != NULL ? id : op->naming->requested);
}
