#pragma once

#include <string_view>

/// Files that are compiled into the program. CMakeLists.txt generates the definitions.
namespace pgtorii::admin {

extern const std::string_view status_page;   ///< The files of page/, joined into one HTML page.
extern const std::string_view api_document;  ///< openapi.json

}  // namespace pgtorii::admin
