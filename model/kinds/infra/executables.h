/* The playbooks, installers and server providers that Servers, Software and ServerPools name. A
 * user needs a grant for each (ADR 0324), and must not pass input to the others (ADR 0906).
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_INFRA_EXECUTABLES_H
#define MODEL_KINDS_INFRA_EXECUTABLES_H

#include "lib/json/json.h"

/* Reports whether this is Server, Software or ServerPool. */
bool tt_kind_has_executables(struct tt_str group, struct tt_str kind);
/* Reports whether `spec` names an executable that `stored`, which may be NULL, does not. */
bool tt_names_new_executable(yyjson_mut_val *spec, yyjson_mut_val *stored);

#endif
