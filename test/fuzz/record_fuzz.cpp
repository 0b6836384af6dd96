// Fuzzes the external inputs of failover decisions: a cluster record from a file or another node,
// synchronous_standby_names, and Patroni's response.

#include "core/base/always_assert.hpp"
#include "ha/consensus/agreed_record.hpp"
#include "ha/patroni/patroni_api.hpp"
#include "ha/record/record_text.hpp"
#include "ha/record/standby_names.hpp"

using namespace pgtorii;
using namespace pgtorii::ha;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size)
{
    const std::string_view input{reinterpret_cast<const char*>(data), size};
    if (const auto record = read_cluster_record(input)) {
        const auto message = text_of(with_record({}, *record));
        std::string_view rest = message;
        always_assert(record_of(take_agreed_state(rest).value()).timeline == record->timeline);
    }
    const auto names = parse_standby_names(input);
    always_assert((names.count > 0) != names.names.empty());
    parse_patroni_url(input);
    parse_patroni_cluster(input);
    return 0;
}
