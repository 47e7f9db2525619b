/* Converts workflows of Google Cloud Workflows and Azure Logic Apps to the Amazon States Language
 * with JSONata. Whatever cannot be converted is reported with its line.
 *
 * Ownership: results are allocated in the arena, and may borrow from the source.
 * Thread: one per arena.
 * Errors: TT_EINVALID if the source has neither format; TT_ETOOLARGE if the result is too large. */
#ifndef LIB_WORKFLOW_IMPORT_IMPORT_H
#define LIB_WORKFLOW_IMPORT_IMPORT_H

#include "lib/yaml/yaml.h"

struct tt_import_finding {
    unsigned line;
    bool is_error; /* not converted; otherwise converted with different behavior */
    const char *message;
    struct tt_import_finding *next; /* in the order of lines */
};
struct tt_import {
    /* Valid even if there are errors. An unconverted step fails the execution that reaches it. */
    yyjson_mut_val *definition;
    struct tt_import_finding *findings;
};
int tt_import_workflow(struct tt_arena *arena, const struct tt_yaml_document *source,
                       struct tt_import *ret, struct tt_err *err) TT_MUST_USE;

#endif
