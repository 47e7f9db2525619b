/* tuttictl console: serves the web console on the loopback interface, or prints a sign-in link for
 * the console listener of the servers. */
#include "ctl/common/resources.h"
#include "ctl/console/listener.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

struct console {
    uint64_t port;
    bool no_browser, link;
};

static void add_segment(struct tt_buf *path, struct tt_str segment)
{
    tt_buf_char(path, '/');
    tt_uri_encode(path, segment);
}

/* Appends the console's path for TYPE, TYPE/NAME or TYPE NAME. */
static int add_object_path(const struct ctl_args *args, struct tt_buf *path, struct tt_err *err)
{
    TT_AUTO(ctl_resources) resources = NULL;
    const struct ctl_resource *resource = NULL;
    struct tt_str name = tt_str_c(args->words[0]), type = TT_STR("");
    (void)tt_str_cut(&name, '/', &type);
    name = args->word_count > 1 ? tt_str_c(args->words[1]) : name;
    int r = ctl_resources_load(args->session, &resources, err);
    if (r != TT_OK) {
        return r;
    }
    r = ctl_resources_find(resources, type, &resource, err);
    if (r == TT_OK && name.len > 0) {
        r = ctl_resources_name(resources, resource, &name, err);
    }
    if (r != TT_OK) {
        return r;
    }
    struct tt_str ns = ctl_session_namespace(args->session);
    tt_buf_c(path, "objects");
    add_segment(path, resource->group.len > 0 ? resource->group : TT_STR("core"));
    add_segment(path, resource->version);
    add_segment(path, resource->plural);
    if (name.len > 0) {
        add_segment(path, resource->namespaced ? ns : TT_STR("_"));
        add_segment(path, name);
    } else if (resource->namespaced) {
        tt_buf_c(path, "?namespace=");
        tt_uri_encode(path, ns);
    }
    return TT_OK;
}

static int print_link(struct ctl_session *session, const char *path, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    const struct ctl_request request = {.method = "POST", .path = TT_STR(TT_BROWSER_TICKETS_PATH)};
    int r = ctl_send_json(session, &request, &response, err);
    if (r == TT_OK) {
        yyjson_val *root = yyjson_doc_get_root(response.doc);
        ctl_print("%.*s%s#ticket=%.*s\n", TT_STR_ARG(tt_json_get_str(root, "url")), path,
                  TT_STR_ARG(tt_json_get_str(root, "ticket")));
    }
    return r;
}

static int serve(const struct console *console, struct ctl_session *session, const char *path,
                 struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response review = {0};
    const struct ctl_request request = {
        .method = "POST",
        .path = TT_STR("/apis/authentication.k8s.io/v1/selfsubjectreviews"),
        .body =
            TT_STR("{\"apiVersion\":\"authentication.k8s.io/v1\",\"kind\":\"SelfSubjectReview\"}")};
    int r = ctl_send_json(session, &request, &review, err);
    if (r != TT_OK) {
        return r;
    }
    struct console_listener listener = {
        .kubeconfig = ctl_session_kubeconfig(session),
        .user = tt_json_get_str(yyjson_doc_get_root(review.doc), "status.userInfo.username"),
        .path = path,
        .port = (uint16_t)console->port,
        .opens_browser = !console->no_browser};
    return console_listener_run(&listener, err);
}

static int run(const struct ctl_args *args, struct tt_err *err)
{
    const struct console *console = args->state;
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, 8192);
    tt_buf_char(&path, '/');
    int r = args->word_count > 0 ? add_object_path(args, &path, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    /* The console reaches a site through its hub, so the session is with the hub. */
    struct ctl_common hub = args->common;
    TT_AUTO(ctl_session) session = NULL;
    if (hub.site != NULL) {
        tt_buf_c(&path, tt_str_find(tt_buf_view(&path), '?') < 0 ? "?site=" : "&site=");
        tt_uri_encode(&path, tt_str_c(TT_TAKE(hub.site)));
    }
    r = ctl_session_open(&hub, &session, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO_FREE char *text = tt_str_xdup(tt_buf_view(&path));
    return console->link ? print_link(session, text, err) : serve(console, session, text, err);
}

static int prepare(const struct ctl_args *args, struct tt_err *err)
{
    const struct console *console = args->state;
    if (console->link && console->port != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "--link starts no listener, so it takes no --port");
    }
    return console->port <= UINT16_MAX ? TT_OK
                                       : TT_FAIL(err, TT_EBADREQUEST, "--port exceeds 65535");
}

static const struct ctl_option options[] = {
    CTL_OPTION(struct console, port, "port", 0, "PORT",
               "Port on 127.0.0.1 to listen on (default: any free port)"),
    CTL_OPTION(struct console, no_browser, "no-browser", 0, NULL,
               "Print the sign-in link without opening a browser"),
    CTL_OPTION(struct console, link, "link", 0, NULL,
               "Print a sign-in link for the servers' own console listener, and exit"),
    {.name = NULL},
};

const struct ctl_command ctl_console_commands[] = {
    {
        .name = "console",
        .usage = "[TYPE[/NAME]] [OPTIONS]",
        .summary = "Open the web console in a browser.",
        .help = "Serves the console on 127.0.0.1 until it is interrupted. The console has the\n"
                "permissions of the kubeconfig's user. A sign-in link works once, within a\n"
                "minute; press Enter for another.\n\n"
                "Examples:\n"
                "  tuttictl console\n"
                "  tuttictl console stack/shop\n"
                "  tuttictl console --no-browser --port 8001\n"
                "  tuttictl console --link",
        .options = options,
        .state = CTL_ZERO_STATE(struct console),
        .args_max = 2,
        .needs_session = true,
        .prepare = prepare,
        .run = run,
    },
    {.name = NULL},
};
