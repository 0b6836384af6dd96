#include "ha/client/sql_reply.hpp"

#include "ha/view/error.hpp"
#include "protocol/byte_reader.hpp"

#include <openssl/crypto.h>

#include <cstdint>

namespace pgtorii::ha {

result<sql_row> sql_row::parse(std::span<const std::byte> body)
{
    constexpr std::uint32_t null = 0xffff'ffff;
    sql_row row;
    row.body_.assign(body.begin(), body.end());
    protocol::byte_reader reader(row.body_);
    const std::size_t count = reader.uint16();
    if (count > body.size() / sizeof null) return error_code{errc::reply_malformed};
    row.values_.resize(count);
    for (auto& value : row.values_) {
        if (const auto length = reader.uint32(); length != null)
            value = {.is_null = false, .text = protocol::as_text(reader.take(length))};
    }
    if (reader.finish()) return error_code{errc::reply_malformed};
    return row;
}

sql_row::~sql_row()
{
    if (!body_.empty()) OPENSSL_cleanse(body_.data(), body_.size());
}

std::span<const sql_row> sql_reply::rows() const
{
    if (!has_succeeded() || results.empty()) return {};
    return results.back().rows;
}

const sql_row& sql_reply::last_row() const
{
    static const sql_row none;
    if (!has_succeeded()) return none;
    for (const auto& each : results | std::views::reverse) {
        if (!each.rows.empty()) return each.rows.back();
    }
    return none;
}

}  // namespace pgtorii::ha
