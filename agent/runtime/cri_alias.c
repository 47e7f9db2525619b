/* Frees the space of an image that must stay, by removing an alias: a pulled name whose manifest
 * differs from that of the image's immutable name. The image ID does not cover the manifest, so a
 * tenant can attach blobs of any size to a preloaded image or to one that others use.
 *   Images.List -> Images.Delete */
#include <stdio.h>

#include "agent/runtime/cri_driver_internal.h"

enum { CALL_MS = 120000, NAMES_MAX = 1 << 16 };

static void add_name(struct tt_map *digests, const char *name, const char *digest)
{
    char *copy = tt_xstrdup(digest);
    if (tt_map_set(digests, tt_str_c(name), copy, NULL) != TT_OK) {
        tt_free(copy); /* the name is kept */
    }
}

static void add_names(struct cri_op *op, const Tutti__Cri__Image *image)
{
    const char *digest = strrchr(image->repo_digests[0], '@') + 1;
    size_t tags = image->n_repo_tags;
    add_name(op->digests, image->id, digest); /* every pull overwrites this name */
    for (size_t i = 0; i < tags + image->n_repo_digests; i++) {
        const char *name = i < tags ? image->repo_tags[i] : image->repo_digests[i - tags];
        if (pull_records_has_pulled(op->driver->records, image, name)) {
            add_name(op->digests, name, digest);
        }
    }
}

/* Reports whether the manifest of `name` differs from `digest`. If that is "", reports whether no
 * other name has the manifest. */
static bool is_alias(const Tutti__Containerd__ListImagesResponse *all,
                     const Tutti__Containerd__Image *name, const char *digest)
{
    for (size_t i = 0; digest[0] == '\0' && i < all->n_images; i++) {
        const Tutti__Containerd__Image *other = all->images[i];
        if (other != name && other->target != NULL &&
            strcmp(other->target->digest, name->target->digest) == 0) {
            return false;
        }
    }
    return strcmp(name->target->digest, digest) != 0;
}

static void names_listed(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Containerd__ListImagesResponse *reply = (const void *)op->cri.reply;
    for (size_t i = 0; err == NULL && i < reply->n_images; i++) {
        const Tutti__Containerd__Image *image = reply->images[i];
        const char *digest = tt_map_get(op->digests, tt_str_c(image->name));
        if (digest != NULL && cri_may_be_pulled(image) && is_alias(reply, image, digest)) {
            TT_AUTO_FREE char *name = tt_xstrdup(image->name); /* the call frees the response */
            Tutti__Containerd__DeleteRequest request = TUTTI__CONTAINERD__DELETE_REQUEST__INIT;
            request.id = name;
            request.sync = true;
            (void)snprintf(op->call->found.id, sizeof op->call->found.id, "%s", name);
            op->next = cri_op_end;
            cri_op_send(op, CONTAINERD_IMAGES "Delete", &request.base,
                        &tutti__cri__empty__descriptor, CALL_MS);
            return;
        }
    }
    struct tt_err none;
    tt_err_init(&none);
    (void)TT_FAIL(&none, TT_ENOTFOUND, "no image or alias can be removed");
    cri_op_end(op, err != NULL ? err : &none);
}

void cri_collect_alias(struct cri_op *op)
{
    const Tutti__Cri__ListImagesResponse *reply = (const void *)op->cri.reply;
    Tutti__Containerd__ListImagesRequest request = TUTTI__CONTAINERD__LIST_IMAGES_REQUEST__INIT;
    /* A registry chooses the media type. One with invalid UTF-8 would fail the whole response. */
    char *filter = cri_text("target.mediatype~=\"^[ -~]{1,255}$\"");
    request.filters = &filter;
    request.n_filters = 1;
    op->digests = tt_map_new(NAMES_MAX, tt_free);
    for (size_t i = 0; i < reply->n_images; i++) {
        const Tutti__Cri__Image *image = reply->images[i];
        if (cri_has_immutable_name(image)) {
            add_names(op, image);
        } else if (image->n_repo_tags + image->n_repo_digests > 0) {
            add_name(op->digests, image->id, ""); /* a failed pull may have overwritten it */
        }
    }
    op->next = names_listed;
    cri_op_send(op, CONTAINERD_IMAGES "List", &request.base,
                &tutti__containerd__list_images_response__descriptor, CALL_MS);
}
