#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// Returns true if `sql` may have a parameter with a number above `count`.
bool has_parameter_beyond(std::string_view sql, std::size_t count);
/// Returns true if `sql` may have a parameter whose type the client has left to the server.
bool has_undeclared_parameter(std::string_view sql, std::span<const std::uint32_t> declared);

/// The parameter types that a server chose when the client prepared a statement. PostgreSQL keeps
/// them for the life of the statement, even if a column's type changes.
///
/// When pgtorii prepares the statement on another connection, it declares these types once the
/// client may encode values by them. Until then, each server infers them again, because they may
/// come from a standby that had not replayed an ALTER TABLE.
class inferred_types {
public:
    /// Reads the body of a ParameterDescription, unless it is incomplete.
    /// Unless the servers have the same OIDs, only built-in types replace the `declared` ones.
    void learn(std::span<const std::byte> description, std::span<const std::uint32_t> declared,
               bool have_same_oids);
    /// Records that the client asks for the types.
    void on_describe() { are_required_ = true; }
    /// Checks whether a Bind has a binary value of an undeclared type. `formats` is its body from
    /// the format codes on, as far as it has arrived.
    void on_bind(std::span<const std::byte> formats, std::span<const std::uint32_t> declared);

    bool are_known() const { return hash_ != 0; }
    /// Returns true if the types must be declared when the statement is prepared on another
    /// connection.
    bool are_required() const { return are_required_ && are_known(); }
    std::span<const std::uint32_t> oids() const { return oids_; }
    /// Returns the hash of the parameter types, or zero if the types are not known.
    std::uint64_t hash() const { return hash_; }
    /// Returns the hash of the types if another connection must declare them, and otherwise zero.
    std::uint64_t replayed_hash() const { return are_required_ ? hash_ : 0; }

private:
    std::vector<std::uint32_t> oids_;
    std::uint64_t hash_ = 0;
    bool are_required_ = false;
};

}  // namespace pgtorii::core
