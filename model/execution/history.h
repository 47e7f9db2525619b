/* Internal interface between the files of this folder.
 *
 * Ownership: borrows.
 * Thread: the journal's.
 * Errors: none; events that exceed the row size limit are omitted. */
#ifndef MODEL_EXECUTION_HISTORY_H
#define MODEL_EXECUTION_HISTORY_H

#include "model/execution/journal.h"

void journal_add_events(struct tt_journal *journal, const struct tt_asl_outcome *outcome);

#endif
