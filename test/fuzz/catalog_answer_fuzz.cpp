// Fuzzes the results of catalog queries. Each line is a row with tabs between its fields. Every
// entry is built from the same rows, and the whole input is also parsed as each kind of source.

#include "routing/catalog/catalog_rows.hpp"
#include "routing/catalog/effect_check.hpp"
#include "routing/catalog/function_body.hpp"
#include "routing/catalog/node_tree.hpp"
#include "routing/effects/reachable_code.hpp"
#include "routing/sql/analyze.hpp"
#include "routing/sql/custom_settings.hpp"
#include "test/fuzz/pieces.hpp"

#include <algorithm>
#include <array>

using namespace pgtorii::routing;

namespace {

std::string_view take_until(std::string_view& rest, char separator)
{
    const auto part = rest.substr(0, rest.find(separator));
    rest.remove_prefix(std::min(part.size() + 1, rest.size()));
    return part;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size)
{
    std::string_view input{reinterpret_cast<const char*>(data), size};
    code_summary code;
    add_function_body("plpgsql", input, code);
    add_node_tree(input, code);
    (void)scan_settings(input);
    (void)effect_check::read(input);
    (void)analyze(input, {.condense_bytes_min = 0});
    std::array<std::string_view, 2> fields;
    (void)read_row(std::as_bytes(std::span{input}), fields);

    std::vector<catalog_row> rows;
    while (!input.empty()) {
        auto line = take_until(input, '\n');
        const auto next = [&line] { return std::string{take_until(line, '\t')}; };
        rows.push_back({next(), leading_oid(next()), next(), next()});
    }
    static const auto text = analyze("UPDATE a.t SET v = a.f(t.c)::a.d", {});
    catalog_store store;
    for (int round = 0; round < 6; ++round) {
        const auto missing = resolve_text(store, 1, "key", *text).missing;
        // Only the lookup of a name may be requested while it is already cached: see
        // catalog_store::note_absence().
        for (const auto& key : missing)
            pgtorii::fuzz::require(key.kind < entry_kind::converted_name || !store.peek(key));
        for (const auto& key : std::span{missing}.first(std::min<std::size_t>(missing.size(), 8)))
            (void)store.put(key, make_entry(key, rows), 1);
    }
    return 0;
}
