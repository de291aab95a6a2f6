// SPDX-License-Identifier: Apache-2.0
#include "src/store/url.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "src/base/hex.h"
#include "src/base/status.h"
#include "src/files/small_file.h"

namespace holdfast {
namespace {

bool HasPassword(absl::string_view text) {
  return absl::StrContains(absl::AsciiStrToLower(text), "password=");
}

// As part of a name it would be printed.
absl::Status MisplacedPassword() {
  return UrlError("password",
                  "is inside another part; options begin with ? and are separated by &");
}

std::pair<absl::string_view, absl::string_view> Cut(absl::string_view text, char separator) {
  return absl::StrSplit(text, absl::MaxSplits(separator, 1));
}

bool IsAlphanumericOr(absl::string_view text, absl::string_view others) {
  return std::all_of(text.begin(), text.end(), [&](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || absl::StrContains(others, c);
  });
}

absl::Status ParseHost(absl::string_view text, Url::Host* host) {
  if (absl::ConsumePrefix(&text, "[")) {
    if (!absl::StrContains(text, ']')) return UrlError("host", "lacks its closing ]");
    host->name = std::string(Cut(text, ']').first);
    text = Cut(text, ']').second;
    if (!text.empty() && text[0] != ':') return UrlError("host", "must end at its ]");
  } else {
    if (text.find(':') != text.rfind(':'))
      return UrlError("host", "is an IPv6 address without [] around it");
    const absl::string_view name = Cut(text, ':').first;
    if (absl::Status status = PercentDecode("host", name, &host->name); !status.ok()) return status;
    text.remove_prefix(name.size());
  }
  if (host->name.empty()) return UrlError("host", "is missing");
  if (!IsAlphanumericOr(host->name, "._-:%")) return UrlError("host", "has an invalid character");
  if (!text.empty() &&
      (!absl::SimpleAtoi(text.substr(1), &host->port) || host->port < 1 || host->port > 65535)) {
    return UrlError("port", "must be a number from 1 to 65535");
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<Url> Url::Parse(absl::string_view text, absl::string_view forms) {
  const size_t scheme_end = text.find("://");
  if (scheme_end == absl::string_view::npos)
    return UrlError("scheme", absl::StrCat("is not one of ", forms));
  Url url;
  url.scheme = std::string(text.substr(0, scheme_end));
  auto [rest, query] = Cut(text.substr(scheme_end + 3), '?');
  if (absl::StrContains(Cut(query, '=').first, '@'))
    return UrlError("password", "must have ? written as %3F");
  url.query = std::string(query);
  if (const size_t at = rest.rfind('@'); at != absl::string_view::npos) {
    url.has_login = true;
    const auto [user, password] = Cut(rest.substr(0, at), ':');
    absl::Status status = PercentDecode("user", user, &url.user);
    status.Update(PercentDecode("password", password, &url.password));
    if (!status.ok()) return status;
    rest.remove_prefix(at + 1);
  }
  url.hosts = std::string(Cut(rest, '/').first);
  url.path = std::string(Cut(rest, '/').second);
  if (HasPassword(rest)) return MisplacedPassword();
  return url;
}

absl::StatusOr<std::vector<Url::Host>> Url::Hosts(int default_port) const {
  std::vector<Host> parsed;
  for (const absl::string_view text : absl::StrSplit(hosts, ',')) {
    parsed.push_back({"", default_port});
    absl::Status status = ParseHost(absl::StripAsciiWhitespace(text), &parsed.back());
    if (!status.ok()) return status;
  }
  return parsed;
}

absl::Status Url::ReadOptions(const std::vector<Option>& options) const {
  // An unescaped ? or & makes the rest of a password look like an option.
  bool may_be_secret = absl::StrContains(query, '@');
  for (const absl::string_view item : absl::StrSplit(query, '&', absl::SkipEmpty())) {
    const auto [name, value] = Cut(item, '=');
    std::string* target = nullptr;
    std::string known;
    for (const Option& option : options) {
      if (option.first == name) target = option.second;
      if (option.second != nullptr)
        absl::StrAppend(&known, known.empty() ? "" : ", ", option.first);
    }
    if (target == nullptr) {
      const bool hide = may_be_secret || !IsAlphanumericOr(name, "_-");
      return UrlError("option", absl::StrCat("'", hide ? "***" : name,
                                             "' is not supported; supported: ", known));
    }
    if (!absl::EndsWith(name, "password") && HasPassword(value)) return MisplacedPassword();
    if (absl::Status status = PercentDecode(name, value, target); !status.ok()) return status;
    may_be_secret = may_be_secret || absl::EndsWith(name, "password");
  }
  return absl::OkStatus();
}

absl::Status UrlError(absl::string_view part, absl::string_view what) {
  return Fail(Reason::kInvalidField, "store", absl::StrCat("store URL: ", part, " ", what));
}

absl::StatusOr<PemFile> ReadUrlFile(absl::string_view option, const std::string& path) {
  PemFile read{absl::StrCat("store URL: ", option, " ", path), ""};
  absl::StatusOr<std::string> text = ReadSmallFile(path);
  if (!text.ok() || text->empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(read.where, ": it is unreadable, empty or too large",
                     text.ok() ? "" : absl::StrCat(" (", text.status().message(), ")")));
  }
  read.text = *std::move(text);
  return read;
}

absl::Status CheckFileLimits(absl::string_view option, const std::string& path) {
  const absl::Status read = path.empty() ? absl::OkStatus() : ReadSmallFile(path).status();
  if (!absl::IsOutOfRange(read) && !absl::IsDeadlineExceeded(read)) return absl::OkStatus();
  return UrlError(option, absl::StrCat(path, ": ", read.message()));
}

absl::Status ReadLoginFile(absl::string_view option, const std::string& path, std::string* to) {
  if (path.empty()) return absl::OkStatus();
  const absl::StatusOr<PemFile> read = ReadUrlFile(option, path);
  if (!read.ok()) return read.status();
  absl::string_view line = read->text;
  absl::ConsumeSuffix(&line, "\n");
  absl::ConsumeSuffix(&line, "\r");
  *to = std::string(line);
  return absl::OkStatus();
}

absl::Status PercentDecode(absl::string_view part, absl::string_view text, std::string* out) {
  out->clear();
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      out->push_back(text[i]);
      continue;
    }
    const absl::string_view digits = text.substr(i + 1, 2);
    const std::optional<std::string> byte = DecodeHex(digits);
    if (digits.size() != 2 || digits == "00" || !byte.has_value()) {
      return UrlError(part, "has an invalid %-encoding");
    }
    out->append(*byte);
    i += 2;
  }
  return absl::OkStatus();
}

std::string PercentEncode(absl::string_view text) {
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    const absl::string_view byte = text.substr(i, 1);
    out += IsAlphanumericOr(byte, "._-") ? std::string(byte) : "%" + absl::BytesToHexString(byte);
  }
  return out;
}

}  // namespace holdfast
