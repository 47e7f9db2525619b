/* Each record is an empty file whose name is its kind and a SHA-256 hash of its subject:
 *
 *   intent  repository            a pull is running, or its outcome is unknown
 *   pulled  image ID, repository  the agent pulled the image from there; "" means from anywhere
 *   grant   image ID, credentials these credentials pulled the image
 *   public  image ID              the image was preloaded or pulled anonymously
 *   origin  image ID, repository  the image was preloaded there; overrides pulled, intent, crowded
 *   crowded image ID              replaces further pulled records: all repositories have one
 *   kept    image ID              the image was preloaded when it became crowded
 *
 * An image is preloaded if one of its names is in a repository that has an origin record, or that
 * has no pulled, intent or crowded record. A pull first marks the preloaded
 * images of its repository as public, so it cannot take them away from other pods.
 *
 * A name does not reveal the image, so each image also has a directory with hard links to its
 * records. Only pruning and the limits read it. An image without its pulled records would count as
 * preloaded, so its absence from a list is not enough: a restarted runtime may have lost access to
 * its storage. Records are pruned only if the same run of the runtime had the image earlier. */
#include "agent/runtime/pull_records.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/map.h"

enum {
    DIR_SIZE = 512,
    PATH_SIZE = 640,
    INTENTS_MAX = 1024,
    IMAGES_MAX = 16384,
    PULLED_MAX = 16, /* records per image */
    GRANTS_MAX = 32,
    PRUNE_COUNT_MAX = 256, /* files per call; a pull usually adds four */
};

struct pull_records {
    char dir[DIR_SIZE];
    struct tt_map *running; /* struct intent by repository */
    struct tt_map *seen;    /* struct sighting by image ID */
    uint64_t round;         /* counts lists */
};
struct sighting {
    uint64_t round;    /* of the last list that had the image */
    uint64_t prune_ms; /* monotonic; 0 = not missing from any list since then */
};
struct intent {
    size_t pulls;      /* running */
    bool is_unsettled; /* an ended pull may have left an unrecorded image */
};
struct record {
    const char *kind;
    const char *subject[3]; /* NULL counts as "" */
};

static void path_of(const struct pull_records *records, struct record record, char out[PATH_SIZE])
{
    unsigned char parts[3][SHA256_DIGEST_LENGTH], digest[SHA256_DIGEST_LENGTH];
    char hex[2 * SHA256_DIGEST_LENGTH + 1];
    for (size_t i = 0; i < 3; i++) {
        const char *text = record.subject[i] != NULL ? record.subject[i] : "";
        (void)SHA256((const unsigned char *)text, strlen(text), parts[i]);
    }
    (void)SHA256((const unsigned char *)parts, sizeof parts, digest);
    (void)tt_hex_encode(digest, sizeof digest, hex);
    (void)snprintf(out, PATH_SIZE, "%s/%s-%s", records->dir, record.kind, hex);
}

/* Returns 0 if the record exists, and otherwise an errno. */
static int look_up(const struct pull_records *records, struct record record)
{
    char path[PATH_SIZE];
    path_of(records, record, path);
    return access(path, F_OK) == 0 ? 0 : errno;
}

static int put(const struct pull_records *records, struct record record, struct tt_err *err)
{
    char path[PATH_SIZE];
    path_of(records, record, path);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "create %s", path);
    }
    (void)futimens(fd, NULL); /* see count_records */
    (void)close(fd);          /* nothing was written */
    if (strcmp(record.kind, "intent") != 0) {
        char dir[PATH_SIZE];
        path_of(records, (struct record){"image", {record.subject[0]}}, dir);
        TT_AUTO_FREE char *entry = tt_xasprintf("%s%s", dir, strrchr(path, '/'));
        (void)mkdir(dir, 0700);
        TT_IGNORE(link(path, entry)); /* a record without a link is never pruned */
    }
    return TT_OK;
}

/* Returns the number of the image's records of `kind`, and the name of the least recently written
 * one in `oldest`. */
static size_t count_records(const struct pull_records *records, const char *id, const char *kind,
                            char oldest[NAME_MAX + 1])
{
    char path[PATH_SIZE];
    size_t count = 0;
    int64_t oldest_ns = INT64_MAX;
    path_of(records, (struct record){"image", {id}}, path);
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return 0;
    }
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        struct stat st;
        if (strncmp(entry->d_name, kind, strlen(kind)) != 0 ||
            fstatat(dirfd(dir), entry->d_name, &st, 0) != 0) {
            continue;
        }
        count++;
        int64_t time_ns = st.st_mtim.tv_sec * 1000000000 + st.st_mtim.tv_nsec;
        if (time_ns < oldest_ns) {
            oldest_ns = time_ns;
            (void)snprintf(oldest, NAME_MAX + 1, "%s", entry->d_name);
        }
    }
    (void)closedir(dir);
    return count;
}

/* Notes that the runtime has the image. */
static void see(struct pull_records *records, const char *id)
{
    struct sighting *sighting = tt_map_get(records->seen, tt_str_c(id));
    if (sighting == NULL) {
        sighting = TT_NEW(struct sighting);
        if (tt_map_set(records->seen, tt_str_c(id), sighting, NULL) != TT_OK) {
            tt_free(sighting);
            return;
        }
    }
    *sighting = (struct sighting){.round = records->round};
}

void pull_records_repository_of(const char *name, char out[PULL_REPOSITORY_SIZE])
{
    struct tt_str path = tt_str(name, strcspn(name, "@"));
    struct tt_str host = TT_STR("docker.io");
    ptrdiff_t slash = tt_str_find(path, '/');
    struct tt_str first = tt_str_head(path, slash > 0 ? (size_t)slash : 0);
    if (tt_str_find(first, '.') >= 0 || tt_str_find(first, ':') >= 0 ||
        tt_str_eq_c(first, "localhost")) {
        host = tt_str_eq_c(first, "index.docker.io") ? host : first;
        path = tt_str_skip(path, first.len + 1);
    }
    ptrdiff_t colon = tt_str_find(path, ':');
    path = colon >= 0 ? tt_str_head(path, (size_t)colon) : path;
    bool is_official = tt_str_eq_c(host, "docker.io") && tt_str_find(path, '/') < 0;
    (void)snprintf(out, PULL_REPOSITORY_SIZE, "%.*s/%s%.*s", TT_STR_ARG(host),
                   is_official ? "library/" : "", TT_STR_ARG(path)); /* valid names fit */
}

/* Formats the repository of the image's name number `index`. Returns false after the last name. */
static bool repository_at(const Tutti__Cri__Image *image, size_t index,
                          char out[PULL_REPOSITORY_SIZE])
{
    size_t tags = image->n_repo_tags;
    if (index >= tags + image->n_repo_digests) {
        return false;
    }
    pull_records_repository_of(
        index < tags ? image->repo_tags[index] : image->repo_digests[index - tags], out);
    return true;
}

static bool is_in(const Tutti__Cri__Image *image, const char *repository)
{
    char other[PULL_REPOSITORY_SIZE];
    for (size_t i = 0; repository_at(image, i, other); i++) {
        if (strcmp(other, repository) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_absent(const struct pull_records *records, struct record record)
{
    return look_up(records, record) == ENOENT;
}

static bool has_origin(const struct pull_records *records, const char *id, const char *repository)
{
    return look_up(records, (struct record){"origin", {id, repository}}) == 0;
}

/* Reports whether the image `id` is preloaded in `repository`. Any tenant can pull or crowd an
 * image, so neither cancels an origin record. */
static bool is_preloaded_in(const struct pull_records *records, const char *id,
                            const char *repository)
{
    return has_origin(records, id, repository) ||
           (is_absent(records, (struct record){"pulled", {id, repository}}) &&
            is_absent(records, (struct record){"intent", {repository}}) &&
            is_absent(records, (struct record){"crowded", {id}}));
}

const char *pull_records_preloaded_name(const struct pull_records *records,
                                        const Tutti__Cri__Image *image)
{
    char repository[PULL_REPOSITORY_SIZE];
    size_t i = 0, tags = image->n_repo_tags;
    for (; repository_at(image, i, repository); i++) {
        if (is_preloaded_in(records, image->id, repository)) {
            return i < tags ? image->repo_tags[i] : image->repo_digests[i - tags];
        }
    }
    return i == 0 && is_absent(records, (struct record){"pulled", {image->id}}) ? image->id : NULL;
}

/* Records that all pods may use the preloaded `image`, and in which repositories it is. */
static int put_preloaded(const struct pull_records *records, const Tutti__Cri__Image *image,
                         struct tt_err *err)
{
    char repository[PULL_REPOSITORY_SIZE];
    const struct record public = {"public", {image->id}};
    int r = look_up(records, public) == 0 ? TT_OK : put(records, public, err);
    for (size_t i = 0; r == TT_OK && repository_at(image, i, repository); i++) {
        if (!has_origin(records, image->id, repository) &&
            is_preloaded_in(records, image->id, repository)) {
            r = put(records, (struct record){"origin", {image->id, repository}}, err);
        }
    }
    return r;
}

static bool is_preloaded(const struct pull_records *records, const Tutti__Cri__Image *image)
{
    return pull_records_preloaded_name(records, image) != NULL;
}

static struct record grant_of(const Tutti__Cri__Image *image, const struct rt_auth *auth)
{
    return auth->user != NULL ? (struct record){"grant", {image->id, auth->user, auth->password}}
                              : (struct record){"public", {image->id}};
}

bool pull_records_allow(const struct pull_records *records, const Tutti__Cri__Image *image,
                        const struct rt_auth *auth)
{
    return look_up(records, (struct record){"public", {image->id}}) == 0 ||
           look_up(records, grant_of(image, auth)) == 0 || is_preloaded(records, image);
}

bool pull_records_has_pulled(const struct pull_records *records, const Tutti__Cri__Image *image,
                             const char *name)
{
    char repository[PULL_REPOSITORY_SIZE];
    pull_records_repository_of(name, repository);
    return look_up(records, (struct record){"pulled", {image->id, repository}}) == 0 ||
           (look_up(records, (struct record){"crowded", {image->id}}) == 0 &&
            is_absent(records, (struct record){"origin", {image->id, repository}}));
}

bool pull_records_may_remove(const struct pull_records *records, const Tutti__Cri__Image *image,
                             const char *sandbox_image)
{
    char repository[PULL_REPOSITORY_SIZE];
    pull_records_repository_of(sandbox_image, repository);
    bool may_remove =
        !is_in(image, repository) && look_up(records, (struct record){"pulled", {image->id}}) == 0;
    if (look_up(records, (struct record){"crowded", {image->id}}) == 0) {
        return may_remove && look_up(records, (struct record){"kept", {image->id}}) == ENOENT;
    }
    for (size_t i = 0; may_remove && repository_at(image, i, repository); i++) {
        may_remove = look_up(records, (struct record){"pulled", {image->id, repository}}) == 0 &&
                     !has_origin(records, image->id, repository);
    }
    return may_remove;
}

/* Records that all names of the image count as pulled. A preloaded image keeps its privileges. */
static int put_crowded(const struct pull_records *records, const Tutti__Cri__Image *image,
                       struct tt_err *err)
{
    int r = TT_OK;
    if (is_preloaded(records, image)) {
        r = put_preloaded(records, image, err);
        if (r == TT_OK) {
            r = put(records, (struct record){"kept", {image->id}}, err);
        }
    }
    return r != TT_OK ? r : put(records, (struct record){"crowded", {image->id}}, err);
}

static int put_pulled(const struct pull_records *records, const Tutti__Cri__Image *image,
                      const char *repository, struct tt_err *err)
{
    char oldest[NAME_MAX + 1];
    const struct record record = {"pulled", {image->id, repository}};
    int r = put(records, (struct record){"pulled", {image->id}}, err);
    if (r != TT_OK || look_up(records, record) == 0) {
        return r;
    }
    return count_records(records, image->id, "pulled", oldest) < PULLED_MAX
               ? put(records, record, err)
               : put_crowded(records, image, err);
}

/* Records the credentials. Beyond GRANTS_MAX, those that pulled least recently must pull again. */
static int put_grant(const struct pull_records *records, const Tutti__Cri__Image *image,
                     const struct rt_auth *auth, struct tt_err *err)
{
    char oldest[NAME_MAX + 1], dir[PATH_SIZE];
    const struct record grant = grant_of(image, auth);
    if (look_up(records, grant) != 0 &&
        count_records(records, image->id, "grant", oldest) >= GRANTS_MAX) {
        path_of(records, (struct record){"image", {image->id}}, dir);
        TT_AUTO_FREE char *record = tt_xasprintf("%s/%s", records->dir, oldest);
        TT_AUTO_FREE char *entry = tt_xasprintf("%s/%s", dir, oldest);
        (void)unlink(record); /* a record that remains is harmless */
        (void)unlink(entry);
    }
    return put(records, grant, err);
}

/* Records the origin of the repository's images. An intent that an interrupted pull left behind
 * becomes pulled records here, so that it can be removed afterwards. */
static int classify(const struct pull_records *records, const char *repository,
                    const Tutti__Cri__ListImagesResponse *present, struct tt_err *err)
{
    for (size_t i = 0; i < present->n_images; i++) {
        const Tutti__Cri__Image *image = present->images[i];
        if (!is_in(image, repository)) {
            continue;
        }
        int r = is_preloaded_in(records, image->id, repository)
                    ? put_preloaded(records, image, err)
                    : put_pulled(records, image, repository, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

void pull_records_publish(const struct pull_records *records,
                          const Tutti__Cri__ListImagesResponse *present)
{
    for (size_t i = 0; i < present->n_images; i++) {
        const Tutti__Cri__Image *image = present->images[i];
        /* A running pull can register the ID of its image before the names. */
        bool has_name = image->n_repo_tags + image->n_repo_digests > 0;
        if (has_name && is_preloaded(records, image)) {
            (void)put_preloaded(records, image, NULL); /* a pull of its repository tries again */
        }
    }
}

int pull_records_begin(struct pull_records *records, const char *name,
                       const Tutti__Cri__ListImagesResponse *present, struct tt_err *err)
{
    char repository[PULL_REPOSITORY_SIZE];
    pull_records_repository_of(name, repository);
    struct intent *intent = tt_map_get(records->running, tt_str_c(repository));
    if (intent != NULL) {
        intent->pulls++;
        return TT_OK;
    }
    int r = present != NULL ? classify(records, repository, present, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    intent = TT_NEW(struct intent);
    intent->pulls = 1;
    /* Without a list, the images of an interrupted pull remain unrecorded. */
    intent->is_unsettled =
        present == NULL && look_up(records, (struct record){"intent", {repository}}) != ENOENT;
    r = tt_map_set(records->running, tt_str_c(repository), intent, err);
    if (r != TT_OK) {
        tt_free(intent);
        return r;
    }
    r = put(records, (struct record){"intent", {repository}}, err);
    if (r == TT_OK) {
        r = tt_dir_sync(records->dir, err);
    }
    if (r != TT_OK) {
        pull_records_end(records, name, true);
    }
    return r;
}

int pull_records_add(struct pull_records *records, const char *name, const Tutti__Cri__Image *image,
                     const struct rt_auth *auth, struct tt_err *err)
{
    char repository[PULL_REPOSITORY_SIZE];
    pull_records_repository_of(name, repository);
    see(records, image->id);
    /* A runtime may resolve a short name to another registry. All names then count as pulled. */
    bool is_alias = !is_in(image, repository);
    int r = put_pulled(records, image, repository, err);
    for (size_t i = 0; r == TT_OK && is_alias && repository_at(image, i, repository); i++) {
        r = put_pulled(records, image, repository, err);
    }
    if (r == TT_OK) {
        r = put_grant(records, image, auth, err);
    }
    return r != TT_OK ? r : tt_dir_sync(records->dir, err);
}

void pull_records_end(struct pull_records *records, const char *name, bool is_settled)
{
    char repository[PULL_REPOSITORY_SIZE], path[PATH_SIZE];
    pull_records_repository_of(name, repository);
    struct intent *intent = tt_map_get(records->running, tt_str_c(repository));
    intent->is_unsettled |= !is_settled;
    if (--intent->pulls > 0) {
        return;
    }
    if (!intent->is_unsettled) {
        path_of(records, (struct record){"intent", {repository}}, path);
        (void)unlink(path); /* the next pull settles an intent that remains */
    }
    (void)tt_map_remove(records->running, tt_str_c(repository));
}

/* Removes records of the image, and deducts each from *left. Returns false if *left ran out. */
static bool prune_image(const struct pull_records *records, struct tt_str id, size_t *left)
{
    char path[PATH_SIZE];
    TT_AUTO_FREE char *text = tt_str_xdup(id);
    path_of(records, (struct record){"image", {text}}, path);
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return true;
    }
    for (const struct dirent *entry; *left > 0 && (entry = readdir(dir)) != NULL;) {
        if (entry->d_name[0] != '.') {
            TT_AUTO_FREE char *record = tt_xasprintf("%s/%s", records->dir, entry->d_name);
            (void)unlink(record); /* a record that remains is harmless */
            (void)unlinkat(dirfd(dir), entry->d_name, 0);
            --*left;
        }
    }
    (void)closedir(dir);
    return rmdir(path) == 0 || *left > 0;
}

void pull_records_prune(struct pull_records *records, const Tutti__Cri__ListImagesResponse *present,
                        uint64_t now_ms)
{
    size_t left = PRUNE_COUNT_MAX;
    struct tt_str id;
    void *value;
    records->round++;
    for (size_t i = 0; i < present->n_images; i++) {
        see(records, present->images[i]->id);
    }
    for (size_t cursor = 0; tt_map_next(records->seen, &cursor, &id, &value);) {
        struct sighting *sighting = value;
        if (sighting->round == records->round) {
            continue;
        }
        if (sighting->prune_ms == 0) {
            sighting->prune_ms = now_ms + PULL_RECORDS_PRUNE_MS;
        } else if (now_ms >= sighting->prune_ms && left > 0 && prune_image(records, id, &left)) {
            (void)tt_map_remove(records->seen, id); /* safe during iteration */
        }
    }
}

void pull_records_runtime_lost(struct pull_records *records)
{
    tt_map_free(records->seen);
    records->seen = tt_map_new(IMAGES_MAX, tt_free);
}

int pull_records_new(const char *root, struct pull_records **ret_records, struct tt_err *err)
{
    struct pull_records *records = TT_NEW(struct pull_records);
    (void)snprintf(records->dir, sizeof records->dir, "%s/image-pulls", root);
    int r = tt_dir_create(records->dir, 0700, err);
    if (r != TT_OK) {
        tt_free(records);
        return r;
    }
    records->running = tt_map_new(INTENTS_MAX, tt_free);
    records->seen = tt_map_new(IMAGES_MAX, tt_free);
    *ret_records = records;
    return TT_OK;
}

void pull_records_free(struct pull_records *records)
{
    if (records != NULL) {
        tt_map_free(records->running);
        tt_map_free(records->seen);
        tt_free(records);
    }
}
