"""Prints the example's resources as AWS reports them, one per line.

Usage: inventory.py ENDPOINT REGION
"""
import sys

import boto3

ec2, rds, elb = (
    boto3.client(service, sys.argv[2], endpoint_url=sys.argv[1], aws_access_key_id="example",
                 aws_secret_access_key="example")
    for service in ("ec2", "rds", "elbv2")
)  # fmt: skip

for vpc in ec2.describe_vpcs(Filters=[{"Name": "is-default", "Values": ["false"]}])["Vpcs"]:
    in_vpc = [{"Name": "vpc-id", "Values": [vpc["VpcId"]]}]
    print("VPC", vpc["CidrBlock"])
    for subnet in sorted(ec2.describe_subnets(Filters=in_vpc)["Subnets"],
                         key=lambda subnet: subnet["CidrBlock"]):  # fmt: skip
        print("  subnet", subnet["CidrBlock"], subnet["AvailabilityZone"])
running = [{"Name": "instance-state-name", "Values": ["running"]}]
for reservation in ec2.describe_instances(Filters=running)["Reservations"]:
    for server in reservation["Instances"]:
        tags = {tag["Key"]: tag["Value"] for tag in server["Tags"]}
        print("server", tags["Name"], server["Placement"]["AvailabilityZone"])
for database in rds.describe_db_instances()["DBInstances"]:
    print("database", database["DBInstanceIdentifier"],
          "multi-AZ" if database["MultiAZ"] else "single-AZ")  # fmt: skip
for balancer in elb.describe_load_balancers()["LoadBalancers"]:
    print("load balancer", balancer["LoadBalancerName"], "zones:",
          len(balancer["AvailabilityZones"]))  # fmt: skip
for group in elb.describe_target_groups()["TargetGroups"]:
    targets = elb.describe_target_health(TargetGroupArn=group["TargetGroupArn"])
    print("target group", group["TargetGroupName"], "servers:",
          len(targets["TargetHealthDescriptions"]))  # fmt: skip
