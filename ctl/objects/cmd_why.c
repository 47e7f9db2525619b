/* tuttictl why OBJECT explains what blocks an object (why.h). tuttictl why --can USER VERB KIND
 * shows the binding and role that grant a permission, or how to grant it.
 *
 * --can sends one SubjectAccessReview, whose reason names the binding and role. If the request is
 * denied, the command prints the kubectl commands that would grant exactly that permission, within
 * the namespace if there is one. The server rejects callers who may not review other users. */
#include "base/clock.h"
#include "base/json.h"
#include "base/service_account.h"
#include "ctl/common/output.h"
#include "ctl/common/targets.h"
#include "ctl/cost/instances.h"
#include "ctl/objects/why.h"
#include "lib/json/json.h"
#include "model/view/why/scaling_text.h"

enum { BODY_SIZE_MAX = 64 << 10, TEXT_SIZE_MAX = 1 << 20 };
enum { EXIT_NOT_READY = 3 };
#define REVIEWS "/apis/authorization.k8s.io/v1/subjectaccessreviews"

struct why {
    bool can;                       /* --can */
    bool all_namespaces;            /* -A: check cluster-wide */
    struct tt_option_values groups; /* the user's groups */
    const char *subresource;        /* may be NULL */
    const char *user, *verb;
    struct tt_str what, name;            /* KIND/NAME, or a URL path without a name */
    const struct ctl_resource *resource; /* NULL if `what` is a URL path */
    struct tt_str ns;                    /* "": cluster-wide */
    const char *output;                  /* -o; NULL: text */
    enum ctl_format format;
    bool is_blocked, is_paused; /* reported by any explanation so far */
};

static void write_groups(const struct why *why, struct tt_json_writer *w)
{
    struct tt_str ns, name;
    tt_json_array(w, "groups");
    for (size_t i = 0; i < why->groups.count; i++) {
        tt_json_c(w, NULL, why->groups.items[i]);
    }
    if (tt_service_account_parse(tt_str_c(why->user), &ns, &name)) {
        TT_AUTO_BUF struct tt_buf group;
        tt_buf_init(&group, BODY_SIZE_MAX);
        tt_buf_printf(&group, "system:serviceaccounts:%.*s", TT_STR_ARG(ns));
        tt_json_c(w, NULL, "system:serviceaccounts");
        tt_json_str(w, NULL, tt_buf_view(&group));
    }
    tt_json_c(w, NULL, "system:authenticated");
    tt_json_array_end(w);
}

static void write_review(const struct why *why, struct tt_buf *body)
{
    struct tt_json_writer w;
    tt_json_begin(&w, body);
    tt_json_object(&w, NULL);
    tt_json_object(&w, "spec");
    tt_json_c(&w, "user", why->user);
    write_groups(why, &w);
    tt_json_object(&w, why->resource ? "resourceAttributes" : "nonResourceAttributes");
    tt_json_c(&w, "verb", why->verb);
    if (why->resource) {
        tt_json_str(&w, "group", why->resource->group);
        tt_json_str(&w, "resource", why->resource->plural);
        tt_json_c(&w, "subresource", why->subresource ? why->subresource : "");
        tt_json_str(&w, "namespace", why->ns);
        tt_json_str(&w, "name", why->name);
    } else {
        tt_json_str(&w, "path", why->what);
    }
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
}

/* Prints the decision, such as "yes: alice may delete deployments.apps in namespace shop". */
static void print_decision(const struct why *why, bool allowed)
{
    ctl_print("%s: %s %s %s ", allowed ? "yes" : "no", why->user, allowed ? "may" : "may not",
              why->verb);
    if (!why->resource) {
        ctl_print("%.*s\n", TT_STR_ARG(why->what));
        return;
    }
    ctl_print("%.*s%s%.*s%s%s%s%.*s", TT_STR_ARG(why->resource->plural),
              why->resource->group.len > 0 ? "." : "", TT_STR_ARG(why->resource->group),
              why->subresource ? "/" : "", why->subresource ? why->subresource : "",
              why->name.len > 0 ? " " : "", TT_STR_ARG(why->name));
    if (why->ns.len > 0) {
        ctl_print(" in namespace %.*s\n", TT_STR_ARG(why->ns));
    } else {
        ctl_print(" at the cluster scope\n");
    }
}

/* Prints the subject as a kubectl flag. */
static void print_subject(const struct why *why)
{
    struct tt_str ns, name;
    if (tt_service_account_parse(tt_str_c(why->user), &ns, &name)) {
        ctl_print(" --serviceaccount=%.*s:%.*s", TT_STR_ARG(ns), TT_STR_ARG(name));
    } else {
        ctl_print(" --user=%s", why->user);
    }
}

static void print_remedy(const struct why *why)
{
    const char *scope = why->ns.len > 0 ? "" : "cluster";
    ctl_print("To grant it:\n  kubectl create %srole NAME --verb=%s", scope, why->verb);
    if (why->resource) {
        ctl_print(" --resource=%.*s%s%.*s%s%s", TT_STR_ARG(why->resource->plural),
                  why->resource->group.len > 0 ? "." : "", TT_STR_ARG(why->resource->group),
                  why->subresource ? "/" : "", why->subresource ? why->subresource : "");
    } else {
        ctl_print(" --non-resource-url=%.*s", TT_STR_ARG(why->what));
    }
    if (why->name.len > 0) {
        ctl_print(" --resource-name=%.*s", TT_STR_ARG(why->name));
    }
    if (why->ns.len > 0) {
        ctl_print(" -n %.*s", TT_STR_ARG(why->ns));
    }
    ctl_print("\n  kubectl create %srolebinding NAME --%srole=NAME", scope, scope);
    print_subject(why);
    if (why->ns.len > 0) {
        ctl_print(" -n %.*s", TT_STR_ARG(why->ns));
    }
    ctl_print("\n"
              "or bind an existing role that has the permission: kubectl get clusterroles\n");
}

static int review_access(struct why *why, struct ctl_session *session, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf body;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    tt_buf_init(&body, BODY_SIZE_MAX);
    write_review(why, &body);
    const struct ctl_request request = {
        .method = "POST", .path = TT_STR(REVIEWS), .body = tt_buf_view(&body)};
    int r = ctl_send_json(session, &request, &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *status = yyjson_obj_get(yyjson_doc_get_root(response.doc), "status");
    bool allowed = yyjson_get_bool(yyjson_obj_get(status, "allowed"));
    print_decision(why, allowed);
    ctl_print("%.*s\n", TT_STR_ARG(tt_json_get_str(status, "reason")));
    if (!allowed) {
        print_remedy(why);
    }
    return TT_OK;
}

/* ---- explaining an object ---- */

#define PAUSED                                                                                     \
    "The cluster is paused after a restore: external resources, executions and site deliveries "   \
    "wait until an administrator runs \"tuttictl cluster resume\".\n"

/* Appends a note if the cluster is paused, because the status of any object may then be stale. */
static void write_pause(struct ctl_session *session, struct tt_buf *text)
{
    CTL_AUTO_RESPONSE struct ctl_response pause = {0};
    if (ctl_get(session, TT_STR("/tutti/v1/cluster/pause"), &pause, NULL) == TT_OK &&
        yyjson_obj_size(yyjson_doc_get_root(pause.doc)) > 0) {
        tt_buf_c(text, PAUSED);
    }
}

/* Appends the decision about a provider's resource, if a readable Schedule lists it. */
static void write_scheduled(struct ctl_session *session, yyjson_val *id, struct tt_buf *text)
{
    struct ctl_instance found = {.entry = NULL};
    if (tt_str_eq_c(tt_json_get_str(id, "apiVersion"), TT_INSTANCE_PROVIDER_VERSION) &&
        ctl_instance_find(session, tt_json_get_str(id, "kind"), tt_json_get_str(id, "name"), &found,
                          NULL) == TT_OK) {
        tt_scaling_write_instance(found.entry, text);
    }
    ctl_response_fini(&found.response);
}

/* Explains an EC2 or RDS instance, which has no object. */
static int explain_instance(struct ctl_session *session, const struct tt_instance_ref *requested,
                            struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    struct ctl_instance found;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    int r = ctl_instance_find(session, requested->kind, requested->name, &found, err);
    if (r == TT_OK) {
        tt_buf_printf(&text, "%.*s %.*s in %.*s: is selected by Schedule %.*s\n",
                      TT_STR_ARG(found.ref.kind), TT_STR_ARG(found.ref.name),
                      TT_STR_ARG(found.ref.region),
                      TT_STR_ARG(tt_json_get_str(found.schedule, "metadata.name")));
        tt_scaling_write_instance(found.entry, &text);
        write_pause(session, &text);
        ctl_print_buf(&text);
        r = tt_str_eq(tt_json_get_str(found.entry, "state"),
                      tt_json_get_str(found.entry, "desiredState"))
                ? TT_OK
                : EXIT_NOT_READY;
    }
    ctl_response_fini(&found.response);
    return r;
}

/* Prints the explanation of one object, and records in `why` what it reports. */
static int explain_object(struct why *why, struct ctl_session *session,
                          const struct ctl_target *target, struct tt_err *err)
{
    const struct ctl_resource *resource = target->resource;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    if (target->name.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the name of a %.*s is required: tuttictl why %.*s NAME",
                       TT_STR_ARG(resource->kind), TT_STR_ARG(resource->singular));
    }
    ctl_resource_path(resource, resource->namespaced ? ctl_session_namespace(session) : TT_STR(""),
                      target->name, &text);
    tt_buf_c(&text, "/why");
    int r = ctl_get(session, tt_buf_view(&text), &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    why->is_blocked |= yyjson_is_true(yyjson_obj_get(root, "blocked"));
    why->is_paused |= yyjson_is_true(yyjson_obj_get(root, "paused"));
    if (why->format != CTL_FORMAT_TABLE) {
        ctl_print_value(why->format, root);
    } else {
        tt_buf_reset(&text);
        ctl_why_format(root, tt_clock_wall_ms(tt_clock_real()), &text);
        write_scheduled(session, yyjson_arr_get_first(yyjson_obj_get(root, "chain")), &text);
        ctl_print_buf(&text);
    }
    struct tt_str incomplete = tt_json_get_str(root, "incomplete");
    return incomplete.len > 0 ? TT_FAIL(err, TT_EINTERNAL, "the explanation is incomplete: %.*s",
                                        TT_STR_ARG(incomplete))
                              : TT_OK;
}

static int explain(const struct ctl_args *args, struct tt_err *err)
{
    struct why *why = args->state;
    TT_AUTO(ctl_resources) resources = NULL;
    struct ctl_targets targets = {.count = 0};
    int r = ctl_resources_load(args->session, &resources, err);
    if (r != TT_OK) {
        return r;
    }
    r = ctl_targets_parse(resources, args->words, args->word_count, &targets, err);
    for (size_t i = 0; r == TT_OK && i < targets.count; i++) {
        r = explain_object(why, args->session, &targets.items[i], err);
    }
    if (why->is_paused && why->format == CTL_FORMAT_TABLE) {
        ctl_print(PAUSED);
    }
    return r == TT_OK && why->is_blocked ? EXIT_NOT_READY : r;
}

/* ---- the command ---- */

static int check_permission(struct why *why, struct ctl_session *session, struct tt_err *err)
{

    TT_AUTO(ctl_resources) resources = NULL;
    if (tt_str_starts(why->what, TT_STR("/"))) {
        return review_access(why, session, err);
    }
    struct tt_str name = why->what;
    struct tt_str kind;
    (void)tt_str_cut(&name, '/', &kind); /* cannot fail here */
    why->name = name.ptr ? name : TT_STR("");
    int r = ctl_resources_load(session, &resources, err);
    if (r == TT_OK) {
        r = ctl_resources_find(resources, kind, &why->resource, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (why->resource->namespaced && !why->all_namespaces) {
        why->ns = ctl_session_namespace(session);
    }
    return review_access(why, session, err);
}

static int run_why(const struct ctl_args *args, struct tt_err *err)
{
    struct why *why = args->state;
    why->name = TT_STR("");
    why->ns = TT_STR("");
    if (!why->can && (why->groups.count > 0 || why->subresource != NULL || why->all_namespaces)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--group, --subresource and -A require --can");
    }
    struct tt_instance_ref instance;
    TT_AUTO_FREE char *word = args->word_count == 2 && strchr(args->words[0], '/') == NULL
                                  ? tt_xasprintf("%s/%s", args->words[0], args->words[1])
                                  : tt_xasprintf("%s", args->word_count == 1 ? args->words[0] : "");
    if (!why->can && !ctl_instance_parse(word, &instance)) {
        int r = ctl_format_parse_data(why->output, &why->format, err);
        return r != TT_OK ? r : explain(args, err);
    }
    if (why->output != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "-o applies only to objects of the cluster");
    }
    if (!why->can) {
        return explain_instance(args->session, &instance, err);
    }
    if (args->word_count != 3) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "--can requires USER VERB KIND, as in \"why --can alice delete deployments -n shop\"");
    }
    why->user = args->words[0];
    why->verb = args->words[1];
    why->what = tt_str_c(args->words[2]);
    return check_permission(why, args->session, err);
}

static const struct ctl_option why_options[] = {
    CTL_OPTION(struct why, can, "can", 0, NULL, "Check whether USER may perform VERB on KIND"),
    CTL_OPTION(struct why, groups, "group", 0, "GROUP",
               "With --can, a group of the user (repeatable)"),
    CTL_OPTION(struct why, subresource, "subresource", 0, "NAME",
               "With --can, a subresource such as log, scale or status"),
    CTL_OPTION(struct why, all_namespaces, "all-namespaces", 'A', NULL,
               "With --can, check the permission in all namespaces"),
    CTL_OPTION(struct why, output, "output", 'o', "FORMAT", "Output format: json or yaml"),
    {.name = NULL},
};

const struct ctl_command ctl_why_commands[] = {
    {
        .name = "why",
        .usage = "TYPE NAME | --can USER VERB KIND[/NAME] [OPTIONS]",
        .summary = "Explain why an object is not ready, or why a user has a permission.",
        .help = "Follows the object's dependencies to the root cause and shows its owners. An\n"
                "object that does not exist yet is looked up in Stacks. Exits with 3 if the\n"
                "object is not ready.\n"
                "With --can, prints the binding and role that grant the permission, or the\n"
                "commands that would grant it. A KIND that starts with / is a non-resource URL.\n\n"
                "Examples:\n"
                "  tuttictl why stack shop\n"
                "  tuttictl why deployment web -n shop\n"
                "  tuttictl why rdsinstance/db\n"
                "  tuttictl why --can alice delete deployments -n shop\n"
                "  tuttictl why --can alice --group=devs get secrets/db -n shop\n"
                "  tuttictl why --can system:serviceaccount:ci:deploy patch deploy "
                "--subresource=scale\n"
                "  tuttictl why --can prometheus get /metrics",
        .options = why_options,
        .state = CTL_ZERO_STATE(struct why),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .run = run_why,
    },
    {.name = NULL},
};
