#pragma once

#include <string_view>

/// Files of this folder that the program holds: CMakeLists.txt makes the source from them.
namespace pgtorii::admin {

extern const std::string_view status_page;   ///< The files of page/, joined
extern const std::string_view api_document;  ///< openapi.json

}  // namespace pgtorii::admin
