#include "admin/program_by_name.hpp"

#include "admin/cli/passwd_programs.hpp"
#include "admin/pcp_client/pcp_client.hpp"
#include "core/options/command_line.hpp"

#include <filesystem>
#include <iostream>
#include <string>
#include <vector>

namespace pgtorii::admin {

std::optional<int> run_program_by_name(std::span<const char* const> arguments)
{
    if (arguments.empty()) return std::nullopt;
    const auto name = std::filesystem::path{arguments.front()}.filename().string();
    if (const auto* const program = pcp_client::find_program(name))
        return pcp_client::run(*program, arguments, ask_on_terminal, std::cout, std::cerr);
    if (name != "pg_md5" && name != "pg_enc") return std::nullopt;
    const std::vector<std::string> rest(arguments.begin() + 1, arguments.end());
    const auto run = name == "pg_md5" ? run_pg_md5 : run_pg_enc;
    return run(rest, core::read_surroundings(), ask_on_terminal, std::cout, std::cerr);
}

}  // namespace pgtorii::admin
