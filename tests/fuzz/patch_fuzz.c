/* Fuzzes all patch types against a Pod. The first byte selects the type, and the rest is the patch
 * or the applied configuration. The result must encode and decode again. */
#include "model/patch/server_side_apply.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); // NOLINT: the name is libFuzzer's

static const char pod[] =
    "{\"kind\":\"Pod\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"a\",\"labels\":{\"x\":\"y\"},"
    "\"finalizers\":[\"a.b/c\",\"a.b/d\"]},\"spec\":{\"containers\":[{\"name\":\"a\",\"image\":"
    "\"i\",\"env\":[{\"name\":\"X\",\"value\":\"1\"}],\"ports\":[{\"containerPort\":80}]},{"
    "\"name\":\"b\"}],\"volumes\":[{\"name\":\"v\",\"emptyDir\":{}}],\"tolerations\":[{\"key\":"
    "\"k\"}]}}";

static struct tt_kinds *shared_kinds(void)
{
    static struct tt_kinds *kinds; /* built once and never freed; single-threaded */
    if (kinds == NULL) {
        struct tt_registry *registry = NULL;
        TT_ASSERT(tt_registry_new(&registry, NULL) == TT_OK);
        kinds = tt_registry_get(registry);
        tt_registry_free(registry);
    }
    return kinds;
}

/* Applies `text` with server-side apply. Another field manager owns the Pod first, so that
 * conflicts are possible. */
static int apply(struct tt_object *object, struct tt_str text, bool force, struct tt_issues *issues)
{
    struct tt_manager manager = {.name = TT_STR("first"), .now_ms = 1};
    struct tt_object config;
    if (tt_managed_create(object, &manager, NULL) < 0 ||
        tt_object_decode(object->kind, text, TT_FIELDS_WARN, issues, &config, NULL) < 0) {
        return TT_EBADREQUEST;
    }
    manager = (struct tt_manager){.name = TT_STR("second"), .now_ms = 2, .force = force};
    return tt_managed_apply(object, &config, &manager, issues, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) // NOLINT
{
    static const enum tt_patch_type types[] = {TT_PATCH_JSON, TT_PATCH_MERGE_JSON,
                                               TT_PATCH_STRATEGIC, TT_PATCH_APPLY};
    if (size == 0) {
        return 0;
    }
    const struct tt_kind *kind = tt_kinds_kind(shared_kinds(), TT_STR("v1"), TT_STR("Pod"));
    TT_AUTO(tt_arena) arena = tt_arena_new(16384, 64 << 20);
    struct tt_object object, again;
    struct tt_issues issues;
    tt_issues_init(&issues, arena);
    TT_ASSERT(tt_object_stored(kind, arena, TT_STR(pod), 0, &object, NULL) == TT_OK);
    struct tt_str patch = tt_str((const char *)data + 1, size - 1);
    enum tt_patch_type type = types[data[0] % 4];
    int r = type == TT_PATCH_APPLY
                ? apply(&object, patch, (data[0] & 4) != 0, &issues)
                : tt_object_patch(&object, type, patch, TT_FIELDS_WARN, &issues, NULL);
    if (r < 0 || tt_object_name(&object).len == 0) {
        return 0;
    }
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, 4 << 20);
    uint32_t splice = 0;
    tt_issues_init(&issues, arena);
    TT_IGNORE(tt_object_validate(&object, &issues, NULL)); /* any result is acceptable */
    if (tt_object_encode(&object, &buf, &splice, NULL) == TT_OK) {
        TT_ASSERT(tt_object_stored(kind, arena, tt_buf_view(&buf), 0, &again, NULL) == TT_OK);
        TT_ASSERT(buf.ptr[splice - 1] == '{');
    }
    return 0;
}
