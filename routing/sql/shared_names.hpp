#pragma once

#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::routing {

/// An immutable list of names, whose copies share its memory.
class shared_names {
public:
    shared_names() = default;
    explicit shared_names(std::vector<std::string> names)
    {
        if (names.empty()) return;
        names.shrink_to_fit();
        names_ = std::make_shared<const std::vector<std::string>>(std::move(names));
    }

    bool empty() const { return !names_; }
    std::span<const std::string> all() const
    {
        return names_ ? std::span{*names_} : std::span<const std::string>{};
    }
    bool operator==(const shared_names& other) const
    {
        return names_ == other.names_ || (names_ && other.names_ && *names_ == *other.names_);
    }

private:
    std::shared_ptr<const std::vector<std::string>> names_;
};

}  // namespace pgtorii::routing
