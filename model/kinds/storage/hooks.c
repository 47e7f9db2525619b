/* The hooks of the storage kinds; see model/kinds/area.h. */
#include "model/kinds/storage/hooks.h"

#define NO_IMMEDIATE "tutti.dev/local claims always wait for their first pod"
#define NO_CSI       "CSI drivers are not supported yet: the field is stored but has no effect"

static const struct tt_field_warning persistent_volume_claim_warnings[] = {
    {"spec.accessModes", "ReadWriteOncePod", TT_WARN_NO_RWOP},
    {"spec.dataSource", NULL, TT_WARN_NO_EFFECT},
    {"spec.dataSourceRef", NULL, TT_WARN_NO_EFFECT},
    {"spec.resources.limits", NULL, TT_WARN_NO_LIMIT},
    {"spec.volumeAttributesClassName", NULL, TT_WARN_NO_EFFECT},
    {"spec.volumeMode", "Block", TT_WARN_NO_START},
    {.path = NULL},
};

static const struct tt_field_warning persistent_volume_warnings[] = {
    {"spec.csi", NULL, TT_WARN_NO_START},
    {"spec.local.fsType", NULL, TT_WARN_NO_EFFECT},
    {"spec.mountOptions", NULL, TT_WARN_NO_EFFECT},
    {"spec.nfs", NULL, TT_WARN_NO_START},
    {"spec.persistentVolumeReclaimPolicy", "Recycle", TT_WARN_NO_EFFECT},
    {"spec.volumeAttributesClassName", NULL, TT_WARN_NO_EFFECT},
    {"spec.volumeMode", "Block", TT_WARN_NO_START},
    {.path = NULL},
};

static const struct tt_field_warning storage_class_warnings[] = {
    {"allowVolumeExpansion", NULL, TT_WARN_NO_EFFECT},
    {"allowedTopologies", NULL, TT_WARN_NO_EFFECT},
    {"mountOptions", NULL, TT_WARN_NO_EFFECT},
    {"parameters", NULL, TT_WARN_NO_EFFECT},
    {"volumeBindingMode", "Immediate", NO_IMMEDIATE},
    {.path = NULL},
};

static const struct tt_field_warning csi_driver_warnings[] = {
    {"spec", NULL, NO_CSI},
    {.path = NULL},
};

static const struct tt_field_warning csi_node_warnings[] = {
    {"spec", NULL, NO_CSI},
    {.path = NULL},
};

static const struct tt_field_warning csi_storage_capacity_warnings[] = {
    {"capacity", NULL, NO_CSI},
    {"maximumVolumeSize", NULL, NO_CSI},
    {"nodeTopology", NULL, NO_CSI},
    {"storageClassName", NULL, NO_CSI},
    {.path = NULL},
};

static const struct tt_field_warning volume_attachment_warnings[] = {
    {"spec", NULL, NO_CSI},
    {.path = NULL},
};

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND("storage.k8s.io", "CSIDriver", "csidrivers"), .warnings = csi_driver_warnings},
    {TT_KIND("storage.k8s.io", "CSINode", "csinodes"), .warnings = csi_node_warnings},
    {TT_KIND("storage.k8s.io", "CSIStorageCapacity", "csistoragecapacities"),
     .warnings = csi_storage_capacity_warnings},
    {TT_KIND("", "PersistentVolume", "persistentvolumes"), .strategy.agents = TT_AGENT_VOLUMES,
     .warnings = persistent_volume_warnings},
    {TT_KIND("", "PersistentVolumeClaim", "persistentvolumeclaims"),
     .warnings = persistent_volume_claim_warnings},
    {TT_KIND("storage.k8s.io", "StorageClass", "storageclasses"),
     .warnings = storage_class_warnings},
    {TT_KIND("storage.k8s.io", "VolumeAttachment", "volumeattachments"),
     .warnings = volume_attachment_warnings},
};

static const struct tt_rule *const validators[] = {kinds_validate_storage, NULL};

const struct tt_area kinds_area_storage = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
    .cells = kinds_cells_storage,
};
