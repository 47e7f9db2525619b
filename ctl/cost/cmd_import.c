/* tuttictl cost import: converts public price lists to a PriceBook manifest, without a cluster. */
#include "ctl/common/command.h"
#include "ctl/common/output.h"
#include "model/cost/price_list.h"

enum { BOOK_SIZE_MAX = 1 << 20 /* an object must fit in a request, with its managed fields */ };

struct import {
    const char *region;
};

static int print_book(const struct ctl_args *args, yyjson_val *const *lists, struct tt_err *err)
{
    const struct import *import = args->state;
    TT_AUTO_BUF struct tt_buf book;
    tt_buf_init(&book, BOOK_SIZE_MAX);
    int r = tt_price_list_convert(lists, args->word_count - 1, tt_str_c(args->words[0]),
                                  tt_str_c(import->region), &book, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_doc *doc =
        tt_buf_ok(&book) ? yyjson_read(book.ptr, book.len, YYJSON_READ_NUMBER_AS_RAW) : NULL;
    if (doc == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "too many prices for one PriceBook: import each region with --region");
    }
    ctl_print_value(CTL_FORMAT_YAML, yyjson_doc_get_root(doc));
    yyjson_doc_free(doc);
    return TT_OK;
}

static int run_import(const struct ctl_args *args, struct tt_err *err)
{
    yyjson_doc *docs[CTL_WORDS_MAX] = {0};
    yyjson_val *lists[CTL_WORDS_MAX] = {0};
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i + 1 < args->word_count; i++) {
        yyjson_read_err cause;
        docs[i] = yyjson_read_file(args->words[i + 1], YYJSON_READ_NUMBER_AS_RAW, NULL, &cause);
        lists[i] = yyjson_doc_get_root(docs[i]);
        if (docs[i] == NULL) {
            r = TT_FAIL(err, TT_EBADREQUEST, "read %s as JSON: %s", args->words[i + 1], cause.msg);
        }
    }
    if (r == TT_OK) {
        r = print_book(args, lists, err);
    }
    for (size_t i = 0; i < args->word_count; i++) {
        yyjson_doc_free(docs[i]);
    }
    return r;
}

static const struct ctl_option import_options[] = {
    CTL_OPTION(struct import, region, "region", 0, "REGION", "Keep only the prices of this region"),
    {.name = NULL},
};

const struct ctl_command ctl_cost_import_commands[] = {
    {
        .name = "cost import",
        .usage = "NAME FILE... [OPTIONS]",
        .summary = "Convert AWS or Azure price lists to a PriceBook.",
        .help =
            "Reads offer files of the AWS Price List API (AmazonEC2, AmazonRDS) or responses of\n"
            "the Azure Retail Prices API, in JSON, and prints the PriceBook NAME. For other\n"
            "prices, write a PriceBook; see \"tuttictl explain pricebook.spec.prices\".\n"
            "Rightsizing needs the CPUs and memory of each type. AWS's files have them. For\n"
            "Azure, add the output of \"az vm list-skus\" as a FILE.\n\n"
            "Examples:\n"
            "  tuttictl cost import aws ec2.json rds.json | tuttictl apply -f -\n"
            "  tuttictl cost import azure page-*.json skus.json --region westeurope >azure.yaml",
        .options = import_options,
        .state = CTL_ZERO_STATE(struct import),
        .args_min = 2,
        .args_max = CTL_WORDS_MAX,
        .run = run_import,
    },
    {.name = NULL},
};
