/* Where the calls of the Container Runtime Interface go; how they are made: lib/http/unary.h.
 *
 * Ownership, thread, errors: see there. Source: CRI API runtime.v1 (field numbers in
 * proto/cri.proto). */
#ifndef AGENT_RUNTIME_CRI_H
#define AGENT_RUNTIME_CRI_H

#include "lib/http/unary.h"

#define CRI_RUNTIME "/runtime.v1.RuntimeService/"
#define CRI_IMAGES  "/runtime.v1.ImageService/"

#endif
