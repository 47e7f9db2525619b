/* Lists the objects that are deleted together with a Stack or a Namespace.
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: none; the text states what could not be read. */
#ifndef CTL_OBJECTS_CONTENTS_H
#define CTL_OBJECTS_CONTENTS_H

#include "ctl/common/targets.h"

struct ctl_contents {
    struct ctl_session *session;
    const struct ctl_resources *resources;
    bool is_orphaning; /* --cascade=orphan, with which a Stack retains its objects */
};
/* Queries the server and appends to `text` a list of the objects that would be deleted together
 * with `target`, a Stack in the namespace `ns` or a Namespace (`ns` is ""). Deletes nothing.
 * Appends nothing for other kinds and for an object that does not exist. */
void ctl_contents_write(const struct ctl_contents *contents, const struct ctl_target *target,
                        struct tt_str ns, struct tt_buf *text);

#endif
