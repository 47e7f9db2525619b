#include "model/stack/policy/approval.h"

#include <stdio.h>

#include "base/hash.h"
#include "model/kinds/storage/stateful.h"

enum { HASH_SIZE = 18 }; /* a space, 16 digits and NUL */
#define WILDCARD " *"

/* Reports whether users expect replacements of the kind. A Terraform resource has to allow them,
 * and they are how an Execution runs again. */
static bool expects_replacement(const struct tt_kind *kind)
{
    return kind != NULL && (tt_str_eq_c(kind->group, "terraform.tutti.dev") ||
                            (tt_str_eq_c(kind->group, "workflow.tutti.dev") &&
                             tt_str_eq_c(kind->plural, "executions")));
}

static void format_hash(struct tt_str kind, struct tt_str ns, struct tt_str name,
                        char text[HASH_SIZE])
{
    const struct tt_str parts[] = {kind, ns, name};
    uint64_t hash = TT_FNV_OFFSET_BASIS;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        hash = tt_fnv1a_str(tt_fnv1a_str(hash, parts[i]), TT_STR("/"));
    }
    snprintf(text, HASH_SIZE, " %016llx", (unsigned long long)hash);
}

bool tt_replacement_needs_approval(const struct tt_kind *kind)
{
    return tt_object_is_stateful(kind, NULL) ? !expects_replacement(kind)
                                             : tt_kind_has_external_state(kind);
}

void tt_replacements_add(struct tt_replacements *list, struct tt_str kind, struct tt_str ns,
                         struct tt_str name)
{
    size_t size = strlen(list->text);
    if (size + HASH_SIZE > sizeof list->text) {
        memcpy(list->text, WILDCARD, sizeof WILDCARD);
    } else if (strcmp(list->text, WILDCARD) != 0) {
        format_hash(kind, ns, name, list->text + size);
    }
}

bool tt_replacements_cover(struct tt_str record, const struct tt_stack_change *change)
{
    const struct tt_stack_resource *resource = change->resource;
    struct tt_str hashes = record, digits;
    uint64_t revision = 0;
    char hash[HASH_SIZE];
    TT_ASSERT(change->item != NULL);
    format_hash(resource->kind->kind, resource->ref.ns, resource->ref.name, hash);
    return tt_str_cut(&hashes, ' ', &digits) && tt_str_to_u64(digits, &revision) &&
           change->item->create_revision <= revision &&
           (tt_str_ends(record, TT_STR(WILDCARD)) || tt_str_find_str(record, tt_str_c(hash)) >= 0);
}
