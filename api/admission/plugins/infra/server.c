/* Authorizes the Software that a new Server would receive. Software names its Server, so the
 * creator of that Server chooses the machine on which the playbook runs (ADR 0901). */
#include "api/admission/plugin.h"
#include "lib/json/find.h"

enum { SCRATCH_CHUNK = 8 << 10, SCRATCH_MAX = 64 << 20 };

struct search {
    struct tt_admission *admission;
    const struct tt_object *server;
    const struct tt_kind *software;
};

static int authorize_software(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    const struct search *search = ctx;
    struct tt_str target = tt_json_find_str(item->value.bytes, TT_STR("spec"), TT_STR("server"));
    if (!tt_str_eq(target, tt_object_name(search->server))) {
        return TT_OK;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct tt_object software;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_object_stored(search->software, scratch, item->value.bytes, 0, &software, &cause);
    if (r == TT_OK) {
        r = admission_infrastructure_plugin.on_create(search->admission, &software, &cause);
    }
    return r == TT_OK
               ? TT_OK
               : TT_FAIL(err, r, "%s is the target of existing Software; choose another name: %s",
                         admission_title(search->server, search->admission->arena),
                         tt_err_cause(&cause));
}

static int server_create(struct tt_admission *admission, struct tt_object *server,
                         struct tt_err *err)
{
    const struct tt_object_ref all = {server->kind->group, TT_STR("software"),
                                      tt_object_namespace(server), TT_STR("")};
    struct search search = {
        admission, server,
        tt_kinds_kind(admission->kinds, server->kind->api_version, TT_STR("Software"))};
    return admission->subject == NULL && admission->deputy == NULL
               ? TT_OK
               : admission_each(admission, &all, authorize_software, &search, err);
}

const struct tt_admission_plugin admission_server_plugin = {
    .name = "Server",
    .resources = {ADMISSION_RESOURCE("infra.tutti.dev", "servers")},
    .on_create = server_create,
};
