/* Prices. One integer function, tt_price, prices plans, placement and reports, so they agree.
 *
 * Money is an int64_t in 1e-9 of the cluster's currency, and a rate is money per hour. Arithmetic
 * saturates. Whatever has no price is unpriced, never free: the functions then return false.
 * Controllers get the cluster's prices from reconciler/engine/cost/prices.h.
 *
 * Ownership: a struct tt_prices copies the PriceBooks that it is given. Queries borrow.
 * Thread: one while PriceBooks are added, then any.
 * Errors: none; rows that validation would reject are skipped. */
#ifndef MODEL_COST_PRICE_H
#define MODEL_COST_PRICE_H

#include "lib/json/json.h"

#define TT_PRICE_BOOKS_PREFIX "o/cost.tutti.dev/pricebooks/" /* of their store keys */
#define TT_PRICE_CLUSTER      "cluster" /* the provider of the SKUs cpu, memory and storage */
/* Labels: the provider of a Node, and "Spot" on a Node or a Server. */
#define TT_LABEL_PRICE_PROVIDER  "cost.tutti.dev/provider"
#define TT_LABEL_PURCHASE_OPTION "cost.tutti.dev/purchase-option"

#define TT_MONEY_ONE INT64_C(1000000000)
enum { TT_HOURS_PER_MONTH = 730, TT_MONEY_TEXT_SIZE = 32 };

/* The rows of all PriceBooks, indexed by SKU. */
struct tt_prices;
struct tt_prices *tt_prices_new(void);
void tt_prices_free(struct tt_prices *prices);
TT_DEFINE_AUTO(tt_prices)
/* Adds the PriceBook with the JSON text `book`. Add them in name order: the first sets the
 * currency, and those in another currency are only counted. */
void tt_prices_add(struct tt_prices *prices, struct tt_str book);
/* Returns the currency, such as "USD", or "" if there is no PriceBook. */
const char *tt_prices_currency(const struct tt_prices *prices);
/* Returns the number of PriceBooks that are malformed, in another currency, or not fully loaded
 * because of the size limits. */
size_t tt_prices_ignored_count(const struct tt_prices *prices);

/* Returns the earliest startDate of any price after the wall time `after_ms`, in Unix milliseconds,
 * or UINT64_MAX if there is none. */
uint64_t tt_prices_next_start_ms(const struct tt_prices *prices, uint64_t after_ms);

enum tt_price_measure { TT_PRICE_EACH, TT_PRICE_MILLICORES, TT_PRICE_BYTES };
struct tt_price_query {
    struct tt_str provider, region;
    /* "a/b" falls back to "a". Examples: "t3.small", "db.t3.micro/postgres", "storage/gp3". */
    struct tt_str sku;
    bool is_spot;    /* falls back to the on-demand price, which is an upper bound */
    bool is_machine; /* falls back to the provider's price without a SKU */
    enum tt_price_measure measure;
    int64_t amount; /* of the measure; ignored for TT_PRICE_EACH, which prices one */
};
/* Stores the rate of `query` at the wall time `at_ms`. Among the rows that apply, prefers a spot
 * price (for a spot query), then a regional one, then the latest startDate. Stores 0 and returns
 * false if no row applies or `prices` is NULL. */
bool tt_price(const struct tt_prices *prices, const struct tt_price_query *query, uint64_t at_ms,
              int64_t *ret_rate);

struct tt_instance_type {
    struct tt_str sku; /* borrowed */
    int64_t millicores, memory_bytes, rate;
};
/* Stores the CPU, memory and rate of the instance type query->sku, which must match a row exactly,
 * without SKU fallbacks. Returns false if any of them is unknown. */
bool tt_price_type(const struct tt_prices *prices, const struct tt_price_query *query,
                   uint64_t at_ms, struct tt_instance_type *ret_type);
/* Stores the cheapest instance type in the query's provider and region with at least the CPU and
 * memory of `needed`, or returns false. If query->sku has a family ("t3." in "t3.small", or an
 * Azure size without its CPU count), the result has the same, so that it runs the same image. */
bool tt_price_cheapest_type(const struct tt_prices *prices, const struct tt_price_query *query,
                            const struct tt_instance_type *needed, uint64_t at_ms,
                            struct tt_instance_type *ret_type);

/* Returns the query for a Server spec, or a ServerPool's template, which it borrows. With `aws` it
 * uses region and instanceType. Otherwise it uses `provider` and the settings region or location,
 * and instanceType, size, type or flavor. Sets is_spot if purchaseOption is Spot. */
struct tt_price_query tt_price_query_of_server(yyjson_val *spec);
/* Stores the rate of CPU and memory at the prices of the provider "cluster". Returns false if a
 * non-zero amount is unpriced, or if both amounts are 0. */
bool tt_price_resources(const struct tt_prices *prices, int64_t millicores, int64_t memory_bytes,
                        uint64_t at_ms, int64_t *ret_rate);

enum tt_priced {
    TT_PRICED,
    TT_UNPRICED,
    TT_NOT_BILLABLE, /* the kind costs nothing by itself, like a ConfigMap */
};
/* Stores the rate of one running replica of `object`, which has apiVersion and kind, or 0 unless
 * the result is TT_PRICED. Billable are Server, ServerPool, Node, Pod, the workloads with a pod
 * template, PersistentVolume, PersistentVolumeClaim and provider kinds. The rate of a workload is
 * an estimate from its template; the ledger charges the pods that exist. */
enum tt_priced tt_price_object(const struct tt_prices *prices, yyjson_val *object, uint64_t at_ms,
                               int64_t *ret_rate);
/* Acts like tt_price_object, but prefers the instance type that a Terraform provider has reported
 * to the one in the spec, which may never be applied. Without `trusts_spec`, uses only the reported
 * attributes if there are any, because a Secret can replace an argument and hide its attribute. */
enum tt_priced tt_price_existing(const struct tt_prices *prices, yyjson_val *object,
                                 bool trusts_spec, uint64_t at_ms, int64_t *ret_rate);

int64_t tt_money_add(int64_t a, int64_t b);
/* Returns amount * numerator / denominator, rounded to the nearest. `denominator` is positive. */
int64_t tt_money_scale(int64_t amount, int64_t numerator, int64_t denominator);
/* Parses a decimal amount of the currency, such as "0.0416", into units of 1e-9. Returns false
 * unless it is a number between 0 and 1e9. */
bool tt_money_parse(struct tt_str text, int64_t *ret_amount);
/* Reads a JSON number as tt_money_parse does. */
bool tt_money_of(yyjson_val *number, int64_t *ret_amount);
bool tt_money_of_mut(yyjson_mut_val *number, int64_t *ret_amount);
/* Writes `amount` rounded to `decimals` (1 to 9) places, such as "-30.37", and returns `out`. */
const char *tt_money_format(int64_t amount, unsigned decimals, char out[TT_MONEY_TEXT_SIZE]);
/* Parses YYYY-MM-DD into the Unix time of its start in UTC. */
bool tt_price_date_parse(struct tt_str date, uint64_t *ret_ms);

#endif
