#include "routing/sql/listed_names.hpp"

#include "core/base/sql_text.hpp"

#include <simdjson.h>

namespace pgtorii::routing {

namespace {

using found_names = std::optional<std::vector<std::string>>;

found_names names_in_text_array(std::string_view array)
{
    if (!array.starts_with('{') || !array.ends_with('}')) return std::nullopt;
    array = array.substr(1, array.size() - 2);
    if (array.find_first_of("{\\") != std::string_view::npos) return std::nullopt;
    return array.empty() ? std::vector<std::string>{} : split_identifiers(array);
}

found_names names_in_binary_array(std::string_view array)
{
    // The header has the number of dimensions, the flags, the element type, the length and the
    // lower bound.
    constexpr std::size_t header_bytes = 20;
    constexpr std::string_view zeros{"\0\0\0", 3};
    if (array.size() < 4 || !array.starts_with(zeros) || (array[3] != 0 && array[3] != 1))
        return std::nullopt;
    std::vector<std::string> names;
    for (auto at = header_bytes; at < array.size(); at += 4 + names.back().size()) {
        if (at + 4 > array.size() || !array.substr(at).starts_with(zeros)) return std::nullopt;
        names.emplace_back(array.substr(at + 4, static_cast<unsigned char>(array[at + 3])));
    }
    return names;
}

simdjson::simdjson_result<simdjson::dom::element> json_field(const simdjson::dom::element& value,
                                                             const std::string& field)
{
    simdjson::dom::object object;
    if (value.get(object) != simdjson::SUCCESS) return value.at_pointer("/" + field);
    // Of duplicate keys, PostgreSQL takes the last.
    simdjson::simdjson_result<simdjson::dom::element> found{simdjson::NO_SUCH_FIELD};
    for (const auto each : object) {
        if (each.key == field) found = simdjson::dom::element{each.value};
    }
    return found;
}

found_names names_in_json(const set_config_call::name_part& part, std::string_view json)
{
    simdjson::dom::parser parser;
    const auto root = parser.parse(json.data(), json.size());
    std::vector<std::string> names;
    if (part.what == set_config_call::name_part::kind::json_keys) {
        simdjson::dom::object object;
        if (root.get(object) != simdjson::SUCCESS) return std::nullopt;
        for (const auto each : object) names.emplace_back(each.key);
        return names;
    }
    simdjson::dom::array array;
    if (root.get(array) != simdjson::SUCCESS) return std::nullopt;
    for (const simdjson::dom::element each : array) {
        std::string_view name;
        const auto error = part.field ? json_field(each, *part.field).get(name) : each.get(name);
        if (error != simdjson::SUCCESS) return std::nullopt;
        names.emplace_back(name);
    }
    return names;
}

}  // namespace

found_names listed_names(const set_config_call::name_part& part, const bound_value& list)
{
    constexpr std::size_t bytes_max = 64 * 1024;
    if (!list.bytes) return std::vector<std::string>{};
    auto bytes = *list.bytes;
    if (bytes.empty() || bytes.size() > bytes_max) return std::nullopt;
    if (part.what == set_config_call::name_part::kind::array_elements)
        return list.is_binary ? names_in_binary_array(bytes) : names_in_text_array(bytes);
    if (list.is_binary && bytes.starts_with('\1')) bytes.remove_prefix(1);  // the version of jsonb
    return names_in_json(part, bytes);
}

}  // namespace pgtorii::routing
