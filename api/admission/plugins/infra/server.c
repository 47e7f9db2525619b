/* Authorizes the Software that a new Server would receive, here or at a site. Software names its
 * Server, so the creator of that Server chooses the machine on which the playbook runs (ADRs 0901
 * and 0907). */
#include <stdlib.h>

#include "api/admission/plugin.h"
#include "api/admission/plugins/infra/overrides.h"
#include "lib/json/find.h"
#include "model/kinds/site/placed.h"
#include "model/object/renames.h"
#include "model/object/selector.h"

enum { SCRATCH_CHUNK = 8 << 10, SCRATCH_MAX = 64 << 20 };
enum { SCANNED_SIZE_MAX = 512 << 20 }; /* for all Servers that share admission->scanned_size */

enum { INDEX_SIZE_MAX = 64 << 20 };

/* An entry of admission->software_index, which is sorted by `server`. */
struct target {
    struct tt_str server; /* borrowed from `item` */
    const struct tt_item *item;
};

struct search {
    struct tt_admission *admission;
    const struct tt_object *server;
    const struct tt_kind *software;
    /* If set, an override directs the Software that this selects, and that has the name `only`
     * unless that is "", to the Server. */
    const struct tt_label_selector *selector;
    struct tt_str only;
};

static int check_budget(const struct search *search, struct tt_err *err)
{
    return *search->admission->scanned_size <= SCANNED_SIZE_MAX
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE,
                         "the namespace has too much Software and too many overrides to authorize "
                         "%s: move some to another namespace",
                         admission_title(search->server, search->admission->arena));
}

static bool is_selected(const struct search *search, const struct tt_object *software)
{
    return (search->only.len == 0 || tt_str_eq(search->only, tt_object_name(software))) &&
           tt_label_selector_match(search->selector,
                                   tt_json_mut_get(software->root, "metadata.labels"));
}

static int authorize_software(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    const struct search *search = ctx;
    int r = check_budget(search, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct tt_object software;
    struct tt_err cause;
    bool has_override;
    tt_err_init(&cause);
    r = tt_object_stored(search->software, scratch, item->value.bytes, 0, &software, &cause);
    if (r == TT_OK && search->selector != NULL && !is_selected(search, &software)) {
        return TT_OK;
    }
    if (r == TT_OK) {
        r = admission_infrastructure_plugin.on_create(search->admission, &software, &cause);
    }
    if (r == TT_OK) {
        r = admission_authorize_overrides(search->admission, &software, NULL, &has_override,
                                          &cause);
    }
    return r == TT_OK
               ? TT_OK
               : TT_FAIL(err, r, "%s is the target of existing Software; choose another name: %s",
                         admission_title(search->server, search->admission->arena),
                         tt_err_cause(&cause));
}

static int each_software(const struct search *search,
                         int (*each)(void *ctx, const struct tt_item *item, struct tt_err *err),
                         void *ctx, struct tt_err *err)
{
    const struct tt_object_ref all = {search->software->group, search->software->plural,
                                      tt_object_namespace(search->server), TT_STR("")};
    return admission_each(search->admission, &all, each, ctx, err);
}

static int add_target(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    const struct target target = {
        tt_json_find_str(item->value.bytes, TT_STR("spec"), TT_STR("server")), item};
    tt_buf_append(ctx, &target, sizeof target);
    return tt_buf_ok(ctx) ? TT_OK : TT_TOO_LARGE(err, "the namespace's Software");
}

static int compare_targets(const void *a, const void *b)
{
    return tt_str_cmp(((const struct target *)a)->server, ((const struct target *)b)->server);
}

/* Fills an empty index. A failure leaves it empty. */
static int build_index(const struct search *search, struct tt_buf *index, struct tt_err *err)
{
    tt_buf_fini(index);
    tt_buf_init(index, INDEX_SIZE_MAX);
    int r = each_software(search, add_target, index, err);
    if (r != TT_OK) {
        tt_buf_reset(index);
    } else if (index->len > 0) {
        qsort(index->ptr, index->len / sizeof(struct target), sizeof(struct target),
              compare_targets);
    }
    return r;
}

/* Authorizes the Software that names the Server. */
static int search_software(struct search *search, struct tt_buf *index, struct tt_err *err)
{
    struct tt_str name = tt_object_name(search->server);
    int r = index->len == 0 ? build_index(search, index, err) : TT_OK;
    const struct target *all = (const struct target *)(const void *)index->ptr;
    size_t count = index->len / sizeof *all, low = 0, high = count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (tt_str_cmp(all[middle].server, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    for (; r == TT_OK && low < count && tt_str_eq(all[low].server, name); low++) {
        *search->admission->scanned_size += all[low].item->value.bytes.len;
        r = authorize_software(search, all[low].item, err);
    }
    return r;
}

/* Authorizes the Software that an override of the Placement `item` directs to the Server. */
static int search_overrides(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct search search = *(const struct search *)ctx;
    struct tt_str name = tt_object_name(search.server);
    int r = check_budget(&search, err);
    if (r != TT_OK || tt_str_find_str(item->value.bytes, TT_STR("\"server\"")) < 0) {
        return r;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_doc *doc = NULL;
    r = tt_renames_read(scratch, item->value.bytes, &doc, err);
    yyjson_val *placement = yyjson_doc_get_root(doc);
    if (r != TT_OK ||
        !tt_placement_lists_kind(placement, search.software->group, search.software->kind)) {
        return r;
    }
    r = tt_label_selector_ifrom(scratch, tt_json_get(placement, "spec.selector"), &search.selector,
                                NULL);
    if (r != TT_OK) { /* an invalid selector selects nothing */
        return r == TT_EBADREQUEST ? TT_OK : TT_TOO_LARGE(err, "the Placement");
    }
    yyjson_arr_iter all = yyjson_arr_iter_with(tt_json_get(placement, "spec.overrides"));
    for (yyjson_val *one; r == TT_OK && (one = yyjson_arr_iter_next(&all)) != NULL;) {
        search.only = tt_json_get_str(one, "name");
        r = tt_str_eq(tt_json_get_str(one, "spec.server"), name)
                ? each_software(&search, authorize_software, &search, err)
                : r;
    }
    return r;
}

static int server_create(struct tt_admission *admission, struct tt_object *server,
                         struct tt_err *err)
{
    const struct tt_object_ref placements = {TT_STR("site.tutti.dev"), TT_STR("placements"),
                                             tt_object_namespace(server), TT_STR("")};
    struct search search = {
        .admission = admission,
        .server = server,
        .software = tt_kinds_kind(admission->kinds, server->kind->api_version, TT_STR("Software"))};
    if (admission->subject == NULL && admission->deputy == NULL) {
        return TT_OK;
    }
    uint64_t own_size = 0, *shared_size = admission->scanned_size;
    admission->scanned_size = shared_size != NULL ? shared_size : &own_size;
    TT_AUTO_BUF struct tt_buf own_index = {.ptr = NULL};
    /* The Servers of a placed Stack can be in other namespaces than the one of the shared index. */
    bool is_shared = admission->software_index != NULL &&
                     tt_str_eq(admission->indexed_ns, tt_object_namespace(server));
    int r = search_software(&search, is_shared ? admission->software_index : &own_index, err);
    if (r == TT_OK) {
        r = admission_each(admission, &placements, search_overrides, &search, err);
    }
    admission->scanned_size = shared_size;
    return r;
}

const struct tt_admission_plugin admission_server_plugin = {
    .name = "Server",
    .resources = {ADMISSION_RESOURCE("infra.tutti.dev", "servers")},
    .on_create = server_create,
};
