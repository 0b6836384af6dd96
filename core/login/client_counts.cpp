#include "core/login/client_counts.hpp"

#include "core/base/always_assert.hpp"

namespace pgtorii::core {

std::optional<client_counts::reached_limit> client_counts::add(const config::settings& settings,
                                                               std::string_view user,
                                                               std::string_view database)
{
    const auto of_user = config::client_limit_of(settings.user_client_limit_list, user);
    const auto of_database = config::client_limit_of(settings.database_client_limit_list, database);
    const auto count_of = [](const by_name& counts, std::string_view name) {
        const auto found = counts.find(name);
        return found == counts.end() ? 0 : found->second;
    };
    const std::lock_guard guard{mutex_};
    if (of_user && count_of(users_, user) >= *of_user)
        return reached_limit{.is_user_limit = true, .count = *of_user};
    if (of_database && count_of(databases_, database) >= *of_database)
        return reached_limit{.is_user_limit = false, .count = *of_database};
    ++users_[std::string{user}];
    ++databases_[std::string{database}];
    return std::nullopt;
}

void client_counts::remove(std::string_view user, std::string_view database)
{
    const auto decrement = [](by_name& counts, std::string_view name) {
        const auto found = counts.find(name);
        always_assert(found != counts.end());
        if (--found->second == 0) counts.erase(found);
    };
    const std::lock_guard guard{mutex_};
    decrement(users_, user);
    decrement(databases_, database);
}

}  // namespace pgtorii::core
