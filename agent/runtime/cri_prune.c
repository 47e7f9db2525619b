/* Cleans up after each pull, one at a time. CRI can remove only whole images, and does not show
 * those that containerd cannot parse, so single names go through containerd's images service:
 *   failed pull     Get -> List -> Delete    the name and ID, if this pull wrote them and CRI
 *                                            has not registered them
 *   too many names  Get -> Delete            each name that this pull added
 *   too many images as in cri_collect_image_start
 * Each pull has its own lease, which the cleanup deletes last. containerd would keep the data of a
 * canceled pull for a day. The lease of a timed-out pull is kept longer, so that a retry resumes.
 * A file for each pull holds its name until the cleanup has ended. A restarted agent treats the
 * pulls of the remaining files as failed. */
#include "agent/runtime/cri_prune.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "agent/runtime/cri_driver_internal.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/log.h"
#include "base/queue.h"
#include "proto/containerd.pb-c.h"

enum {
    CALL_MS = 20000,
    NAMES_SIZE_MAX = 64 << 10,
    IMAGE_NAMES_MAX = 256, /* tags and digests of one image */
    NODE_NAMES_MAX = 4096, /* beyond it, CROWDED_NAMES_MAX applies */
    CROWDED_NAMES_MAX = 2,
    NODE_IMAGES_MAX = 2048,
    IMAGE_AGE_MS = 120000, /* lets a pod create its container after the pull */
    PUBLISH_MS = 10000,
    RESUME_MS = 3600000, /* since the start of a timed-out pull */
    LEASE_MS = 86400000,
};

struct cri_pull {
    struct tt_list link;         /* in a list of the pruner */
    struct cri_op *op;           /* borrowed; NULL once the pull has ended */
    struct tt_http_header lease; /* its value is `lease_id` */
    char lease_id[64];
    bool is_released;             /* the cleanup has deleted the lease */
    struct tt_share *share;       /* owned while queued; may be NULL */
    char *path;                   /* owned; its file */
    uint64_t began_ms;            /* Unix time */
    char name[CRI_NAME_SIZE];     /* as containerd stores it */
    char previous_id[RT_ID_SIZE]; /* the image that had this name before, or "" */
    struct cri_pull_limits limits;
    bool has_image;      /* the pull succeeded */
    bool has_ids;        /* the IDs written since it began are among `names` */
    bool has_intent;     /* pull_records_end is due after the cleanup */
    bool has_error;      /* a step of the cleanup has failed permanently */
    bool has_moved;      /* it moved `name` from another image */
    struct tt_buf names; /* candidates for removal, each NUL-terminated */
    size_t offset;       /* of the current one */
};
struct cri_pruner {
    struct cri_driver *driver;         /* borrowed */
    char *dir;                         /* owned */
    struct tt_list queue;              /* of struct cri_pull; the first is being cleaned up */
    struct tt_list pulling, resumable; /* of struct cri_pull, oldest first */
    struct rt_call call;               /* the running cleanup */
    bool is_running;
    uint64_t pull_count;     /* makes file names unique */
    uint64_t publish_due_ms; /* monotonic; see pull_records_publish */
};

static struct cri_pull *pull_new(char *path, uint64_t began_ms)
{
    struct cri_pull *pull = TT_NEW(struct cri_pull);
    pull->path = path;
    pull->began_ms = began_ms;
    (void)snprintf(pull->lease_id, sizeof pull->lease_id, "tutti-pull-%s", strrchr(path, '/') + 1);
    pull->lease = (struct tt_http_header){TT_STR("containerd-lease"), tt_str_c(pull->lease_id)};
    tt_list_init(&pull->link);
    tt_buf_init(&pull->names, NAMES_SIZE_MAX);
    return pull;
}

static void pull_free(struct cri_pull *pull)
{
    tt_list_remove(&pull->link);
    tt_share_release(pull->share);
    tt_buf_fini(&pull->names);
    tt_free(pull->path);
    tt_free(pull);
}

static void pull_remove(struct cri_pull *pull)
{
    (void)unlink(pull->path); /* otherwise the next agent repeats the cleanup */
    pull_free(pull);
}

static void add_candidate(struct cri_pull *pull, const char *name)
{
    if (pull->names.len + strlen(name) + 1 < NAMES_SIZE_MAX) {
        tt_buf_append(&pull->names, name, strlen(name) + 1);
    }
}

/* ---- cleanup ---- */

static struct cri_pull *first_pull(const struct cri_pruner *pruner)
{
    return TT_CONTAINER_OF(pruner->queue.next, struct cri_pull, link);
}

static const char *candidate_of(const struct cri_pull *pull)
{
    return tt_buf_view(&pull->names).ptr + pull->offset;
}

static void send_name(struct cri_op *op, const char *path, const ProtobufCMessageDescriptor *type)
{
    Tutti__Containerd__ImageName request = TUTTI__CONTAINERD__IMAGE_NAME__INIT;
    request.name = cri_text(candidate_of(first_pull(op->driver->pruner)));
    cri_op_send(op, path, &request.base, type, CALL_MS);
}

static void continue_cleanup(struct cri_op *op);

static bool is_transient(int code)
{
    return code == TT_ECANCELED || code == TT_ECLOSED || code == TT_EUNAVAILABLE ||
           code == TT_ETIMEOUT;
}

static void record_error(struct cri_pull *pull, const struct tt_err *err)
{
    if (!pull->has_error) {
        TT_LOG(TT_LOG_WARN, "agent", "cannot clean up after an image pull",
               TT_F_C("image", pull->name), TT_F_ERR(err));
    }
    pull->has_error = true;
}

/* Ends `op` and returns true if the step must be retried. After any other error, the cleanup
 * continues, so that it always deletes the lease. */
static bool end_if_transient(struct cri_op *op, const struct tt_err *err)
{
    if (err == NULL || op->cri.grpc.status == TT_GRPC_NOT_FOUND) {
        return false;
    }
    if (is_transient(err->code)) {
        cri_op_end(op, err);
        return true;
    }
    record_error(first_pull(op->driver->pruner), err);
    return false;
}

static void candidate_done(struct cri_op *op, const struct tt_err *err)
{
    struct cri_pull *pull = first_pull(op->driver->pruner);
    if (end_if_transient(op, err)) {
        return;
    }
    pull->offset += strlen(candidate_of(pull)) + 1;
    continue_cleanup(op);
}

static void delete_candidate(struct cri_op *op)
{
    op->next = candidate_done;
    send_name(op, CONTAINERD_IMAGES "Delete", &tutti__cri__empty__descriptor);
}

/* Deletes the candidate unless CRI resolves it to its ID, op->id. CRI ignores a manifest that it
 * cannot measure. It would never remove that image, and keeps the name with the previous one. */
static void candidate_resolved(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Cri__ImageStatusResponse *reply = (const void *)op->cri.reply;
    if (err != NULL || (reply->image != NULL && strcmp(reply->image->id, op->id) == 0)) {
        candidate_done(op, err);
        return;
    }
    delete_candidate(op);
}

static void ids_listed(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Containerd__ListImagesResponse *reply = (const void *)op->cri.reply;
    struct tt_err cause;
    tt_err_init(&cause);
    if (err != NULL) {
        candidate_done(op, err);
        return;
    }
    if (reply->n_images == 0) {
        delete_candidate(op);
        return;
    }
    (void)snprintf(op->id, sizeof op->id, "%s", reply->images[0]->name);
    op->next = candidate_resolved;
    if (cri_send_image_status(op, candidate_of(first_pull(op->driver->pruner)), &cause) != TT_OK) {
        cri_op_end(op, &cause);
    }
}

/* Lists the image IDs whose manifest's digest contains `digest`. A completed pull has one. */
static void list_ids(struct cri_op *op, const char *digest)
{
    TT_AUTO_FREE char *filter =
        tt_xasprintf("name~=\"^sha[0-9]+:[0-9a-f]+$\",target.digest~=\"%s\"", digest);
    Tutti__Containerd__ListImagesRequest request = TUTTI__CONTAINERD__LIST_IMAGES_REQUEST__INIT;
    request.filters = &filter;
    request.n_filters = 1;
    cri_op_send(op, CONTAINERD_IMAGES "List", &request.base,
                &tutti__containerd__list_images_response__descriptor, CALL_MS);
}

/* Reports whether `time` lies between the start of the pull and now. */
static bool is_since(const struct cri_pull *pull, const Tutti__Containerd__Timestamp *time)
{
    uint64_t time_ms =
        time != NULL ? (uint64_t)time->seconds * 1000 + (uint64_t)time->nanos / 1000000 : 0;
    return time_ms >= pull->began_ms && time_ms <= tt_clock_wall_ms(tt_clock_real());
}

/* An import stores the annotations of its archive's index, whereas a registry cannot supply any.
 * Other new names get CRI's label only after their ID. */
bool cri_may_be_pulled(const Tutti__Containerd__Image *image)
{
    if (image->target == NULL || image->target->n_annotations > 0) {
        return false;
    }
    for (size_t i = 0; i < image->n_labels; i++) {
        if (strcmp(image->labels[i]->key, CONTAINERD_IMAGE_LABEL) == 0) {
            return true;
        }
    }
    return false;
}

/* Reports whether containerd could not encode the record. Only a failed pull can have written such
 * a record, because an import passes through the same encoding. See ADR 0775. */
static bool is_unencodable(const struct cri_op *op)
{
    return op->cri.grpc.status == TT_GRPC_INTERNAL &&
           strstr(op->cri.grpc.text, "invalid UTF-8") != NULL;
}

static void candidate_read(struct cri_op *op, const struct tt_err *err)
{
    const struct cri_pull *pull = first_pull(op->driver->pruner);
    const Tutti__Containerd__GetImageResponse *reply = (const void *)op->cri.reply;
    const Tutti__Containerd__Image *image = err == NULL ? reply->image : NULL;
    if (!pull->has_image && is_unencodable(op)) {
        delete_candidate(op);
        return;
    }
    if (image == NULL || !cri_may_be_pulled(image)) {
        candidate_done(op, err);
    } else if (!pull->has_image && is_since(pull, image->updated_at)) {
        op->next = ids_listed;
        list_ids(op, image->target->digest);
    } else if (pull->has_image && (is_since(pull, image->created_at) ||
                                   (pull->has_moved && strcmp(image->name, pull->name) == 0))) {
        delete_candidate(op);
    } else {
        candidate_done(op, NULL);
    }
}

/* Adds the IDs that a failed pull may have written. Another pull can have moved its tag since. */
static void all_ids_listed(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Containerd__ListImagesResponse *reply = (const void *)op->cri.reply;
    struct cri_pull *pull = first_pull(op->driver->pruner);
    if (end_if_transient(op, err)) {
        return;
    }
    for (size_t i = 0; err == NULL && i < reply->n_images; i++) {
        if (is_since(pull, reply->images[i]->updated_at)) {
            add_candidate(pull, reply->images[i]->name);
        }
    }
    pull->has_ids = true;
    continue_cleanup(op);
}

static void lease_deleted(struct cri_op *op, const struct tt_err *err)
{
    if (err != NULL && op->cri.grpc.status != TT_GRPC_NOT_FOUND) {
        cri_op_end(op, err);
        return;
    }
    first_pull(op->driver->pruner)->is_released = true;
    continue_cleanup(op);
}

static void continue_cleanup(struct cri_op *op)
{
    struct cri_pull *pull = first_pull(op->driver->pruner);
    struct tt_err err;
    tt_err_init(&err);
    if (pull->offset < pull->names.len) {
        op->next = candidate_read;
        send_name(op, CONTAINERD_IMAGES "Get", &tutti__containerd__get_image_response__descriptor);
    } else if (!pull->has_image && !pull->has_ids) {
        op->next = all_ids_listed;
        list_ids(op, "sha");
    } else if (!pull->is_released) {
        Tutti__Containerd__DeleteRequest request = TUTTI__CONTAINERD__DELETE_REQUEST__INIT;
        request.id = pull->lease_id;
        request.sync = !pull->has_image; /* collects the garbage */
        op->next = lease_deleted;
        cri_op_send(op, CONTAINERD_LEASES "Delete", &request.base, &tutti__cri__empty__descriptor,
                    CALL_MS);
    } else if (!pull->has_image || !pull->limits.collects) {
        cri_op_end(op, NULL);
    } else if (cri_collect_image_start(op, &err) != TT_OK) {
        cri_op_end(op, &err);
    }
}

static void cleanup_done(struct rt_call *call, const struct tt_err *err)
{
    struct cri_pruner *pruner = call->ctx;
    struct cri_pull *pull = first_pull(pruner);
    int code = err != NULL ? err->code : TT_OK;
    pruner->is_running = false;
    if (is_transient(code)) {
        return; /* the next health check or the next agent retries */
    }
    if (code != TT_OK && code != TT_ENOTFOUND) {
        record_error(pull, err);
    }
    if (pull->has_intent) {
        pull_records_end(pruner->driver->records, pull->name, code == TT_OK && !pull->has_error);
    }
    pull_remove(pull);
    cri_pruner_run(pruner);
}

void cri_pruner_run(struct cri_pruner *pruner)
{
    struct cri_driver *driver = pruner->driver;
    if (pruner->is_running || !driver->ready || driver->closing) {
        return;
    }
    while (!cri_is_containerd(driver) && !tt_list_empty(&pruner->queue)) {
        pull_remove(first_pull(pruner));
    }
    if (tt_list_empty(&pruner->queue)) {
        return;
    }
    pruner->is_running = true;
    pruner->call = (struct rt_call){.verb = RT_COLLECT_IMAGE,
                                    .image_age_ms = IMAGE_AGE_MS,
                                    .done = cleanup_done,
                                    .ctx = pruner};
    struct cri_op *op = TT_NEW(struct cri_op);
    op->driver = driver;
    op->call = &pruner->call;
    continue_cleanup(op);
}

/* ---- pulls ---- */

/* Formats `name` as containerd stores it: with its registry, and with a digest or else a tag. */
static void normalize(const char *name, char out[CRI_NAME_SIZE])
{
    char repository[PULL_REPOSITORY_SIZE];
    pull_records_repository_of(name, repository);
    const char *slash = strrchr(name, '/');
    const char *suffix = strchr(name, '@');
    if (suffix == NULL) {
        suffix = strchr(slash != NULL ? slash : name, ':');
    }
    (void)snprintf(out, CRI_NAME_SIZE, "%s%s", repository, suffix != NULL ? suffix : ":latest");
}

struct cri_pull_limits cri_pull_limits_of(const Tutti__Cri__ListImagesResponse *present)
{
    if (present == NULL) {
        return (struct cri_pull_limits){.names_max = CROWDED_NAMES_MAX};
    }
    size_t name_count = 0;
    for (size_t i = 0; i < present->n_images; i++) {
        name_count += present->images[i]->n_repo_tags + present->images[i]->n_repo_digests;
    }
    return (struct cri_pull_limits){.names_max = name_count > NODE_NAMES_MAX ? CROWDED_NAMES_MAX
                                                                             : IMAGE_NAMES_MAX,
                                    .collects = present->n_images >= NODE_IMAGES_MAX};
}

static void set_previous_id(struct cri_pull *pull, const Tutti__Cri__ListImagesResponse *present)
{
    for (size_t i = 0; present != NULL && i < present->n_images; i++) {
        const Tutti__Cri__Image *image = present->images[i];
        for (size_t j = 0; j < image->n_repo_tags; j++) {
            if (strcmp(image->repo_tags[j], pull->name) == 0) {
                (void)snprintf(pull->previous_id, sizeof pull->previous_id, "%s", image->id);
            }
        }
    }
}

/* Writes the pull's file. Omits fsync, because a tenant cannot cause a power failure. */
static int save(const struct cri_pull *pull, struct tt_err *err)
{
    int fd = open(pull->path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "create %s", pull->path);
    }
    int r = dprintf(fd, "%s", pull->name) < 0 ? TT_FAIL_ERRNO(err, errno, "write %s", pull->path)
                                              : TT_OK;
    (void)close(fd);
    return r;
}

int cri_pull_begin(struct cri_op *op, const Tutti__Cri__ListImagesResponse *present,
                   struct tt_err *err)
{
    struct cri_pruner *pruner = op->driver->pruner;
    uint64_t now_ms = tt_clock_ms(tt_clock_real()), wall_ms = tt_clock_wall_ms(tt_clock_real());
    /* Other runtimes may store a running pull in a repository that has no intent. */
    if (present != NULL && cri_is_containerd(op->driver) && now_ms >= pruner->publish_due_ms) {
        pruner->publish_due_ms = now_ms + PUBLISH_MS;
        pull_records_publish(op->driver->records, present);
    }
    struct cri_pull *pull = pull_new(
        tt_xasprintf("%s/%" PRIu64 "-%" PRIu64, pruner->dir, wall_ms, pruner->pull_count++),
        wall_ms);
    normalize(op->call->image, pull->name);
    pull->limits = cri_pull_limits_of(present);
    set_previous_id(pull, present);
    int r = save(pull, err);
    if (r != TT_OK) {
        pull_remove(pull);
        return r;
    }
    op->pull = pull;
    pull->op = op;
    tt_list_push_back(&pruner->pulling, &pull->link);
    return TT_OK;
}

int cri_pull_create_lease(struct cri_op *op, struct tt_err *err)
{
    char time[TT_TIME_TEXT_SIZE];
    Tutti__Containerd__Label expiry = TUTTI__CONTAINERD__LABEL__INIT, *labels = &expiry;
    Tutti__Containerd__CreateLeaseRequest request = TUTTI__CONTAINERD__CREATE_LEASE_REQUEST__INIT;
    (void)tt_time_format(op->pull->began_ms + LEASE_MS, time);
    expiry.key = cri_text("containerd.io/gc.expire");
    expiry.value = time;
    request.id = op->pull->lease_id;
    request.labels = &labels;
    request.n_labels = 1;
    return cri_op_first(op, CONTAINERD_LEASES "Create", &request.base,
                        &tutti__cri__empty__descriptor, CALL_MS, err);
}

const struct tt_http_header *cri_pull_lease(const struct cri_pull *pull)
{
    return &pull->lease;
}

bool cri_pull_found(struct cri_op *op, const Tutti__Cri__Image *image)
{
    struct cri_pull *pull = op->pull;
    char repository[PULL_REPOSITORY_SIZE], other[PULL_REPOSITORY_SIZE];
    size_t tags = image->n_repo_tags, count = tags + image->n_repo_digests;
    bool has_name = false;
    bool has_surplus = count - cri_has_immutable_name(image) > pull->limits.names_max;
    pull_records_repository_of(pull->name, repository);
    pull->has_image = true;
    pull->has_moved = pull->previous_id[0] != '\0' && strcmp(pull->previous_id, image->id) != 0;
    for (size_t i = 0; i < count; i++) {
        const char *name = i < tags ? image->repo_tags[i] : image->repo_digests[i - tags];
        pull_records_repository_of(name, other);
        if (strcmp(other, repository) != 0) {
            continue;
        }
        has_name = true;
        if (has_surplus && !cri_name_is_immutable(name) &&
            (i >= tags || strcmp(name, pull->name) == 0)) {
            add_candidate(pull, name);
        }
    }
    return has_name || !cri_is_containerd(op->driver);
}

/* Queues the cleanup of the timed-out pulls that began before the Unix time `before_ms`. */
static void release_resumable(struct cri_pruner *pruner, uint64_t before_ms)
{
    while (!tt_list_empty(&pruner->resumable) &&
           TT_CONTAINER_OF(pruner->resumable.next, struct cri_pull, link)->began_ms < before_ms) {
        tt_list_push_back(&pruner->queue, tt_list_pop_front(&pruner->resumable));
    }
    cri_pruner_run(pruner);
}

void cri_pull_end(struct cri_op *op, const struct tt_err *err)
{
    struct cri_pruner *pruner = op->driver->pruner;
    struct cri_pull *pull = TT_TAKE(op->pull);
    bool is_resumable =
        !pull->has_image && err != NULL &&
        (err->code == TT_ETIMEOUT || op->cri.grpc.status == TT_GRPC_DEADLINE_EXCEEDED);
    if (!pull->has_image) {
        add_candidate(pull, pull->name);
    }
    pull->has_intent =
        !pull->has_image && !is_resumable && op->is_settled && cri_is_containerd(op->driver);
    op->has_intent &= !pull->has_intent;
    pull->op = NULL;
    pull->share = is_resumable ? NULL : TT_TAKE(op->share);
    tt_list_remove(&pull->link);
    tt_list_push_back(is_resumable ? &pruner->resumable : &pruner->queue, &pull->link);
    release_resumable(pruner, tt_clock_wall_ms(tt_clock_real()) - RESUME_MS);
}

const char *cri_oldest_pull(const struct rt_driver *base)
{
    const struct cri_pruner *pruner = TT_CONTAINER_OF(base, const struct cri_driver, base)->pruner;
    if (!tt_list_empty(&pruner->resumable)) {
        return "";
    }
    if (!tt_list_empty(&pruner->pulling)) {
        return cri_op_namespace(TT_CONTAINER_OF(pruner->pulling.next, struct cri_pull, link)->op);
    }
    return pruner->is_running ? "" : NULL;
}

void cri_cancel_pulls(struct rt_driver *base, const char *ns, uint64_t pause_ms)
{
    struct cri_driver *driver = TT_CONTAINER_OF(base, struct cri_driver, base);
    const struct tt_list *head = &driver->pruner->pulling;
    cri_pause_pulls(driver, ns, pause_ms);
    for (const struct tt_list *at = head->next; at != head; at = at->next) {
        struct cri_op *op = TT_CONTAINER_OF(at, struct cri_pull, link)->op;
        if (strcmp(cri_op_namespace(op), ns) == 0) {
            tt_grpc_cancel(&op->cri.grpc);
        }
    }
    release_resumable(driver->pruner, UINT64_MAX);
}

/* ---- lifecycle ---- */

static void load_pull(struct cri_pruner *pruner, const char *file)
{
    uint64_t began_ms;
    if (!tt_str_to_u64(tt_str(file, strcspn(file, "-")), &began_ms)) {
        return;
    }
    struct cri_pull *pull = pull_new(tt_xasprintf("%s/%s", pruner->dir, file), began_ms);
    TT_AUTO_BUF struct tt_buf name;
    tt_buf_init(&name, CRI_NAME_SIZE);
    if (tt_file_read(pull->path, CRI_NAME_SIZE, &name, NULL) != TT_OK || name.len == 0) {
        pull_remove(pull);
        return;
    }
    (void)snprintf(pull->name, sizeof pull->name, "%.*s", TT_STR_ARG(tt_buf_view(&name)));
    add_candidate(pull, pull->name);
    tt_list_push_back(&pruner->queue, &pull->link);
}

int cri_pruner_new(struct cri_driver *driver, const char *root, struct cri_pruner **ret_pruner,
                   struct tt_err *err)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/image-pulls/pending", root);
    int r = tt_dir_create(path, 0700, err);
    if (r != TT_OK) {
        return r;
    }
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return TT_FAIL_ERRNO(err, errno, "open %s", path);
    }
    struct cri_pruner *pruner = TT_NEW(struct cri_pruner);
    pruner->driver = driver;
    pruner->dir = TT_TAKE(path);
    tt_list_init(&pruner->queue);
    tt_list_init(&pruner->pulling);
    tt_list_init(&pruner->resumable);
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        load_pull(pruner, entry->d_name);
    }
    (void)closedir(dir);
    *ret_pruner = pruner;
    return TT_OK;
}

void cri_pruner_free(struct cri_pruner *pruner)
{
    if (pruner == NULL) {
        return;
    }
    while (!tt_list_empty(&pruner->queue)) {
        pull_free(first_pull(pruner));
    }
    while (!tt_list_empty(&pruner->resumable)) {
        pull_free(TT_CONTAINER_OF(pruner->resumable.next, struct cri_pull, link));
    }
    tt_free(pruner->dir);
    tt_free(pruner);
}
