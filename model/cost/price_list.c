/* Selects the usable prices of AWS's and Azure's price lists and writes them as PriceBook rows. */
#include "model/cost/price_list.h"

#include <stdio.h>

#include "base/json.h"
#include "base/map.h"
#include "model/cost/price.h"

struct conversion {
    struct tt_json_writer w;
    struct tt_str region, currency;
    struct tt_map *azure_sizes; /* owned; name to its entry in a list of sizes */
    size_t row_count;
    bool has_mixed_currencies;
};

/* The size of an instance type; 0: unknown. */
struct size {
    int64_t cpus, memory_mib;
};

struct row {
    const char *provider, *source;
    struct tt_str region, sku, currency, start;
    int64_t price;
    struct size size;
    bool is_spot;
};

static bool has(yyjson_val *object, const char *name, const char *value)
{
    return tt_str_eq_c(tt_json_get_str(object, name), value);
}

/* Reports whether the member has this value or is absent, as in older offer files. */
static bool allows(yyjson_val *object, const char *name, const char *value)
{
    return tt_json_get(object, name) == NULL || has(object, name, value);
}

static bool contains(yyjson_val *object, const char *name, const char *part)
{
    return tt_str_find_str(tt_json_get_str(object, name), tt_str_c(part)) >= 0;
}

/* Returns `scale` times the number in a text such as "1,952 GiB", rounded down, or 0. */
static int64_t amount_of(struct tt_str text, int64_t scale)
{
    char digits[32];
    size_t size = 0;
    int64_t amount;
    for (size_t i = 0; i < text.len && text.ptr[i] != ' ' && size < sizeof digits; i++) {
        if (text.ptr[i] != ',') {
            digits[size++] = text.ptr[i];
        }
    }
    return tt_money_parse(tt_str(digits, size), &amount)
               ? tt_money_scale(amount, scale, 1000) / (TT_MONEY_ONE / 1000)
               : 0;
}

static void write_size(struct conversion *c, struct size size)
{
    char text[32];
    if (size.cpus == 0 || size.memory_mib == 0) {
        return;
    }
    snprintf(text, sizeof text, "%lld", (long long)size.cpus);
    tt_json_c(&c->w, "cpu", text);
    bool is_whole = size.memory_mib % 1024 == 0;
    snprintf(text, sizeof text, is_whole ? "%lldGi" : "%lldMi",
             (long long)(is_whole ? size.memory_mib / 1024 : size.memory_mib));
    tt_json_c(&c->w, "memory", text);
}

static void write_row(struct conversion *c, const struct row *row)
{
    char price[TT_MONEY_TEXT_SIZE];
    /* The lists give 0 for what cannot be bought this way, which must not become free. */
    if (row->price == 0 || row->sku.len == 0 || row->region.len == 0 ||
        (c->region.len > 0 && !tt_str_eq(c->region, row->region))) {
        return;
    }
    c->has_mixed_currencies |= c->row_count++ > 0 && !tt_str_eq(c->currency, row->currency);
    c->currency = row->currency;
    struct tt_str number = tt_str_c(tt_money_format(row->price, 9, price));
    while (number.ptr[number.len - 1] == '0' && number.ptr[number.len - 2] != '.') {
        number.len--;
    }
    tt_json_object(&c->w, NULL);
    tt_json_c(&c->w, "provider", row->provider);
    tt_json_str(&c->w, "region", row->region);
    tt_json_str(&c->w, "sku", row->sku);
    tt_json_c(&c->w, "purchaseOption", row->is_spot ? "Spot" : "OnDemand");
    tt_json_raw(&c->w, "price", number);
    write_size(c, row->size);
    if (row->start.len >= 10) {
        tt_json_str(&c->w, "startDate", tt_str_head(row->start, 10));
    }
    tt_json_c(&c->w, "source", row->source);
    tt_json_object_end(&c->w);
}

/* Writes the SKU of an AWS product, or leaves `sku` empty if tutti cannot look the product up. */
static void aws_sku(yyjson_val *product, char *sku, size_t size)
{
    static const char *const engines[][2] = {
        {"PostgreSQL", "postgres"}, {"MySQL", "mysql"}, {"MariaDB", "mariadb"}};
    yyjson_val *a = tt_json_get(product, "attributes");
    struct tt_str type = tt_json_get_str(a, "instanceType");
    sku[0] = '\0';
    if (has(a, "operatingSystem", "Linux") && has(a, "tenancy", "Shared") &&
        allows(a, "preInstalledSw", "NA") && allows(a, "capacitystatus", "Used") &&
        allows(a, "marketoption", "OnDemand") && allows(a, "operation", "RunInstances")) {
        snprintf(sku, size, "%.*s", TT_STR_ARG(type));
    }
    for (size_t i = 0; i < sizeof engines / sizeof engines[0]; i++) {
        if (type.len > 0 && has(a, "databaseEngine", engines[i][0]) &&
            has(a, "deploymentOption", "Single-AZ")) {
            snprintf(sku, size, "%.*s/%s", TT_STR_ARG(type), engines[i][1]);
        }
    }
}

/* Converts the on-demand terms of one product. */
static void convert_aws_terms(struct conversion *c, yyjson_val *product, yyjson_val *terms)
{
    char sku[256];
    aws_sku(product, sku, sizeof sku);
    struct tt_str memory = tt_json_get_str(product, "attributes.memory");
    const struct size size = {amount_of(tt_json_get_str(product, "attributes.vcpu"), 1),
                              tt_str_ends(memory, TT_STR(" GiB")) ? amount_of(memory, 1024) : 0};
    yyjson_obj_iter offers = yyjson_obj_iter_with(terms);
    yyjson_val *term = yyjson_obj_iter_get_val(yyjson_obj_iter_next(&offers));
    yyjson_obj_iter dimensions = yyjson_obj_iter_with(tt_json_get(term, "priceDimensions"));
    for (yyjson_val *key; (key = yyjson_obj_iter_next(&dimensions)) != NULL;) {
        yyjson_val *dimension = yyjson_obj_iter_get_val(key);
        yyjson_obj_iter amounts = yyjson_obj_iter_with(tt_json_get(dimension, "pricePerUnit"));
        yyjson_val *currency = yyjson_obj_iter_next(&amounts);
        struct row row = {.provider = "aws",
                          .source = "AWS Price List",
                          .region = tt_json_get_str(product, "attributes.regionCode"),
                          .sku = tt_str_c(sku),
                          .size = size,
                          .currency = tt_json_str_of(currency),
                          .start = tt_json_get_str(term, "effectiveDate")};
        if (has(dimension, "unit", "Hrs") && allows(dimension, "beginRange", "0") &&
            tt_money_parse(tt_json_str_of(yyjson_obj_iter_get_val(currency)), &row.price)) {
            write_row(c, &row);
        }
    }
}

static void convert_aws(struct conversion *c, yyjson_val *list)
{
    /* A region has 100,000 products, and a member lookup in JSON is linear. */
    yyjson_obj_iter products = yyjson_obj_iter_with(tt_json_get(list, "products"));
    yyjson_obj_iter terms = yyjson_obj_iter_with(tt_json_get(list, "terms.OnDemand"));
    struct tt_map *by_id = tt_map_new(yyjson_obj_size(tt_json_get(list, "products")) + 1, NULL);
    int r = TT_OK;
    for (yyjson_val *id; r == TT_OK && (id = yyjson_obj_iter_next(&products)) != NULL;) {
        r = tt_map_set(by_id, tt_json_str_of(id), yyjson_obj_iter_get_val(id), NULL);
    }
    for (yyjson_val *id; (id = yyjson_obj_iter_next(&terms)) != NULL;) {
        convert_aws_terms(c, tt_map_get(by_id, tt_json_str_of(id)), yyjson_obj_iter_get_val(id));
    }
    tt_map_free(by_id);
}

/* Returns the size in an entry of "az vm list-skus", which may be NULL. */
static struct size azure_size(yyjson_val *entry)
{
    int64_t cpus = 0, available = 0, memory_mib = 0;
    yyjson_arr_iter capabilities = yyjson_arr_iter_with(tt_json_get(entry, "capabilities"));
    for (yyjson_val *one; (one = yyjson_arr_iter_next(&capabilities)) != NULL;) {
        struct tt_str value = tt_json_get_str(one, "value");
        if (has(one, "name", "vCPUs")) {
            cpus = amount_of(value, 1);
        } else if (has(one, "name", "vCPUsAvailable")) { /* fewer in a constrained size */
            available = amount_of(value, 1);
        } else if (has(one, "name", "MemoryGB")) {
            memory_mib = amount_of(value, 1024);
        }
    }
    return (struct size){available > 0 ? available : cpus, memory_mib};
}

/* Returns the entries of a list of Azure's resource SKUs, from the CLI or the API, or NULL. */
static yyjson_val *azure_skus(yyjson_val *list)
{
    yyjson_val *entries = yyjson_is_arr(list) ? list : tt_json_get(list, "value");
    return tt_json_get(yyjson_arr_get_first(entries), "resourceType") != NULL ? entries : NULL;
}

static struct tt_map *index_azure_sizes(yyjson_val *const *lists, size_t count)
{
    size_t total = 1;
    for (size_t i = 0; i < count; i++) {
        total += yyjson_arr_size(azure_skus(lists[i]));
    }
    struct tt_map *by_name = tt_map_new(total, NULL);
    for (size_t i = 0; i < count; i++) {
        yyjson_arr_iter entries = yyjson_arr_iter_with(azure_skus(lists[i]));
        for (yyjson_val *one; (one = yyjson_arr_iter_next(&entries)) != NULL;) {
            if (has(one, "resourceType", "virtualMachines")) {
                /* The map has room for every entry. */
                TT_IGNORE(tt_map_set(by_name, tt_json_get_str(one, "name"), one, NULL));
            }
        }
    }
    return by_name;
}

static void convert_azure(struct conversion *c, yyjson_val *list)
{
    yyjson_arr_iter items = yyjson_arr_iter_with(tt_json_get(list, "Items"));
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&items)) != NULL;) {
        struct row row = {.provider = "azurerm",
                          .source = "Azure Retail Prices",
                          .region = tt_json_get_str(item, "armRegionName"),
                          .sku = tt_json_get_str(item, "armSkuName"),
                          .currency = tt_json_get_str(item, "currencyCode"),
                          .start = tt_json_get_str(item, "effectiveStartDate"),
                          .is_spot = contains(item, "skuName", " Spot")};
        if (has(item, "serviceName", "Virtual Machines") && has(item, "type", "Consumption") &&
            has(item, "unitOfMeasure", "1 Hour") && !contains(item, "productName", "Windows") &&
            tt_str_starts(tt_json_get_str(item, "productName"), TT_STR("Virtual Machines")) &&
            !contains(item, "skuName", "Low Priority") &&
            tt_money_of(tt_json_get(item, "retailPrice"), &row.price)) {
            row.size = azure_size(tt_map_get(c->azure_sizes, row.sku));
            write_row(c, &row);
        }
    }
}

int tt_price_list_convert(yyjson_val *const *lists, size_t count, struct tt_str name,
                          struct tt_str region, struct tt_buf *out, struct tt_err *err)
{
    struct conversion c = {.region = region, .azure_sizes = index_azure_sizes(lists, count)};
    tt_json_begin(&c.w, out);
    tt_json_object(&c.w, NULL);
    tt_json_c(&c.w, "apiVersion", "cost.tutti.dev/v1");
    tt_json_c(&c.w, "kind", "PriceBook");
    tt_json_object(&c.w, "metadata");
    tt_json_str(&c.w, "name", name);
    tt_json_object_end(&c.w);
    tt_json_object(&c.w, "spec");
    tt_json_array(&c.w, "prices");
    for (size_t i = 0; i < count; i++) {
        if (yyjson_is_arr(tt_json_get(lists[i], "Items"))) {
            convert_azure(&c, lists[i]);
        } else if (yyjson_is_obj(tt_json_get(lists[i], "products"))) {
            convert_aws(&c, lists[i]);
        } else if (azure_skus(lists[i]) == NULL) {
            tt_map_free(c.azure_sizes);
            return TT_FAIL(err, TT_EBADREQUEST,
                           "file %zu is not an AWS offer file, a response of the Azure Retail "
                           "Prices API or the output of \"az vm list-skus\"",
                           i + 1);
        }
    }
    tt_map_free(c.azure_sizes);
    tt_json_array_end(&c.w);
    tt_json_str(&c.w, "currency", c.currency);
    tt_json_object_end(&c.w);
    tt_json_object_end(&c.w);
    if (c.has_mixed_currencies) {
        return TT_FAIL(err, TT_EBADREQUEST, "the prices are in several currencies; import one");
    }
    return c.row_count > 0
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST,
                         "found no hourly price of a Linux instance or a database%s%.*s",
                         region.len > 0 ? " in the region " : "", TT_STR_ARG(region));
}
