// Fuzzes a server's replies to a session and to a probe. The first byte chooses how they are split
// into pieces. The rest of the first line lists the messages that the session sends: see
// ledger_check.

#include "core/cache/recording.hpp"
#include "ha/client/probe.hpp"
#include "ha/client/reply_frames.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/reply_ledger.hpp"
#include "protocol/server_messages.hpp"
#include "protocol/writer.hpp"
#include "test/fuzz/pieces.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

using namespace pgtorii;
using namespace pgtorii::fuzz;
using namespace pgtorii::protocol;

namespace {

using reply = std::pair<char, std::vector<std::byte>>;

/// Returns the complete messages, and the error that ended them, if any.
std::pair<std::vector<reply>, error_code> replies_in(const std::vector<bytes>& pieces)
{
    ha::reply_frames frames;
    std::vector<reply> replies;
    for (const auto piece : pieces) {
        const auto failure = frames.feed(piece, [&replies](char type, bytes body) {
            replies.emplace_back(type, copy_of(body));
            return true;
        });
        if (failure) return {replies, failure};
    }
    return {replies, {}};
}

/// Checks that a forwarded error keeps all its fields.
void check_error(bytes body)
{
    const auto fields = read_error(body);
    static_cast<void>(is_fatal_error(body));
    const auto error = fields.to_error();
    message_buffer written;
    const auto again = written.error_response(error).bytes().subspan(frame_header::size);
    const auto copy = read_error(again).to_error();
    require(copy.severity == error.severity && copy.sqlstate == error.sqlstate &&
            copy.message == error.message && copy.detail == error.detail &&
            copy.hint == error.hint && copy.others == error.others);
    require(is_fatal_error(again.first(std::min<std::size_t>(again.size(), 64))) ==
            fields.is_fatal());
}

/// Checks that a parsed message is encoded as the same bytes.
void check_message(char type, bytes body)
{
    message_buffer again;
    switch (type) {
    case 'E':
    case 'N': check_error(body); break;
    case 'S':
        if (const auto status = read_parameter_status(body))
            again.parameter_status(status->name, status->value);
        break;
    case 'K':
        if (const auto key = read_backend_key_data(body))
            again.backend_key_data(key->pid, key->secret);
        break;
    case 'C':
        if (const auto tag = read_command_complete(body)) again.command_complete(*tag);
        break;
    case 'Z':
        if (const auto status = read_ready_for_query(body)) again.ready_for_query(*status);
        break;
    case 'R':
        if (const auto auth_request = read_authentication(body)) {
            if (const auto salt = read_md5_salt(*auth_request))
                again.authentication_md5_password(*salt);
            if (const auto offered = read_sasl_mechanisms(*auth_request))
                again.authentication_sasl(std::span{offered->names}.first(offered->count));
        }
        break;
    case 'T':
        if (shape_of_row(body) != 0)
            require(shape_of_row(copy_of(body.first(body.size() - 1))) == 0);
        break;
    default: break;
    }
    require(again.is_empty() ||
            std::ranges::equal(again.bytes().subspan(frame_header::size), body));
}

/// Checks that each sent message is completed once, and that replies are matched to the oldest one.
class ledger_check {
public:
    /// In `script`, a letter of `letters` sends that message, as an internal one if it is in lower
    /// case. "!" ends a COPY, and "." waits for a reply.
    explicit ledger_check(std::string_view script) : script_(script) {}

    /// Returns false if the reply closes the server connection.
    bool take(char type, bytes body)
    {
        send_until_next_wait();
        const auto matched = ledger_.on_message(type, body);
        // A session passes only the part of a body that has arrived, so the match must be the same
        // without the body.
        const auto other =
            bodiless_ledger_.on_message(type, type == 'Z' || type == 'E' ? body : bytes{});
        require(other.what == matched.what);
        if (matched.what == verdict::misfit) return false;
        require(other.tag == matched.tag && other.completes == matched.completes &&
                other.skipped == matched.skipped);
        check_matched_message(type, matched);
        if (matched.completes) require(pending_.erase(matched.tag) == 1);
        if (matched.skipped != 0) {
            require(ledger_.skipped().size() == matched.skipped);
            for (const auto& each : ledger_.skipped()) require(pending_.erase(each.tag) == 1);
        }
        require(ledger_.size() == pending_.size());
        if (!pending_.empty()) {
            require(ledger_.front().tag == pending_.begin()->first);
            require(matched.tag <= ledger_.front().tag);
        }
        if (ledger_.is_idle()) require(ledger_.is_settled() && !ledger_.awaits_sync());
        if (ledger_.is_settled()) {
            for (const auto& [tag, each] : pending_) require(each.kind == expected_kind::sync);
        }
        if (type == 'Z') require(matched.completes && read_ready_for_query(body).has_value());
        return !matched.is_fatal;
    }

private:
    /// A script letter for each expected_kind, in its order, and the reply types that each may get.
    static constexpr std::string_view letters = "QPBTDECSFqpbtdecsf";
    static constexpr std::string_view replies[] = {"TDCGHIdcZ", "1", "2", "tTn", "Tn",
                                                   "DCGHIdcs",  "3", "Z", "VZ"};

    void send_until_next_wait()
    {
        while (!script_.empty()) {
            const char letter = script_.front();
            script_.remove_prefix(1);
            if (letter == '.') return;
            if (letter == '!') {
                ledger_.copy_ended();
                bodiless_ledger_.copy_ended();
            }
            const auto letter_index = letters.find(letter);
            if (letter_index == letters.npos) continue;
            const reply_ledger::entry sent{
                .tag = ++tag_,
                .kind = static_cast<expected_kind>(letter_index % std::size(replies)),
                .consumer =
                    letter_index >= std::size(replies) ? consumer::internal : consumer::client};
            bodiless_ledger_.expect(sent.kind, sent.tag, sent.consumer);
            if (ledger_.expect(sent.kind, sent.tag, sent.consumer))
                pending_.emplace(sent.tag, sent);
        }
    }

    void check_matched_message(char type, const step& matched) const
    {
        const bool is_asynchronous = type == 'N' || type == 'A' || type == 'S' || matched.is_fatal;
        if (pending_.empty()) return require(is_asynchronous && matched.what == verdict::forward);
        const auto owner = pending_.find(matched.tag);
        require(owner != pending_.end() && owner->second.kind == matched.kind);
        require((matched.what == verdict::swallow) ==
                (is_internal(owner->second.consumer) && type != 'A'));
        const auto possible = replies[static_cast<std::size_t>(matched.kind)];
        require(is_asynchronous || type == 'E' || possible.find(type) != possible.npos);
    }

    std::string_view script_;
    reply_ledger ledger_;
    reply_ledger bodiless_ledger_;
    std::map<std::uint32_t, reply_ledger::entry> pending_;
    std::uint32_t tag_ = 0;
};

/// The probe gets one byte at a time, because the input answers before it is asked.
void check_probe(bytes all)
{
    ha::probe probe{{.user = "user", .database = "postgres", .password = "secret"}};
    auto& client = probe.client();
    do {
        for (; !client.is_done() && !all.empty(); all = all.subspan(1))
            client.on_bytes(all.first(1));
        if (!client.is_done()) client.on_end();
    } while (probe.advance());
    const auto seen = probe.take_result();
    const auto& facts = seen.facts;
    require((seen.verdict == ha::verdict::answered) == !seen.failure);
    require(facts.connection_count_max >= 0 && facts.received_lsn >= facts.lsn);
}

/// Checks that the query cache keeps all rows of an answer that came whole and without an error,
/// and nothing else.
void check_recording(const std::vector<reply>& replies, std::uint8_t seed)
{
    message_buffer answer;
    std::string rows;
    bool is_complete = false;
    bool is_plain = true;
    for (const auto& [type, body] : replies) {
        const auto begin = answer.size();
        answer.head(type, static_cast<std::uint32_t>(body.size() + 4)).raw(body);
        if (type == 'D' || type == 'C') rows += as_text(answer.bytes().subspan(begin));
        is_complete = is_complete || type == 'C';
        is_plain = is_plain && std::string_view{"123tTDCZ"}.find(type) != std::string_view::npos;
    }
    const auto recorded = [seed](bytes all) {
        core::recording recording{"key", 0, {}, all.size()};
        for (const auto piece : pieces_of(all, seed)) recording.add(piece);
        return recording.finish();
    };
    const auto result = recorded(answer.bytes());
    require(result.has_value() == (is_complete && is_plain));
    if (result) require(result->rows == rows && !recorded(answer.bytes().first(answer.size() - 1)));
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size)
{
    if (size == 0) return 0;
    const auto input = std::as_bytes(std::span{data, size}).subspan(1);
    const auto script = as_text(input).substr(0, as_text(input).find('\n'));
    const auto all = input.subspan(std::min(script.size() + 1, input.size()));
    const auto pieces = pieces_of(all, data[0]);

    const auto found = replies_in(pieces);
    require(found == replies_in({all}));
    const auto& replies = found.first;
    for (const auto& [type, body] : replies) check_message(type, body);

    ledger_check reply_checker{script};
    for (const auto& [type, body] : replies) {
        if (!reply_checker.take(type, body)) break;
    }
    check_recording(replies, data[0]);
    check_probe(all);
    return 0;
}
