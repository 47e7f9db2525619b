/* Parses the embedded YAML stream of the baseline. */
#include "api/compliance/baseline.h"

#include "base/embed.h"
#include "lib/yaml/yaml.h"

/* Generated from baseline.yaml (module.cmake). */
extern const struct tt_embedded_file compliance_baseline_files[];

int tt_baseline_read(struct tt_arena *arena, yyjson_mut_val **ret_list, struct tt_err *err)
{
    const struct tt_embedded_file *file = &compliance_baseline_files[0];
    TT_AUTO(tt_yaml) yaml = tt_yaml_new(arena, tt_str((const char *)file->bytes, file->size));
    *ret_list = yyjson_mut_arr(tt_json_new(arena));
    for (;;) {
        struct tt_yaml_document document;
        int r = tt_yaml_next(yaml, &document, err);
        if (r != TT_OK || document.root == NULL) {
            return r;
        }
        if (!yyjson_mut_arr_append(*ret_list, document.root)) {
            return TT_TOO_LARGE(err, "the baseline");
        }
    }
}
