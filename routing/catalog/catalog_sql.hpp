#pragma once

#include "routing/catalog/catalog_question.hpp"

#include <span>
#include <string>

namespace pgtorii::routing {

/// The SELECT that asks for `names`. A row has three fields: which name, what is so of it, and for
/// 'table' the name of a table that is read with it, for 'candidate' what an implicit name may
/// call.
std::string catalog_sql(std::span<const catalog_name> names);

/// The SELECT that asks for the source of functions that users have made: those that `names` call,
/// and those behind the relations among them. A row has three fields: which name, the language, and
/// the source with the arguments. The language is empty where names in the source mean something
/// else than in the session, or where something runs that has no source.
std::string sources_sql(std::span<const catalog_name> names);

}  // namespace pgtorii::routing
