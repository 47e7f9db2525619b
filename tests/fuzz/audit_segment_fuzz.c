/* Fuzzes the audit log's decoders: the input is read as a segment, as a record, as a checkpoint and
 * as the events of a transaction. A decoded record must encode to one that decodes again. */
#include "audit/reader.h"
#include "audit/segment.h"
#include "store/store.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_record(struct tt_str bytes)
{
    struct tt_audit_record record;
    if (tt_audit_record_decode(bytes, &record)) {
        struct tt_str values[AUDIT_COLUMN_COUNT];
        char tenant[TT_AUDIT_TENANT_SIZE];
        audit_columns(&record.event, values);
        TT_ASSERT(tt_audit_tenant(&record.event, tenant).len <= sizeof tenant);
        TT_AUTO_FREE uint8_t *out = tt_xmalloc(TT_AUDIT_RECORD_SIZE_MAX);
        size_t size = tt_audit_record_encode(&record, out);
        TT_ASSERT(tt_audit_record_decode(tt_str((const char *)out, size), &record));
    }
}

static void apply_events(struct tt_str events)
{
    TT_AUTO(tt_store) store = tt_store_new();
    struct tt_bytes *commands[2] = {tt_command_feature_level(TT_FEATURE_LEVEL_MAX)};
    TT_IGNORE(tt_txn_encode(&(const struct tt_txn){.audit = events}, &commands[1], NULL));
    for (size_t i = 0; i < 2 && commands[i] != NULL; i++) {
        struct tt_apply_result result;
        TT_ASSERT(tt_store_apply(store, i + 1, tt_bytes_view(commands[i]), &result, NULL) == TT_OK);
        tt_bytes_unref(commands[i]);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct tt_str rest = tt_str((const char *)data, size), records, record;
    struct tt_audit_head heads[TT_AUDIT_CHAIN_COUNT] = {{0}};
    TT_IGNORE(tt_audit_checkpoint_parse(rest, heads));
    check_record(rest);
    apply_events(rest);
    TT_AUTO(audit_codec) codec = audit_codec_new();
    for (struct audit_block block; audit_block_next(&rest, &block);) {
        TT_IGNORE(audit_block_read_index(codec, &block));
        if (audit_block_read_records(codec, &block, &records)) {
            while (audit_record_next(&records, &record)) {
                check_record(record);
            }
        }
    }
    return 0;
}
