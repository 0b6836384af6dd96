#include "core/runtime/loop/frame_store.hpp"
#include "core/session/request/session_work.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

using namespace pgtorii::core;
using pgtorii::runtime::frame_store;

TEST_CASE("An idle session's request state can be reclaimed until the session wakes up or ends")
{
    std::unique_ptr<session_work>* place = nullptr;
    auto owner = std::make_unique<session_work>();
    auto* const work = owner.get();
    work->rest_at(place, owner);
    REQUIRE(place == &owner);
    SECTION("the session wakes up")
    {
        work->stop_resting();
        CHECK(place == nullptr);
        CHECK(owner.get() == work);
    }
    SECTION("the session ends")
    {
        owner = nullptr;
        CHECK(place == nullptr);
    }
    SECTION("the state is reclaimed")
    {
        const auto taken = std::move(*place);
        taken->stop_resting();
        CHECK(place == nullptr);
        CHECK(owner == nullptr);
    }
}

TEST_CASE("Recycled coroutine frames of all sizes are writable to their end")
{
    for (int round = 0; round < 3; ++round) {
        std::vector<std::pair<unsigned char*, std::size_t>> frames;
        for (std::size_t size = 1; size < 2000; size += 7) {
            auto* const made = static_cast<unsigned char*>(frame_store::take(size));
            std::fill_n(made, size, static_cast<unsigned char>(size));
            frames.emplace_back(made, size);
        }
        for (const auto& [frame, size] : frames) {
            CHECK(frame[0] == static_cast<unsigned char>(size));
            CHECK(frame[size - 1] == static_cast<unsigned char>(size));
            frame_store::give(frame, size);
        }
    }
}
