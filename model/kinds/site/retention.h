/* The settings of a placed object that keep objects or data when the object is deleted (ADR 0864):
 * the annotation TT_PLACED_DELETION_POLICY, spec.deletionPolicy, and the deletion policies of a
 * Stack's resources. Only the value Retain counts.
 *
 * Ownership: arguments are borrowed.
 * Thread: that of the documents.
 * Errors: false if the arena is full. */
#ifndef MODEL_KINDS_SITE_RETENTION_H
#define MODEL_KINDS_SITE_RETENTION_H

#include "lib/json/json.h"

/* Keeps an object on the hub until its Deliveries have its retention settings. */
#define TT_PLACED_RETENTION_FINALIZER "site.tutti.dev/retention"

/* Reports whether the manifest has a retention setting. */
bool tt_placed_has_retention(yyjson_mut_val *manifest);
/* Reports whether `from` has a retention setting that `to`, another version of the object, lacks.
 * Pairs the resources of a Stack by name, and ignores those that only one version has. */
bool tt_placed_adds_retention(yyjson_mut_val *from, yyjson_mut_val *to);
/* Copies the settings that tt_placed_adds_retention finds into `to`, which belongs to `doc`. */
bool tt_placed_copy_retention(yyjson_mut_val *from, yyjson_mut_doc *doc,
                              yyjson_mut_val *to) TT_MUST_USE;
/* Sets the annotation TT_PLACED_DELETION_POLICY of the manifest to Retain. */
bool tt_placed_retain(yyjson_mut_doc *doc, yyjson_mut_val *manifest) TT_MUST_USE;

#endif
