#include "ha/view/identity_check.hpp"

#include "ha/view/error.hpp"

#include <fmt/format.h>

namespace pgtorii::ha {

identity_check::identity_check(const node_view& node)
{
    if (node.system_identifier != 0)
        clauses_.push_back(fmt::format("FROM pg_control_system() WHERE system_identifier = {}",
                                       static_cast<std::int64_t>(node.system_identifier)));
    // Compare with a tolerance: before version 12, PostgreSQL prints only five decimals of the
    // start time.
    if (node.start_time > 0)
        clauses_.push_back(fmt::format(
            "WHERE abs(date_part('epoch', pg_postmaster_start_time()) - {:.6f}) < 0.00001",
            node.start_time));
    if (!clauses_.empty()) failure_ = errc::identity_unknown;
}

std::optional<std::string> identity_check::next_query()
{
    is_running_ = !clauses_.empty() && failure_ == errc::identity_unknown;
    if (!is_running_) return std::nullopt;
    failure_ = errc::other_server;  // unless a row or an error comes
    // Force READ COMMITTED, because a standby would refuse a default of SERIALIZABLE.
    auto sql = "SET LOCAL statement_timeout = 0; SET LOCAL TRANSACTION ISOLATION LEVEL READ "
               "COMMITTED; SET LOCAL search_path = pg_catalog, pg_temp; SELECT " +
               clauses_.back();
    clauses_.pop_back();
    return sql;
}

void identity_check::on_error()
{
    failure_ = errc::identity_unknown;
}

}  // namespace pgtorii::ha
