#include "core/login/credential.hpp"

#include "protocol/authentication.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using core::challenge;
using core::credential;

TEST_CASE("A secret checks clients, and is shown to servers, as far as its form allows")
{
    const auto typed = credential::of_password("right");
    const auto other = credential::of_password("wrong");
    const auto hash = protocol::md5_verifier("alice", "right").value();
    const auto stored = protocol::scram_verifier::from_password("right").value();
    struct row {
        core::credential_ptr known;
        bool clear_text, md5, scram, proves;
    };
    const row rows[] = {
        {credential::of_password("right"), true, true, true, true},
        {credential::of_stored(hash), false, true, false, true},
        {credential::of_stored(stored.to_text()), false, false, true, false},
    };
    for (const auto& each : rows) {
        REQUIRE(each.known);
        CHECK(each.known->is_fit_for(challenge::clear_text) == each.clear_text);
        CHECK(each.known->is_fit_for(challenge::md5) == each.md5);
        CHECK(each.known->is_fit_for(challenge::scram) == each.scram);
        CHECK(each.known->can_prove() == each.proves);
        CHECK(each.known->is_shown_by(*typed, "alice"));
        CHECK_FALSE(each.known->is_shown_by(*other, "alice"));
        CHECK(each.known->md5_verifier("alice") == (each.md5 ? hash : ""));
    }
}

TEST_CASE("What is neither of PostgreSQL's stored forms is no secret")
{
    for (const auto* const text : {"", "right", "md5", "md5XYZ45678901234567890123456789012",
                                   "SCRAM-SHA-256$", "SCRAM-SHA-256$4096:x$y:z"})
        CHECK_FALSE(credential::of_stored(text));
}

TEST_CASE("A verifier proves nothing until a client has shown its key")
{
    const auto stored = protocol::scram_verifier::from_password("right", 16).value();
    const auto known = credential::of_verifier(stored);
    CHECK_FALSE(known->can_prove());
    const std::vector<unsigned char> salt(stored.salt.begin(), stored.salt.end());
    known->learn(protocol::derive_scram_keys("right", salt, 16).value());
    CHECK(known->can_prove());
}

TEST_CASE("Equal secrets have one fingerprint, and it tells nothing of them")
{
    const auto one = credential::of_password("right");
    CHECK(one->fingerprint() == credential::of_password("right")->fingerprint());
    CHECK(one->fingerprint() != credential::of_password("wrong")->fingerprint());
    const auto hash = protocol::md5_verifier("u", "right").value();
    // The hash as a password is another secret than the hash of a password.
    CHECK(credential::of_md5(hash)->fingerprint() != credential::of_password(hash)->fingerprint());
    CHECK(one->fingerprint().find("right") == std::string::npos);
}

TEST_CASE("Keys are derived once for each salt")
{
    const auto known = credential::of_password("right");
    const protocol::scram_client::derivation wanted{{1, 2, 3}, 16};
    CHECK_FALSE(known->kept_keys(wanted));
    const auto made = known->derive(wanted).value();
    REQUIRE(known->kept_keys(wanted));
    CHECK(is_equal(known->kept_keys(wanted)->client_key, made.client_key));
    CHECK_FALSE(known->kept_keys({{1, 2, 3}, 17}));
    CHECK_FALSE(known->kept_keys({{1, 2}, 16}));
}
