#pragma once

#include "admin/problems/problem_monitor.hpp"
#include "admin/rest/sample_ring.hpp"
#include "admin/rest/web_access.hpp"
#include "admin/rest/web_message.hpp"
#include "core/command_line.hpp"
#include "core/operations.hpp"
#include "core/runtime/executor.hpp"

#include <boost/json/object.hpp>

#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::admin {

/// What the answers of REST are made from.
struct web_house {
    core::operations& gate;
    core::command_line command_line;  ///< Locates the configuration files.
    std::uint64_t scrape_count = 0;   ///< With format=pgpool2.
    problems::problem_monitor problem_monitor{gate, command_line};
    sample_ring samples{};
};

/// Fills `house.samples` until it is canceled.
runtime::awaitable<> collect_samples(web_house& house);

/// A request that has found its route.
struct web_call {
    web_house& house;
    const web_request& request;
    int id = -1;                        ///< The number in the path.
    web_right right = web_right::none;  ///< Of the client.
    boost::json::object body;           ///< Of a POST.
};

/// One row of REST: a new request is a row here, a function, and its place in openapi.json.
struct web_route {
    std::string_view method;
    std::string_view path;  ///< "{id}" stands for the id of a server or session.
    web_right needs;
    runtime::awaitable<web_answer> (*serve)(web_call&);
    /// What an administrator does by it, for the log; empty for what only reads.
    std::string_view deed = {};
};

std::span<const web_route> web_routes();

/// The route of a request. Without one: why not.
struct found_route {
    const web_route* route = nullptr;
    int id = -1;
    web_answer refusal{};
};
found_route find_route(const web_request& request);

/// Reads the body and serves the request.
runtime::awaitable<web_answer> serve_call(web_house& house, const web_route& route, int id,
                                          const web_request& request, web_right right);

}  // namespace pgtorii::admin
