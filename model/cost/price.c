/* The index of PriceBook rows, the lookup, and the mapping from objects to queries. */
#include "model/cost/price.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/map.h"
#include "model/kinds/autoscaling/pod_size.h"
#include "model/kinds/core/quota_usage.h"

enum { SKUS_MAX = 200000, ARENA_MAX = 64 << 20, NAME_SIZE = 256 };

struct row {
    struct row *next; /* an earlier row with the same SKU */
    struct row *next_dated;
    const char *provider, *region;
    uint64_t start_ms;
    int64_t price;
    int64_t millicores, memory_bytes; /* of an instance type; 0: unknown */
    int64_t divisor;                  /* amount of the measure, times hours, that the price buys */
    enum tt_price_measure measure;
    bool is_spot;
};

struct tt_prices {
    struct tt_arena *arena; /* holds the rows */
    struct tt_map *by_sku;
    char currency[4];
    size_t ignored_count;
    struct row *dated; /* one row for each run of equal start dates, linked by next_dated */
};

static const struct {
    const char *name;
    enum tt_price_measure measure;
    int64_t divisor;
} UNITS[] = {
    {"Hour", TT_PRICE_EACH, 1},
    {"Month", TT_PRICE_EACH, TT_HOURS_PER_MONTH},
    {"CoreHour", TT_PRICE_MILLICORES, 1000},
    {"GiBHour", TT_PRICE_BYTES, INT64_C(1) << 30},
    {"GiBMonth", TT_PRICE_BYTES, (INT64_C(1) << 30) * TT_HOURS_PER_MONTH},
};

/* ---- Money ---- */

static int64_t saturate(tt_i128 value)
{
    return value > INT64_MAX ? INT64_MAX : value < -INT64_MAX ? -INT64_MAX : (int64_t)value;
}

int64_t tt_money_add(int64_t a, int64_t b)
{
    return saturate((tt_i128)a + b);
}

int64_t tt_money_scale(int64_t amount, int64_t numerator, int64_t denominator)
{
    tt_i128 product = (tt_i128)amount * numerator;
    return saturate((product + (product < 0 ? -denominator : denominator) / 2) / denominator);
}

bool tt_money_parse(struct tt_str text, int64_t *ret_amount)
{
    struct tt_quantity quantity;
    if (text.len == 0 || !isdigit((unsigned char)text.ptr[text.len - 1]) ||
        !tt_quantity_parse(text, &quantity) || quantity.nano < 0 ||
        quantity.nano > (tt_i128)TT_MONEY_ONE * TT_MONEY_ONE) {
        return false;
    }
    *ret_amount = (int64_t)quantity.nano;
    return true;
}

bool tt_money_of(yyjson_val *number, int64_t *ret_amount)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, NAME_SIZE);
    tt_json_write(&text, number);
    return tt_buf_ok(&text) && tt_money_parse(tt_buf_view(&text), ret_amount);
}

bool tt_money_of_mut(yyjson_mut_val *number, int64_t *ret_amount)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, NAME_SIZE);
    tt_json_mut_write(&text, number);
    return tt_buf_ok(&text) && tt_money_parse(tt_buf_view(&text), ret_amount);
}

const char *tt_money_format(int64_t amount, unsigned decimals, char out[TT_MONEY_TEXT_SIZE])
{
    int64_t one = 1;
    int places = decimals < 9 ? (int)decimals : 9;
    for (int i = 0; i < places; i++) {
        one *= 10;
    }
    int64_t rounded = tt_money_scale(amount, one, TT_MONEY_ONE);
    uint64_t size = (uint64_t)(rounded < 0 ? -rounded : rounded);
    snprintf(out, TT_MONEY_TEXT_SIZE, "%s%" PRIu64 ".%0*u", rounded < 0 ? "-" : "",
             size / (uint64_t)one, places, (unsigned)(size % (uint64_t)one));
    return out;
}

bool tt_price_date_parse(struct tt_str date, uint64_t *ret_ms)
{
    char text[] = "YYYY-MM-DDT00:00:00Z";
    if (date.len != 10) {
        return false;
    }
    memcpy(text, date.ptr, date.len);
    return tt_time_parse(tt_str(text, sizeof text - 1), ret_ms);
}

/* ---- The index ---- */

struct tt_prices *tt_prices_new(void)
{
    struct tt_prices *prices = TT_NEW(struct tt_prices);
    prices->arena = tt_arena_new(4096, ARENA_MAX);
    prices->by_sku = tt_map_new(SKUS_MAX, NULL);
    return prices;
}

void tt_prices_free(struct tt_prices *prices)
{
    if (prices != NULL) {
        tt_map_free(prices->by_sku);
        tt_arena_free(prices->arena);
        tt_free(prices);
    }
}

/* Indexes one row. Returns false if the index is full. */
static bool add_row(struct tt_prices *prices, yyjson_val *val)
{
    struct tt_str sku = tt_json_get_text(val, "sku"), start = tt_json_get_text(val, "startDate");
    struct tt_str provider = tt_json_get_text(val, "provider"),
                  region = tt_json_get_text(val, "region");
    struct row row = {.next = tt_map_get(prices->by_sku, sku),
                      .divisor = 1,
                      .millicores = tt_amount_of(TT_CPU, val),
                      .memory_bytes = tt_amount_of(TT_MEMORY, val),
                      .is_spot = tt_str_eq_c(tt_json_get_text(val, "purchaseOption"), "Spot")};
    if (!tt_money_of(tt_json_get(val, "price"), &row.price) ||
        (start.len > 0 && !tt_price_date_parse(start, &row.start_ms))) {
        return true;
    }
    for (size_t i = 0; i < sizeof UNITS / sizeof UNITS[0]; i++) {
        if (tt_str_eq_c(tt_json_get_text(val, "unit"), UNITS[i].name)) {
            row.measure = UNITS[i].measure;
            row.divisor = UNITS[i].divisor;
        }
    }
    row.provider = tt_arena_strndup(prices->arena, provider.ptr, provider.len);
    row.region = tt_arena_strndup(prices->arena, region.ptr, region.len);
    struct row *kept = tt_arena_alloc(prices->arena, sizeof row);
    if (kept == NULL || row.provider == NULL || row.region == NULL) {
        return false;
    }
    *kept = row;
    if (row.start_ms > 0 && (prices->dated == NULL || prices->dated->start_ms != row.start_ms)) {
        kept->next_dated = prices->dated;
        prices->dated = kept;
    }
    struct tt_err full = {0};
    return tt_map_set(prices->by_sku, sku, kept, &full) == TT_OK;
}

void tt_prices_add(struct tt_prices *prices, struct tt_str book)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, ARENA_MAX);
    struct tt_err ignored = {0};
    yyjson_doc *doc;
    if (tt_json_read(arena, book, &doc, &ignored) != TT_OK) {
        prices->ignored_count++;
        return;
    }
    yyjson_val *spec = tt_json_get(yyjson_doc_get_root(doc), "spec"), *row;
    struct tt_str currency = tt_json_get_text(spec, "currency");
    if (prices->currency[0] == '\0' && currency.len == 3) {
        memcpy(prices->currency, currency.ptr, 3);
    }
    bool is_used = tt_str_eq_c(currency, prices->currency);
    yyjson_arr_iter rows = yyjson_arr_iter_with(tt_json_get(spec, "prices"));
    while (is_used && (row = yyjson_arr_iter_next(&rows)) != NULL) {
        is_used = add_row(prices, row);
    }
    prices->ignored_count += !is_used;
}

const char *tt_prices_currency(const struct tt_prices *prices)
{
    return prices != NULL ? prices->currency : "";
}

size_t tt_prices_ignored_count(const struct tt_prices *prices)
{
    return prices->ignored_count;
}

uint64_t tt_prices_next_start_ms(const struct tt_prices *prices, uint64_t after_ms)
{
    uint64_t next_ms = UINT64_MAX;
    for (const struct row *row = prices->dated; row != NULL; row = row->next_dated) {
        next_ms = row->start_ms > after_ms ? tt_u64_min(next_ms, row->start_ms) : next_ms;
    }
    return next_ms;
}

/* Reports whether `a` takes precedence over `b`. */
static bool is_better(const struct row *a, const struct row *b)
{
    if (a->is_spot != b->is_spot) {
        return a->is_spot;
    }
    if ((a->region[0] != '\0') != (b->region[0] != '\0')) {
        return a->region[0] != '\0';
    }
    return a->start_ms > b->start_ms;
}

static const struct row *find(const struct tt_prices *prices, const struct tt_price_query *query,
                              struct tt_str sku, uint64_t at_ms)
{
    const struct row *best = NULL;
    for (const struct row *row = tt_map_get(prices->by_sku, sku); row != NULL; row = row->next) {
        if (row->measure == query->measure && row->start_ms <= at_ms &&
            (query->is_spot || !row->is_spot) && tt_str_eq_c(query->provider, row->provider) &&
            (row->region[0] == '\0' || tt_str_eq_c(query->region, row->region)) &&
            (best == NULL || is_better(row, best))) {
            best = row;
        }
    }
    return best;
}

bool tt_price_type(const struct tt_prices *prices, const struct tt_price_query *query,
                   uint64_t at_ms, struct tt_instance_type *ret_type)
{
    const struct row *row = prices != NULL ? find(prices, query, query->sku, at_ms) : NULL;
    if (row == NULL || row->millicores == 0 || row->memory_bytes == 0) {
        return false;
    }
    *ret_type = (struct tt_instance_type){query->sku, row->millicores, row->memory_bytes, 0};
    return tt_price(prices, query, at_ms, &ret_type->rate);
}

/* Splits an Azure size at its number of CPUs: "Standard_D" and "s_v5" for Standard_D2s_v5. */
static struct tt_str split_azure_size(struct tt_str sku, struct tt_str *ret_suffix)
{
    size_t from = 0, to;
    while (from < sku.len && (sku.ptr[from] < '0' || sku.ptr[from] > '9')) {
        from++;
    }
    for (to = from; to < sku.len && sku.ptr[to] >= '0' && sku.ptr[to] <= '9'; to++) {
    }
    *ret_suffix = tt_str_skip(sku, to);
    return tt_str_head(sku, from);
}

static bool is_in_family(struct tt_str sku, struct tt_str other)
{
    struct tt_str suffix, other_suffix;
    if (tt_str_starts(sku, TT_STR("Standard_"))) {
        return tt_str_eq(split_azure_size(sku, &suffix), split_azure_size(other, &other_suffix)) &&
               tt_str_eq(suffix, other_suffix);
    }
    return tt_str_starts(other, tt_str_head(sku, (size_t)(tt_str_find(sku, '.') + 1)));
}

bool tt_price_cheapest_type(const struct tt_prices *prices, const struct tt_price_query *query,
                            const struct tt_instance_type *needed, uint64_t at_ms,
                            struct tt_instance_type *ret_type)
{
    struct tt_price_query other = *query;
    struct tt_instance_type type;
    bool is_found = false;
    void *rows;
    for (size_t i = 0; prices != NULL && tt_map_next(prices->by_sku, &i, &other.sku, &rows);) {
        if (!is_in_family(query->sku, other.sku) || !tt_price_type(prices, &other, at_ms, &type) ||
            type.millicores < needed->millicores || type.memory_bytes < needed->memory_bytes) {
            continue;
        }
        if (!is_found || type.rate < ret_type->rate ||
            (type.rate == ret_type->rate && tt_str_cmp(type.sku, ret_type->sku) < 0)) {
            *ret_type = type;
            is_found = true;
        }
    }
    return is_found;
}

bool tt_price(const struct tt_prices *prices, const struct tt_price_query *query, uint64_t at_ms,
              int64_t *ret_rate)
{
    *ret_rate = 0;
    if (prices == NULL) {
        return false;
    }
    const struct row *row = query->sku.len > 0 ? find(prices, query, query->sku, at_ms) : NULL;
    ptrdiff_t slash = tt_str_find(query->sku, '/');
    if (row == NULL && slash > 0) {
        row = find(prices, query, tt_str_head(query->sku, (size_t)slash), at_ms);
    }
    if (row == NULL && query->is_machine) {
        row = find(prices, query, TT_STR(""), at_ms);
    }
    if (row == NULL) {
        return false;
    }
    int64_t amount = query->measure == TT_PRICE_EACH ? 1 : query->amount;
    *ret_rate = tt_money_scale(row->price, amount > 0 ? amount : 0, row->divisor);
    return true;
}

/* ---- Objects ---- */

/* Returns the first string among the members of `object` that `names` lists, up to its NULL. */
static struct tt_str first_of(yyjson_val *object, const char *const *names)
{
    struct tt_str value = TT_STR("");
    for (; *names != NULL && value.len == 0; names++) {
        value = tt_json_str_of(yyjson_obj_get(object, *names));
    }
    return value.len > 0 ? value : TT_STR("");
}
#define FIRST_OF(object, ...) first_of(object, (const char *const[]){__VA_ARGS__, NULL})
#define SIZE_SETTINGS         "instanceType", "size", "type", "flavor"

static int64_t whole_of(yyjson_val *quantity, bool is_milli)
{
    struct tt_quantity parsed;
    int64_t value = 0;
    bool is_valid = tt_quantity_parse(tt_json_str_of(quantity), &parsed) &&
                    (is_milli ? tt_quantity_milli : tt_quantity_value)(&parsed, &value);
    return is_valid ? value : 0;
}

static bool has_spot_label(yyjson_val *object)
{
    yyjson_val *labels = tt_json_get(object, "metadata.labels");
    return tt_str_eq_c(FIRST_OF(labels, TT_LABEL_PURCHASE_OPTION), "Spot");
}

struct tt_price_query tt_price_query_of_server(yyjson_val *spec)
{
    yyjson_val *aws = tt_json_get(spec, "aws");
    yyjson_val *settings = aws != NULL ? aws : tt_json_get(spec, "settings");
    return (struct tt_price_query){
        .provider = aws != NULL ? TT_STR("aws") : tt_json_get_text(spec, "provider"),
        .region = FIRST_OF(settings, "region", "location"),
        .sku = FIRST_OF(settings, SIZE_SETTINGS),
        .is_spot = tt_str_eq_c(tt_json_get_text(spec, "purchaseOption"), "Spot"),
        .is_machine = true};
}

bool tt_price_resources(const struct tt_prices *prices, int64_t millicores, int64_t memory_bytes,
                        uint64_t at_ms, int64_t *ret_rate)
{
    const struct tt_price_query cpu = {.provider = TT_STR(TT_PRICE_CLUSTER),
                                       .sku = TT_STR("cpu"),
                                       .measure = TT_PRICE_MILLICORES,
                                       .amount = millicores};
    const struct tt_price_query memory = {.provider = TT_STR(TT_PRICE_CLUSTER),
                                          .sku = TT_STR("memory"),
                                          .measure = TT_PRICE_BYTES,
                                          .amount = memory_bytes};
    int64_t cpu_rate, memory_rate;
    bool has_cpu = tt_price(prices, &cpu, at_ms, &cpu_rate) || millicores == 0;
    bool has_memory = tt_price(prices, &memory, at_ms, &memory_rate) || memory_bytes == 0;
    /* A pod without requests uses an unknown amount, so it is not free either. */
    bool is_priced = has_cpu && has_memory && (millicores > 0 || memory_bytes > 0);
    *ret_rate = is_priced ? tt_money_add(cpu_rate, memory_rate) : 0;
    return is_priced;
}

/* Prices a Node by its instance type or, failing that, by its capacity. */
static bool price_node(const struct tt_prices *prices, yyjson_val *node, uint64_t at_ms,
                       int64_t *ret_rate)
{
    yyjson_val *labels = tt_json_get(node, "metadata.labels");
    struct tt_price_query query = {.provider = FIRST_OF(labels, TT_LABEL_PRICE_PROVIDER),
                                   .region = FIRST_OF(labels, "topology.kubernetes.io/region"),
                                   .sku = FIRST_OF(labels, "node.kubernetes.io/instance-type"),
                                   .is_spot = has_spot_label(node),
                                   .is_machine = true};
    struct tt_str id = tt_json_get_text(node, "spec.providerID");
    if (query.provider.len == 0) {
        tt_str_cut(&id, ':', &query.provider);
    }
    if (query.provider.len == 0) {
        query.provider = TT_STR(TT_PRICE_CLUSTER);
    }
    return tt_price(prices, &query, at_ms, ret_rate) ||
           tt_price_resources(prices, whole_of(tt_json_get(node, "status.capacity.cpu"), true),
                              whole_of(tt_json_get(node, "status.capacity.memory"), false), at_ms,
                              ret_rate);
}

static bool price_volume(const struct tt_prices *prices, yyjson_val *object, uint64_t at_ms,
                         int64_t *ret_rate)
{
    yyjson_val *size = tt_json_get(object, "spec.capacity.storage");
    size = size != NULL ? size : tt_json_get(object, "status.capacity.storage");
    size = size != NULL ? size : tt_json_get(object, "spec.resources.requests.storage");
    char sku[NAME_SIZE];
    snprintf(sku, sizeof sku, "storage/%.*s",
             TT_STR_ARG(tt_json_get_text(object, "spec.storageClassName")));
    const struct tt_price_query query = {.provider = TT_STR(TT_PRICE_CLUSTER),
                                         .sku = tt_str_c(sku),
                                         .measure = TT_PRICE_BYTES,
                                         .amount = whole_of(size, false)};
    return query.amount > 0 && tt_price(prices, &query, at_ms, ret_rate);
}

/* Returns the region of a provider resource, from its region or else from its zone. */
static struct tt_str region_of(yyjson_val *values)
{
    struct tt_str region = FIRST_OF(values, "region", "location");
    if (region.len > 0) {
        return region;
    }
    region = FIRST_OF(values, "availability_zone", "zone"); /* eu-central-1a, europe-west3-a */
    if (region.len > 2 && isalpha((unsigned char)region.ptr[region.len - 1])) {
        region.len -= region.ptr[region.len - 2] == '-' ? 2 : 1;
    }
    return region;
}

static struct tt_str instance_type_of(yyjson_val *values)
{
    return FIRST_OF(values, "instance_type", "instance_class", "machine_type", "size", "vm_size",
                    "flavor_name", "server_type", "node_type");
}

/* Prices a resource of a Terraform provider by the instance type in `values` or, failing that, by
 * its kind. */
static bool price_values(const struct tt_prices *prices, yyjson_val *object, yyjson_val *values,
                         uint64_t at_ms, int64_t *ret_rate)
{
    struct tt_str kind = tt_json_get_text(object, "kind");
    char provider[NAME_SIZE] = "", sku[NAME_SIZE];
    for (size_t i = 0; i < kind.len && i < NAME_SIZE - 1; i++) {
        if (i > 0 && isupper((unsigned char)kind.ptr[i])) {
            break;
        }
        provider[i] = (char)tolower((unsigned char)kind.ptr[i]);
    }
    struct tt_str type = instance_type_of(values);
    snprintf(sku, sizeof sku, "%.*s/%.*s", TT_STR_ARG(type),
             TT_STR_ARG(FIRST_OF(values, "engine")));
    struct tt_price_query query = {
        .provider = tt_str_c(provider), .region = region_of(values), .sku = tt_str_c(sku)};
    if (query.region.len == 0) {
        query.region = region_of(tt_json_get(object, "status.attributes"));
    }
    if (type.len > 0 && tt_price(prices, &query, at_ms, ret_rate)) {
        return true;
    }
    query.sku = kind;
    return tt_price(prices, &query, at_ms, ret_rate);
}

static bool price_provider_kind(const struct tt_prices *prices, yyjson_val *object, uint64_t at_ms,
                                int64_t *ret_rate)
{
    return price_values(prices, object, tt_json_get(object, "spec.arguments"), at_ms, ret_rate);
}

/* Prices a Server or a pool's member. Only the provider knows which of several settings selects the
 * size, so the highest price applies. */
static bool price_server(const struct tt_prices *prices, yyjson_val *object, uint64_t at_ms,
                         int64_t *ret_rate)
{
    static const char *const names[] = {SIZE_SETTINGS};
    yyjson_val *spec = tt_json_get(object, "spec"), *member = tt_json_get(spec, "server");
    spec = member != NULL ? member : spec;
    struct tt_price_query query = tt_price_query_of_server(spec);
    struct tt_str resized = tt_json_get_text(object, "status.instanceType");
    query.sku = resized.len > 0 ? resized : query.sku;
    bool is_priced = tt_price(prices, &query, at_ms, ret_rate);
    for (size_t i = 0; resized.len == 0 && i < sizeof names / sizeof names[0]; i++) {
        int64_t rate;
        query.sku = FIRST_OF(tt_json_get(spec, "settings"), names[i]);
        if (query.sku.len > 0 && tt_price(prices, &query, at_ms, &rate) &&
            (!is_priced || rate > *ret_rate)) {
            *ret_rate = rate;
            is_priced = true;
        }
    }
    return is_priced;
}

static yyjson_val *pod_spec_of(yyjson_val *workload)
{
    yyjson_val *spec = tt_json_get(workload, "spec.template.spec");
    spec = spec != NULL ? spec : tt_json_get(workload, "spec.jobTemplate.spec.template.spec");
    return spec != NULL ? spec : tt_json_get(workload, "spec");
}

static bool price_workload(const struct tt_prices *prices, yyjson_val *object, uint64_t at_ms,
                           int64_t *ret_rate)
{
    yyjson_val *spec = pod_spec_of(object);
    struct tt_quantity cpu, memory;
    int64_t millicores, memory_bytes;
    (void)tt_pod_amount(spec, "requests", TT_STR("cpu"), &cpu); /* 0 if absent */
    (void)tt_pod_amount(spec, "requests", TT_STR("memory"), &memory);
    return tt_quantity_milli(&cpu, &millicores) && tt_quantity_value(&memory, &memory_bytes) &&
           tt_price_resources(prices, millicores, memory_bytes, at_ms, ret_rate);
}

enum tt_priced tt_price_object(const struct tt_prices *prices, yyjson_val *object, uint64_t at_ms,
                               int64_t *ret_rate)
{
    static const struct {
        const char *api_version, *kind; /* kind NULL: any */
        bool (*price)(const struct tt_prices *, yyjson_val *, uint64_t, int64_t *);
    } KINDS[] = {
        {"v1", "Pod", price_workload},
        {"v1", "ReplicationController", price_workload},
        {"v1", "Node", price_node},
        {"v1", "PersistentVolume", price_volume},
        {"v1", "PersistentVolumeClaim", price_volume},
        {"apps/v1", "DaemonSet", price_workload},
        {"apps/v1", "Deployment", price_workload},
        {"apps/v1", "ReplicaSet", price_workload},
        {"apps/v1", "StatefulSet", price_workload},
        {"batch/v1", NULL, price_workload},
        {"infra.tutti.dev/v1", "Server", price_server},
        {"infra.tutti.dev/v1", "ServerPool", price_server},
        {"terraform.tutti.dev/v1", NULL, price_provider_kind},
    };
    *ret_rate = 0;
    struct tt_str api_version = tt_json_get_text(object, "apiVersion"),
                  kind = tt_json_get_text(object, "kind");
    for (size_t i = 0; i < sizeof KINDS / sizeof KINDS[0]; i++) {
        if (tt_str_eq_c(api_version, KINDS[i].api_version) &&
            (KINDS[i].kind == NULL || tt_str_eq_c(kind, KINDS[i].kind))) {
            return KINDS[i].price(prices, object, at_ms, ret_rate) ? TT_PRICED : TT_UNPRICED;
        }
    }
    return TT_NOT_BILLABLE;
}

enum tt_priced tt_price_existing(const struct tt_prices *prices, yyjson_val *object,
                                 bool trusts_spec, uint64_t at_ms, int64_t *ret_rate)
{
    yyjson_val *state = tt_json_get(object, "status.attributes");
    if (state == NULL ||
        !tt_str_eq_c(tt_json_get_text(object, "apiVersion"), "terraform.tutti.dev/v1")) {
        return tt_price_object(prices, object, at_ms, ret_rate);
    }
    if ((!trusts_spec || instance_type_of(state).len > 0) &&
        price_values(prices, object, state, at_ms, ret_rate)) {
        return TT_PRICED;
    }
    return trusts_spec ? tt_price_object(prices, object, at_ms, ret_rate) : TT_UNPRICED;
}
