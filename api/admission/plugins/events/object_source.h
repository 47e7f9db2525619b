/* Authorizes ObjectSources, for admission and for their controller (deputy.h).
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the missing permission. */
#ifndef API_ADMISSION_PLUGINS_EVENTS_OBJECT_SOURCE_H
#define API_ADMISSION_PLUGINS_EVENTS_OBJECT_SOURCE_H

#include "api/admission/object.h"

/* Checks that admission->subject may watch all objects of `kind` (in `ns`, unless the kind is
 * cluster-scoped) and create topics/publish for the Topic `topic` in `ns`. Passes if the subject is
 * NULL. */
int tt_authorize_object_source(struct tt_admission *admission, struct tt_str ns,
                               const struct tt_kind *kind, struct tt_str topic,
                               struct tt_err *err) TT_MUST_USE;

#endif
