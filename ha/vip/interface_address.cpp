#include "ha/vip/interface_address.hpp"

#include "core/base/always_assert.hpp"

#include <linux/if_addr.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <netinet/in.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <utility>

namespace pgtorii::ha {
namespace {

constexpr std::size_t alignment = 4;
constexpr std::uint32_t forever = 0xffffffff;

std::size_t aligned(std::size_t size)
{
    return (size + alignment - 1) / alignment * alignment;
}

std::uint8_t family_of(const config::ip_address& address)
{
    return address.is_ipv4() ? AF_INET : AF_INET6;
}

/// Builds a netlink message: a header, then attributes, all in host byte order.
class request {
public:
    template <class Body>
    request(std::uint16_t type, std::uint16_t flags, std::uint32_t sequence, const Body& body)
    {
        nlmsghdr header{};
        header.nlmsg_type = type;
        header.nlmsg_flags = static_cast<std::uint16_t>(NLM_F_REQUEST | flags);
        header.nlmsg_seq = sequence;
        append(&header, sizeof header);
        append(&body, sizeof body);
    }

    void add(std::uint16_t type, const void* value, std::size_t size)
    {
        rtattr attribute{};
        attribute.rta_len = static_cast<std::uint16_t>(sizeof attribute + size);
        attribute.rta_type = type;
        append(&attribute, sizeof attribute);
        append(value, size);
    }

    void add(std::uint16_t type, std::span<const std::uint8_t> value)
    {
        add(type, value.data(), value.size());
    }

    octets take()
    {
        const auto length = static_cast<std::uint32_t>(bytes_.size());
        std::memcpy(bytes_.data() + offsetof(nlmsghdr, nlmsg_len), &length, sizeof length);
        return std::move(bytes_);
    }

private:
    void append(const void* from, std::size_t size)
    {
        const auto* const first = static_cast<const std::uint8_t*>(from);
        bytes_.insert(bytes_.end(), first, first + size);
        bytes_.resize(aligned(bytes_.size()));
    }

    octets bytes_;
};

ifaddrmsg body_for(const config::ip_address& address, const interface_binding& binding,
                   unsigned device_index)
{
    ifaddrmsg body{};
    body.ifa_family = family_of(address);
    body.ifa_prefixlen = static_cast<std::uint8_t>(binding.prefix_bits);
    body.ifa_index = device_index;
    return body;
}

octets broadcast_of(const config::ip_address& address, int prefix_bits)
{
    octets found{address.bytes().begin(), address.bytes().end()};
    for (std::size_t bit = static_cast<std::size_t>(prefix_bits); bit < found.size() * 8; ++bit)
        found[bit / 8] = static_cast<std::uint8_t>(found[bit / 8] | (0x80U >> (bit % 8)));
    return found;
}

/// Consumes netlink headers and values. Its functions return false if the input is truncated.
class netlink_reader {
public:
    explicit netlink_reader(std::span<const std::uint8_t> bytes) : left_(bytes) {}

    bool is_empty() const { return left_.empty(); }

    /// Reads the next entry. `length` is the header's length field, which includes the header
    /// itself.
    template <class Header, class Length>
    bool next(Header& header, Length Header::* length, std::span<const std::uint8_t>& value)
    {
        if (!copy(left_, header)) return false;
        const std::size_t size = header.*length;
        if (size < sizeof header || size > left_.size()) return false;
        value = left_.subspan(sizeof header, size - sizeof header);
        left_ = left_.subspan(std::min(aligned(size), left_.size()));
        return true;
    }

    template <class Value>
    static bool copy(std::span<const std::uint8_t> from, Value& to)
    {
        if (from.size() < sizeof to) return false;
        std::memcpy(&to, from.data(), sizeof to);
        return true;
    }

private:
    std::span<const std::uint8_t> left_;
};

std::optional<config::ip_address> address_from(std::span<const std::uint8_t> bytes)
{
    if (bytes.size() == config::ip_address::ipv4_bytes)
        return config::ip_address{bytes.first<config::ip_address::ipv4_bytes>()};
    if (bytes.size() == config::ip_address::ipv6_bytes)
        return config::ip_address{bytes.first<config::ip_address::ipv6_bytes>()};
    return std::nullopt;
}

/// Returns nullopt if the message is damaged.
std::optional<assigned_address> read_address(std::span<const std::uint8_t> message)
{
    ifaddrmsg body{};
    if (!netlink_reader::copy(message, body)) return std::nullopt;
    std::optional<config::ip_address> address;
    std::optional<config::ip_address> local;  // preferred: our end of a point-to-point link
    std::uint32_t flags = body.ifa_flags;
    std::uint32_t valid_seconds = forever;
    std::string label;
    rtattr attribute{};
    std::span<const std::uint8_t> value;
    for (netlink_reader left{message.subspan(sizeof body)}; !left.is_empty();) {
        if (!left.next(attribute, &rtattr::rta_len, value)) return std::nullopt;
        ifa_cacheinfo times{};
        if (attribute.rta_type == IFA_ADDRESS)
            address = address_from(value);
        else if (attribute.rta_type == IFA_LOCAL)
            local = address_from(value);
        else if (attribute.rta_type == IFA_LABEL)
            label.assign(value.begin(), std::ranges::find(value, 0));
        else if (attribute.rta_type == IFA_FLAGS)
            netlink_reader::copy(value, flags);
        else if (attribute.rta_type == IFA_CACHEINFO && netlink_reader::copy(value, times))
            valid_seconds = times.ifa_valid;
    }
    if (!address && !local) return std::nullopt;
    assigned_address found{.address = local ? *local : *address,
                           .device_index = body.ifa_index,
                           .prefix_bits = body.ifa_prefixlen,
                           .label = std::move(label),
                           .is_unusable = (flags & (IFA_F_TENTATIVE | IFA_F_DADFAILED)) != 0};
    if (valid_seconds != forever) found.lifetime = std::chrono::seconds{valid_seconds};
    return found;
}

}  // namespace

octets request_to_set(const config::ip_address& address, const interface_binding& binding,
                      unsigned device_index, std::chrono::seconds lifetime, std::uint32_t sequence)
{
    always_assert(lifetime.count() > 0 && lifetime.count() < forever);
    auto body = body_for(address, binding, device_index);
    // The leader lease guarantees that the address is unique, so skip IPv6 duplicate address
    // detection, which takes a second.
    if (!address.is_ipv4()) body.ifa_flags = IFA_F_NODAD;
    request message{RTM_NEWADDR, NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE, sequence, body};
    message.add(IFA_LOCAL, address.bytes());
    message.add(IFA_ADDRESS, address.bytes());
    if (address.is_ipv4() && binding.has_broadcast && binding.prefix_bits < 31)
        message.add(IFA_BROADCAST, broadcast_of(address, binding.prefix_bits));
    if (address.is_ipv4() && !binding.label.empty())
        message.add(IFA_LABEL, binding.label.c_str(), binding.label.size() + 1);
    ifa_cacheinfo times{};
    times.ifa_valid = static_cast<std::uint32_t>(lifetime.count());
    // Mark an IPv6 address as deprecated: it then accepts connections, but is not chosen as the
    // source of outgoing ones (RFC 6724, rule 3), which would break when it moves.
    times.ifa_prefered = address.is_ipv4() ? times.ifa_valid : 0;
    message.add(IFA_CACHEINFO, &times, sizeof times);
    return message.take();
}

octets request_to_remove(const config::ip_address& address, const interface_binding& binding,
                         unsigned device_index, std::uint32_t sequence)
{
    request message{RTM_DELADDR, NLM_F_ACK, sequence, body_for(address, binding, device_index)};
    message.add(IFA_LOCAL, address.bytes());
    message.add(IFA_ADDRESS, address.bytes());
    return message.take();
}

octets request_to_list(std::uint32_t sequence)
{
    return request{RTM_GETADDR, NLM_F_DUMP, sequence, ifaddrmsg{}}.take();
}

netlink_reply read_answer(std::span<const std::uint8_t> datagram, std::uint32_t sequence)
{
    netlink_reply answer;
    const auto fail = [&answer](int error) {
        answer.is_over = true;
        if (error != 0) answer.failure = {error, boost::system::system_category()};
    };
    nlmsghdr header{};
    std::span<const std::uint8_t> message;
    for (netlink_reader left{datagram}; !left.is_empty() && !answer.is_over;) {
        if (!left.next(header, &nlmsghdr::nlmsg_len, message)) {
            fail(EBADMSG);
            break;
        }
        if (header.nlmsg_seq != sequence) continue;
        std::int32_t error = 0;  // the first field of NLMSG_ERROR and NLMSG_DONE
        if (header.nlmsg_type == NLMSG_ERROR || header.nlmsg_type == NLMSG_DONE) {
            fail(netlink_reader::copy(message, error) ? -error : EBADMSG);
        } else if (header.nlmsg_type == RTM_NEWADDR) {
            const auto address = read_address(message);
            if (address)
                answer.addresses.push_back(*address);
            else
                fail(EBADMSG);
        }
    }
    return answer;
}

}  // namespace pgtorii::ha
