#include "core/reload/secret_watch.hpp"

#include <utility>

namespace pgtorii::core {

secret_watch::secret_watch(file_digests applied) : applied_(std::move(applied)), seen_(applied_) {}

bool secret_watch::observe(const file_digests& found, clock::time_point now)
{
    if (found == applied_) {
        *this = secret_watch{found};
        return false;
    }
    is_changing_ = std::exchange(seen_, found) != found;
    if (is_changing_) retry_at_.reset();
    return !is_changing_ && (!retry_at_ || now >= *retry_at_);
}

void secret_watch::reject(std::string reason, clock::time_point now)
{
    rejection_ = std::move(reason);
    retry_at_ = now + retry_period;
}

}  // namespace pgtorii::core
