#include "core/links/pending_output.hpp"

namespace pgtorii::core {

void pending_output::consume(std::size_t count)
{
    begin_ += count;
    always_assert(begin_ <= bytes_.size());
    if (begin_ == bytes_.size()) clear();
}

void pending_output::clear()
{
    begin_ = 0;
    if (bytes_.capacity() > keep_bytes_max) {
        bytes_ = std::vector<std::byte>{};  // assigning {} would keep the capacity
    } else {
        bytes_.clear();
    }
}

}  // namespace pgtorii::core
