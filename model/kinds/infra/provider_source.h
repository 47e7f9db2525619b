/* Parses the source addresses, versions, version constraints and package hashes of Terraform
 * providers, with the syntax of Terraform's required_providers block and dependency lock file.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: false for invalid input. */
#ifndef MODEL_KINDS_INFRA_PROVIDER_SOURCE_H
#define MODEL_KINDS_INFRA_PROVIDER_SOURCE_H

#include "base/str.h"

enum { TT_PROVIDER_PART_SIZE = 128, TT_PROVIDER_DIGEST_SIZE = 32, TT_PROVIDER_HASHES_MAX = 64 };

/* The parts are in lower case, and are safe in paths and URLs. */
struct tt_provider_source {
    char host[TT_PROVIDER_PART_SIZE]; /* may include a port */
    char ns[TT_PROVIDER_PART_SIZE];
    char type[TT_PROVIDER_PART_SIZE];
};
/* Parses "[HOST/]NAMESPACE/TYPE"; HOST defaults to registry.terraform.io. With `is_pattern`, the
 * namespace and the type may be "*". */
bool tt_provider_source_parse(struct tt_str text, bool is_pattern, struct tt_provider_source *ret);
/* Reports whether one of the comma-separated `patterns` matches `source`. A pattern is
 * "[HOST/]NAMESPACE/TYPE", in which NAMESPACE and TYPE may be "*". Without HOST, it matches only
 * registry.terraform.io. Ignores invalid patterns. */
bool tt_provider_source_matches(const struct tt_provider_source *source, struct tt_str patterns);

/* Reports whether `constraints`, such as ">= 1.2, < 2.0", is valid. "" is. */
bool tt_provider_constraints_valid(struct tt_str constraints);
/* Reports whether `version` has the form X.Y.Z[-PRERELEASE], which is safe in paths and URLs, and
 * satisfies all `constraints`, which may be "". A prerelease matches only if a constraint selects
 * it exactly. */
bool tt_provider_version_matches(struct tt_str version, struct tt_str constraints);
/* Compares two valid versions. Returns a negative, zero or positive value. Prerelease suffixes are
 * compared as text, so beta10 precedes beta2. */
int tt_provider_version_cmp(struct tt_str a, struct tt_str b);

/* Decodes a package hash: "h1:" with base64, or "zh:" with hexadecimal digits. */
bool tt_provider_hash_parse(struct tt_str text, uint8_t ret_digest[TT_PROVIDER_DIGEST_SIZE]);

#endif
