/* The bare repositories that make repeated fetches incremental. Each key has its own, so objects
 * never share data that was fetched with another's credentials. A repository is disposable: it is
 * recreated after a failure or a crash, when its URL changes and when it has grown too large.
 *
 * Ownership: the cache owns its directory; arguments are borrowed.
 * Thread: one at a time; all functions but new and free block.
 * Errors: removal is best effort, and an eviction retries it an hour later. */
#ifndef RECONCILER_PROVIDER_GIT_CACHE_H
#define RECONCILER_PROVIDER_GIT_CACHE_H

#include "base/str.h"

struct git_cache;
/* Creates a cache in `dir` whose idle repositories total at most `size_max` bytes. A repository
 * that is larger than `repository_size_max` is not reused. */
struct git_cache *git_cache_new(const char *dir, uint64_t size_max, uint64_t repository_size_max);
void git_cache_free(struct git_cache *cache);
/* Reserves the repository of `key`, creating it if necessary, and stores its absolute path in
 * *ret_path, which the caller frees. Returns TT_EBUSY if it is already reserved. Recreates it empty
 * unless it was kept for the same `url`. */
int git_cache_acquire(struct git_cache *cache, struct tt_str key, struct tt_str url,
                      char **ret_path, struct tt_err *err) TT_MUST_USE;
/* Ends the reservation of `key`, which must be reserved. Keeps the repository for `url`, or removes
 * it if `url` is empty. Then evicts the idle repositories that are too large or unused for a week,
 * and the least recently used ones above the cache's size limit. If the key is NAMESPACE/ID and its
 * namespace uses over a quarter of that limit, the namespace's other repositories go first. */
void git_cache_release(struct git_cache *cache, struct tt_str key, struct tt_str url);
/* Removes the repository of `key` unless it is reserved. */
void git_cache_remove(struct git_cache *cache, struct tt_str key);

#endif
