/* Rejects the deletion of a Namespace with a ServerPool whose members store persistent volumes. The
 * deletion would destroy the namespace's claims and drain the pool (ADR 0657). */
#include "api/admission/capacity.h"
#include "api/admission/plugin.h"
#include "model/kinds/infra/node_pool.h"

enum { SCRATCH_CHUNK = 8 << 10, SCRATCH_MAX = 64 << 20 };

static int check_pool(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    (void)ctx;
    if (tt_str_find_str(item->value.bytes, TT_STR("\"hasVolumes\":true")) < 0) {
        return TT_OK;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_doc *doc = NULL;
    int r = tt_json_read(scratch, item->value.bytes, &doc, err);
    yyjson_val *pool = yyjson_doc_get_root(doc), *member;
    yyjson_arr_iter members = yyjson_arr_iter_with(tt_json_get(pool, "status.members"));
    while (tt_pool_retains_volumes(pool) && (member = yyjson_arr_iter_next(&members)) != NULL) {
        if (yyjson_is_true(yyjson_obj_get(member, "hasVolumes"))) {
            return TT_FAIL(err, TT_ECONFLICT,
                           "ServerPool \"%.*s\" stores persistent volumes: to delete them, first "
                           "set its spec.volumeRetentionPolicy to Delete",
                           TT_STR_ARG(tt_json_get_str(pool, "metadata.name")));
        }
    }
    return r;
}

static int namespace_check_unused(struct tt_admission *admission, const struct tt_object_ref *ref,
                                  struct tt_err *err)
{
    const struct tt_object_ref pools = {TT_STR("infra.tutti.dev"), TT_STR("serverpools"), ref->name,
                                        TT_STR("")};
    const struct tt_item *ns = tt_version_get(admission->version, admission_key(admission, ref));
    return ns == NULL || tt_capacity_is_deleting(ns->value.bytes, ns->value.splice)
               ? TT_OK
               : admission_each(admission, &pools, check_pool, NULL, err);
}

const struct tt_admission_plugin admission_server_pool_plugin = {
    .name = "ServerPool",
    .resources = {ADMISSION_RESOURCE("", "namespaces")},
    .check_unused = namespace_check_unused,
};
