// A test program that holds the virtual IP of a pgpool.conf, like a leader whose three-second lease
// is renewed twice a second. On SIGTERM it releases the address and exits.

#include "config/load/load.hpp"
#include "core/runtime/log/log.hpp"
#include "ha/vip/address_io.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>

#include <csignal>
#include <cstdio>

using namespace pgtorii;
using namespace std::chrono_literals;

namespace {

runtime::awaitable<void> hold_address_until_stopped(ha::virtual_address& address,
                                                    runtime::executor executor,
                                                    const bool& is_stopping)
{
    runtime::timer pause{executor};
    while (!is_stopping) {
        address.on_lease(clock::now() + 3s);
        pause.expires_after(500ms);
        const auto woken = co_await pause.async_wait(runtime::tuple_token);
        static_cast<void>(woken);
    }
    co_await address.release(clock::now() + 10s);
    address.stop();
    co_await address.join();
}

}  // namespace

int main(int count, char** arguments)
{
    if (count != 2) {
        std::fputs("usage: address_holder pgpool.conf\n", stderr);
        return 2;
    }
    const auto loaded = config::load_file(arguments[1]);
    runtime::log::configure(loaded.values);

    boost::asio::io_context context{1};
    bool is_stopping = false;
    boost::asio::signal_set signals{context, SIGTERM};
    signals.async_wait([&is_stopping](error_code, int) { is_stopping = true; });
    ha::virtual_address address{context, loaded.values, [] {}};
    address.start();
    runtime::task_group tasks{context.get_executor()};
    tasks.spawn([&address, &context, &is_stopping] {
        return hold_address_until_stopped(address, context.get_executor(), is_stopping);
    });
    context.run();
    return 0;
}
