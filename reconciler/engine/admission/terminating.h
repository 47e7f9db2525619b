/* Provides admission's check for a terminating namespace to controllers.
 *
 * Ownership: arguments are borrowed.
 * Thread: the engine's loop.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_ADMISSION_TERMINATING_H
#define RECONCILER_ENGINE_ADMISSION_TERMINATING_H

#include "api/admission/terminating.h"
#include "reconciler/engine/pass.h"

/* Reports whether the object's namespace is being deleted. */
static inline bool tt_pass_in_terminating_namespace(const struct tt_pass *pass,
                                                    const struct tt_view *view)
{
    return tt_namespace_is_terminating(pass->version, view->ref.ns);
}

#endif
