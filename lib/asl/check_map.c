/* Validates the ItemReader, ItemBatcher and ResultWriter of a distributed Map. */
#include "lib/asl/check.h"
#include "lib/asl/map_run.h"

enum value_type { CHOICE, COUNT, PATH, TEMPLATE, NAMES, CONFIG, UNSUPPORTED };

static const struct field {
    const char *holder, *name;
    enum value_type type;
    const char *choices, *unsupported; /* each value is between spaces */
} fields[] = {
    {"ItemReader", "Resource", CHOICE, " " ASL_S3_GET " " ASL_S3_LIST " ", ""},
    {"ItemReader", "Parameters", TEMPLATE, NULL, NULL},
    {"ItemReader", "Arguments", TEMPLATE, NULL, NULL},
    {"ItemReader", "ReaderConfig", CONFIG, NULL, NULL},
    {"ReaderConfig", "InputType", CHOICE, " JSON JSONL CSV ", " MANIFEST PARQUET "},
    {"ReaderConfig", "CSVHeaderLocation", CHOICE, " FIRST_ROW GIVEN ", ""},
    {"ReaderConfig", "CSVDelimiter", CHOICE, " COMMA PIPE SEMICOLON SPACE TAB ", ""},
    {"ReaderConfig", "CSVHeaders", NAMES, NULL, NULL},
    {"ReaderConfig", "MaxItems", COUNT, NULL, NULL},
    {"ReaderConfig", "MaxItemsPath", PATH, NULL, NULL},
    {"ReaderConfig", "Transformation", CHOICE, " NONE ", " LOAD_AND_FLATTEN "},
    {"ReaderConfig", "ManifestType", UNSUPPORTED, NULL, NULL},
    {"ReaderConfig", "ItemsPointer", UNSUPPORTED, NULL, NULL},
    {"ItemBatcher", "MaxItemsPerBatch", COUNT, NULL, NULL},
    {"ItemBatcher", "MaxItemsPerBatchPath", PATH, NULL, NULL},
    {"ItemBatcher", "MaxInputBytesPerBatch", COUNT, NULL, NULL},
    {"ItemBatcher", "MaxInputBytesPerBatchPath", PATH, NULL, NULL},
    {"ItemBatcher", "BatchInput", TEMPLATE, NULL, NULL},
    {"ResultWriter", "Resource", CHOICE, " " ASL_S3_PUT " ", ""},
    {"ResultWriter", "Parameters", TEMPLATE, NULL, NULL},
    {"ResultWriter", "Arguments", TEMPLATE, NULL, NULL},
    {"ResultWriter", "WriterConfig", CONFIG, NULL, NULL},
    {"WriterConfig", "Transformation", CHOICE, " NONE COMPACT FLATTEN ", ""},
    {"WriterConfig", "OutputType", CHOICE, " JSON JSONL ", ""},
};

static bool is_listed(const char *list, struct tt_str word)
{
    struct tt_str rest = tt_str_c(list), one;
    while (word.len > 0 && tt_str_cut(&rest, ' ', &one)) {
        if (tt_str_eq(one, word)) {
            return true;
        }
    }
    return false;
}

static void check_names(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *list)
{
    size_t i, count, names = 0;
    yyjson_mut_val *name;
    yyjson_mut_arr_foreach(list, i, count, name)
    {
        names += yyjson_mut_is_str(name);
    }
    if (names == 0 || names < count) {
        asl_report(c, loc, "must be a list of column names");
    }
}

static void check_value(struct asl_check *c, const struct asl_location *loc,
                        const struct field *field, yyjson_mut_val *val)
{
    struct tt_str text = tt_json_mut_str_of(val);
    if (field->type == UNSUPPORTED ||
        (field->type == CHOICE && is_listed(field->unsupported, text))) {
        asl_report_unsupported(c, loc,
                               "is not supported: read a JSON array, JSON Lines, a CSV file or a "
                               "list of objects");
    } else if (field->type == CHOICE && !is_listed(field->choices, text)) {
        asl_report(c, loc, "must be one of:%.*s", (int)strlen(field->choices) - 1, field->choices);
    } else if (field->type == COUNT) {
        (void)asl_check_integer(c, loc, val, 0, 100000000);
    } else if (field->type == PATH) {
        (void)asl_check_path(c, loc, val);
    } else if (field->type == TEMPLATE) {
        asl_check_template(c, loc, val);
    } else if (field->type == NAMES) {
        check_names(c, loc, val);
    }
}

static void check_members(struct asl_check *c, const struct asl_location *loc,
                          yyjson_mut_val *holder)
{
    size_t i, count;
    yyjson_mut_val *key, *val;
    if (holder != NULL && !yyjson_mut_is_obj(holder)) {
        asl_report(c, loc, "must be an object");
    }
    yyjson_mut_obj_foreach(holder, i, count, key, val)
    {
        struct asl_location here = {.parent = loc, .name = tt_json_mut_str_of(key)};
        const struct field *field = fields, *end = fields + sizeof fields / sizeof fields[0];
        while (field < end &&
               !(tt_str_eq_c(loc->name, field->holder) && tt_str_eq_c(here.name, field->name))) {
            field++;
        }
        if (field == end) {
            asl_report(c, &here, "unknown field");
        } else if (field->type == PATH &&
                   tt_json_member(holder, tt_str_head(here.name, here.name.len - 4)) != NULL) {
            asl_report(c, &here, "cannot be combined with %s", field[-1].name);
        } else if (!asl_check_language_field(c, &here, val)) {
            check_value(c, &here, field, val);
        }
    }
}

static bool has(yyjson_mut_val *holder, const char *dotted)
{
    return tt_json_mut_get(holder, dotted) != NULL;
}

static void check_reader(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    struct asl_location here = {.parent = loc, .name = TT_STR("ReaderConfig")};
    yyjson_mut_val *config = tt_json_member(val, here.name);
    bool is_given = tt_str_eq_c(tt_json_mut_get_str(config, "CSVHeaderLocation"), "GIVEN");
    check_members(c, &here, config);
    if (!has(val, "Resource")) {
        asl_report(c, loc, "the field Resource is missing");
    } else if (tt_str_eq_c(tt_json_mut_get_str(val, "Resource"), ASL_S3_GET) &&
               !has(config, "InputType")) {
        asl_report(c, loc, "the field ReaderConfig.InputType is missing");
    } else if (is_given != has(config, "CSVHeaders")) {
        asl_report(c, &here, "CSVHeaders and \"CSVHeaderLocation\": \"GIVEN\" require each other");
    }
}

void asl_check_map_field(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    check_members(c, loc, val);
    if (tt_str_eq_c(loc->name, "ItemReader")) {
        check_reader(c, loc, val);
    } else if (tt_str_eq_c(loc->name, "ResultWriter")) {
        struct asl_location here = {.parent = loc, .name = TT_STR("WriterConfig")};
        check_members(c, &here, tt_json_member(val, here.name));
        if (!has(val, "Resource") &&
            (!has(val, "WriterConfig") || has(val, "Parameters") || has(val, "Arguments"))) {
            asl_report(c, loc, "the field Resource is missing");
        }
    } else if (yyjson_mut_obj_size(val) == (size_t)has(val, "BatchInput")) {
        asl_report(c, loc, "MaxItemsPerBatch or MaxInputBytesPerBatch is required");
    }
}

void asl_check_map_mode(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *state)
{
    if (!asl_is_distributed(state) &&
        (has(state, "ItemReader") || has(state, "ItemBatcher") || has(state, "ResultWriter"))) {
        asl_report_unsupported(c, loc,
                               "ItemReader, ItemBatcher and ResultWriter require \"Mode\": "
                               "\"DISTRIBUTED\" in ItemProcessor.ProcessorConfig");
    }
}
