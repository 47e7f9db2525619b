/* Declares what the files of this folder contribute to the table in hooks.c.
 *
 * Ownership: all tables are static and immutable.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_EXTENSIONS_HOOKS_H
#define MODEL_KINDS_EXTENSIONS_HOOKS_H

#include "model/kinds/area.h"

extern const struct tt_rule kinds_validate_api_service[];
extern const struct tt_rule kinds_validate_crd[];
extern const struct tt_rule kinds_validate_webhook[];
extern const struct cell_rendering kinds_cells_extensions[];

/* Adds warnings to `issues` for the CustomResourceDefinition `root`: one each for any use of
 * deprecationWarning and the first unknown format. */
void kinds_warn_crd(struct tt_issues *issues, yyjson_mut_val *root);

#endif
