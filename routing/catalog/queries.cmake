# Embeds queries/*.sql as routing::queries::NAME. Comments and line breaks stay out of the servers' logs.
file(GLOB query_files CONFIGURE_DEPENDS ${CMAKE_CURRENT_LIST_DIR}/queries/*.sql)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${query_files})
set(definitions "")
foreach(path IN LISTS query_files)
  get_filename_component(name ${path} NAME_WE)
  file(READ ${path} sql)
  string(REGEX REPLACE " *-- [^\n]*\n" "" sql "${sql}")
  string(REGEX REPLACE "'\n *'" "" sql "${sql}")  # a continued string
  string(REGEX REPLACE "\n *" " " sql "${sql}")
  string(APPEND definitions "const std::string_view ${name} = R\"sql(${sql}/* pgtorii: ${name} */)sql\";\n")
endforeach()
file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/catalog_queries.cpp @ONLY CONTENT
  "#include \"routing/catalog/queries.hpp\"\nnamespace pgtorii::routing::queries {\n@definitions@}\n")
target_sources(pgtorii_routing PRIVATE ${CMAKE_BINARY_DIR}/catalog_queries.cpp)
