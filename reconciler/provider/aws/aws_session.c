/* Obtains temporary credentials with sts:AssumeRole, or checks the source's access key with
 * sts:GetCallerIdentity. A session whose response is lost is never used and expires. */
#include "reconciler/provider/aws/aws.h"
#include "reconciler/provider/credentials/issuer.h"

static void checked(struct aws_work *work, const struct aws_response *response)
{
    (void)response; /* errors do not get here */
    aws_done(work, TT_STR("{}"));
}

void aws_session_check(struct aws_work *work)
{
    aws_query(work, "sts", "GetCallerIdentity");
    aws_send(work, "", checked);
}

static void assumed(struct aws_work *work, const struct aws_response *response)
{
    const struct xml_node *session = xml_get(response->root, "AssumeRoleResult.Credentials");
    struct issuer_job job = {0};
    struct tt_err err;
    tt_err_init(&err);
    issuer_job_init(&job, aws_call(work));
    const struct issuer_entry entries[] = {
        {"AWS_ACCESS_KEY_ID", xml_text(session, "AccessKeyId")},
        {"AWS_SECRET_ACCESS_KEY", xml_text(session, "SecretAccessKey")},
        {"AWS_SESSION_TOKEN", xml_text(session, "SessionToken")},
        {"AWS_REGION", tt_json_get_str(job.source, "awsSts.region")}};
    if (entries[0].value.len == 0 || entries[1].value.len == 0 || entries[2].value.len == 0) {
        aws_fail(work, TT_EPROTO, "the response to sts:AssumeRole has no credentials");
        return;
    }
    int r = issuer_set_result(&job, entries, sizeof entries / sizeof entries[0], &err);
    if (r != TT_OK) {
        aws_fail(work, r, "%s", tt_err_cause(&err));
        return;
    }
    aws_done(work, job.result);
}

void aws_session_issue(struct aws_work *work)
{
    yyjson_val *source = tt_json_get(aws_call(work)->request, "source.awsSts");
    char seconds[TT_U64_DIGITS_MAX];
    uint64_t ttl_s = (uint64_t)tt_json_get_i64(aws_input(work), "ttlSeconds", 0);
    aws_query(work, "sts", "AssumeRole");
    aws_put(work, tt_json_get_str(source, "roleArn"), "RoleArn");
    aws_put(work, tt_json_get_str(aws_input(work), "username"), "RoleSessionName");
    aws_put(work, tt_str(seconds, tt_u64_digits(ttl_s, seconds)), "DurationSeconds");
    if (tt_json_get_str(source, "policy").len > 0) {
        aws_put(work, tt_json_get_str(source, "policy"), "Policy");
    }
    aws_send(work, "", assumed);
}
