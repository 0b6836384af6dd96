#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// The temporary objects of a session, which the catalog cache does not see. A name stays after its
/// object is gone.
class temporary_tables {
public:
    enum class kind : std::uint8_t {
        none,
        plain,    ///< A table that runs no code when it is used.
        unknown,  ///< It may be a view, a table with a trigger, or the like.
    };

    /// Records that the session has no temporary object.
    void reset() { names_ = std::make_unique<std::map<std::string, kind, std::less<>>>(); }
    /// Records that the session's temporary objects are unknown.
    void forget() { names_.reset(); }
    bool are_listed() const { return names_ != nullptr; }

    /// Records temporary objects. Never turns an unknown object into a plain table, because the
    /// statement may fail.
    void add(std::span<const std::string> names, kind new_kind)
    {
        constexpr std::size_t name_count_max = 256;
        for (const auto& each : names) {
            if (names_ && names_->size() > name_count_max) forget();
            if (!names_) return;
            auto& known =
                (*names_)[std::string{new_kind == kind::unknown ? ascii_or_empty(each) : each}];
            if (known != kind::unknown) known = new_kind;
        }
    }

    kind kind_of(std::string_view name) const
    {
        if (!names_ || (ascii_or_empty(name).empty() && names_->contains(""))) return kind::unknown;
        const auto found = names_->find(name);
        return found == names_->end() ? kind::none : found->second;
    }

private:
    /// The empty name stands for all names beyond ASCII, whose bytes depend on the encoding.
    static std::string_view ascii_or_empty(std::string_view name)
    {
        for (const char each : name) {
            if (static_cast<unsigned char>(each) >= 0x80) return {};
        }
        return name;
    }

    std::unique_ptr<std::map<std::string, kind, std::less<>>> names_;
};

}  // namespace pgtorii::core
