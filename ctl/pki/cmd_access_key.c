/* tuttictl access-key create: creates a key for clients that sign their requests, such as `aws`.
 * The key is stored in a Secret, and deleting the Secret revokes it. */
#include "base/json.h"
#include "base/rng.h"
#include "ctl/common/output.h"
#include "ctl/common/session.h"
#include "lib/json/json.h"

enum { BODY_SIZE_MAX = 16 << 10, SECRET_SIZE = 30 /* bytes; 40 characters in base64 */ };

static void write_secret(struct tt_buf *body, const char *account, const char *name,
                         const char *secret)
{
    struct tt_json_writer w;
    TT_AUTO_FREE char *prefix = tt_xasprintf("%.200s-", account);
    tt_json_begin(&w, body);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "apiVersion", "v1");
    tt_json_c(&w, "kind", "Secret");
    tt_json_object(&w, "metadata");
    tt_json_c(&w, name != NULL ? "name" : "generateName", name != NULL ? name : prefix);
    tt_json_object_end(&w);
    tt_json_c(&w, "type", "tutti.dev/access-key");
    tt_json_object(&w, "stringData");
    tt_json_c(&w, "serviceAccount", account);
    tt_json_c(&w, "secretAccessKey", secret);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
}

static int create(struct ctl_session *session, const char *account, const char *name,
                  struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    uint8_t random[SECRET_SIZE];
    char secret[SECRET_SIZE * 2];
    tt_random_bytes(random, sizeof random);
    (void)tt_base64url_encode(random, sizeof random, secret);
    tt_buf_init(&path, 2048);
    tt_buf_init(&body, BODY_SIZE_MAX);
    struct tt_str ns = ctl_session_namespace(session);
    tt_buf_printf(&path, "/api/v1/namespaces/%.*s/secrets", TT_STR_ARG(ns));
    write_secret(&body, account, name, secret);
    const struct ctl_request request = {
        .method = "POST", .path = tt_buf_view(&path), .body = tt_buf_view(&body)};
    int r = ctl_send_json(session, &request, &response, err);
    if (r == TT_OK) {
        struct tt_str secret_name =
            tt_json_get_str(yyjson_doc_get_root(response.doc), "metadata.name");
        ctl_print("export AWS_ACCESS_KEY_ID=%.*s.%.*s\nexport AWS_SECRET_ACCESS_KEY=%s\n",
                  TT_STR_ARG(ns), TT_STR_ARG(secret_name), secret);
    }
    return r;
}

struct create_options {
    const char *name;
};

static int run_create(const struct ctl_args *args, struct tt_err *err)
{
    const struct create_options *options = args->state;
    return create(args->session, args->words[0], options->name, err);
}

static const struct ctl_option create_options[] = {
    CTL_OPTION(struct create_options, name, "name", 0, "NAME",
               "Name of the Secret (default: the account name with a random suffix)"),
    {.name = NULL},
};

const struct ctl_command ctl_access_key_commands[] = {
    {
        .name = "access-key create",
        .usage = "SERVICE-ACCOUNT [--name NAME]",
        .summary = "Create an access key that signs requests as a ServiceAccount.",
        .help =
            "Use the key with clients of the Step Functions API, such as \"aws stepfunctions\".\n"
            "The output can be sourced by a shell and is shown only once. The key is stored\n"
            "as a Secret and is valid until the Secret or the ServiceAccount is deleted.\n\n"
            "Examples:\n"
            "  kubectl create serviceaccount orders\n"
            "  kubectl create rolebinding orders --clusterrole edit \\\n"
            "    --serviceaccount default:orders\n"
            "  tuttictl access-key create orders >orders.env",
        .options = create_options,
        .state = CTL_ZERO_STATE(struct create_options),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_create,
    },
    {.name = NULL},
};
