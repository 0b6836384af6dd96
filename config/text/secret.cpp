#include "config/text/secret.hpp"

#include <re2/re2.h>

#include <cstring>

namespace pgtorii::config {

void wipe(std::string& text)
{
    ::explicit_bzero(text.data(), text.size());
    text.clear();
}

std::string without_passwords(std::string_view text)
{
    // A quote that is not closed goes to the end.
    static const RE2 of_settings{R"((?i)(passw(?:or)?d=)(?:\\?'[^']*'?|\\?"[^"]*"?|[^\s'"&;]+))"};
    static const RE2 of_urls{R"((://[^\s/:@]*:)[^\s/]*@)"};
    static const RE2 of_variables{
        R"(((?:SECRET|TOKEN|PASSPHRASE|PASSWORD|_PWD)[A-Z_]*=)(?:\\?'[^']*'?|\\?"[^"]*"?|[^\s'"&;]+))"};
    static const RE2 of_options{
        R"((sshpass -p ?|Bearer |curl [^;|&]*(?:-u|--user)[ =]['"]?[^\s:]*:)(?:'[^']*'?|"[^"]*"?|[^\s'"&;]+))"};
    // A connection string with blanks, an option, and SQL.
    static const RE2 of_words{
        R"((?i)(\bpassword(?: += *|= +)|--password +)(?:\\?'[^']*'?|\\?"[^"]*"?|[^\s'"&;]+))"};
    static const RE2 of_sql{R"((?i)(\bpassword +E?)\\?'(?:[^']|'')*'?)"};
    std::string shown{text};
    // Most texts are a word or a number.
    if (text.find_first_of("=@ ") == std::string_view::npos) return shown;
    RE2::GlobalReplace(&shown, of_variables, R"(\1*****)");
    RE2::GlobalReplace(&shown, of_words, R"(\1*****)");
    RE2::GlobalReplace(&shown, of_sql, R"(\1*****)");
    RE2::GlobalReplace(&shown, of_options, R"(\1*****)");
    RE2::GlobalReplace(&shown, of_settings, R"(\1*****)");
    RE2::GlobalReplace(&shown, of_urls, R"(\1*****@)");
    return shown;
}

// A short text is stored in the object itself, and moving would leave it there.
secret::secret(secret&& other) noexcept : text_(std::move(other.text_))
{
    other.text_.resize(other.text_.capacity());
    other.wipe();
}

secret& secret::operator=(secret&& other) noexcept
{
    if (this == &other) return *this;
    wipe();
    text_.swap(other.text_);
    return *this;
}

void secret::wipe()
{
    config::wipe(text_);
}

}  // namespace pgtorii::config
