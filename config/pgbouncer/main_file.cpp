#include "config/pgbouncer/main_file.hpp"

#include "config/load/reload.hpp"
#include "config/pgbouncer/pgbouncer_import.hpp"
#include "config/pgbouncer/pgbouncer_settings.hpp"
#include "config/text/file_text.hpp"
#include "config/text/text.hpp"
#include "core/base/always_assert.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <utility>

namespace pgtorii::config {
namespace {

bool is_pgbouncer_ini(const std::string& path)
{
    constexpr std::size_t head_bytes = 1 << 20;
    constexpr std::array<std::string_view, 5> openings{"[databases]", "[pgbouncer]", "[users]",
                                                       "[peers]", "%include"};
    std::string bytes;
    std::error_code ignored;
    // Reading a pipe would consume it.
    if (std::filesystem::is_regular_file(path, ignored))
        (void)file_source::of_disk().read(path, head_bytes, bytes);
    file_text text{bytes};
    while (const auto next = text.next_line()) {
        const auto line = trimmed(*next);
        if (line.empty() || line.starts_with('#') || line.starts_with(';')) continue;
        return std::ranges::any_of(openings, [line](auto each) { return line.starts_with(each); });
    }
    return path.ends_with(".ini");
}

/// `kept` has texts, by path, that are used instead of the files.
config_file read_pgbouncer_ini(const std::string& path,
                               const std::map<std::string, std::string>& kept,
                               std::map<std::string, std::string> overrides)
{
    std::map<std::string, std::string> texts;
    auto source = file_source::of_disk();
    source.read = [&, disk = source.read](const std::string& name, std::size_t bytes_max,
                                          std::string& bytes) {
        std::string text;
        if (const auto found = kept.find(name); found != kept.end())
            text = found->second;
        else if (const int failure = disk(name, bytes_max, text); failure != 0)
            return failure;
        bytes += text;
        texts[name] = std::move(text);
        return 0;
    };
    auto imported = import_pgbouncer(path, {.is_direct = true, .overrides = overrides}, source);
    imported.loaded.values.is_from_pgbouncer_ini = true;
    config_file file{.path = path,
                     .loaded = std::move(imported.loaded),
                     .texts = std::move(texts),
                     .pgbouncer = std::move(imported.access),
                     .overrides = std::move(overrides)};
    if (!imported.auth_file.empty()) file.secret_files.insert(imported.auth_file);
    return file;
}

}  // namespace

config_file read_main_file(const std::string& path)
{
    return is_pgbouncer_ini(path) ? read_pgbouncer_ini(path, {}, {}) : read_config_file(path);
}

config_file reread_main_file_secrets(const config_file& earlier)
{
    if (earlier.pgbouncer) {
        auto kept = earlier.texts;
        for (const auto& path : earlier.secret_files) kept.erase(path);
        return read_pgbouncer_ini(earlier.path, kept, earlier.overrides);
    }
    auto file = reread_secret_files(earlier);
    file.overrides = earlier.overrides;
    for (const auto& [name, value] : file.overrides) {
        const auto failure = assign_pgbouncer_setting(file.loaded.values, name, value);
        always_assert(!failure);
    }
    return file;
}

boost::system::result<config_file, problem>
with_override(const config_file& earlier, const std::string& name, const std::string& value)
{
    if (auto failure = check_changeable(earlier.loaded.values, name)) return std::move(*failure);
    if (std::ranges::any_of(value, [](char c) { return static_cast<unsigned char>(c) < ' '; }))
        return problem{"the value contains a control character", {}};
    auto file = earlier;
    file.overrides[name] = value;
    if (!earlier.pgbouncer) {
        if (auto failure = assign_pgbouncer_setting(file.loaded.values, name, value))
            return std::move(*failure);
        return file;
    }
    file = read_pgbouncer_ini(earlier.path, earlier.texts, file.overrides);
    for (const auto& each : file.loaded.diagnostics) {
        if (each.level == severity::error)
            return problem{without_passwords(each.message), each.hint};
    }
    const auto is_read = [&file](const auto& path) { return file.texts.contains(path); };
    if (name == "auth_file" && !std::ranges::all_of(file.secret_files, is_read))
        return problem{"could not read the file", {}};
    if (!reload(earlier.loaded.values, file.loaded.values).kept.empty())
        return problem{fmt::format("this value of \"{}\" requires a restart", name), {}};
    return file;
}

}  // namespace pgtorii::config
