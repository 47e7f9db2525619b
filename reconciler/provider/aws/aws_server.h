/* EC2 instances and their security groups: what the two share, and what is pure in them.
 *
 * Ownership: views borrow from the answer that was read. Thread: any for what is pure. Errors: see
 * aws.h. */
#ifndef RECONCILER_PROVIDER_AWS_AWS_SERVER_H
#define RECONCILER_PROVIDER_AWS_AWS_SERVER_H

#include "reconciler/provider/aws/aws.h"

enum aws_instance_state { /* alive before ENDING */
                          AWS_INSTANCE_PENDING,
                          AWS_INSTANCE_RUNNING,
                          AWS_INSTANCE_STOPPING,
                          AWS_INSTANCE_STOPPED,
                          AWS_INSTANCE_ENDING,
                          AWS_INSTANCE_GONE,
};
struct aws_instance {
    struct tt_str id;              /* "i-…"; empty: there is none */
    enum aws_instance_state state; /* as EC2 says */
    struct tt_str private_address; /* may be empty */
    struct tt_str public_address;  /* likewise */
    struct tt_str begun;           /* when; as text it sorts */
};
struct aws_instances {
    struct aws_instance kept; /* the oldest one alive */
    struct aws_instance dead; /* the youngest one that has ended, or is ending */
    struct tt_str surplus;    /* id of another one alive; empty: there is none */
    size_t count;             /* alive */
    size_t ending;            /* on their way out */
};
/* From an answer to DescribeInstances. */
void aws_instances_read(const struct xml_node *root, struct aws_instances *ret);

/* What a security group lets in: one port, or all, from one source. */
struct aws_rule {
    struct tt_str protocol; /* "tcp"; "-1": any */
    struct tt_str from, to; /* ports; may be empty */
    const char *kind;       /* of source, as requests name it: "IpRanges.1.CidrIp" */
    struct tt_str source;   /* "10.0.0.0/8" */
};
enum { AWS_RULES_MAX = 256 };
struct aws_rules {
    struct aws_rule list[AWS_RULES_MAX]; /* without order */
    size_t count;                        /* of list */
    bool is_full;                        /* there are more */
};
/* From one item of an answer to DescribeSecurityGroups. */
void aws_rules_read(const struct xml_node *group, struct aws_rules *ret);
/* From `firewall` of a Server's input; texts that are made lie in the arena. */
void aws_rules_wanted(yyjson_val *firewall, struct tt_arena *arena, struct aws_rules *ret);
/* Keeps in `of` only what `but` has not. */
void aws_rules_without(struct aws_rules *of, const struct aws_rules *but);

/* Sees to the group of a Server, in which only its FirewallRules let anybody in; `then` hears its
 * id. The other one removes it, which ends the work. */
void aws_group_keep(struct aws_work *work, void (*then)(struct aws_work *work, struct tt_str id));
void aws_group_remove(struct aws_work *work);
/* Leaves it as it is; `then` hears what it lets in, as the Server's provider says that (JSON). */
void aws_group_look(struct aws_work *work, void (*then)(struct aws_work *work, struct tt_str is));

#endif
