/* Detects the format of a workflow and converts it. */
#include "lib/workflow_import/import.h"

#include "lib/workflow_import/builder.h"

int tt_import_workflow(struct tt_arena *arena, const struct tt_yaml_document *source,
                       struct tt_import *ret, struct tt_err *err)
{
    struct import_builder b = {
        .arena = arena, .doc = tt_json_new(arena), .source = source, .prefix = ""};
    yyjson_mut_val *machine = yyjson_mut_obj(b.doc);
    b.names = yyjson_mut_obj(b.doc);
    if (machine == NULL || b.names == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the converted workflow is too large");
    }
    import_put_text(&b, machine, "QueryLanguage", "JSONata");
    if (!import_google(&b, machine) && !import_azure(&b, machine)) {
        return TT_FAIL(err, TT_EINVALID,
                       "the file is neither a Google Cloud workflow (a list of steps, or \"main\") "
                       "nor an Azure Logic App (\"triggers\" and \"actions\")");
    }
    if (b.is_full) {
        return TT_FAIL(err, TT_ETOOLARGE, "the converted workflow is too large");
    }
    *ret = (struct tt_import){.definition = machine, .findings = b.findings};
    return TT_OK;
}
