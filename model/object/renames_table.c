/* Every public rename in tutti's own kinds, as "former, current".
 *
 * Within one path, no two entries may share a name, and a former name must never be used again:
 * otherwise the conversion could not be reversed. */
#include "model/object/renames_table.h"

#define INFRA     "infra.tutti.dev/v1"
#define SITE      "site.tutti.dev/v1"
#define TERRAFORM "terraform.tutti.dev"

/* clang-format off */
#define FIELD(path, former, current) {RENAME_FIELD, path, {"f:" current, "f:" former}}
#define VALUE(path, former, current) {RENAME_VALUE, path, {current, former}}
#define EMBEDDED(path)               {RENAME_EMBEDDED, path, {NULL, NULL}}
#define REASON(former, current)      VALUE("status.conditions.*.reason", former, current)

#define DRIFT_POLICY(path) \
    VALUE(path, "repair", "Repair"), \
    VALUE(path, "report", "Report"), \
    VALUE(path, "ignore", "Ignore")
#define DIFFERENCE(path) \
    FIELD(path, "wanted", "desired"), \
    FIELD(path, "found", "actual")
#define DRIFT \
    DRIFT_POLICY("spec.driftPolicy"), \
    DIFFERENCE("status.drift.differences.*")
#define APPLIED_HASH(path) \
    FIELD(path, "appliedWish", "appliedHash")
#define STACK_SPEC(path) \
    DRIFT_POLICY(path ".driftPolicy"), \
    VALUE(path ".failurePolicy", "keep", "Keep"), \
    VALUE(path ".failurePolicy", "rollback", "Rollback"), \
    EMBEDDED(path ".resources.*.object")
/* clang-format on */

static const struct rename stack[] = {
    STACK_SPEC("spec"),
    FIELD("metadata.annotations", "infra.tutti.dev/stays", "infra.tutti.dev/retained"),
    FIELD("metadata.annotations", "infra.tutti.dev/on-the-way-back",
          "infra.tutti.dev/rolling-back"),
    FIELD("status", "goodGeneration", "lastReadyGeneration"),
    REASON("InPlace", "Synced"),
};
static const struct rename stack_revision[] = {STACK_SPEC("spec")};
static const struct rename server[] = {
    DRIFT,
    DIFFERENCE("status.firewallDrift.*"),
    FIELD("status", "made", "provisioned"),
    FIELD("status", "madeTime", "provisionTime"),
    REASON("NotMade", "CreateFailed"),
    REASON("NotDeleted", "DeleteFailed"),
    REASON("NoAnswer", "Unreachable"),
    REASON("Gone", "NotFound"),
};
static const struct rename server_pool[] = {
    FIELD("spec", "elsewhere", "additionalLocations"),
    FIELD("spec", "preparingMax", "maxConcurrentReplacements"),
    DRIFT_POLICY("spec.server.driftPolicy"),
    DRIFT_POLICY("spec.additionalLocations.*.driftPolicy"),
    FIELD("status.members.*", "unnamedTime", "dnsRemovalTime"),
    REASON("Changing", "Updating"),
    REASON("NameTaken", "NameConflict"),
};
static const struct rename software[] = {
    REASON("NotInstalled", "InstallFailed"),
    REASON("NoServer", "ServerNotReady"),
};
static const struct rename firewall_rule[] = {DRIFT, REASON("InForce", "Enforced")};
static const struct rename load_balancer[] = {
    FIELD("spec", "section", "backend"),
    REASON("Answers", "Available"),
    REASON("Asked", "Pending"),
    REASON("NoAnswer", "Unreachable"),
};
static const struct rename load_balancer_backend[] = {
    DRIFT,
    APPLIED_HASH("status"),
    REASON("NoLoadBalancer", "LoadBalancerNotFound"),
    REASON("NoAnswer", "Unreachable"),
    REASON("Out", "OutOfService"),
};
static const struct rename bucket[] = {
    DRIFT,
    APPLIED_HASH("status"),
    REASON("Kept", "Synced"),
    REASON("NotKept", "SyncFailed"),
    REASON("NotDeleted", "DeleteFailed"),
    REASON("NameTaken", "NameConflict"),
    REASON("Gone", "NotFound"),
};
static const struct rename record_set[] = {
    DRIFT,
    APPLIED_HASH("status"),
    REASON("InPlace", "Synced"),
    REASON("NoAnswer", "Unreachable"),
    REASON("NotOurs", "NotOwned"),
    REASON("NotTaken", "NotApplied"),
};
static const struct rename provider[] = {FIELD("spec.secrets.*", "entry", "key")};
static const struct rename terraform_resource[] = {
    DRIFT,
    APPLIED_HASH("status"),
    FIELD("spec.argumentSecrets.*", "entry", "key"),
    FIELD("spec", "whenUnsure", "unconfirmedCreatePolicy"),
    VALUE("spec.unconfirmedCreatePolicy", "Ask", "Wait"),
    REASON("InPlace", "Synced"),
    REASON("Gone", "NotFound"),
    REASON("MayExist", "CreateUnconfirmed"),
    REASON("NotDeleted", "DeleteFailed"),
    REASON("NoProvider", "ProviderNotReady"),
};

/* The schemas of Terraform resources are stored in generated CustomResourceDefinitions. */
#define SPEC   "spec.versions.*.schema.openAPIV3Schema.properties.spec.properties"
#define STATUS "spec.versions.*.schema.openAPIV3Schema.properties.status.properties"
static const struct rename terraform_definition[] = {
    DRIFT_POLICY(SPEC ".driftPolicy.enum.*"),
    DRIFT_POLICY(SPEC ".driftPolicy.default"),
    FIELD(SPEC ".argumentSecrets.items.properties", "entry", "key"),
    VALUE(SPEC ".argumentSecrets.items.required.*", "entry", "key"),
    FIELD(SPEC, "whenUnsure", "unconfirmedCreatePolicy"),
    VALUE(SPEC ".unconfirmedCreatePolicy.enum.*", "Ask", "Wait"),
    VALUE(SPEC ".unconfirmedCreatePolicy.default", "Ask", "Wait"),
    APPLIED_HASH(STATUS),
    DIFFERENCE(STATUS ".drift.properties.differences.items.properties"),
};

static const struct rename site[] = {
    FIELD("status", "beat", "heartbeat"),
    FIELD("status", "heardBeat", "observedHeartbeat"),
    FIELD("status", "heardTime", "lastHeartbeatTime"),
    REASON("Heard", "HeartbeatReceived"),
    REASON("Silent", "HeartbeatMissed"),
};
static const struct rename placement[] = {
    VALUE("spec.spread", "each", "Duplicated"),
    VALUE("spec.spread", "divide", "Divided"),
    VALUE("spec.prefer", "capacity", "Capacity"),
    VALUE("spec.prefer", "latency", "Latency"),
    VALUE("spec.prefer", "price", "Price"),
    STACK_SPEC("spec.overrides.*.spec"),
    FIELD("status", "heardTime", "lastHeartbeatTime"),
    FIELD("status", "silentSites", "unreachableSites"),
    FIELD("status.unreachableSites.*", "heardTime", "lastHeartbeatTime"),
    REASON("NotPlaced", "PlacementFailed"),
    REASON("NoSuchSite", "SiteNotFound"),
    REASON("SiteSilent", "SiteUnreachable"),
};
static const struct rename delivery[] = {EMBEDDED("spec.object")};

#define SET(version, name, renames)                                                                \
    .api_version = (version), .kind = (name), .list = (renames),                                   \
    .count = sizeof(renames) / sizeof((renames)[0])

static const struct rename_set sets[] = {
    {SET(INFRA, "Stack", stack)},
    {SET(INFRA, "StackRevision", stack_revision)},
    {SET(INFRA, "Server", server)},
    {SET(INFRA, "ServerPool", server_pool)},
    {SET(INFRA, "Software", software)},
    {SET(INFRA, "FirewallRule", firewall_rule)},
    {SET(INFRA, "LoadBalancer", load_balancer)},
    {SET(INFRA, "LoadBalancerBackend", load_balancer_backend)},
    {SET(INFRA, "S3Bucket", bucket)},
    {SET(INFRA, "Provider", provider)},
    {SET("dns.tutti.dev/v1", "DNSRecordSet", record_set)},
    {SET(TERRAFORM "/v1", NULL, terraform_resource)},
    {SET("apiextensions.k8s.io/v1", "CustomResourceDefinition", terraform_definition),
     .spec_group = TERRAFORM},
    {SET(SITE, "Site", site)},
    {SET(SITE, "Placement", placement)},
    /* A site that runs the previous release would reject a manifest in the current spelling. */
    {SET(SITE, "Delivery", delivery), .is_served_as_stored = true},
};

const struct rename_set *rename_set_find(struct tt_str api_version, struct tt_str kind)
{
    if (!tt_str_ends(api_version, TT_STR(".tutti.dev/v1")) &&
        !tt_str_eq(kind, TT_STR("CustomResourceDefinition"))) {
        return NULL; /* the common case, on the path of every read and write */
    }
    for (size_t i = 0; i < sizeof sets / sizeof sets[0]; i++) {
        if ((sets[i].kind == NULL || tt_str_eq_c(kind, sets[i].kind)) &&
            tt_str_eq_c(api_version, sets[i].api_version)) {
            return &sets[i];
        }
    }
    return NULL;
}
