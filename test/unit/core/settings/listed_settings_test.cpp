#include "core/settings/listed_settings.hpp"

#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "protocol/writer.hpp"

#include <catch2/catch.hpp>

#include <memory>
#include <optional>
#include <vector>

using namespace pgtorii;
using core::session_settings;

namespace {

std::vector<std::string> show_all(std::string_view application, std::string_view work_mem)
{
    std::vector<std::string> rows;
    for (const auto& [name, value] :
         {std::pair{"application_name", application}, std::pair{"work_mem", work_mem}}) {
        protocol::message_buffer row;
        row.data_row(std::vector<std::optional<std::string_view>>{name, value, "description"});
        rows.emplace_back(protocol::as_text(row.bytes().subspan(protocol::frame_header::size)));
    }
    return rows;
}

session_settings::link_settings_ptr recorded_setting(const std::string& name,
                                                     const std::string& value)
{
    session_settings::setting one;
    one.name = name;
    one.sql = "SET " + name + " = " + value;
    return std::make_shared<const std::vector<session_settings::setting>>(1, one);
}

}  // namespace

TEST_CASE("A list of changed settings holds while SHOW ALL returns the same values")
{
    using source = core::listed_settings::source;
    core::listed_settings listed;
    const auto tenant = recorded_setting("app.tenant", "1");
    CHECK(listed.source_for(tenant) == source::both);
    listed.remember(tenant, show_all("a", "4MB"), "list");
    CHECK(listed.source_for(nullptr) == source::both);
    listed.expect_change();
    CHECK(listed.source_for(tenant) == source::view);
    listed.note_checked(true);
    CHECK(listed.source_for(tenant) == source::show_all);
    CHECK_FALSE(listed.confirm(recorded_setting("work_mem", "4096"), show_all("a", "4MB")));
    CHECK(listed.confirm(recorded_setting("app.tenant", "2"), show_all("b", "4MB")) == "list");
    CHECK_FALSE(listed.confirm(tenant, show_all("a", "5MB")));
    CHECK(listed.source_for(tenant) == source::both);
}

TEST_CASE("Lists are bounded in number, and none has the value of a recorded custom setting")
{
    using source = core::listed_settings::source;
    core::listed_settings listed;
    const auto of_library = recorded_setting("pg_trgm.similarity_threshold", "0.5");
    listed.remember(of_library, show_all("a", "4MB"), "pg_trgm.similarity_threshold=0.5");
    CHECK(listed.source_for(of_library) == source::both);
    for (int i = 0; i < 1000; ++i) {
        const auto tenant = recorded_setting("search_path", std::to_string(i));
        if (listed.source_for(tenant) == source::both)
            listed.remember(tenant, show_all("a", "4MB"), "list");
    }
    CHECK(listed.source_for(recorded_setting("search_path", "0")) == source::show_all);
    CHECK(listed.source_for(recorded_setting("search_path", "999")) == source::view);
}
