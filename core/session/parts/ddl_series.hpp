#pragma once

#include <algorithm>

namespace pgtorii::core {

/// Recognizes a restore or a migration. A series begins after 8 transactions with DDL, and
/// continues while about one transaction in 32 has DDL.
class ddl_series {
public:
    void note_ddl() { score_ = std::min(score_ + ddl_weight, 2 * threshold); }
    void note_other_transaction()
    {
        if (score_ > 0) --score_;
    }
    bool is_under_way() const { return score_ >= threshold; }

private:
    static constexpr int ddl_weight = 32;
    static constexpr int threshold = 8 * ddl_weight;
    int score_ = 0;
};

}  // namespace pgtorii::core
