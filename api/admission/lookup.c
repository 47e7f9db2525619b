/* Reads the other stored objects that an admission decision depends on. */
#include "api/admission/context.h"

#include "api/admission/capacity.h"
#include "base/share.h"
#include "model/object/renames.h"

int admission_each(const struct tt_admission *admission, const struct tt_object_ref *prefix,
                   int (*each)(void *ctx, const struct tt_item *item, struct tt_err *err),
                   void *ctx, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO(tt_scan) scan = NULL;
    const struct tt_item *item;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_list_prefix(&from, prefix, err);
    if (r == TT_OK) {
        tt_key_prefix_end(tt_buf_view(&from), &to);
        r = tt_scan_new(admission->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    }
    while (r == TT_OK && (item = tt_scan_next(scan)) != NULL) {
        if (admission->scanned_size != NULL) {
            *admission->scanned_size += item->value.bytes.len;
        }
        r = each(ctx, item, err);
    }
    return r;
}

int admission_read(struct tt_admission *admission, const struct tt_item *item,
                   yyjson_val **ret_root, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    int r = tt_renames_read(admission->arena, item->value.bytes, &doc, err);
    if (r == TT_OK) {
        r = tt_admission_compare(admission, item->key, item->mod_revision, err);
    }
    *ret_root = yyjson_doc_get_root(doc);
    return r;
}

int admission_find(struct tt_admission *admission, const struct tt_object_ref *ref,
                   yyjson_val **ret_root, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, ref, err);
    const struct tt_item *item =
        r == TT_OK ? tt_version_get(admission->version, tt_buf_view(&key)) : NULL;
    *ret_root = NULL;
    if (item != NULL || r != TT_OK) {
        return item != NULL ? admission_read(admission, item, ret_root, err) : r;
    }
    struct tt_str absent = admission_key(admission, ref);
    return absent.len > 0 ? tt_admission_compare(admission, absent, 0, err)
                          : TT_TOO_LARGE(err, "the request");
}

yyjson_mut_val *admission_pod_template(const struct tt_object *object)
{
    if (tt_str_eq_c(object->kind->plural, "pods")) {
        return object->root;
    }
    return tt_json_mut_get(object->root, tt_str_eq_c(object->kind->plural, "cronjobs")
                                             ? "spec.jobTemplate.spec.template"
                                             : "spec.template");
}

yyjson_val *admission_freeze(const struct tt_admission *admission, yyjson_mut_val *value)
{
    yyjson_alc alc;
    tt_json_alc(admission->arena, &alc);
    return yyjson_doc_get_root(yyjson_mut_val_imut_copy(value, &alc));
}

void admission_count_work(const struct tt_admission *admission, size_t work)
{
    enum { WORK_PER_SCANNED_BYTE = 4 };
    if (admission->scanned_size != NULL) {
        *admission->scanned_size += work / WORK_PER_SCANNED_BYTE;
    }
}

static uint64_t count_objects(const struct tt_admission *admission, const struct tt_kind *kind,
                              struct tt_str ns)
{
    const struct tt_object_ref ref = {.group = kind->group, .resource = kind->plural, .ns = ns};
    return tt_object_count(admission->version, &ref);
}

int admission_check_share(struct tt_admission *admission, const struct tt_object *object,
                          uint64_t limit, struct tt_err *err)
{
    enum { CONCURRENT_MAX = 16384 }; /* far from the limit, creates need not conflict */
    struct tt_str ns = tt_object_namespace(object);
    uint64_t own = count_objects(admission, object->kind, ns);
    uint64_t total = count_objects(admission, object->kind, TT_STR(""));
    if (tt_share_fits(own + CONCURRENT_MAX, total + CONCURRENT_MAX, limit)) {
        return TT_OK;
    }
    return tt_share_fits(own + 1, total + 1, limit)
               ? admission_serialize(admission, ns, err)
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "exceeded quota: namespace %.*s has used its share of the cluster's "
                         "%.*ss; delete those that are no longer needed",
                         TT_STR_ARG(ns), TT_STR_ARG(object->kind->kind));
}

int admission_serialize(struct tt_admission *admission, struct tt_str ns, struct tt_err *err)
{
    const struct tt_str rows = TT_STR("t/share-growth/");
    for (size_t i = 0; i < admission->extra_op_count; i++) {
        if (tt_str_starts(admission->extra_ops[i].key, rows)) {
            return TT_OK;
        }
    }
    const char *key = tt_arena_printf(admission->arena, "%s%.*s", rows.ptr, TT_STR_ARG(ns));
    if (key == NULL) {
        return TT_TOO_LARGE(err, "the request");
    }
    const struct tt_txn_op put = {.kind = TT_OP_PUT,
                                  .key = tt_str_c(key),
                                  .value = {.codec = TT_CODEC_RECORD, .bytes = TT_STR("1")}};
    return tt_admission_add_op(admission, &put, err);
}
