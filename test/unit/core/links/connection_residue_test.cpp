#include "core/links/connection_residue.hpp"

#include <catch2/catch.hpp>

#include <initializer_list>

namespace pgtorii::core {

namespace {

connection_residue residue_of(std::uint32_t bits)
{
    connection_residue made;
    for (const auto& rule : residue_rules) {
        const bool is_wanted = (bits >> static_cast<unsigned>(rule.what) & 1) != 0;
        if (is_wanted == made.has(rule.what)) continue;
        if (!is_wanted)
            made.remove(rule.what);
        else if (rule.what == residue::unknown_state)
            made.add_unknown_state(routing::uncertainty::function, false);
        else
            made.add(rule.what);
    }
    return made;
}

bool has_any(const connection_residue& carried, std::initializer_list<residue> kinds)
{
    return std::ranges::any_of(kinds, [&carried](residue each) { return carried.has(each); });
}

/// Checks how a server connection with this leftover state is shared, reset or closed. It restates
/// residue_rules, so that a mistake in that table is caught.
bool follows_rules(const connection_residue& carried)
{
    using enum residue;
    const bool is_private =
        has_any(carried, {client_secret, login_trigger, broken, lost, unfinished_login, closing});
    const bool is_dangerous = has_any(carried, {late_cancel, permanent_state});
    auto expected = disposal::share;
    if (is_dangerous || carried.has(unknown_state)) expected = disposal::close;
    if (is_private || carried.has(read_transaction)) expected = disposal::keep;

    auto reset = carried;
    reset.note_discard_all();
    const bool is_shareable = !is_private && !is_dangerous;
    const bool is_reusable = is_shareable && !carried.has(dblink_connection);
    if (carried.after_transaction() != expected || carried.can_be_reset() != is_reusable ||
        (reset.after_transaction() == disposal::share) != is_shareable ||
        reset.has(names_by_code) != carried.has(names_by_code))
        return false;
    if (expected != disposal::share || carried.has(dblink_connection)) return true;

    auto next = carried;
    next.change_client();
    return next.has(foreign_sequences) &&
           next.has(foreign_plans) == has_any(carried, {private_plans, foreign_plans}) &&
           next.has(foreign_settings) == has_any(carried, {hidden_settings, foreign_settings}) &&
           !has_any(next, {own_sequences, private_plans, hidden_settings});
}

}  // namespace

TEST_CASE("Each kind of leftover connection state has one rule")
{
    REQUIRE(residue_rules.back().what == residue::foreign_sequences);
    for (std::size_t i = 0; i < residue_rules.size(); ++i)
        CHECK(static_cast<std::size_t>(residue_rules[i].what) == i);
}

TEST_CASE("No combination of leftover state reaches another client without its cleanup")
{
    const std::uint32_t count = 1U << residue_rules.size();
    std::uint32_t bits = 0;
    while (bits < count && follows_rules(residue_of(bits))) ++bits;
    CHECK(bits == count);
}

TEST_CASE("Unknown state keeps its strongest reason until it is cleaned up")
{
    auto carried = residue_of(0);
    carried.add_unknown_state(routing::uncertainty::hidden_text, true);
    carried.add_unknown_state(routing::uncertainty::no_facts, true);
    CHECK(carried.uncertainty() == routing::uncertainty::hidden_text);
    CHECK(carried.has_unknown_standby_state());
    if (GENERATE(false, true))
        carried.note_discard_all();
    else
        CHECK(carried.remove(residue::unknown_state));
    CHECK(carried.uncertainty() == routing::uncertainty::none);
    CHECK_FALSE(carried.has_unknown_standby_state());
}

}  // namespace pgtorii::core
