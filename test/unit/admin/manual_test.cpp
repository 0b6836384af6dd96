#include "admin/manual.hpp"

#include "config/parameters/parameter.hpp"

#include <catch2/catch.hpp>

#include <fstream>
#include <sstream>

using namespace pgtorii::admin;

TEST_CASE("The manual lists every current parameter and every option")
{
    const auto markdown = manual_page("parameters.md").value();
    const auto roff = manual_page("pgtorii-config.5").value();
    pgtorii::config::for_each_parameter([&](const auto&, const auto& row) {
        INFO(row.name);
        CHECK(markdown.find(std::string{row.name}) != std::string::npos);
        if (row.alias_of.empty())
            CHECK(roff.find("\\fB" + std::string{row.name}) != std::string::npos);
    });
    const auto program = manual_page("pgtorii.1").value();
    CHECK(program.find("\\fB\\-\\-config\\-file\\fR=\\fIFILE") != std::string::npos);
    CHECK(program.find("\\fBupgrade\\-config\\fR OLD") != std::string::npos);
    CHECK(manual_page("completion.bash").value().find("--config-file") != std::string::npos);
    CHECK_FALSE(manual_page("pgtorii.2").has_value());
}

TEST_CASE("docs/parameters.md matches the parameter table")
{
    const std::ifstream file{PGTORII_SOURCE_DIR "/docs/parameters.md"};
    std::stringstream text;
    text << file.rdbuf();
    INFO("pgtorii --print-manual=parameters.md > docs/parameters.md");
    CHECK((text.str() == manual_page("parameters.md")));
}

TEST_CASE("docs/troubleshooting.md has the table of routing reasons")
{
    const std::ifstream file{PGTORII_SOURCE_DIR "/docs/troubleshooting.md"};
    std::stringstream text;
    text << file.rdbuf();
    INFO("replace the table with the output of pgtorii --print-manual=reasons.md");
    CHECK(text.str().find("\n\n" + manual_page("reasons.md").value() + "\n") != std::string::npos);
}
