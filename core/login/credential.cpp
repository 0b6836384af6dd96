#include "core/login/credential.hpp"

#include "protocol/authentication.hpp"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include <array>
#include <atomic>
#include <stdexcept>

namespace pgtorii::core {

namespace {

/// A key of this process alone: whoever reads fingerprints elsewhere can't try passwords on them.
std::string fingerprint_of(credential::kind what, std::string_view text)
{
    static const auto key = [] {
        std::array<unsigned char, 32> made{};
        if (RAND_bytes(made.data(), static_cast<int>(made.size())) != 1)
            throw std::runtime_error{"could not generate random numbers"};
        return made;
    }();
    std::string message{static_cast<char>(what)};
    message += text;
    std::array<unsigned char, EVP_MAX_MD_SIZE> made{};
    unsigned length = 0;
    const auto* const done = ::HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                                    reinterpret_cast<const unsigned char*>(message.data()),
                                    message.size(), made.data(), &length);
    config::wipe(message);
    if (!done) throw std::runtime_error{"could not compute HMAC-SHA-256"};
    return {reinterpret_cast<const char*>(made.data()), length};
}

bool is_equal(const protocol::scram_client::derivation& a,
              const protocol::scram_client::derivation& b)
{
    return a.iteration_count == b.iteration_count && a.salt == b.salt;
}

}  // namespace

credential::credential(kind what, std::string_view text)
    : kind_(what),
      text_(text),
      fingerprint_(fingerprint_of(what, text))
{
}

credential_ptr credential::of_password(std::string_view password)
{
    return credential_ptr{new credential{kind::password, password}};
}

credential_ptr credential::of_md5(std::string_view stored)
{
    return credential_ptr{new credential{kind::md5, stored}};
}

credential_ptr credential::of_verifier(protocol::scram_verifier stored)
{
    auto text = stored.to_text();
    credential_ptr made{new credential{kind::verifier, text}};
    config::wipe(text);
    made->text_.wipe();  // the parsed form serves
    made->verifier_ = std::move(stored);
    return made;
}

credential_ptr credential::of_stored(std::string_view rolpassword)
{
    if (protocol::is_md5_verifier(rolpassword)) return of_md5(rolpassword);
    auto parsed = protocol::scram_verifier::parse(rolpassword);
    return parsed ? of_verifier(std::move(*parsed)) : nullptr;
}

const credential_ptr& credential::of_command()
{
    static const auto instance = [] {
        auto made = of_password({});
        made->fingerprint_ = "server_password_command";
        return made;
    }();
    return instance;
}

void credential::make_entry()
{
    static std::atomic<std::uint64_t> count{0};
    entry_ = std::make_shared<entry>();
    entry_->key = fingerprint_ + std::to_string(++count);
}

credential_ptr credential::copy() const
{
    credential_ptr made{new credential{kind_, text_.view()}};
    const std::lock_guard guard{mutex_};
    made->shown_ = shown_;
    return made;
}

bool credential::replace(const credential& earlier)
{
    if (kind_ == kind::verifier || !earlier.entry_) return false;
    entry_ = earlier.entry_;
    server_secrets secrets{copy(), earlier.can_prove() ? earlier.copy() : nullptr};
    const std::lock_guard guard{entry_->mutex};
    entry_->secrets = std::move(secrets);
    return true;
}

credential::server_secrets credential::for_servers(const credential_ptr& of_pool)
{
    if (of_pool && of_pool->entry_) {
        const std::lock_guard guard{of_pool->entry_->mutex};
        if (of_pool->entry_->secrets.current) return of_pool->entry_->secrets;
    }
    return {of_pool, nullptr};
}

bool credential::is_fit_for(challenge asked) const
{
    switch (asked) {
    case challenge::clear_text: return kind_ == kind::password;
    case challenge::md5: return kind_ != kind::verifier;
    case challenge::scram: return kind_ != kind::md5;
    }
    return false;
}

std::optional<protocol::scram_verifier> credential::verifier() const
{
    const std::lock_guard guard{mutex_};
    return verifier_;
}

std::optional<protocol::scram_verifier> credential::make_verifier(std::string_view salt)
{
    if (kind_ == kind::password && !verifier()) {
        const protocol::scram_client::derivation from{{salt.begin(), salt.end()},
                                                      protocol::scram_iteration_count};
        const auto keys = derive(from);
        if (!keys) return std::nullopt;
        auto made = protocol::scram_verifier::from_keys(*keys, salt, from.iteration_count);
        const std::lock_guard guard{mutex_};
        if (made && !verifier_) verifier_ = std::move(*made);
    }
    return verifier();
}

std::string credential::md5_verifier(std::string_view user) const
{
    if (kind_ == kind::md5) return std::string{text_.view()};
    if (kind_ != kind::password) return {};
    const auto made = protocol::md5_verifier(user, text_.view());
    return made ? *made : std::string{};
}

bool credential::is_shown_by(const credential& typed, std::string_view user) const
{
    const auto shown = typed.password();
    switch (kind_) {
    case kind::password: return protocol::equal_in_constant_time(shown, text_.view());
    case kind::md5: return protocol::fits_md5_verifier(text_.view(), user, shown);
    case kind::verifier: {
        // Any user may set a verifier of two billion rounds for himself.
        const auto known = verifier();
        return known && known->iteration_count <= protocol::scram_client::iteration_count_max &&
               known->fits(shown);
    }
    }
    return false;
}

std::string_view credential::password() const
{
    return kind_ == kind::password ? text_.view() : std::string_view{};
}

bool credential::can_prove() const
{
    if (kind_ != kind::verifier) return true;
    const std::lock_guard guard{mutex_};
    return shown_.has_value();
}

void credential::learn(const protocol::scram_client_keys& shown)
{
    if (kind_ != kind::verifier) return;  // a salt of ours: no server has such keys
    const std::lock_guard guard{mutex_};
    if (!shown_) shown_ = shown;
}

result<protocol::login_proof::step>
credential::answer(protocol::login_proof& proof, const protocol::authentication_message& asked,
                   std::string_view user, protocol::message_buffer& out) const
{
    protocol::login_secrets known{.user = user};
    if (kind_ == kind::password) known.password = text_.view();
    if (kind_ == kind::md5) known.md5_verifier = text_.view();
    std::optional<protocol::scram_client_keys> shown;
    {
        const std::lock_guard guard{mutex_};
        shown = shown_;
    }
    if (shown) known.keys = &*shown;
    return proof.on_challenge(asked, known, out);
}

std::optional<protocol::scram_client_keys>
credential::kept_keys(const protocol::scram_client::derivation& wanted) const
{
    const std::lock_guard guard{mutex_};
    for (const auto& each : derived_) {
        if (is_equal(each.from, wanted)) return each.keys;
    }
    return std::nullopt;
}

result<protocol::scram_client_keys>
credential::derive(const protocol::scram_client::derivation& wanted)
{
    if (const auto kept = kept_keys(wanted)) return *kept;
    auto made = protocol::derive_scram_keys(text_.view(), wanted.salt, wanted.iteration_count);
    if (!made) return made;
    const std::lock_guard guard{mutex_};
    if (derived_.size() == derived_count_max) derived_.erase(derived_.begin());
    derived_.push_back({wanted, *made});
    return made;
}

}  // namespace pgtorii::core
