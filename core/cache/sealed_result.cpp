#include "core/cache/sealed_result.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <array>
#include <cstdint>

namespace pgtorii::core {

namespace {

constexpr std::string_view format_name = "pgtorii result 1";

using digest = std::array<unsigned char, 32>;

digest mac_of(std::string_view name, std::string_view body, std::string_view secret)
{
    std::string text{name};
    text.append(1, '\0').append(body);
    digest output{};
    unsigned int size = 0;
    ::HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
           reinterpret_cast<const unsigned char*>(text.data()), text.size(), output.data(), &size);
    return output;
}

void add(std::string& to, std::string_view part)
{
    for (int shift = 0; shift < 32; shift += 8)
        to.push_back(static_cast<char>(part.size() >> shift & 0xff));
    to.append(part);
}

/// Consumes a length-prefixed string. Returns nullopt if the input is too short.
std::optional<std::string_view> take(std::string_view& from)
{
    if (from.size() < 4) return std::nullopt;
    std::size_t size = 0;
    for (std::size_t i = 0; i < 4; ++i)
        size |= std::size_t{static_cast<unsigned char>(from[i])} << (8 * i);
    if (size > from.size() - 4) return std::nullopt;
    const auto part = from.substr(4, size);
    from.remove_prefix(4 + size);
    return part;
}

std::string joined(const std::vector<std::string>& versions)
{
    return fmt::format("{}", fmt::join(versions, " "));
}

}  // namespace

std::string seal(std::string_view name, std::string_view key,
                 const std::vector<std::string>& versions, const cached_result& result,
                 std::string_view secret)
{
    std::string body;
    body.reserve(key.size() + result.rows.size() + result.description.size() + 256);
    add(body, format_name);
    add(body, key);
    add(body, joined(versions));
    add(body, result.description);
    add(body, result.rows);
    const auto mac = mac_of(name, body, secret);
    body.append(reinterpret_cast<const char*>(mac.data()), mac.size());
    return body;
}

std::optional<cached_result> open_sealed(std::string_view name, std::string_view key,
                                         const std::vector<std::string>& versions,
                                         std::string_view sealed, std::string_view secret)
{
    if (sealed.size() < sizeof(digest)) return std::nullopt;
    auto body = sealed.substr(0, sealed.size() - sizeof(digest));
    const auto mac = mac_of(name, body, secret);
    if (::CRYPTO_memcmp(mac.data(), sealed.data() + body.size(), mac.size()) != 0)
        return std::nullopt;
    if (take(body) != format_name || take(body) != key || take(body) != joined(versions))
        return std::nullopt;
    const auto description = take(body);
    const auto rows = take(body);
    if (!description || !rows || !body.empty()) return std::nullopt;
    cached_result result;
    result.description = *description;
    result.rows = *rows;
    return result;
}

std::string hashed_name(std::string_view text)
{
    digest output{};
    ::EVP_Digest(text.data(), text.size(), output.data(), nullptr, EVP_sha256(), nullptr);
    std::string name;
    for (std::size_t i = 0; i < output.size() / 2; ++i) name += fmt::format("{:02x}", output[i]);
    return name;
}

}  // namespace pgtorii::core
