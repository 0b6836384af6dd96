#include "core/settings/login_attempts.hpp"

#include <chrono>
#include <utility>

namespace pgtorii::core {

login_attempts::login_attempts(request options, clock::time_point now)
    : request_(std::move(options)),
      known_(request_.history.at(request_.node)),
      must_list_values_(!known_.defaults)
{
    if (known_.defaults) expected_version_ = known_.defaults->version;
    // Try again to read defaults that were denied, since the privileges may have been granted.
    if (!known_.defaults && known_.seen_at < now - std::chrono::minutes{1}) known_ = {};
    plan(now);
    // A login that detects a reload is repeated to read the defaults. The servers behind a reader
    // endpoint have different load times, which look like repeated reloads. So after a recent
    // reload, read the defaults in the first login.
    must_list_values_ |= !is_restoring() && known_.reloaded_at > now - std::chrono::minutes{1};
}

const login_defaults_ptr& login_attempts::wanted() const
{
    if (request_.wanted) return request_.wanted;
    return request_.latest && found()->xmax <= request_.latest->xmax ? request_.latest : found();
}

restoration login_attempts::needed_restoration() const
{
    if (wanted() == found()) return {};
    if (!refusal_.obstacle.empty()) return refusal_;
    return restore_defaults(request_.packet, *wanted(), *found(), request_.allows_empty);
}

/// Chooses the startup options of the next attempt. It has none if the values must be listed,
/// because options would hide the configured ones. If the defaults could not be restored, a login
/// without options checks whether the cause persists.
void login_attempts::plan(clock::time_point now)
{
    began_ = now;
    plan_ = must_list_values_ ? restoration{} : needed_restoration();
}

login_attempts::verdict login_attempts::repeat(clock::time_point now)
{
    constexpr unsigned count_max = 30;
    plan(now);
    if (++count_ < count_max) return verdict::again;
    plan_.obstacle = "The defaults have changed during each attempt to connect.";
    return verdict::impossible;
}

login_query& login_attempts::begin_query(bool is_last)
{
    is_last_ = is_last;
    query_ = {known_.method, must_list_values_ || is_last};
    return query_;
}

login_attempts::verdict login_attempts::on_ready(clock::time_point now,
                                                 clock::time_point altered_at)
{
    auto& history = request_.history;
    if (!query_.is_answered()) {
        // Retry a few times, because a recovery conflict may cancel any query.
        if (!query_.is_denied() && found() && !is_last_ && count_ < 3) return repeat(now);
        if (query_.is_denied()) history.note_login(request_.node, {}, query_.last_method(), began_);
        known_.defaults.reset();
        return verdict::accepted;
    }
    const auto& answer = query_.answer();
    // A first login that finds no defaults is repeated only if one may just have been removed.
    const bool is_certain = expected_version_.empty()
                                ? answer.values.empty() && !history.has_changed() &&
                                      altered_at < began_ - std::chrono::seconds{1}
                                : answer.version == expected_version_;
    if (!is_certain) refusal_ = {};
    expected_version_ = answer.version;
    known_.method = query_.last_method();
    const bool has_reloaded = found() && answer.loaded_at != found()->loaded_at;
    if (has_reloaded) history.note_reload(request_.node, now);
    if (query_.lists_values() && (!found() || has_reloaded || answer.version != found()->version)) {
        auto listed = std::make_shared<login_defaults>(answer);
        if (known_.defaults) listed->inherit(*known_.defaults);
        known_.defaults = std::move(listed);
    }
    must_list_values_ =
        answer.version != found()->version || answer.loaded_at != found()->loaded_at;
    if (must_list_values_ || (!is_certain && !is_last_)) return repeat(now);
    history.note_login(request_.node, found(), known_.method, began_);
    if (is_restoring()) return verdict::accepted;
    plan_ = needed_restoration();
    while (request_.accepts_new_values && !plan_.replaceable.empty()) {
        request_.wanted = with_default_of(*wanted(), *found(), plan_.replaceable);
        refusal_ = {};
        plan_ = needed_restoration();
    }
    if (!plan_.obstacle.empty()) return verdict::impossible;
    return is_restoring() ? repeat(now) : verdict::accepted;
}

void login_attempts::on_refused(std::string_view message, clock::time_point now)
{
    refusal_ = refused_restoration(plan_, message);
    plan(now);
}

}  // namespace pgtorii::core
