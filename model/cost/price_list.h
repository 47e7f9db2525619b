/* Converts a cloud's public price list to a PriceBook.
 *
 * Sources: the AWS Price List bulk API (the JSON offer files of AmazonEC2 and AmazonRDS) and the
 * Azure Retail Prices API. Only what tt_price can look up is kept: hourly prices of shared Linux
 * instances without licences and of single-zone databases.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: TT_EBADREQUEST for an unknown format, mixed currencies or a list without such prices. */
#ifndef MODEL_COST_PRICE_LIST_H
#define MODEL_COST_PRICE_LIST_H

#include "lib/json/json.h"

/* Appends the JSON of the PriceBook `name` with the prices of `lists`, such as the pages of one
 * query. The output of "az vm list-skus" in `lists` supplies the CPU and memory of Azure sizes.
 * Numbers must have been parsed as raw text. A `region` other than "" omits the others. On failure,
 * `out` may hold partial output. */
int tt_price_list_convert(yyjson_val *const *lists, size_t count, struct tt_str name,
                          struct tt_str region, struct tt_buf *out, struct tt_err *err) TT_MUST_USE;

#endif
