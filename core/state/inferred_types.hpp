#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// Returns true if `sql` may have a parameter whose type the client has left to the server.
bool has_undeclared_parameter(std::string_view sql, std::span<const std::uint32_t> declared);

/// The parameter types that a server chose when the client prepared a statement. PostgreSQL keeps
/// them for the life of the statement, even if a column's type changes, and clients encode binary
/// values by them. A replay must therefore declare them.
class inferred_types {
public:
    /// The types are not known.
    inferred_types() = default;
    /// Reads the body of a ParameterDescription. If it is incomplete, the types are not known.
    /// Unless the servers have the same OIDs, only built-in types replace the `declared` ones.
    inferred_types(std::span<const std::byte> description, std::span<const std::uint32_t> declared,
                   bool have_same_oids);

    bool are_known() const { return hash_ != 0; }
    std::span<const std::uint32_t> oids() const { return oids_; }
    /// Zero if the types are not known.
    std::uint64_t hash() const { return hash_; }

private:
    std::vector<std::uint32_t> oids_;
    std::uint64_t hash_ = 0;
};

}  // namespace pgtorii::core
