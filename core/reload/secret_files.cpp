#include "core/reload/secret_files.hpp"

#include "config/text/secret_file.hpp"
#include "core/runtime/tls/tls_context.hpp"

#include <fmt/format.h>

#include <cstring>
#include <filesystem>
#include <string_view>
#include <system_error>

namespace pgtorii::core {
namespace {

constexpr std::size_t digested_bytes_max = 64 << 20;

file_digest digest_of_text(std::string_view text)
{
    return {.hash = std::hash<std::string_view>{}(text),
            .is_empty = text.empty(),
            .ends_with_newline = text.ends_with('\n')};
}

/// Reads only regular files: reading a pipe would consume it.
file_digest digest_of_file(const std::filesystem::path& path)
{
    std::error_code failure;
    if (!is_regular_file(path, failure)) return {.failure = failure.value()};
    const auto file = config::read_secret_file(path, digested_bytes_max);
    return file.failure != 0 ? file_digest{.failure = file.failure}
                             : digest_of_text(file.bytes.view());
}

file_digest digest_of_path(const std::filesystem::path& path)
{
    std::error_code failure;
    if (!is_directory(path, failure)) return digest_of_file(path);
    file_digest sum;  // independent of the order of the entries
    for (std::filesystem::directory_iterator each{path, failure}, end; !failure && each != end;
         each.increment(failure)) {
        const auto entry = digest_of_file(each->path());
        if (entry.is_empty) continue;
        sum.hash += entry.hash ^ hash_value(each->path());
        sum.is_empty = false;
    }
    sum.failure = failure.value();
    return sum;
}

std::string pool_passwd_path_of(const config::settings& values, const command_line& invocation)
{
    return invocation.config_file.parent_path() / values.pool_passwd;
}

}  // namespace

secret_digests digest_secret_files(const config::config_file& file, const config::settings& values,
                                   const command_line& invocation)
{
    secret_digests found;
    if (values.secret_check_period.count() == 0) return found;
    const auto add = [](file_digests& to, const std::string& path) {
        to[path] = digest_of_path(path);
    };
    const auto tls_files = invocation.is_witness
                               ? runtime::tls_files_of(*with_watchdog_tls_only(values))
                               : runtime::tls_files_of(values);
    for (const auto& path : tls_files) add(found.certificates, path);
    if (!values.pool_passwd.empty()) add(found.passwords, pool_passwd_path_of(values, invocation));
    if (!invocation.key_file.empty() && !file.pgbouncer) add(found.passwords, invocation.key_file);
    for (const auto& path : file.secret_files) {
        const auto text = file.texts.find(path);  // an auth_file may be missing
        found.passwords[path] =
            text == file.texts.end() ? digest_of_path(path) : digest_of_text(text->second);
    }
    return found;
}

file_digests digest_again(file_digests files)
{
    for (auto& [path, digest] : files) digest = digest_of_path(path);
    return files;
}

std::string find_incomplete_file(const file_digests& before, const file_digests& now,
                                 const config::settings& values, const command_line& invocation)
{
    for (const auto& [path, old] : before) {
        // The key may no longer be needed. If it is, the decryption fails.
        if (old.is_empty || path == invocation.key_file.native()) continue;
        const auto& fresh = now.at(path);
        if (fresh.failure != 0)
            return fmt::format("could not read \"{}\": {}", path, std::strerror(fresh.failure));
        if (fresh.is_empty) return fmt::format("\"{}\" is empty", path);
        // The syntax of the other files shows whether they are truncated.
        if (path == pool_passwd_path_of(values, invocation) && old.ends_with_newline &&
            !fresh.ends_with_newline)
            return fmt::format("\"{}\" appears to be truncated: it has no final newline", path);
    }
    return {};
}

std::shared_ptr<const config::settings> with_watchdog_tls_only(const config::settings& of)
{
    auto made = std::make_shared<config::settings>(of);
    made->ssl = false;
    made->backend_ssl_mode = config::server_tls::disable;
    made->patroni_urls = {};
    return made;
}

}  // namespace pgtorii::core
