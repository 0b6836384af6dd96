#include "config/auth/password_cipher.hpp"

#include "config/text/file_text.hpp"
#include "config/text/secret_file.hpp"
#include "config/text/text.hpp"
#include "core/base/base64.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <memory>

namespace pgtorii::config {
namespace {

constexpr std::size_t aes_block_bytes = 16;
constexpr std::size_t password_bytes_max = 64 << 10;

const unsigned char* bytes_of(std::string_view text)
{
    return reinterpret_cast<const unsigned char*>(text.data());
}

unsigned char* bytes_of(std::string& text)
{
    return reinterpret_cast<unsigned char*>(text.data());
}

/// A context for one direction with the key of `key_text`, or null.
class cipher {
public:
    enum class direction : int { decrypt = 0, encrypt = 1 };

    cipher(std::string_view key_text, direction way)
    {
        const auto* const kind = EVP_aes_256_cbc();
        std::array<unsigned char, EVP_MAX_KEY_LENGTH> key{};
        std::array<unsigned char, EVP_MAX_IV_LENGTH> vector{};
        is_ready_ =
            context_ != nullptr &&
            EVP_BytesToKey(kind, EVP_sha1(), nullptr, bytes_of(key_text),
                           static_cast<int>(key_text.size()), 1, key.data(), vector.data()) > 0 &&
            EVP_CipherInit_ex(context_.get(), kind, nullptr, key.data(), vector.data(),
                              static_cast<int>(way)) == 1;
        OPENSSL_cleanse(key.data(), key.size());
        OPENSSL_cleanse(vector.data(), vector.size());
    }

    /// False: refused. `out` has been wiped then.
    bool run(std::string_view in, std::string& out)
    {
        out.assign(in.size() + aes_block_bytes, '\0');
        int size = 0;
        int rest = 0;
        const bool is_done = is_ready_ &&
                             EVP_CipherUpdate(context_.get(), bytes_of(out), &size, bytes_of(in),
                                              static_cast<int>(in.size())) == 1 &&
                             EVP_CipherFinal_ex(context_.get(), bytes_of(out) + size, &rest) == 1;
        if (is_done)
            out.resize(static_cast<std::size_t>(size) + static_cast<std::size_t>(rest));
        else
            wipe(out);
        return is_done;
    }

private:
    std::unique_ptr<EVP_CIPHER_CTX, void (*)(EVP_CIPHER_CTX*)> context_{EVP_CIPHER_CTX_new(),
                                                                        &EVP_CIPHER_CTX_free};
    bool is_ready_ = false;
};

}  // namespace

std::optional<std::string> encrypt_password(std::string_view password, std::string_view key)
{
    std::string sealed;
    if (password.size() > password_bytes_max ||
        !cipher{key, cipher::direction::encrypt}.run(password, sealed))
        return std::nullopt;
    return to_base64({bytes_of(sealed), sealed.size()});
}

std::optional<secret> decrypt_password(std::string_view base64, std::string_view key)
{
    if (base64.size() > 2 * password_bytes_max) return std::nullopt;
    const auto bytes = from_lenient_base64(base64);
    if (!bytes) return std::nullopt;
    const std::string sealed(bytes->begin(), bytes->end());
    std::string password;
    if (!cipher{key, cipher::direction::decrypt}.run(sealed, password)) return std::nullopt;
    std::optional<secret> made{secret{password}};
    wipe(password);
    return made;
}

std::optional<secret> random_secret()
{
    std::array<unsigned char, 16> bytes{};
    if (::RAND_priv_bytes(bytes.data(), bytes.size()) != 1) return std::nullopt;
    return secret{fmt::format("{:02x}", fmt::join(bytes, ""))};
}

pool_key_outcome read_pool_key(const std::string& path)
{
    pool_key_outcome made;
    auto file = read_secret_file(path, pool_key_bytes_max + 1);
    if (file.failure == ENOENT) return made;
    if (file.failure != 0) {
        made.diagnostics.push_back({severity::error,
                                    path,
                                    0,
                                    fmt::format("could not read key file {}: {}", in_quotes(path),
                                                std::strerror(file.failure)),
                                    {}});
        return made;
    }
    if (file.is_open_to_others || file.is_open_to_group)
        made.diagnostics.push_back(
            {severity::warning, path, 0,
             fmt::format("key file {} has group or world access", in_quotes(path)),
             "Restrict access to the owner with chmod 0600."});
    const file_text text(file.bytes.view());
    if (text.refusal()) {
        made.diagnostics.push_back(
            {severity::error, path, 0, text.refusal()->message, text.refusal()->hint});
        return made;
    }
    auto line = text.rest();
    line = line.substr(0, line.find('\n')).substr(0, pool_key_bytes_max);
    // pg_enc has encrypted with it, if it was there then.
    if (line.ends_with('\r'))
        made.diagnostics.push_back(
            {severity::warning, path, 0,
             "the key ends in a carriage return, which is treated as part of the key",
             "If the passwords were encrypted without it, save the file with Unix line endings."});
    if (line.empty())
        made.diagnostics.push_back(
            {severity::error, path, 0, fmt::format("key file {} is empty", in_quotes(path)), {}});
    else
        made.key.emplace(line);
    return made;
}

}  // namespace pgtorii::config
