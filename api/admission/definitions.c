/* Lists all definitions, oldest first, and passes them to the registry, which parses those that
 * changed. The result does not depend on timing: equal stores produce equal registries. */
#include "api/admission/definitions.h"

#include <stdlib.h>

#include "model/crd/crd.h"
#include "model/object/keys.h"

bool tt_definitions_are_loaded(const struct tt_registry *registry, const struct tt_version *version)
{
    return tt_registry_revision(registry) >= tt_version_marked(version, TT_MARK_DEFINITIONS);
}

static int by_age(const void *left, const void *right)
{
    const struct tt_item *const *a = left, *const *b = right;
    return (*a)->create_revision < (*b)->create_revision ? -1 : 1;
}

void tt_definitions_load(struct tt_registry *registry, struct tt_version *version)
{
    TT_AUTO_BUF struct tt_buf end;
    tt_buf_init(&end, TT_OBJECT_KEY_SIZE_MAX);
    tt_key_prefix_end(TT_STR(TT_DEFINITIONS_PREFIX), &end);
    size_t count =
        (size_t)tt_version_count_range(version, TT_STR(TT_DEFINITIONS_PREFIX), tt_buf_view(&end));
    TT_AUTO_FREE const struct tt_item **items = tt_xcalloc(count + 1, sizeof *items);
    TT_AUTO_FREE struct tt_definition *all = tt_xcalloc(count + 1, sizeof *all);
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(version, TT_STR(TT_DEFINITIONS_PREFIX), tt_buf_view(&end), 0, &scan, NULL);
    TT_ASSERT(r == TT_OK); /* a version's own revision is never compacted */
    for (size_t i = 0; i < count; i++) {
        items[i] = tt_scan_next(scan);
        TT_ASSERT(items[i] != NULL);
    }
    qsort(items, count, sizeof *items, by_age);
    for (size_t i = 0; i < count; i++) {
        struct tt_object_ref ref;
        bool is_object = tt_key_parse(items[i]->key, &ref);
        TT_ASSERT(is_object);
        all[i] = (struct tt_definition){ref.name, items[i]->value.bytes, items[i]->mod_revision};
    }
    tt_registry_define(registry, all, count, tt_version_revision(version));
}
