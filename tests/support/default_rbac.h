/* Builds RBAC indexes for tests, from a store's contents or from the default roles.
 *
 * Ownership: the caller owns the returned reference.
 * Thread: single-threaded.
 * Errors: assertions. */
#ifndef TESTS_SUPPORT_DEFAULT_RBAC_H
#define TESTS_SUPPORT_DEFAULT_RBAC_H

#include <stdio.h>

#include "api/auth/rbac.h"
#include "api/auth/roles.h"
#include "tests/support/store_fixture.h"

static inline struct tt_rbac *rbac_of(struct store_fixture *f)
{
    struct tt_version *version = tt_store_version(f->store);
    struct tt_rbac *rbac = tt_rbac_new(version);
    tt_version_unref(version);
    return rbac;
}

/* Writes the default roles to the store and returns its RBAC index. */
static inline struct tt_rbac *default_rbac(struct store_fixture *f)
{
    for (size_t i = 0; i < tt_default_role_count(); i++) {
        const struct tt_default_role role = tt_default_role_get(i);
        char key[256];
        int size = snprintf(key, sizeof key, TT_RBAC_PREFIX "%s//%s", role.resource, role.name);
        TT_ASSERT(size > 0 && (size_t)size < sizeof key);
        (void)store_fixture_put(f, key, role.json);
    }
    return rbac_of(f);
}

#endif
