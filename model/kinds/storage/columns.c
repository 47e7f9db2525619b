/* Computed table cells of PersistentVolumes, PersistentVolumeClaims and StorageClasses. */
#include "model/kinds/storage/hooks.h"

static void text(struct cell *cell, const char *path, const char *fallback)
{
    struct tt_str value = tt_json_get_str(cell->root, path);
    tt_buf_str(cell->buf, value.len > 0 ? value : tt_str_c(fallback));
}

static void phase(struct cell *cell)
{
    bool is_deleting = tt_json_get(cell->root, "metadata.deletionTimestamp") != NULL;
    if (is_deleting) {
        tt_buf_c(cell->buf, "Terminating");
    } else {
        text(cell, "status.phase", "Pending");
    }
}

static void modes(struct cell *cell, const char *path)
{
    static const char *const names[][2] = {{"ReadWriteOnce", "RWO"},
                                           {"ReadOnlyMany", "ROX"},
                                           {"ReadWriteMany", "RWX"},
                                           {"ReadWriteOncePod", "RWOP"}};
    yyjson_val *list = tt_json_get(cell->root, path), *mode;
    size_t shown = 0;
    for (size_t k = 0; k < sizeof names / sizeof names[0]; k++) {
        bool has = false;
        size_t i, n;
        yyjson_arr_foreach(list, i, n, mode)
        {
            has |= tt_str_eq_c(tt_json_str_of(mode), names[k][0]);
        }
        if (has) {
            tt_buf_c(cell->buf, shown++ > 0 ? "," : "");
            tt_buf_c(cell->buf, names[k][1]);
        }
    }
}

static void claim_modes(struct cell *cell)
{
    modes(cell, "status.accessModes");
}

static void volume_modes(struct cell *cell)
{
    modes(cell, "spec.accessModes");
}

static void volume_claim(struct cell *cell)
{
    struct tt_str name = tt_json_get_str(cell->root, "spec.claimRef.name");
    if (name.len > 0) {
        text(cell, "spec.claimRef.namespace", "");
        tt_buf_printf(cell->buf, "/%.*s", TT_STR_ARG(name));
    }
}

static void attributes_class(struct cell *cell)
{
    text(cell, "spec.volumeAttributesClassName", "<unset>");
}

static void volume_mode(struct cell *cell)
{
    text(cell, "spec.volumeMode", "Filesystem");
}

static void class_name(struct cell *cell)
{
    yyjson_val *annotations = tt_json_get(cell->root, "metadata.annotations");
    yyjson_val *is_default =
        yyjson_obj_get(annotations, "storageclass.kubernetes.io/is-default-class");
    text(cell, "metadata.name", "");
    tt_buf_c(cell->buf, tt_str_eq_c(tt_json_str_of(is_default), "true") ? " (default)" : "");
}

static void allows_expansion(struct cell *cell)
{
    bool allows = yyjson_is_true(yyjson_obj_get(cell->root, "allowVolumeExpansion"));
    tt_buf_c(cell->buf, allows ? "true" : "false");
}

const struct cell_rendering kinds_cells_storage[] = {
    {"#volumePhase", phase},
    {"#claimModes", claim_modes},
    {"#volumeModes", volume_modes},
    {"#volumeClaim", volume_claim},
    {"#attributesClass", attributes_class},
    {"#volumeMode", volume_mode},
    {"#classOfStorage", class_name},
    {"#allowsExpansion", allows_expansion},
    {.name = NULL},
};
