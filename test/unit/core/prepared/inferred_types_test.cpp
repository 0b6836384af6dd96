#include "core/prepared/inferred_types.hpp"

#include "protocol/byte_reader.hpp"

#include <catch2/catch.hpp>

#include <algorithm>

namespace pgtorii::core {

TEST_CASE("A parameter is undeclared if the Parse gives no type for it")
{
    using oids = std::vector<std::uint32_t>;
    CHECK_FALSE(has_undeclared_parameter("SELECT $$a$$, b$", {}));
    CHECK_FALSE(has_undeclared_parameter("SELECT $2, $1", oids{23, 25}));
    CHECK(has_undeclared_parameter("SELECT $1", {}));
    CHECK(has_undeclared_parameter("SELECT $1, $10", oids{23}));
    CHECK(has_undeclared_parameter("SELECT $1, $2", oids{23, 0}));
    CHECK(has_undeclared_parameter("SELECT $1", oids{705}));
}

TEST_CASE("Inferred types are read from a complete ParameterDescription")
{
    using oids = std::vector<std::uint32_t>;
    const auto body = protocol::as_byte_span({"\0\2\0\0\0\x17\0\0\x40\0", 10});
    const auto types_learned_from = [](auto description, const oids& declared,
                                       bool have_same_oids) {
        inferred_types types;
        types.learn(description, declared, have_same_oids);
        return types;
    };
    const auto physical = types_learned_from(body, {}, true);
    const auto logical = types_learned_from(body, {}, false);
    CHECK(physical.are_known());
    CHECK(std::ranges::equal(physical.oids(), oids{23, 16384}));
    CHECK(std::ranges::equal(logical.oids(), oids{23, 0}));
    CHECK(physical.hash() != logical.hash());
    CHECK(types_learned_from(body, oids{0, 16384}, false).hash() == physical.hash());
    for (std::size_t size = 0; size < body.size(); ++size)
        CHECK_FALSE(types_learned_from(body.first(size), {}, true).are_known());
}

TEST_CASE("Inferred types are required after a binary value of an undeclared type")
{
    using namespace std::string_view_literals;
    const auto are_required = [](std::string_view formats) {
        const std::vector<std::uint32_t> declared{23, 0};
        inferred_types types;
        types.on_bind(protocol::as_byte_span(formats), declared);
        types.learn(protocol::as_byte_span("\0\2\0\0\0\x17\0\0\0\x17"sv), declared, true);
        types.on_bind(protocol::as_byte_span("\0\1\0\0"sv), declared);
        return types.are_required();
    };
    CHECK_FALSE(are_required("\0\0"sv));
    CHECK_FALSE(are_required("\0\1\0\0"sv));
    CHECK_FALSE(are_required("\0\2\0\1\0\0"sv));
    CHECK(are_required("\0\1\0\1"sv));
    CHECK(are_required("\0\2\0\0\0\1"sv));
    CHECK(are_required("\0\3\0\0\0\0\0\1"sv));
    CHECK(are_required("\0\2\0\0"sv));  // the rest has not arrived
}

}  // namespace pgtorii::core
