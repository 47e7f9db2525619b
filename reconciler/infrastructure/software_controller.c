/* The Software controller runs the provider executable (Ansible) against the Server and reports the
 * result.
 *
 * Once the Server is ready, the effect "run" installs the software, unless the last installation
 * has the same hash. The run repeats periodically and whenever the object or the machine changes.
 * Installers have their own effect class, so hung ones cannot block the creation of machines.
 *
 * The key is the Server: concurrent installers on one machine would conflict, so its Software
 * objects are installed one at a time, in name order. A deleted object is removed immediately; its
 * run is cancelled and the installed software remains.
 *
 * Failure: the provider's error appears in the Ready condition and in an Event. Retries back off
 * from RETRY_MS, or start immediately when the object or the machine changes. */
#include "lib/json/build.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "reconciler/infrastructure/software_decide.h"

enum { RESYNC_MS = 300000, RETRY_MS = 10000, OUTPUT_SIZE_MAX = 16 << 10 };
#define GROUP     "infra.tutti.dev"
#define FINALIZER "infra.tutti.dev/software"
#define RUN       "run"

struct software_pass {
    struct tt_pass *pass;  /* borrowed */
    struct tt_view server; /* item is NULL if the Server does not exist */
    bool is_busy;          /* an installation is running on the Server */
};
/* One Software object that targets the Server. */
struct software {
    struct tt_view view;
    struct tt_object object;  /* mutable copy, for status and finalizers */
    struct tt_effect_row run; /* latest run */
    struct software_state state;
};

static int save(struct software_pass *host, struct software *software, struct tt_err *err)
{
    return tt_pass_update(host->pass, &software->view, &software->object, TT_PART_STATUS, err);
}

/* ---- the run ---- */

/* Returns the hash of what is certainly installed, or "" if unknown. The effect row takes
 * precedence over the status: a failed run may have changed the machine, and a run for a superseded
 * spec never reaches the status. */
static struct tt_str installed_hash(const struct software *software)
{
    const struct tt_effect_row *last = &software->run;
    if (last->state != TT_EFFECT_DONE) {
        return tt_view_str(&software->view, "status.hash");
    }
    return last->code == TT_OK ? tt_json_get_str(last->result, "hash") : TT_STR("");
}

/* Builds the request. The provider reads `input` on standard input and finds the Secrets in `files`
 * in its directory. */
static yyjson_mut_val *request_of(const struct software_pass *host, const struct software *software)
{
    yyjson_mut_doc *doc = software->object.doc;
    const struct tt_view *view = &software->view, *server = &host->server;
    yyjson_val *spec = yyjson_obj_get(view->root, "spec");
    struct tt_str key = tt_json_get_str(spec, "sshKeySecretRef.name");
    yyjson_mut_val *machine = TT_JSON_BUILD(
        doc, "{name: %, namespace: %, uid: %, provisionTime: %?, address: %, hostKeys: %?}",
        TT_IN(server->ref.name), TT_IN(server->ref.ns), TT_IN(tt_view_uid(server)),
        TT_IN(tt_view_str(server, "status.provisionTime")),
        TT_IN(tt_view_str(server, "status.address")),
        TT_IN(tt_json_get(server->root, "status.hostKeys")));
    yyjson_mut_val *input = TT_JSON_BUILD(
        doc, "{playbook: %, variables: %?, user: %, installed: %?, server: %}",
        TT_IN(yyjson_obj_get(spec, "playbook")), TT_IN(yyjson_obj_get(spec, "variables")),
        TT_IN(yyjson_obj_get(spec, "user")), TT_IN(installed_hash(software)), TT_IN(machine));
    yyjson_mut_val *request =
        TT_JSON_BUILD(doc, "{program: %, do: %, generation: %, input: %}",
                      TT_IN(yyjson_obj_get(spec, "provider")), TT_IN("apply"),
                      TT_IN(tt_view_i64(view, "metadata.generation", 0)), TT_IN(input));
    yyjson_mut_val *files =
        TT_JSON_BUILD(doc, "[{name: %, secret: {namespace: %, name: %, entry: %}}]", TT_IN("key"),
                      TT_IN(view->ref.ns), TT_IN(key), TT_IN("ssh-privatekey"));
    return key.len == 0 || tt_json_put(doc, request, TT_STR("files"), files) ? request : NULL;
}

/* Sets Ready=False, except during a periodic rerun with an unchanged spec and machine. */
static bool report_installing(struct software_pass *host, struct software *software)
{
    const struct tt_condition ready = {"Ready", "False", "Installing",
                                       TT_STR("the software is being installed")};
    return software->state.is_applied ||
           tt_pass_set_condition(host->pass, &software->view, &software->object, &ready);
}

/* Starts a run. The pass relies on both objects, so an outdated spec is never installed. */
static int run(struct software_pass *host, struct software *software, struct tt_err *err)
{
    int64_t timeout_s = tt_view_i64(&software->view, "spec.timeoutSeconds", 1);
    const struct tt_effect effect = {.name = RUN,
                                     .class = "installer",
                                     .request = request_of(host, software),
                                     .timeout_ms = (uint32_t)timeout_s * 1000};
    if (effect.request == NULL || !report_installing(host, software)) {
        return TT_TOO_LARGE(err, "the software status");
    }
    host->is_busy = true;
    int r = tt_effect_begin(host->pass, &software->view, &effect, err);
    if (r == TT_OK) {
        r = tt_pass_rely(host->pass, &host->server, err);
    }
    return r == TT_OK ? tt_pass_update_status(host->pass, &software->view, &software->object, err)
                      : r;
}

/* ---- observed state ---- */

/* Returns the milliseconds until the latest run becomes stale. */
static uint64_t left_ms(const struct software_pass *host, const struct software *software)
{
    uint64_t now = host->pass->now_ms;
    uint64_t keep_ms =
        software->run.code == TT_OK ? RESYNC_MS : tt_effect_backoff_ms(&software->run, RETRY_MS);
    uint64_t age_ms = now >= software->run.ended_ms ? now - software->run.ended_ms : keep_ms;
    return software->run.state == TT_EFFECT_DONE && age_ms < keep_ms ? keep_ms - age_ms : 0;
}

static bool is_of_this_machine(const struct software_pass *host, const struct software *software)
{
    yyjson_val *machine = tt_json_get(software->run.request, "input.server");
    return tt_str_eq(tt_json_get_str(machine, "uid"), tt_view_uid(&host->server)) &&
           tt_str_eq(tt_json_get_str(machine, "provisionTime"),
                     tt_view_str(&host->server, "status.provisionTime")) &&
           tt_str_eq(tt_json_get_str(machine, "address"),
                     tt_view_str(&host->server, "status.address"));
}

/* Ready=Unknown counts as usable, because only a previously running machine has that status. */
static bool is_usable(const struct tt_view *server)
{
    yyjson_val *ready = tt_view_condition(server, "Ready");
    return ready != NULL && !tt_str_eq_c(tt_json_get_str(ready, "status"), "False");
}

static void evaluate(struct software_pass *host, struct software *software)
{
    int64_t generation = tt_view_i64(&software->view, "metadata.generation", 0);
    bool exists = host->server.item != NULL && !tt_view_is_deleting(&host->server);
    struct tt_str power = exists ? tt_view_str(&host->server, "status.powerState") : TT_STR("");
    software->state = (struct software_state){
        .is_server_stopped = tt_str_starts(power, TT_STR("Stop")) || tt_str_eq_c(power, "Starting"),
        .is_deleting = tt_view_is_deleting(&software->view),
        .is_running = software->run.state == TT_EFFECT_OPEN,
        .is_applied = tt_json_get_i64(software->run.request, "generation", -1) == generation &&
                      is_of_this_machine(host, software),
        .is_recent = left_ms(host, software) > 0,
        .is_server_ready = exists && is_usable(&host->server),
        .is_server_busy = host->is_busy};
}

/* ---- status ---- */

/* Records, once, that the run changed something on the machine. */
static bool report_changes(struct software_pass *host, struct software *software)
{
    struct tt_object *object = &software->object;
    struct tt_str message = tt_json_get_str(software->run.result, "message");
    char text[TT_TIME_TEXT_SIZE];
    struct tt_str when = tt_str(text, tt_time_format(software->run.ended_ms, text));
    if (message.len == 0 || tt_str_eq(when, tt_view_str(&software->view, "status.installedTime"))) {
        return true;
    }
    tt_pass_event(host->pass, &software->view, TT_EVENT_NORMAL, "PlaybookRun", "%.*s",
                  TT_STR_ARG(message));
    return tt_json_set_str(object->doc, object->root, "status.installedTime", when);
}

/* Returns the tail of the output, starting at a UTF-8 character boundary. */
static struct tt_str tail_of(struct tt_str output)
{
    struct tt_str end =
        tt_str_skip(output, output.len > OUTPUT_SIZE_MAX ? output.len - OUTPUT_SIZE_MAX : 0);
    while (end.len > 0 && ((unsigned char)end.ptr[0] & 0xc0) == 0x80) {
        end = tt_str_skip(end, 1);
    }
    return end;
}

/* Stores the last run's output. A run that changed nothing has no output. */
static bool set_output(struct software *software)
{
    struct tt_object *object = &software->object;
    struct tt_str output = tt_json_get_str(software->run.result, "output");
    return output.len == 0 ||
           tt_json_set_str(object->doc, object->root, "status.output", tail_of(output));
}

static int report_result(struct software_pass *host, struct software *software, struct tt_err *err)
{
    struct tt_object *object = &software->object;
    bool is_installed = software->run.code == TT_OK;
    struct tt_str hash = tt_json_get_str(software->run.result, "hash");
    int64_t generation = tt_view_i64(&software->view, "metadata.generation", 0);
    const struct tt_condition ready =
        is_installed
            ? (struct tt_condition){"Ready", "True", "Installed",
                                    TT_STR("the software is installed")}
            : (struct tt_condition){"Ready", "False", "InstallFailed", software->run.message};
    bool ok =
        (!is_installed || (report_changes(host, software) &&
                           tt_json_set_str(object->doc, object->root, "status.hash", hash))) &&
        set_output(software) &&
        tt_pass_set_condition(host->pass, &software->view, object, &ready) &&
        tt_json_set(object->doc, object->root, "status.observedGeneration",
                    yyjson_mut_sint(object->doc, generation));
    tt_pass_requeue_after(host->pass, left_ms(host, software));
    return ok ? save(host, software, err) : TT_TOO_LARGE(err, "the software status");
}

static int report_no_server(struct software_pass *host, struct software *software,
                            struct tt_err *err)
{
    const struct tt_condition ready = {"Ready", "False", "ServerNotReady",
                                       host->server.item == NULL
                                           ? TT_STR("the Server does not exist")
                                           : TT_STR("the Server is not ready")};
    return tt_pass_set_condition(host->pass, &software->view, &software->object, &ready)
               ? save(host, software, err)
               : TT_TOO_LARGE(err, "the software status");
}

/* Cancels or forgets the last run, so that neither its failure nor its backoff outlasts the stop.
 * Installed software stays Ready, because it is on the disk that the machine keeps. */
static int suspend(struct software_pass *host, struct software *software, struct tt_err *err)
{
    const struct tt_condition ready = {"Ready", "False", "ServerStopped",
                                       TT_STR("the software is installed when the Server starts")};
    struct tt_object *object = &software->object;
    if (software->state.is_applied && !software->state.is_running && software->run.code == TT_OK) {
        return report_result(host, software, err);
    }
    bool is_installed = tt_view_condition_true(&software->view, "Ready", NULL) &&
                        tt_view_i64(&software->view, "status.observedGeneration", 0) ==
                            tt_view_i64(&software->view, "metadata.generation", 0);
    if (!is_installed && software->run.item != NULL) {
        (void)tt_json_remove_path(object->root, "status.hash"); /* the run may have changed it */
    }
    if (!is_installed && !tt_object_set_condition(object, &ready, host->pass->now_ms, false)) {
        return TT_TOO_LARGE(err, "the software status");
    }
    int r = tt_effect_remove(host->pass, &software->view, RUN, err);
    return r == TT_OK ? save(host, software, err) : r;
}

/* ---- reconciling ---- */

static int release(struct software_pass *host, struct software *software, struct tt_err *err)
{
    int r =
        tt_pass_remove_finalizer(host->pass, &software->view, &software->object, FINALIZER, err);
    return r == TT_OK ? tt_effect_remove(host->pass, &software->view, RUN, err) : r;
}

static int reconcile_one(struct software_pass *host, struct software *software, struct tt_err *err)
{
    evaluate(host, software);
    if (!software->state.is_deleting &&
        !tt_object_has_finalizer(&software->object, TT_STR(FINALIZER))) {
        return tt_pass_add_finalizer(host->pass, &software->view, &software->object, FINALIZER,
                                     err);
    }
    switch (software_decide(&software->state)) {
    case SOFTWARE_RUN:
        return run(host, software, err);
    case SOFTWARE_REPORT:
        return report_result(host, software, err);
    case SOFTWARE_NO_SERVER:
        return report_no_server(host, software, err);
    case SOFTWARE_SUSPEND:
        return suspend(host, software, err);
    case SOFTWARE_RELEASE:
        return release(host, software, err);
    case SOFTWARE_WAIT:
        break;
    }
    return TT_OK; /* completion of a run requeues this key */
}

static bool targets_server(const struct software_pass *host, const struct tt_view *view)
{
    return tt_str_eq(tt_view_str(view, "spec.server"), host->server.ref.name);
}

static int check_busy(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct software_pass *host = ctx;
    struct tt_effect_row run = {.item = NULL};
    int r = targets_server(host, view) ? tt_effect_get(host->pass, view, RUN, &run, err) : TT_OK;
    host->is_busy |= run.state == TT_EFFECT_OPEN && !tt_view_is_deleting(view);
    return r;
}

static int visit_software(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct software_pass *host = ctx;
    struct software software = {.run = {.item = NULL}};
    if (!targets_server(host, view)) {
        return TT_OK;
    }
    int r = tt_pass_view(host->pass, view->item, &software.view, err);
    if (r == TT_OK) {
        r = tt_pass_edit(host->pass, &software.view, &software.object, err);
    }
    if (r == TT_OK) {
        r = tt_effect_get(host->pass, &software.view, RUN, &software.run, err);
    }
    return r == TT_OK ? reconcile_one(host, &software, err) : r;
}

static int reconcile_software(struct tt_controller *self, struct tt_pass *pass,
                              const struct tt_view *view, struct tt_err *err)
{
    struct software_pass host = {.pass = pass, .server = *view};
    (void)self; /* the controller has no state */
    const struct tt_object_ref all = {
        .group = TT_STR(GROUP), .resource = TT_STR("software"), .ns = view->ref.ns};
    const char *pair =
        tt_arena_printf(pass->arena, "\"server\":\"%.*s\"", TT_STR_ARG(view->ref.name));
    struct tt_pass_search search = {
        .prefix = &all, .needle = tt_str_c(pair), .each = check_busy, .ctx = &host};
    int r = pair != NULL ? tt_pass_search(pass, &search, err)
                         : TT_TOO_LARGE(err, "the software status");
    search.each = visit_software;
    return r == TT_OK ? tt_pass_search(pass, &search, err) : r;
}

static const struct tt_controller declaration = {
    .name = "software",
    .is_pausable = true,
    .component = "software-controller",
    /* One pass handles all Software of a Server, so installations run one at a time. */
    .resource = {.group = GROUP, .plural = "servers"},
    .watches = {{.group = GROUP,
                 .plural = "software",
                 .enqueue = TT_ENQUEUE_FIELD,
                 .field = "spec.server"}},
    .reconcile_object = reconcile_software,
    .reconciles_missing = true,
    .reconciles_deleting = true,
};

struct tt_controller *tt_software_controller_new(void)
{
    return tt_controller_new(&declaration);
}
