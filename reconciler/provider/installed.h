/* Finds the provider executables that an operator has installed. An executable must be directly in
 * the providers directory. Both must be owned by root or the server's user, and be writable only by
 * their owner.
 *
 * Ownership: the path is allocated in the arena.
 * Thread: any.
 * Errors: TT_ENOTFOUND; TT_EFORBIDDEN if others can modify the executable. Messages include the
 * remedy. */
#ifndef RECONCILER_PROVIDER_INSTALLED_H
#define RECONCILER_PROVIDER_INSTALLED_H

#include "base/mem.h"
#include "base/str.h"

/* Finds the provider executable `name` in `dir` (NULL if no directory is configured) and stores its
 * path, allocated in the arena, in *ret_path. Returns TT_ENOTFOUND if it is missing or `name` is
 * not 1 to 63 lowercase letters, digits and non-leading hyphens. Returns TT_EFORBIDDEN if other
 * users can modify it or `dir`. */
int tt_installed_find(const char *dir, struct tt_str name, struct tt_arena *arena,
                      const char **ret_path, struct tt_err *err) TT_MUST_USE;

#endif
