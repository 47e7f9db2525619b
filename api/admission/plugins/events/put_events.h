/* The permissions that an events:putEvents task needs.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the missing permission. */
#ifndef API_ADMISSION_PLUGINS_EVENTS_PUT_EVENTS_H
#define API_ADMISSION_PLUGINS_EVENTS_PUT_EVENTS_H

#include "api/admission/object.h"

/* Checks that admission->subject, if any, may create topics/publish in `ns` for the Topic that each
 * of the task's input.Entries names in EventBusName ("default" if absent). Skips an invalid name,
 * and entries beyond TT_PUT_ENTRIES_MAX, because a task with more fails. */
int tt_authorize_put_events(struct tt_admission *admission, struct tt_str ns, yyjson_mut_val *input,
                            struct tt_err *err) TT_MUST_USE;

#endif
