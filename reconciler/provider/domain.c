/* Registers the effectors of this folder. */
#include "reconciler/provider/provider.h"

static const struct tt_effector_entry effectors[] = {
    {.class = "dns", .create = tt_dns_effector_new},
    {.class = "program", .create = tt_program_effector_new},
    {.class = "installer", .create = tt_program_effector_new},
    {.class = "haproxy", .create = tt_haproxy_effector_new},
    {.class = "haproxy-watch", .create = tt_haproxy_effector_new},
    {.class = "http", .create = tt_http_effector_new},
    {.class = "function", .create = tt_http_effector_new},
    {.class = "aws", .create = tt_aws_effector_new},
    {.class = "aws-watch", .create = tt_aws_effector_new},
    {.class = "aws-call", .create = tt_aws_call_effector_new},
    {.class = "aws-invoke", .create = tt_aws_call_effector_new},
    {.class = "credentials", .create = tt_credentials_effector_new},
    {.class = "check", .create = tt_check_effector_new},
};

const struct tt_domain tt_provider_domain = {TT_DOMAIN_EFFECTORS(effectors)};
