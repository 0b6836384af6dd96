#pragma once

#include "config/text/secret.hpp"
#include "protocol/login_proof.hpp"
#include "protocol/scram_keys.hpp"

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

class credential;
using credential_ptr = std::shared_ptr<credential>;

/// What a server's challenge or a client's can be.
enum class challenge : std::uint8_t { clear_text, md5, scram };

/// A secret of one user: clients are checked by it, and servers are shown it. Its content never
/// changes; what follows from it by long calculation is kept with it. Any thread.
///
/// Of a verifier we learn the client's key when the first client has proven that he knows the
/// password: from then on it logs in at all servers that keep the very same verifier.
class credential {
public:
    enum class kind : std::uint8_t {
        password,  ///< In clear.
        md5,       ///< PostgreSQL's "md5..." form, which is as good as the password there.
        verifier,  ///< PostgreSQL's "SCRAM-SHA-256$..." form.
    };

    static credential_ptr of_password(std::string_view password);
    static credential_ptr of_md5(std::string_view stored);
    static credential_ptr of_verifier(protocol::scram_verifier stored);
    /// Of what a server keeps for a role (pg_authid.rolpassword). Null: it is neither form.
    static credential_ptr of_stored(std::string_view rolpassword);
    /// Stands for the passwords of server_password_command, and holds none. So a pool outlasts
    /// them.
    static const credential_ptr& of_command();

    kind what() const { return kind_; }
    /// Equal for equal secrets while this process lives; tells nobody what they are.
    const std::string& fingerprint() const { return fingerprint_; }
    /// Equal for credentials whose clients may share server connections.
    const std::string& pool_key() const { return entry_ ? entry_->key : fingerprint_; }

    // Call these two before another thread can join a pool with this credential.
    /// Marks an entry of pool_passwd. It shares no pool with an equal secret of another origin,
    /// whose clients have no right to the entry's next password.
    void make_entry();
    /// Takes over the pools of the entry's earlier value. Returns false for a verifier, whose key
    /// comes from a client and so must not serve those who know only the old password.
    bool replace(const credential& earlier);

    struct server_secrets {
        credential_ptr current;
        credential_ptr previous;  ///< For servers that do not have the change yet. May be null.
    };
    /// Returns what opens the next connection of a pool. `of_pool` may be null.
    static server_secrets for_servers(const credential_ptr& of_pool);

    /// Whether a client can be checked, and a server answered, that way.
    bool is_fit_for(challenge asked) const;

    /// The verifier to check a client by; nothing: it must be made first, or there can't be one.
    std::optional<protocol::scram_verifier> verifier() const;
    /// Makes it, of a password and this salt: slow. Nothing when there can't be one.
    std::optional<protocol::scram_verifier> make_verifier(std::string_view salt);
    /// For an md5 challenge; empty: there can't be one.
    std::string md5_verifier(std::string_view user) const;
    /// Whether what was typed is this user's password: slow, if all that is known is a verifier.
    bool is_shown_by(const credential& typed, std::string_view user) const;
    /// In clear, if that is what is known; valid as long as this object. Never to be logged.
    std::string_view password() const;
    /// Whether servers can be shown it: of a verifier, only once a client has.
    bool can_prove() const;

    /// What a client's own proof has shown.
    void learn(const protocol::scram_client_keys& shown);

    /// Answers a server's challenge. `derive`: call derive() where nobody waits, then on_keys.
    [[nodiscard]] result<protocol::login_proof::step>
    answer(protocol::login_proof& proof, const protocol::authentication_message& asked,
           std::string_view user, protocol::message_buffer& out) const;
    /// The keys for this salt: slow, unless they are kept already.
    [[nodiscard]] result<protocol::scram_client_keys>
    derive(const protocol::scram_client::derivation& wanted);
    std::optional<protocol::scram_client_keys>
    kept_keys(const protocol::scram_client::derivation& wanted) const;

private:
    credential(kind what, std::string_view text);

    /// Shared by the successive values of an entry.
    struct entry {
        std::string key;
        std::mutex mutex;
        server_secrets secrets;  // copies, to avoid a cycle; null until the first change
    };
    credential_ptr copy() const;

    struct derived {
        protocol::scram_client::derivation from;
        protocol::scram_client_keys keys;
    };
    /// Servers of one cluster have one salt; others as many as there are.
    static constexpr std::size_t derived_count_max = 16;

    kind kind_;
    config::secret text_;  // a password or the md5 form
    std::string fingerprint_;
    std::shared_ptr<entry> entry_;
    mutable std::mutex mutex_;  // for what follows
    std::optional<protocol::scram_verifier> verifier_;
    std::optional<protocol::scram_client_keys> shown_;
    std::vector<derived> derived_;
};

}  // namespace pgtorii::core
