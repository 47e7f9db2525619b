/* tuttictl exec, attach, cp, debug and port-forward. Pods are selected as for `tuttictl logs`. */
#include <stdio.h>
#include <unistd.h>

#include "base/json.h"
#include "base/rng.h"
#include "ctl/common/output.h"
#include "ctl/common/watch.h"
#include "ctl/pods/companion.h"
#include "ctl/pods/forward.h"
#include "ctl/pods/log_stream.h"
#include "ctl/pods/remote.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum { QUERY_SIZE_MAX = 24 << 10, DEBUG_S = 60 /* timeout for the container to start */ };

struct options {
    struct ctl_session *session;    /* borrowed */
    uint64_t timeout_s;             /* --request-timeout; 0: the default */
    struct ctl_log_request request; /* selects the container */
    bool has_input;                 /* -i */
    bool has_terminal;              /* -t */
    const char *address;            /* --address of port-forward */
    const char *image, *target;     /* --image and --target of debug */
};

/* Resolves the arguments to exactly one container. */
static int find_container(struct options *options, struct ctl_session *session,
                          struct ctl_log_sources *sources, struct tt_err *err)
{
    int r = ctl_log_sources_find(session, &options->request, sources, err);
    TT_ASSERT(r != TT_OK || sources->count == 1); /* a named pod, or the first pod of a workload */
    return r;
}

/* ---- exec and attach ---- */

static int run_remote(struct options *options, struct tt_err *err)
{
    struct ctl_session *session = options->session;
    struct ctl_log_sources sources = {.items = NULL};
    int r = find_container(options, session, &sources, err);
    if (r == TT_OK) {
        const struct ctl_remote remote = {.kubeconfig = ctl_session_kubeconfig(session),
                                          .path = tt_str_c(sources.items[0].path),
                                          .has_input = options->has_input,
                                          .has_terminal = options->has_terminal};
        r = ctl_remote_run(&remote, err);
    }
    ctl_log_sources_fini(&sources);
    return r;
}

static void write_streams(const struct options *options, struct tt_buf *query)
{
    tt_buf_printf(query, "stdin=%s&stdout=true&stderr=%s&tty=%s",
                  options->has_input ? "true" : "false", options->has_terminal ? "false" : "true",
                  options->has_terminal ? "true" : "false");
}

static int run_stream(const struct ctl_args *args, struct tt_err *err)
{
    struct options *options = args->state;
    options->session = args->session;

    TT_AUTO_BUF struct tt_buf query;
    tt_buf_init(&query, QUERY_SIZE_MAX);

    write_streams(options, &query);
    for (size_t i = 1; i < args->word_count; i++) {
        tt_buf_c(&query, "&command=");
        tt_uri_encode(&query, tt_str_c(args->words[i]));
    }
    if (!tt_buf_ok(&query)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the command exceeds the request size limit");
    }
    options->request.word = args->words[0];
    options->request.query = tt_buf_view(&query);
    return run_remote(options, err);
}

/* ---- cp ---- */

/* The receiving script. It unpacks the archive into a temporary directory and moves the result into
 * place only when it is complete, so an existing destination stays intact until then. If the
 * destination is a directory, the copy is placed inside it. */
#define RECEIVER(unpack)                                                                           \
    "if [ -d \"$1\" ]; then in=$1; else in=$(dirname -- \"$1\"); fi\n"                             \
    "new=$(mktemp -d \"$in/.copy.XXXXXX\") || exit 1\n" unpack " && mv -- \"$new/$2\" \"$1\"\n"    \
    "code=$?; rm -rf -- \"$new\"; exit $code\n"
static const char remote_receiver[] = RECEIVER("tar -xmf - -C \"$new\"");
/* An archive from a container is untrusted. Links, which could redirect a later copy, and devices
 * are removed, and so are setuid and setgid bits. */
static const char local_receiver[] = RECEIVER(
    "tar -xmof - --no-same-permissions -C \"$new\" &&\n"
    "find \"$new\" ! -type d ! -type f -printf 'skipping non-regular file: %P\\n' -delete >&2 &&\n"
    "chmod -R u-s,g-s,o-t \"$new\"");
static const char *const receivers[] = {local_receiver, remote_receiver}; /* indexed by is_upload */
enum { COPY_WORDS = 8 };

struct copy {
    char *pod;                        /* owned; POD or TYPE/NAME */
    char *from;                       /* owned; parent directory of the source */
    char *name;                       /* owned; base name of the source */
    const char *to;                   /* borrowed */
    bool is_upload;                   /* copies into the container */
    const char *sender[COPY_WORDS];   /* NULL-terminated; borrowed */
    const char *receiver[COPY_WORDS]; /* NULL-terminated; borrowed */
};

static void copy_fini(struct copy *copy)
{
    tt_free(copy->pod);
    tt_free(copy->from);
    tt_free(copy->name);
}

/* Reports whether `word` has the form POD:PATH. A local path that contains a colon must start with
 * "./" or "/". */
static bool is_remote(const char *word)
{
    return word[0] != '.' && word[0] != '/' && strchr(word, ':') != NULL;
}

static int parse_copy(const char *source, const char *target, struct copy *copy, struct tt_err *err)
{
    copy->is_upload = is_remote(target);
    if (is_remote(source) == copy->is_upload) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "one argument must be a local path, and the other POD:PATH");
    }
    struct tt_str path = tt_str_c(copy->is_upload ? target : source);
    struct tt_str pod;
    (void)tt_str_cut(&path, ':', &pod); /* cannot fail: there is a colon */
    copy->pod = tt_str_xdup(pod);
    copy->to = copy->is_upload ? path.ptr : target;
    struct tt_str from = copy->is_upload ? tt_str_c(source) : path;
    while (from.len > 1 && from.ptr[from.len - 1] == '/') {
        from.len--;
    }
    size_t begin = from.len;
    while (begin > 0 && from.ptr[begin - 1] != '/') {
        begin--;
    }
    struct tt_str name = tt_str_skip(from, begin);
    copy->from = tt_str_xdup(begin > 0 ? tt_str_head(from, begin) : TT_STR("."));
    copy->name = tt_str_xdup(name);
    if (name.len == 0 || tt_str_eq_c(name, ".") || tt_str_eq_c(name, "..") || copy->to[0] == '\0' ||
        pod.len == 0) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "the source must name a file or directory, and the destination must not be empty");
    }
    const char *const send_argv[COPY_WORDS] = {"tar", "-C", copy->from, "-cf",
                                               "-",   "--", copy->name};
    const char *const receive_argv[COPY_WORDS] = {"sh", "-c",     receivers[copy->is_upload],
                                                  "cp", copy->to, copy->name};
    memcpy(copy->sender, send_argv, sizeof send_argv);
    memcpy(copy->receiver, receive_argv, sizeof receive_argv);
    return TT_OK;
}

static int run_transfer(struct options *options, const struct copy *copy, struct tt_err *err)
{
    struct ctl_companion local;
    struct tt_err local_err;
    tt_err_init(&local_err);
    int r = ctl_companion_start(&local, copy->is_upload ? copy->sender : copy->receiver,
                                copy->is_upload ? STDIN_FILENO : STDOUT_FILENO, err);
    if (r != TT_OK) {
        return r;
    }
    r = run_remote(options, err);
    int local_result = ctl_companion_finish(&local, &local_err);
    if (r > 0) {
        return TT_FAIL(err, TT_EIO, "%s in the container exited with code %d",
                       copy->is_upload ? copy->receiver[0] : copy->sender[0], r);
    }
    if (r == TT_OK && local_result != TT_OK) {
        *err = local_err;
        r = local_result;
    }
    return r;
}

static int run_copy(const struct ctl_args *args, struct tt_err *err)
{
    struct options *options = args->state;
    options->session = args->session;
    struct copy copy = {.pod = NULL};
    TT_AUTO_BUF struct tt_buf query;
    tt_buf_init(&query, QUERY_SIZE_MAX);
    int r = parse_copy(args->words[0], args->words[1], &copy, err);
    if (r == TT_OK) {
        const char *const *words = copy.is_upload ? copy.receiver : copy.sender;
        options->has_input = copy.is_upload;
        write_streams(options, &query);
        for (size_t i = 0; words[i] != NULL; i++) {
            tt_buf_c(&query, "&command=");
            tt_uri_encode(&query, tt_str_c(words[i]));
        }
        options->request.word = copy.pod;
        options->request.query = tt_buf_view(&query);
        r = tt_buf_ok(&query) ? run_transfer(options, &copy, err)
                              : TT_FAIL(err, TT_ETOOLARGE, "the paths are too long");
    }
    copy_fini(&copy);
    return r;
}

/* ---- debug ---- */

struct debug {
    const char *image;
    const char *target;     /* container whose processes are shared, or NULL */
    const char *name;       /* name of the debug container */
    bool has_started;       /* running or terminated */
    bool has_terminated;    /* too late to attach */
    char wait_message[256]; /* why it cannot start, or "" */
};

static bool check_started(void *ctx, yyjson_val *pod)
{
    struct debug *debug = ctx;
    yyjson_arr_iter iter =
        yyjson_arr_iter_with(tt_json_get(pod, "status.ephemeralContainerStatuses"));
    yyjson_val *status;
    while ((status = yyjson_arr_iter_next(&iter)) != NULL) {
        if (tt_str_eq_c(tt_json_get_str(status, "name"), debug->name)) {
            struct tt_str message = tt_json_get_str(status, "state.waiting.message");
            (void)snprintf(debug->wait_message, sizeof debug->wait_message, "%.*s",
                           TT_STR_ARG(message));
            debug->has_terminated = tt_json_get(status, "state.terminated") != NULL;
            debug->has_started =
                debug->has_terminated || tt_json_get(status, "state.running") != NULL;
            return debug->has_started || message.len > 0;
        }
    }
    return false;
}

static void write_debug(const struct debug *debug, const struct options *options,
                        const struct ctl_args *args, struct tt_buf *body)
{
    struct tt_json_writer json;
    tt_json_begin(&json, body);
    tt_json_object(&json, NULL);
    tt_json_object(&json, "spec");
    tt_json_array(&json, "ephemeralContainers");
    tt_json_object(&json, NULL);
    tt_json_c(&json, "name", debug->name);
    tt_json_c(&json, "image", debug->image);
    if (debug->target != NULL) {
        tt_json_c(&json, "targetContainerName", debug->target);
    }
    if (args->word_count > 1) {
        tt_json_array(&json, "command");
        for (size_t i = 1; i < args->word_count; i++) {
            tt_json_c(&json, NULL, args->words[i]);
        }
        tt_json_array_end(&json);
    }
    tt_json_bool(&json, "stdin", options->has_input);
    /* Otherwise closing stdin truncates the output. */
    tt_json_bool(&json, "stdinOnce", options->has_input);
    tt_json_bool(&json, "tty", options->has_terminal);
    tt_json_object_end(&json);
    tt_json_array_end(&json);
    tt_json_object_end(&json);
    tt_json_object_end(&json);
}

/* Adds the ephemeral container and waits for it to start. */
static int add_debug(struct options *options, struct debug *debug, struct tt_str body,
                     struct tt_err *err)
{
    struct ctl_session *session = options->session;
    TT_AUTO_BUF struct tt_buf path;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    const struct ctl_resource pods = {
        .version = TT_STR("v1"), .plural = TT_STR("pods"), .namespaced = true};
    const struct ctl_target target = {&pods, tt_str_c(options->request.word)};
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_resource_path(&pods, ctl_session_namespace(session), target.name, &path);
    tt_buf_c(&path, "/ephemeralcontainers");
    const struct ctl_request request = {.method = "PATCH",
                                        .path = tt_buf_view(&path),
                                        .body = body,
                                        .content_type = "application/strategic-merge-patch+json"};
    struct ctl_follow follow = {
        .ns = ctl_session_namespace(session), .check = check_started, .ctx = debug};
    int r = ctl_send_json(session, &request, &response, err);
    if (r == TT_OK) {
        r = ctl_deadline_parse(NULL, DEBUG_S, &follow.deadline_ms, err);
    }
    if (r == TT_OK) {
        r = ctl_follow(session, &target, &follow, err);
    }
    return r != TT_OK || debug->has_started
               ? r
               : TT_FAIL(err, TT_EUNAVAILABLE, "the container failed to start: %s",
                         debug->wait_message);
}

/* Prints the log of a container that terminated before it could be attached. */
static int show_log(struct options *options, struct tt_err *err)
{
    struct ctl_session *session = options->session;
    struct ctl_log_sources sources = {.items = NULL};
    options->request.subresource = NULL;
    options->request.query = TT_STR("follow=false");
    int r = find_container(options, session, &sources, err);
    if (r == TT_OK) {
        const struct ctl_log_show show = {.kubeconfig = ctl_session_kubeconfig(session),
                                          .sources = &sources,
                                          .concurrency = 1,
                                          .timeout_ms = options->timeout_s * 1000};
        r = ctl_log_show(&show, err);
    }
    ctl_log_sources_fini(&sources);
    return r;
}

/* Attaches to the debug container. Falls back to its log, because it may already have
 * terminated. */
static int attach(struct options *options, struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    int r = run_remote(options, &cause);
    if (r >= 0) {
        return r;
    }
    if (cause.code == TT_EFORBIDDEN || cause.code == TT_EUNAUTHORIZED) {
        *err = cause;
        return r;
    }
    ctl_print_to(stderr, "Warning: cannot attach (%s); falling back to logs\n",
                 tt_err_cause(&cause));
    return show_log(options, err);
}

static int run_debug(const struct ctl_args *args, struct tt_err *err)
{
    struct options *options = args->state;
    options->session = args->session;
    options->timeout_s = args->common.timeout_s;
    struct debug debug = {
        .image = options->image, .target = options->target, .name = options->request.container};
    char name[32];
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, QUERY_SIZE_MAX);
    if (debug.image == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--image IMAGE is required");
    }
    (void)snprintf(name, sizeof name, "debug-%05x", (unsigned)(tt_random_u64() & 0xfffff));
    debug.name = debug.name != NULL ? debug.name : name;
    options->request.word = args->words[0];
    options->request.container = debug.name;
    write_debug(&debug, options, args, &text);
    int r = tt_buf_ok(&text) ? add_debug(options, &debug, tt_buf_view(&text), err)
                             : TT_FAIL(err, TT_ETOOLARGE, "the command is too long");
    if (r != TT_OK || !options->has_input) {
        if (r == TT_OK) {
            ctl_print("container %s started in pod/%s\n", debug.name, args->words[0]);
        }
        return r;
    }
    if (debug.has_terminated) {
        return show_log(options, err);
    }
    tt_buf_reset(&text);
    write_streams(options, &text);
    options->request.query = tt_buf_view(&text);
    return attach(options, err);
}

/* ---- port-forward ---- */

/* Parses a port mapping: "8080:80", "80" (the same port on both sides) or ":80" (any local
 * port). */
static int parse_port(const char *word, struct ctl_forward_port *ret_port, struct tt_err *err)
{
    struct tt_str remote = tt_str_c(word);
    struct tt_str local;
    uint64_t from = 0;
    uint64_t to = 0;
    bool has_both = tt_str_find(remote, ':') >= 0;
    bool ok = tt_str_cut(&remote, ':', &local);
    remote = has_both ? remote : local;
    ok = ok && tt_str_to_u64(remote, &to) && to > 0 && to <= UINT16_MAX &&
         (local.len == 0 || (tt_str_to_u64(local, &from) && from <= UINT16_MAX));
    if (!ok) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "invalid port \"%s\": must be LOCAL:REMOTE, REMOTE or :REMOTE", word);
    }
    *ret_port = (struct ctl_forward_port){(uint16_t)from, (uint16_t)to};
    return TT_OK;
}

static int forward_to(struct options *options, struct ctl_forward *forward, struct tt_err *err)
{
    struct ctl_session *session = options->session;
    struct ctl_log_sources sources = {.items = NULL};
    int r = find_container(options, session, &sources, err);
    if (r == TT_OK) {
        forward->kubeconfig = ctl_session_kubeconfig(session);
        forward->path = tt_str_c(sources.items[0].path);
        r = ctl_forward_run(forward, err);
    }
    ctl_log_sources_fini(&sources);
    return r;
}

static int run_forward(const struct ctl_args *args, struct tt_err *err)
{
    struct options *options = args->state;
    options->session = args->session;
    struct ctl_forward forward = {.port_count = 0};

    int r = TT_OK;
    for (size_t i = 1; i < args->word_count && r == TT_OK; i++) {
        r = parse_port(args->words[i], &forward.ports[forward.port_count++], err);
    }
    options->request.word = args->words[0];
    options->request.query = TT_STR("");
    forward.address = options->address;
    return r == TT_OK ? forward_to(options, &forward, err) : r;
}

static const struct ctl_option stream_options[] = {
    CTL_OPTION(struct options, request.container, "container", 'c', "NAME",
               "Container name (default: the pod's default container, or the first)"),
    CTL_OPTION(struct options, has_input, "stdin", 'i', NULL,
               "Pass standard input to the container"),
    CTL_OPTION(struct options, has_terminal, "tty", 't', NULL,
               "Treat standard input as a terminal"),
    {.name = NULL},
};

static const struct ctl_option copy_options[] = {
    CTL_OPTION(struct options, request.container, "container", 'c', "NAME",
               "Container name (default: the pod's default container, or the first)"),
    {.name = NULL},
};

static const struct ctl_option debug_options[] = {
    CTL_OPTION(struct options, image, "image", 0, "IMAGE",
               "Image of the debug container (required)"),
    CTL_OPTION(struct options, target, "target", 0, "CONTAINER",
               "Share the process namespace of this container"),
    CTL_OPTION(struct options, request.container, "container", 'c', "NAME",
               "Name of the debug container (default: debug- and a random suffix)"),
    CTL_OPTION(struct options, has_input, "stdin", 'i', NULL,
               "Pass standard input to the container"),
    CTL_OPTION(struct options, has_terminal, "tty", 't', NULL,
               "Treat standard input as a terminal"),
    {.name = NULL},
};

static const struct ctl_option forward_options[] = {
    CTL_OPTION(struct options, address, "address", 0, "ADDRESS",
               "Local address to listen on (default: 127.0.0.1)"),
    {.name = NULL},
};

const struct ctl_command ctl_session_commands[] = {
    {
        .name = "exec",
        .usage = "POD | TYPE/NAME [OPTIONS] -- COMMAND [ARG…]",
        .summary = "Execute a command in a container.",
        .help = "Exits with the command's exit code.\n\n"
                "Examples:\n"
                "  tuttictl exec web-1 -- ls /data\n"
                "  tuttictl exec -i -t deploy/web -c app -- sh\n"
                "  tuttictl exec -i db-0 -- psql < dump.sql",
        .options = stream_options,
        .state = CTL_STATE(struct options, .request.subresource = "exec"),
        .args_min = 2,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .run = run_stream,
    },
    {
        .name = "attach",
        .usage = "POD | TYPE/NAME [OPTIONS]",
        .summary = "Attach to the main process of a running container.",
        .help = "With -t, the container must have a terminal (tty: true). Ctrl-C is sent to the\n"
                "process.\n\n"
                "Examples:\n"
                "  tuttictl attach -i reader",
        .options = stream_options,
        .state = CTL_STATE(struct options, .request.subresource = "attach"),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_stream,
    },
    {
        .name = "cp",
        .usage = "SOURCE DESTINATION [OPTIONS]",
        .summary = "Copy files and directories to and from containers.",
        .help = "One argument must be POD:PATH or TYPE/NAME:PATH. Directories are copied\n"
                "recursively. If DESTINATION is a directory, SOURCE is copied into it. The\n"
                "container must provide tar, and also sh when it is the destination.\n\n"
                "Examples:\n"
                "  tuttictl cp settings.json web-1:/etc/app/settings.json\n"
                "  tuttictl cp deploy/web:/var/log/app ./logs -c app",
        .options = copy_options,
        .state = CTL_STATE(struct options, .request.subresource = "exec"),
        .args_min = 2,
        .args_max = 2,
        .needs_session = true,
        .run = run_copy,
    },
    {
        .name = "debug",
        .usage = "POD --image IMAGE [OPTIONS] [-- COMMAND [ARG…]]",
        .summary = "Add an ephemeral debug container to a running pod.",
        .help = "The container stays in the pod's spec for the lifetime of the pod. With -i, this\n"
                "terminal is attached to it.\n\n"
                "Examples:\n"
                "  tuttictl debug -i -t web-1 --image busybox --target app -- sh\n"
                "  tuttictl debug web-1 --image tools -- tcpdump -w /tmp/packets",
        .options = debug_options,
        .state = CTL_STATE(struct options, .request.subresource = "attach"),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .run = run_debug,
    },
    {
        .name = "port-forward",
        .usage = "POD | TYPE/NAME [LOCAL:]REMOTE …",
        .summary = "Forward local ports to a pod.",
        .help = "Runs until it is interrupted or the pod terminates.\n\n"
                "Examples:\n"
                "  tuttictl port-forward web-1 8080:80\n"
                "  tuttictl port-forward deploy/db :5432",
        .options = forward_options,
        .state =
            CTL_STATE(struct options, .request = {.subresource = "portforward", .container = ""},
                      .address = "127.0.0.1"),
        .args_min = 2,
        .args_max = CTL_FORWARD_PORTS_MAX + 1,
        .needs_session = true,
        .run = run_forward,
    },
    {.name = NULL},
};
