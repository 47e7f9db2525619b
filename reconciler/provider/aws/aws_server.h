/* Types and pure helpers shared by the code for EC2 instances and for their security groups.
 *
 * Ownership: views borrow from the parsed response.
 * Thread: any, for the pure functions.
 * Errors: see aws.h. */
#ifndef RECONCILER_PROVIDER_AWS_AWS_SERVER_H
#define RECONCILER_PROVIDER_AWS_AWS_SERVER_H

#include "reconciler/provider/aws/aws.h"

enum aws_instance_state { /* states before TERMINATING are live */
                          AWS_INSTANCE_PENDING,
                          AWS_INSTANCE_RUNNING,
                          AWS_INSTANCE_STOPPING,
                          AWS_INSTANCE_STOPPED,
                          AWS_INSTANCE_TERMINATING,
                          AWS_INSTANCE_TERMINATED,
};
struct aws_instance {
    struct tt_str id; /* "i-..."; empty if there is none */
    enum aws_instance_state state;
    struct tt_str private_address; /* may be empty */
    struct tt_str public_address;  /* may be empty */
    struct tt_str type;            /* such as "t3.small" */
    struct tt_str launch_time;     /* of the last start; sorts chronologically as text */
    struct tt_str token;           /* client token of its launch; may be empty */
    struct tt_str account;         /* ID of the account that owns it; may be empty */
    struct tt_str uid;             /* value of its AWS_TAG; may be empty */
    const struct xml_node *tags;   /* first item of its tagSet; may be NULL */
};
enum { AWS_DUPLICATES_MAX = 8 };
/* The instances of one Server. Only `duplicates` includes instances that it does not own. */
struct aws_instances {
    struct aws_instance kept; /* the recorded instance if it is live, or else the oldest live one */
    struct aws_instance dead; /* the newest terminated or terminating instance */
    struct tt_str surplus;    /* ID of another live instance with the token of `kept`, or empty */
    size_t count;             /* live instances */
    size_t terminating;       /* terminating instances */
    bool has_recorded;        /* the response lists the recorded instance */
    struct tt_str duplicates[AWS_DUPLICATES_MAX]; /* IDs of live instances other than `kept` */
    size_t duplicate_count;
};
/* Summarizes an EC2 DescribeInstances response in *ret. The Server owns the instance with the ID
 * `recorded` and those whose client token starts with `uid`. If `recorded` is empty and no token
 * matches, the Server adopts the oldest live instance. */
void aws_instances_read(const struct xml_node *root, struct tt_str uid, struct tt_str recorded,
                        struct aws_instances *ret);

/* One ingress permission of a security group: a port range and one source. */
struct aws_rule {
    struct tt_str protocol; /* "tcp"; "-1": any */
    struct tt_str from, to; /* ports; may be empty */
    const char *kind;       /* source parameter in requests: "IpRanges.1.CidrIp" */
    struct tt_str source;   /* "10.0.0.0/8" */
};
enum { AWS_RULES_MAX = 256 };
struct aws_rules {
    struct aws_rule list[AWS_RULES_MAX]; /* unordered */
    size_t count;
    bool is_full; /* the list is truncated */
};
/* Parses the ingress permissions of one security group of a DescribeSecurityGroups response into
 * *ret. Drops those beyond AWS_RULES_MAX and sets ret->is_full. */
void aws_rules_read(const struct xml_node *group, struct aws_rules *ret);
/* Expands the `firewall` rules of a Server's input into security group ingress permissions in *ret,
 * one per port and source. A rule without sources allows all IPv4 and IPv6 addresses. Drops those
 * beyond AWS_RULES_MAX and sets ret->is_full. New strings are allocated in the arena. */
void aws_rules_desired(yyjson_val *firewall, struct tt_arena *arena, struct aws_rules *ret);
/* Removes the permissions in `removed` from `rules`. */
void aws_rules_subtract(struct aws_rules *rules, const struct aws_rules *removed);
/* Removes from `rules` the permissions that allow some traffic that one of `others` also allows.
 * Each of `others` must have a single port, as those of aws_rules_desired do. */
void aws_rules_subtract_overlapping(struct aws_rules *rules, const struct aws_rules *others);

/* Starts the AWS requests that create the Server's EC2 security group if it is missing and
 * reconcile its ingress permissions with the input's `firewall` rules. `then` gets the group's ID
 * later. A failure ends the effect without calling `then`. */
void aws_group_apply(struct aws_work *work, void (*then)(struct aws_work *work, struct tt_str id));
/* Starts the AWS requests that delete the Server's EC2 security group and complete the effect. The
 * effect succeeds if there is no such group, and fails if the group is still in use when aws_wait
 * reaches its limit. */
void aws_group_remove(struct aws_work *work);
/* Starts reading the Server's EC2 security group and later passes a JSON array to `then`: the parts
 * of the input's `firewall` rules that the group still allows, then its other permissions as
 * {text}. Passes "null" if the input has no `firewall` and the group is missing or has no
 * permissions. A failure ends the effect without calling `then`. */
void aws_group_refresh(struct aws_work *work,
                       void (*then)(struct aws_work *work, struct tt_str actual));

#endif
