#pragma once

#include "config/text/secret.hpp"

#include <filesystem>
#include <optional>
#include <string>
#include <sys/types.h>
#include <vector>

/// `pgtorii init`: writes all files or none.
namespace pgtorii::admin::init {

enum class file_access {
    world_readable,
    service,  ///< Readable by the owner and by the user that runs pgtorii.
    owner,    ///< For password files, which programs ignore if the group can read them.
    script,
};

struct new_file {
    std::string name;  ///< May begin with one subdirectory.
    config::secret content;
    file_access access = file_access::service;
};

/// Creates files, and removes them on destruction unless keep() was called.
class created_files {
public:
    explicit created_files(std::filesystem::path directory) : directory_(std::move(directory)) {}
    ~created_files();
    created_files(const created_files&) = delete;
    created_files& operator=(const created_files&) = delete;

    /// Throws `failure` if a file cannot be written or already exists.
    void write(const std::vector<new_file>& files);
    void keep() { paths_.clear(); }

private:
    void add(const new_file& spec, std::optional<gid_t> service_group);

    std::filesystem::path directory_;
    std::vector<std::filesystem::path> paths_;
};

}  // namespace pgtorii::admin::init
