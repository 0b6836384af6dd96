#pragma once

#include "core/runtime/loop/descriptor.hpp"

#include <fcntl.h>
#include <filesystem>
#include <unistd.h>

namespace pgtorii::test {

/// Sends standard error to a file until the end of the scope.
class stderr_to_file {
public:
    explicit stderr_to_file(const std::filesystem::path& path) : saved_(::dup(STDERR_FILENO))
    {
        const runtime::descriptor file{
            ::open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600)};
        ::dup2(file.get(), STDERR_FILENO);
    }
    ~stderr_to_file() { ::dup2(saved_.get(), STDERR_FILENO); }

private:
    runtime::descriptor saved_;
};

}  // namespace pgtorii::test
