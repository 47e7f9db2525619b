/* One installation of a provider package (docs/adr/0361-install-providers-by-source.md).
 *
 *   job.c      looks in the cache, selects a version, verifies the package and stores it
 *   origin.c   reads filesystem mirrors, network mirrors and registries
 *   package.c  hashes packages and extracts their executable
 *
 * Ownership: all strings are in the job's arena.
 * Thread: every function blocks; a job belongs to one thread at a time.
 * Errors: TT_ECONFLICT for a checksum or signature that does not match. */
#ifndef RECONCILER_TERRAFORM_INSTALL_JOB_H
#define RECONCILER_TERRAFORM_INSTALL_JOB_H

#include <stdatomic.h>

#include "base/mem.h"
#include "model/kinds/infra/provider_source.h"
#include "reconciler/terraform/install/options.h"

#if defined(__aarch64__)
#define INSTALL_ARCH "arm64"
#else
#define INSTALL_ARCH "amd64"
#endif
#define INSTALL_PLATFORM "linux_" INSTALL_ARCH

enum { HASH_TEXT_SIZE = 68, SHA256_TEXT_SIZE = 65 };

/* A set of valid package hashes. */
struct hashes {
    char items[TT_PROVIDER_HASHES_MAX][HASH_TEXT_SIZE];
    size_t count;
};
/* Adds `hash`, unless it is invalid, of an unknown scheme or present, or the set is full. */
void hashes_add(struct hashes *set, struct tt_str hash);

struct package {
    const char *path;              /* of the executable */
    char sha256[SHA256_TEXT_SIZE]; /* of the executable */
    struct hashes hashes;          /* computed from the package */
};

struct job {
    const struct tt_install_options *options;
    const char *data_dir;
    const atomic_bool *is_cancelled;
    struct tt_arena *arena;
    struct tt_provider_source source;
    const char *address;     /* "HOST/NAMESPACE/TYPE" */
    const char *constraints; /* may be "" */
    struct hashes trusted;   /* the package must have one of these, unless there are none */
    const char *staging;     /* a name that no running job has; job_run makes it a path */
    /* Results. */
    const char *version;
    const char *origin;      /* the entry of options->mirrors that offers `version` */
    const char *registry;    /* the base URL of the registry's provider API, once discovered */
    struct hashes published; /* what the origin lists for this platform */
    struct hashes others;    /* what it lists for other Linux platforms */
    struct package package;
};
/* Installs the newest version that satisfies the constraints, and fills in the results. If they
 * name one version and the cache has a trusted package of it, downloads nothing and sets only the
 * version and the package's path and sha256. Uses only filesystem mirrors if options->allow is
 * NULL. Returns TT_EFORBIDDEN if options->allow excludes the source or a download would need it. */
int job_run(struct job *job, struct tt_err *err) TT_MUST_USE;
/* Formats a string in the job's arena. Returns "", which names no file or URL, if that is full. */
const char *job_format(struct job *job, const char *fmt, ...) TT_PRINTF(2, 3);

/* Sets job->version and job->origin if `origin` offers a version that satisfies the constraints and
 * is newer than job->version; finding none is not an error. `origin` is the absolute path or the
 * URL of a mirror, or "direct" for the source's registry, which also sets job->registry. */
int origin_select(struct job *job, const char *origin, struct tt_err *err) TT_MUST_USE;
/* Stores in *ret_path the archive or directory of job->version from job->origin. A filesystem
 * mirror's package stays in place and has no published hashes. Otherwise downloads the archive into
 * job->staging, fills job->published and job->others, and verifies a registry's signature of them.
 * The caller must compare the package with those hashes. */
int origin_fetch(struct job *job, const char **ret_path, struct tt_err *err) TT_MUST_USE;

/* Fills job->package from a zip archive, whose executable it extracts into job->staging, or from a
 * directory, whose executable stays in place. */
int package_read(struct job *job, const char *path, struct tt_err *err) TT_MUST_USE;
/* Computes the SHA-256 checksum of a regular file, in hexadecimal. */
int package_hash_file(const struct job *job, const char *path, char ret[SHA256_TEXT_SIZE],
                      struct tt_err *err) TT_MUST_USE;

#endif
