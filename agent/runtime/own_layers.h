/* Records which of containerd's snapshots were the writable layers of this agent's containers.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: ignored; the layer then counts as another program's. */
#ifndef AGENT_RUNTIME_OWN_LAYERS_H
#define AGENT_RUNTIME_OWN_LAYERS_H

#include <stdbool.h>

/* Records the layer at `path`, which is SNAPSHOTTER/snapshots/NUMBER or a path below it. */
void own_layers_add(const char *path);
/* Reports whether own_layers_add has recorded the layer at `path`, even if it has been removed. */
bool own_layers_has(const char *path);

#endif
