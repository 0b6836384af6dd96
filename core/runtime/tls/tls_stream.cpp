#include "core/runtime/tls/tls_stream.hpp"

#include "core/base/always_assert.hpp"
#include "core/runtime/loop/watched_descriptor.hpp"
#include "core/runtime/tls/tls_error.hpp"

#include <boost/asio/error.hpp>
#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <memory>
#include <new>
#include <sys/socket.h>

namespace pgtorii::runtime {

namespace {

/// The BIO below an SSL: it has its tls_stream as data, and no state of its own.
int read_below(BIO* bio, char* into, int size)
{
    BIO_clear_retry_flags(bio);
    auto& stream = *static_cast<tls_stream*>(BIO_get_data(bio));
    const auto got =
        stream.receive({reinterpret_cast<std::byte*>(into), static_cast<std::size_t>(size)});
    if (got.has_error()) return got.error() == boost::asio::error::eof ? 0 : -1;
    if (*got > 0) return static_cast<int>(*got);
    BIO_set_retry_read(bio);
    return -1;
}

int write_below(BIO* bio, const char* bytes, int size)
{
    BIO_clear_retry_flags(bio);
    auto& stream = *static_cast<tls_stream*>(BIO_get_data(bio));
    const auto sent =
        stream.send({reinterpret_cast<const std::byte*>(bytes), static_cast<std::size_t>(size)});
    if (sent.has_error()) return -1;
    if (*sent > 0) return static_cast<int>(*sent);
    BIO_set_retry_write(bio);
    return -1;
}

long control_below(BIO*, int command, long, void*)
{
    return command == BIO_CTRL_FLUSH ? 1 : 0;
}

const BIO_METHOD* method_below()
{
    static const std::unique_ptr<BIO_METHOD, decltype(&BIO_meth_free)> method = [] {
        auto* const made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "pgtorii");
        if (!made) throw std::bad_alloc();
        BIO_meth_set_read(made, read_below);
        BIO_meth_set_write(made, write_below);
        BIO_meth_set_ctrl(made, control_below);
        return std::unique_ptr<BIO_METHOD, decltype(&BIO_meth_free)>{made, &BIO_meth_free};
    }();
    return method.get();
}

std::string common_name_of(const X509_NAME* subject)
{
    const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at < 0) return {};
    const auto* const value = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at));
    unsigned char* text = nullptr;
    const int size = ASN1_STRING_to_UTF8(&text, value);
    if (size < 0) return {};
    const std::string name{reinterpret_cast<char*>(text), static_cast<std::size_t>(size)};
    OPENSSL_free(text);
    // Authorities and users may read such a name in different ways.
    return !name.contains('\0') ? name : std::string{};
}

std::string distinguished_name_of(const X509_NAME* subject)
{
    const std::unique_ptr<BIO, decltype(&BIO_free)> out{BIO_new(BIO_s_mem()), &BIO_free};
    if (!out || X509_NAME_print_ex(out.get(), subject, 0, XN_FLAG_RFC2253) < 0) return {};
    char* text = nullptr;
    const auto size = BIO_get_mem_data(out.get(), &text);
    return {text, static_cast<std::size_t>(size)};
}

/// SSL_get_error takes any old error of the thread for one of the call at hand. There hardly ever
/// is one, and to clear an empty queue costs a thousand instructions.
void forget_errors()
{
    if (ERR_peek_error() != 0) ERR_clear_error();
}

}  // namespace

tls_stream::~tls_stream()
{
    SSL_free(ssl_);
}

error_code tls_stream::open(const tls_context& context)
{
    always_assert(!ssl_);
    ERR_clear_error();
    ssl_ = SSL_new(context.get());
    BIO* const below = ssl_ ? BIO_new(method_below()) : nullptr;
    if (!below) return error_code{ENOMEM, boost::system::system_category()};
    BIO_set_data(below, this);
    BIO_set_init(below, 1);
    SSL_set_bio(ssl_, below, below);
    return {};
}

error_code tls_stream::accept(const tls_context& context, std::span<const std::byte> early,
                              tls_protocol inside)
{
    const auto failure = open(context);
    if (failure) return failure;
    // Any pointer but null tells the context's choice of a protocol that it is HTTP.
    if (inside == tls_protocol::http) SSL_set_app_data(ssl_, this);
    early_.assign(early.begin(), early.end());
    SSL_set_accept_state(ssl_);
    return {};
}

error_code tls_stream::connect(const tls_context& context, const std::string& host)
{
    const auto failure = open(context);
    if (failure) return failure;
    SSL_set_connect_state(ssl_);
    auto* const checks = SSL_get0_param(ssl_);
    const std::unique_ptr<ASN1_OCTET_STRING, decltype(&ASN1_OCTET_STRING_free)> address{
        a2i_IPADDRESS(host.c_str()), &ASN1_OCTET_STRING_free};
    ERR_clear_error();
    bool is_fine = true;
    // A server's name tells proxies where to go (SNI); an address is no name.
    if (!address) is_fine = SSL_set_tlsext_host_name(ssl_, host.c_str()) == 1;
    if (context.verifies_host()) {
        X509_VERIFY_PARAM_set_hostflags(checks, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
        is_fine = is_fine &&
                  (address ? X509_VERIFY_PARAM_set1_ip_asc(checks, host.c_str())
                           : X509_VERIFY_PARAM_set1_host(checks, host.data(), host.size())) == 1;
    }
    return is_fine ? error_code{} : error_code{EINVAL, boost::system::system_category()};
}

result<std::size_t> tls_stream::receive(std::span<std::byte> into)
{
    if (!early_.empty()) {
        const auto count = std::min(into.size(), early_.size() - early_used_);
        std::copy_n(early_.begin() + static_cast<std::ptrdiff_t>(early_used_), count, into.begin());
        early_used_ += count;
        if (early_used_ == early_.size()) early_ = {};
        return count;
    }
    if (watch_ && !watch_->is_readable()) return std::size_t{0};
    const auto got = watch_ ? watch_->receive(into) : receive_some(fd_, into);
    if (got.has_error()) socket_failure_ = got.error();
    return got;
}

result<std::size_t> tls_stream::send(std::span<const std::byte> bytes)
{
    const auto sent = watch_ ? watch_->send(bytes) : send_some(fd_, bytes);
    if (sent.has_error()) socket_failure_ = sent.error();
    return sent;
}

/// Why a call has not succeeded; no error: it has to wait.
error_code tls_stream::failure_of(int outcome)
{
    const int why = SSL_get_error(ssl_, outcome);
    if (why == SSL_ERROR_WANT_READ || why == SSL_ERROR_WANT_WRITE) {
        wants_write_ = why == SSL_ERROR_WANT_WRITE;
        return {};
    }
    has_failed_ = true;  // OpenSSL forbids to say goodbye then
    const auto code = ERR_peek_error();
    ERR_clear_error();
    if (why == SSL_ERROR_ZERO_RETURN) {
        has_failed_ = false;
        return boost::asio::error::eof;
    }
    if (socket_failure_) return socket_failure_;
    if (ERR_GET_REASON(code) == SSL_R_CERTIFICATE_VERIFY_FAILED) {
        return make_certificate_error(SSL_get_verify_result(ssl_));
    }
    return code == 0 ? error_code{boost::asio::error::eof} : make_openssl_error(code);
}

result<handshake> tls_stream::shake_hands()
{
    ERR_clear_error();
    const int outcome = SSL_do_handshake(ssl_);
    if (outcome == 1) {
        is_established_ = true;
        return handshake::done;
    }
    const auto failure = failure_of(outcome);
    if (failure) return failure;
    return handshake::under_way;
}

result<std::size_t> tls_stream::read(std::span<std::byte> into)
{
    std::size_t count = 0;
    may_have_more_ = true;
    while (count < into.size()) {
        forget_errors();
        std::size_t got = 0;
        const int outcome = SSL_read_ex(ssl_, into.data() + count, into.size() - count, &got);
        if (outcome != 1) {
            const auto failure = failure_of(outcome);
            may_have_more_ = static_cast<bool>(failure);
            // After bytes that came before it, the next call finds it again.
            if (failure && count == 0) return failure;
            break;
        }
        count += got;
        // The usual case: one record, all of it there, and nothing behind it.
        if (watch_ && !watch_->is_readable() && SSL_has_pending(ssl_) == 0) {
            may_have_more_ = false;
            break;
        }
    }
    return count;
}

result<std::size_t> tls_stream::write(std::span<const std::byte> bytes)
{
    std::size_t count = 0;
    while (count < bytes.size()) {
        forget_errors();
        std::size_t sent = 0;
        const int outcome = SSL_write_ex(ssl_, bytes.data() + count, bytes.size() - count, &sent);
        is_writing_ = false;
        if (outcome == 1) {
            count += sent;
            continue;
        }
        const auto failure = failure_of(outcome);
        if (failure && count == 0) return failure;
        is_writing_ = !failure;
        break;
    }
    return count;
}

void tls_stream::shut_down()
{
    if (!ssl_ || !is_established_ || has_failed_ || is_writing_) return;
    ERR_clear_error();
    SSL_shutdown(ssl_);
    ERR_clear_error();
}

bool tls_stream::is_empty() const
{
    return SSL_has_pending(ssl_) == 0;
}

std::string_view tls_stream::version() const
{
    return SSL_get_version(ssl_);
}

bool tls_stream::has_protocol_name() const
{
    const unsigned char* name = nullptr;
    unsigned int size = 0;
    SSL_get0_alpn_selected(ssl_, &name, &size);
    return size > 0;
}

std::vector<std::byte> tls_stream::server_end_point() const
{
    const auto* const certificate =
        SSL_is_server(ssl_) ? SSL_get_certificate(ssl_) : SSL_get0_peer_certificate(ssl_);
    int digest = NID_undef;
    if (!certificate || X509_get_signature_info(const_cast<X509*>(certificate), &digest, nullptr,
                                                nullptr, nullptr) != 1) {
        return {};
    }
    // RFC 5929, 4.1: what is too weak is replaced.
    if (digest == NID_md5 || digest == NID_sha1) digest = NID_sha256;
    const auto* const hash = EVP_get_digestbynid(digest);
    std::array<unsigned char, EVP_MAX_MD_SIZE> bytes;
    unsigned int size = 0;
    if (!hash || X509_digest(certificate, hash, bytes.data(), &size) != 1) return {};
    const auto* const begin = reinterpret_cast<const std::byte*>(bytes.data());
    return {begin, begin + size};
}

std::optional<tls_certificate> tls_stream::client_certificate() const
{
    const auto* const certificate = SSL_is_server(ssl_) ? SSL_get0_peer_certificate(ssl_) : nullptr;
    if (!certificate || SSL_get_verify_result(ssl_) != X509_V_OK) return std::nullopt;
    const auto* const subject = X509_get_subject_name(certificate);
    return tls_certificate{common_name_of(subject), distinguished_name_of(subject)};
}

std::optional<certificate_validity> tls_stream::peer_validity() const
{
    const auto* const chain = SSL_get0_verified_chain(ssl_);
    if (SSL_get_verify_mode(ssl_) == SSL_VERIFY_NONE || sk_X509_num(chain) <= 0)
        return std::nullopt;
    auto validity = certificate_validity::of(*sk_X509_value(chain, 0));
    for (int i = 1; i < sk_X509_num(chain); ++i)
        validity.limit_to(certificate_validity::of(*sk_X509_value(chain, i)));
    return validity;
}

bool tls_stream::names_peer(const std::string& host) const
{
    auto* const certificate = SSL_get0_peer_certificate(ssl_);
    if (host.empty() || !certificate || SSL_get_verify_result(ssl_) != X509_V_OK) return false;
    const int as_address = X509_check_ip_asc(certificate, host.c_str(), 0);
    if (as_address >= 0) return as_address == 1;
    ERR_clear_error();
    return X509_check_host(certificate, host.data(), host.size(),
                           X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS, nullptr) == 1;
}

}  // namespace pgtorii::runtime
