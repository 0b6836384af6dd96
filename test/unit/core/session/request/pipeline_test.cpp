#include "core/session/request/pipeline.hpp"

#include <catch2/catch.hpp>

#include <random>
#include <string>

namespace pgtorii::core {

TEST_CASE("A lost pipeline repeats only the requests after its last possible write")
{
    constexpr std::string_view letters = "ruwbca";  // in the order of request_effect
    for (unsigned seed = 0; seed < 300; ++seed) {
        CAPTURE(seed);
        std::mt19937 random{seed};
        pipeline sent{0, 0, false, {}};
        std::string model;
        for (auto steps = random() % 16; steps > 0; --steps) {
            if (!model.empty() && random() % 3 == 0) {
                REQUIRE(sent.advance().messages == model.substr(0, 1));
                model.erase(0, 1);
                continue;
            }
            const auto effect = random() % letters.size();
            queued_request request;
            request.effect = static_cast<request_effect>(effect);
            model += request.messages = letters.substr(effect, 1);
            sent.push(std::move(request));
        }
        const auto kept = model.find_last_of("uwc") + 1;
        CHECK(sent.take_retryable() == model.substr(kept));
        CHECK(sent.queued().size() == kept);
        CHECK(sent.has_writes() == (model.find_first_of("wc") != std::string::npos));
        CHECK(sent.commits_block() == (model.find('c') < model.find('a')));
        CHECK_FALSE(sent.has_room());
    }
}

TEST_CASE("A COMMIT is in doubt unless its whole block is known to have only read")
{
    using enum request_effect;
    const bool began_earlier = GENERATE(false, true);
    const auto inner =
        GENERATE(request_effect::read, request_effect::unproven_read, request_effect::write);
    pipeline sent{0, 0, began_earlier, {}};
    for (const auto effect : {begin, inner, read, commit}) {
        queued_request request;
        request.effect = effect;
        sent.push(std::move(request));
        sent.note_sent(effect, false, false);
    }
    CHECK(sent.commits_block() == (began_earlier || inner != read));
}

TEST_CASE("A full pipeline takes more requests once half of them are answered")
{
    const auto bytes = GENERATE(std::size_t{1}, pipeline::request_bytes_max);
    const auto limit = std::min(pipeline::request_count_max, pipeline::bytes_max / bytes);
    pipeline sent{0, 0, false, {}};
    while (sent.has_room() && sent.queued().size() <= limit) {
        queued_request request;
        request.messages.resize(bytes);
        sent.push(std::move(request));
    }
    CHECK(sent.queued().size() == limit);
    while (!sent.wants_more()) sent.advance();
    CHECK(sent.queued().size() == limit / 2);
}

}  // namespace pgtorii::core
