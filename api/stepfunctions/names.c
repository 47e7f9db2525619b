/* Validates client-supplied names and parses ARNs. */
#include "api/stepfunctions/call.h"

#include "api/serve/worker.h"
#include "model/kinds/workflow/lookup.h"
#include "model/kinds/workflow/resource.h"

bool states_parse_arn(struct states_call *call, const char *member, const char *kind,
                      const char *missing)
{
    struct tt_str arn = states_text(call, member), rest = arn, part;
    call->arn = arn;
    if (!tt_str_starts(arn, TT_STR("arn:"))) {
        states_fail(call, "InvalidArn", "Invalid Arn: 'Invalid ARN prefix: %.*s'", TT_STR_ARG(arn));
        return false;
    }
    if (tt_str_starts(arn, TT_STR(TT_ARN_PREFIX))) {
        rest = tt_str_skip(arn, sizeof TT_ARN_PREFIX - 1);
        if (tt_str_cut(&rest, ':', &part) && tt_str_eq_c(part, kind) && rest.len > 0) {
            call->title = rest;
            return true;
        }
        if (rest.len > 0) {
            states_fail(call, "InvalidArn",
                        "Invalid Arn: 'Resource type not valid in this context: %.*s'",
                        TT_STR_ARG(part));
            return false;
        }
    }
    states_fail_missing(call, missing);
    return false;
}

void states_get_target(struct states_call *call, const char *suffix,
                       void (*next)(struct states_call *call))
{
    bool is_alias = call->alias.len > 0;
    const struct states_subrequest request = {
        .plural = is_alias ? "statemachinealiases" : "statemachineversions",
        .name = is_alias ? tt_workflow_alias_name(call->arena, call->machine, call->alias)
                         : tt_workflow_version_name(call->arena, call->machine, call->version),
        .suffix = suffix,
        .next = next};
    states_send(call, &request);
}

bool states_parse_target(struct states_call *call, const char *member, const char *missing)
{
    if (!states_parse_arn(call, member, "stateMachine", missing)) {
        return false;
    }
    const struct tt_workflow_target target = tt_workflow_target(call->title);
    if (target.alias.len > 0 && !tt_workflow_is_alias(target.alias)) {
        states_fail_missing(call, missing);
        return false;
    }
    call->title = target.title;
    call->version = target.version;
    call->alias = target.alias;
    call->machine = states_object_name(call, target.title, "statemachines");
    return true;
}

void states_fail_missing(struct states_call *call, const char *type)
{
    char words[100];
    size_t used = 0;
    if (strcmp(type, "ResourceNotFound") == 0) {
        states_fail(call, type, "Resource not found: '%.*s'", TT_STR_ARG(call->arn));
        return;
    }
    for (const char *at = type; *at != '\0' && used + 2 < sizeof words; at++) {
        if (*at >= 'A' && *at <= 'Z' && at != type) {
            words[used++] = ' ';
        }
        words[used++] = *at;
    }
    words[used] = '\0';
    states_fail(call, type, "%s: '%.*s'", words, TT_STR_ARG(call->arn));
}

bool states_check_name(struct states_call *call, struct tt_str title)
{
    bool is_valid = tt_workflow_is_title(title);
    if (!is_valid) {
        states_fail(call, "InvalidName", "Invalid Name: '%.*s'", TT_STR_ARG(title));
    }
    return is_valid;
}

struct tt_str states_object_name(const struct states_call *call, struct tt_str title,
                                 const char *plural)
{
    struct tt_str derived = tt_workflow_object_name(call->arena, title, TT_STR(""));
    if (tt_str_eq(derived, title) || !tt_workflow_is_object_name(title)) {
        return derived;
    }
    TT_AUTO(tt_version) version = tt_store_version(call->rq->worker->api->config.store);
    TT_AUTO_BUF struct tt_buf key;
    struct tt_object_ref ref = {TT_STR(TT_WORKFLOW_GROUP), tt_str_c(plural), call->ns, derived};
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if (tt_key_object(&key, &ref, NULL) != TT_OK || tt_version_get(version, tt_buf_view(&key))) {
        return derived;
    }
    ref.name = title;
    tt_buf_reset(&key);
    return tt_key_object(&key, &ref, NULL) == TT_OK && tt_version_get(version, tt_buf_view(&key))
               ? title
               : derived;
}
