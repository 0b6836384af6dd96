#include "ha/view/status_file.hpp"

#include "ha/view/status_file_io.hpp"

#include "test/unit/temporary_directory.hpp"

#include <catch2/catch.hpp>

#include <boost/asio/io_context.hpp>

#include <array>
#include <cstring>
#include <random>
#include <unistd.h>

using namespace pgtorii;
using namespace pgtorii::ha;

namespace {

using statuses = std::vector<remembered_status>;
using enum remembered_status;

cluster_view view_of(const std::vector<down_reason>& nodes)
{
    cluster_view view;
    for (const auto reason : nodes) {
        node_view node;
        node.id = static_cast<int>(view.nodes.size());
        node.status = reason == down_reason::none ? node_status::waiting : node_status::down;
        node.why_down = reason;
        view.nodes.push_back(node);
    }
    return view;
}

std::string binary_status_file(std::vector<std::int32_t> numbers)
{
    numbers.resize(128);
    std::string bytes(numbers.size() * sizeof(std::int32_t), '\0');
    std::memcpy(bytes.data(), numbers.data(), bytes.size());
    return bytes;
}

/// Parses the lines as Pgpool-II does: eight bytes at a time, matched by prefix.
std::vector<std::string> read_as_pgpool(std::string_view text)
{
    std::vector<std::string> words;
    while (!text.empty()) {
        const auto end = std::min(text.find('\n') + 1, std::size_t{8});
        const auto line = text.substr(0, end);
        text.remove_prefix(line.size());
        for (const std::string word : {"up", "down", "unused"}) {
            if (line.starts_with(word)) words.push_back(word);
        }
    }
    return words;
}

}  // namespace

TEST_CASE("The status file lists the status of each node in Pgpool-II's format")
{
    auto view = view_of({down_reason::none, down_reason::stale_timeline, down_reason::unreachable,
                         down_reason::administrator, down_reason::none});
    view.nodes[4].status = node_status::unused;
    const auto text = status_file_text(view);
    CHECK(text == "up\ndown\ndown u\ndown a\nunused\n");
    CHECK(read_as_pgpool(text) == std::vector<std::string>{"up", "down", "down", "down", "unused"});
    const auto read = read_status_file(text);
    CHECK(read.nodes == statuses{usable, down, unreachable, detached, usable});
    CHECK_FALSE(read.has_no_node_up);
    CHECK(read.unreadable_line == 0);
}

TEST_CASE("When all nodes are down, the status file is left unchanged")
{
    CHECK(
        status_file_text(view_of({down_reason::unreachable, down_reason::administrator})).empty());
    CHECK(status_file_text(view_of({})).empty());
}

TEST_CASE("A status file written by Pgpool-II or by hand is read as Pgpool-II reads it")
{
    CHECK(read_status_file("UP\r\nDown \nUNUSED\nup").nodes ==
          statuses{usable, down, usable, usable});
    SECTION("an unknown reason is ignored")
    {
        CHECK(read_status_file("up\ndown x\ndownhill\n").nodes == statuses{usable, down, down});
    }
    SECTION("invalid lines are ignored, and the first one is reported")
    {
        const auto read = read_status_file("up\n\nsideways\ndown\n");
        CHECK(read.nodes == statuses{usable, usable, usable, down});
        CHECK(read.unreadable_line == 2);
    }
    SECTION("without a node that is up it is useless")
    {
        CHECK(read_status_file("down\ndown a\nunused\n").has_no_node_up);
        CHECK(read_status_file("").has_no_node_up);
        CHECK(read_status_file("\x7f"
                               "ELF")
                  .has_no_node_up);
    }
}

TEST_CASE("The old binary form of the status file has a number for each node")
{
    const auto read = read_status_file(binary_status_file({1, 3, 2, 0}));
    CHECK_FALSE(read.has_no_node_up);
    REQUIRE(read.nodes.size() == 128);
    CHECK(statuses(read.nodes.begin(), read.nodes.begin() + 4) ==
          statuses{usable, down, usable, usable});
    CHECK(read_status_file(binary_status_file({3, 3})).has_no_node_up);
    CHECK(read_status_file(binary_status_file({1, 77})).unreadable_line == 1);
    // With more than 73 nodes, the text can be as long as the binary form.
    std::string text = "up\n";
    for (int i = 0; i < 127; ++i) text += "unused\n";
    CHECK(read_status_file(text).nodes.size() == 128);
    CHECK(read_status_file(text + text).nodes.size() == 128);
}

TEST_CASE("A status file with random contents yields at most 128 nodes")
{
    std::mt19937 random{13};
    constexpr std::string_view letters{"up\ndown a u\0\3\xff", 14};
    for (int i = 0; i < 20'000; ++i) {
        std::string bytes(std::uniform_int_distribution<std::size_t>(0, 600)(random), '\0');
        for (auto& each : bytes)
            each =
                letters[std::uniform_int_distribution<std::size_t>(0, letters.size() - 1)(random)];
        const auto read = read_status_file(bytes);
        REQUIRE(read.nodes.size() <= 128);
        REQUIRE(read.unreadable_line <= 128);
    }
}

TEST_CASE("Only an ordinary file of this user counts as a status file")
{
    const pgtorii::test::temporary_directory directory;
    const auto path = (directory / "pgpool_status").string();
    CHECK(load_status_file(path).empty());
    pgtorii::test::write_file(path, "up\ndown a\n");
    CHECK(load_status_file(path) == statuses{usable, detached});
    SECTION("a symbolic link is ignored")
    {
        std::filesystem::rename(path, directory / "elsewhere");
        std::filesystem::create_symlink(directory / "elsewhere", path);
        CHECK(load_status_file(path).empty());
    }
    SECTION("a FIFO is ignored without blocking")
    {
        std::filesystem::remove(path);
        REQUIRE(::mkfifo(path.c_str(), 0600) == 0);
        CHECK(load_status_file(path).empty());
    }
    SECTION("an oversized file is ignored")
    {
        std::string text;
        while (text.size() <= status_file::bytes_max) text += "up\n";
        pgtorii::test::write_file(path, text);
        CHECK(load_status_file(path).empty());
    }
    SECTION("a directory is ignored")
    {
        std::filesystem::remove(path);
        std::filesystem::create_directory(path);
        CHECK(load_status_file(path).empty());
    }
    SECTION("a discarded file is deleted")
    {
        discard_status_file(path);
        CHECK_FALSE(std::filesystem::exists(path));
        discard_status_file(path);
    }
}

TEST_CASE("The status file ends up with the last text that was submitted")
{
    const pgtorii::test::temporary_directory directory;
    const auto path = (directory / "pgpool_status").string();
    boost::asio::io_context context;
    status_file_writer writer_under_test{context.get_executor(), path};
    writer_under_test.start();
    runtime::task_group end{context.get_executor()};
    SECTION("a symbolic link is replaced, and its target is untouched")
    {
        pgtorii::test::write_file(directory / "precious", "other things");
        std::filesystem::create_symlink(directory / "precious", path);
        writer_under_test.keep("up\n");
    }
    SECTION("many texts are submitted")
    {
        for (int i = 0; i < 100; ++i) writer_under_test.keep("down\nup\n" + std::to_string(i));
        writer_under_test.keep("up\n");
        writer_under_test.keep("");
    }
    end.spawn([&] { return writer_under_test.finish(); });
    context.run();
    CHECK(pgtorii::test::read_file(path) == "up\n");
    CHECK_FALSE(std::filesystem::is_symlink(path));
    if (std::filesystem::exists(directory / "precious"))
        CHECK(pgtorii::test::read_file(directory / "precious") == "other things");
}

TEST_CASE("An unwritable status file does not block the shutdown")
{
    boost::asio::io_context context;
    status_file_writer writer_under_test{context.get_executor(), "/nonexistent/pgpool_status"};
    writer_under_test.start();
    runtime::task_group end{context.get_executor()};
    writer_under_test.keep("up\n");
    end.spawn([&] { return writer_under_test.finish(); });
    context.run();
    CHECK_FALSE(std::filesystem::exists("/nonexistent"));
}
