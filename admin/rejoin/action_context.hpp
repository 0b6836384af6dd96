#pragma once

#include "admin/rejoin/local_server.hpp"
#include "admin/rejoin/primary_server.hpp"
#include "admin/rejoin/standby_settings.hpp"

#include <iosfwd>

namespace pgtorii::admin::rejoin {

/// The inputs of a rejoin action (follow, rewind or base backup).
struct action_context {
    const options& opts;
    const local_server& server;
    const local_facts& local;
    primary_server& source;
    const primary_facts& primary;
    const plan& chosen;
    const standby_settings& standby;
    std::ostream& terminal;
};

}  // namespace pgtorii::admin::rejoin
