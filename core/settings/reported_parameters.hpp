#pragma once

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// Follows the ParameterStatus messages that a client receives after its login. A server reports
/// what a rollback restores; this class does so for a transaction that is lost. No I/O.
class reported_parameters {
public:
    bool is_empty() const { return changed_.empty(); }

    /// `at_login` is the value before the first change. Returns false if an earlier change has
    /// already given the client this value.
    bool change(std::string_view name, std::string_view value, std::string_view at_login)
    {
        auto known = std::ranges::find(changed_, name, &parameter::name);
        if (known == changed_.end())
            known = changed_.insert(known, {std::string{name}, {}, std::string{at_login}});
        else if (known->now == value)
            return false;
        known->now = value;
        return true;
    }
    /// Returns null if the parameter has never changed.
    const std::string* find(std::string_view name) const
    {
        const auto known = std::ranges::find(changed_, name, &parameter::name);
        return known == changed_.end() ? nullptr : &known->now;
    }
    /// Records that a rollback keeps the current value of each parameter whose name `is_kept`.
    template <class Predicate>
    void commit(Predicate is_kept)
    {
        for (auto& each : changed_) {
            if (is_kept(each.name)) each.committed = each.now;
        }
    }
    /// Calls `report` with the name and the value of each parameter that a rollback restores.
    template <class Report>
    void roll_back(Report report)
    {
        for (auto& each : changed_) {
            if (each.now == each.committed) continue;
            each.now = each.committed;
            report(each.name, each.now);
        }
    }

private:
    struct parameter {
        std::string name;
        std::string now;
        std::string committed;
    };
    std::vector<parameter> changed_;
};

}  // namespace pgtorii::core
