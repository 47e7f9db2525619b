/* tuttictl access-key create: a key for clients that sign their requests, such as `aws`. It is a
 * Secret; deleting that ends it. */
#include "base/json.h"
#include "base/rng.h"
#include "ctl/common/output.h"
#include "ctl/common/session.h"
#include "lib/json/json.h"

enum { BODY_SIZE_MAX = 16 << 10, SECRET_SIZE = 30 /* bytes; 40 characters */ };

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

static int create(const struct ctl_common *common, const char *account, const char *name,
                  struct tt_err *err)
{
    TT_AUTO(ctl_session) session = NULL;
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    CTL_AUTO_ANSWER struct ctl_answer answer = {.status = 0};
    uint8_t random[SECRET_SIZE];
    char secret[SECRET_SIZE * 2];
    tt_random_bytes(random, sizeof random);
    (void)tt_base64url_encode(random, sizeof random, secret);
    tt_buf_init(&path, 2048);
    tt_buf_init(&body, BODY_SIZE_MAX);
    int r = ctl_session_open(common, &session, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_str ns = ctl_session_namespace(session);
    tt_buf_printf(&path, "/api/v1/namespaces/%.*s/secrets", TT_STR_ARG(ns));
    write_secret(&body, account, name, secret);
    const struct ctl_request request = {
        .method = "POST", .path = tt_buf_view(&path), .body = tt_buf_view(&body)};
    r = ctl_ask(session, &request, &answer, err);
    if (r == TT_OK) {
        struct tt_str made = tt_json_get_str(yyjson_doc_get_root(answer.doc), "metadata.name");
        ctl_print("export AWS_ACCESS_KEY_ID=%.*s.%.*s\nexport AWS_SECRET_ACCESS_KEY=%s\n",
                  TT_STR_ARG(ns), TT_STR_ARG(made), secret);
    }
    return r;
}

static int run_create(const struct ctl_command *self, int argc, char **argv, struct tt_err *err)
{
    struct ctl_common common = {.kubeconfig = NULL};
    const char *name = NULL;
    const struct tt_option options[] = {
        CTL_COMMON_OPTIONS(&common),
        {"name", 0, TT_OPTION_STRING, &name, "NAME", "of the Secret [ACCOUNT- and a made up end]"},
    };
    struct ctl_args args = {.command = self,
                            .options = options,
                            .option_count = CTL_COMMON_OPTION_COUNT + 1,
                            .argc = argc,
                            .argv = argv};
    int r = ctl_parse(&args, err);
    if (r != TT_OK || args.help) {
        return r;
    }
    if (args.word_count != 1) {
        return TT_FAIL(err, TT_EBADREQUEST, "give the name of one ServiceAccount");
    }
    return create(&common, args.words[0], name, err);
}

const struct ctl_command ctl_access_key_commands[] = {
    {"access-key create", "ACCOUNT [--name NAME]",
     "Makes a key that signs requests as a ServiceAccount.",
     "For clients of the Step Functions API, such as `aws stepfunctions`. What is printed can be\n"
     "sourced, and is never shown again. The key is a Secret; it ends when that is deleted, or "
     "the\n"
     "ServiceAccount.\n\n"
     "Examples:\n"
     "  kubectl create serviceaccount orders\n"
     "  kubectl create rolebinding orders --clusterrole edit --serviceaccount default:orders\n"
     "  tuttictl access-key create orders >orders.env",
     run_create},
    {NULL, NULL, NULL, NULL, NULL},
};
