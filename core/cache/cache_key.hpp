#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// The key of a cached result: all inputs that determine the result. Each part is prefixed with its
/// length, so different lists of parts never produce the same key.
class cache_key {
public:
    /// Builds the prefix that all keys of this SQL text share, regardless of parameters and
    /// settings. The key is stored in `buffer`, and is valid until that buffer is reused.
    cache_key(std::string& buffer, std::string_view database, std::string_view user,
              std::string_view sql)
        : buffer_(buffer)
    {
        constexpr std::size_t kept_bytes_max = 64 * 1024;
        if (buffer.size() > kept_bytes_max) buffer = {};
        add(database).add(user).add(sql);
    }
    cache_key& add(std::string_view part)
    {
        const auto length = static_cast<std::uint32_t>(part.size());
        auto* const to = extend(sizeof length + part.size());
        std::memcpy(to, &length, sizeof length);
        std::memcpy(to + sizeof length, part.data(), part.size());
        return *this;
    }
    cache_key& add(std::uint64_t number)
    {
        std::memcpy(extend(sizeof number), &number, sizeof number);
        return *this;
    }
    std::string_view text() const { return std::string_view{buffer_}.substr(0, size_); }
    /// Returns true if this number was added last to the finished `key`.
    static bool ends_with(std::string_view key, std::uint64_t number)
    {
        return key.ends_with({reinterpret_cast<const char*>(&number), sizeof number});
    }

private:
    char* extend(std::size_t more)
    {
        const auto begin = size_;
        size_ += more;
        if (size_ > buffer_.size()) buffer_.resize(std::max(size_, 2 * buffer_.size()));
        return buffer_.data() + begin;
    }

    std::string& buffer_;
    std::size_t size_ = 0;
};

}  // namespace pgtorii::core
