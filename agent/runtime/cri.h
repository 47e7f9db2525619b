/* gRPC method prefixes of the Container Runtime Interface. Calls use lib/http/unary.h.
 * Source: CRI API runtime.v1 (field numbers in proto/cri.proto).
 *
 * Ownership: as in lib/http/unary.h.
 * Thread: as in lib/http/unary.h.
 * Errors: as in lib/http/unary.h. */
#ifndef AGENT_RUNTIME_CRI_H
#define AGENT_RUNTIME_CRI_H

#include "lib/http/unary.h"

#define CRI_RUNTIME "/runtime.v1.RuntimeService/"
#define CRI_IMAGES  "/runtime.v1.ImageService/"
/* containerd's own service on the same socket (proto/containerd.proto). */
#define CONTAINERD_SERVICES   "/containerd.services."
#define CONTAINERD_CONTAINERS CONTAINERD_SERVICES "containers.v1.Containers/"
#define CONTAINERD_CONTENT    CONTAINERD_SERVICES "content.v1.Content/"
#define CONTAINERD_IMAGES     CONTAINERD_SERVICES "images.v1.Images/"
#define CONTAINERD_LEASES     CONTAINERD_SERVICES "leases.v1.Leases/"
#define CONTAINERD_SNAPSHOTS  CONTAINERD_SERVICES "snapshots.v1.Snapshots/"
#define CONTAINERD_TASKS      CONTAINERD_SERVICES "tasks.v1.Tasks/"
/* Marks the image names that its CRI plugin manages. */
#define CONTAINERD_IMAGE_LABEL "io.cri-containerd.image"
/* containerd's default snapshotter, and the directories of its plugins below its root. */
#define CONTAINERD_OVERLAY         "overlayfs"
#define CONTAINERD_SNAPSHOTTER_DIR "/io.containerd.snapshotter.v1."
#define CONTAINERD_OVERLAY_DIR     CONTAINERD_SNAPSHOTTER_DIR CONTAINERD_OVERLAY
#define CONTAINERD_CRI_DIR         "io.containerd.grpc.v1.cri"

#endif
