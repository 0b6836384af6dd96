#pragma once

#include "admin/problems/problem_monitor.hpp"
#include "admin/rest/sample_ring.hpp"
#include "admin/rest/web_access.hpp"
#include "admin/rest/web_message.hpp"
#include "core/options/command_line.hpp"
#include "core/process/operations.hpp"
#include "core/runtime/control/executor.hpp"

#include <boost/json/object.hpp>

#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::admin {

/// The state that all REST handlers share.
struct web_service {
    core::operations& proxy;
    core::command_line command_line;  ///< Locates the configuration files.
    const problems::supervisor_reports& supervisors;
    std::uint64_t scrape_count = 0;  ///< The number of scrapes with format=pgpool2.
    problems::problem_monitor problem_monitor{proxy, command_line, supervisors};
    sample_ring samples{};
};

/// Adds a sample to `service.samples` periodically, until the task is canceled.
runtime::awaitable<> collect_samples(web_service& service);

/// The arguments of a REST handler.
struct web_call {
    web_service& service;
    const web_request& request;
    int id = -1;                                       ///< The value of {id} in the path.
    web_access_level access = web_access_level::none;  ///< The client's access level.
    boost::json::object body;                          ///< The parsed body of a POST request.
};

/// A REST endpoint. A new one needs a row in web_routes.cpp, a handler, and an entry in
/// openapi.json.
struct web_route {
    std::string_view method;
    std::string_view path;  ///< "{id}" stands for the id of a server or session.
    web_access_level required_access;
    runtime::awaitable<web_response> (*serve)(web_call&);
    /// Describes the action for the log; empty for a read-only endpoint.
    std::string_view action = {};
};

std::span<const web_route> web_routes();

/// The route that matches a request, or the error response if none does.
struct found_route {
    const web_route* route = nullptr;
    int id = -1;
    web_response refusal{};
};
found_route find_route(const web_request& request);

/// Reads the body and serves the request.
runtime::awaitable<web_response> serve_call(web_service& service, const web_route& route, int id,
                                            const web_request& request, web_access_level access);

}  // namespace pgtorii::admin
