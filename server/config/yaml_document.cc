// SPDX-License-Identifier: Apache-2.0
#include "server/config/yaml_document.h"

#include <yaml-cpp/eventhandler.h>

#include <algorithm>
#include <sstream>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"

namespace holdfast::server {
namespace {

constexpr size_t kMaxYamlDocuments = 16;

// Notes where the latest document began, and ignores its contents.
class DocumentStarts final : public YAML::EventHandler {
 public:
  const YAML::Mark& latest() const { return latest_; }

  void OnDocumentStart(const YAML::Mark& mark) override { latest_ = mark; }
  void OnDocumentEnd() override {}
  void OnNull(const YAML::Mark&, YAML::anchor_t) override {}
  void OnAlias(const YAML::Mark&, YAML::anchor_t) override {}
  void OnScalar(const YAML::Mark&, const std::string&, YAML::anchor_t,
                const std::string&) override {}
  void OnSequenceStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                       YAML::EmitterStyle::value) override {}
  void OnSequenceEnd() override {}
  void OnMapStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                  YAML::EmitterStyle::value) override {}
  void OnMapEnd() override {}

 private:
  YAML::Mark latest_;
};

// One byte for each code unit of a UTF-16 or UTF-32 text, which YAML tells by its first bytes.
// Whatever is not ASCII becomes '?', except that line separators are given in UTF-8.
std::string Narrowed(const std::string& text) {
  const absl::string_view head = absl::string_view(text).substr(0, 4);
  const auto zeros = std::ranges::count(head, '\0');
  const bool big_endian = absl::StartsWith(head, "\xfe\xff") || head.find('\0') == 0;
  if (zeros == 0 && !big_endian && !absl::StartsWith(head, "\xff\xfe")) return text;
  const size_t width = head.find(absl::string_view("\0\0", 2)) == absl::string_view::npos ? 2 : 4;
  std::string narrow;
  for (size_t at = 0; at + width <= text.size(); at += width) {
    uint32_t unit = 0;
    for (size_t i = 0; i < width; ++i) {
      unit = unit << 8U | static_cast<unsigned char>(text[at + (big_endian ? i : width - 1 - i)]);
    }
    if (unit == 0x85 || unit == 0x2028 || unit == 0x2029) {
      narrow += "\u2028";
    } else {
      narrow += unit < 0x80 ? static_cast<char>(unit) : '?';
    }
  }
  return narrow;
}

// yaml-cpp ends a line at LF only, so a comment would swallow the settings after any other line
// end.
void CheckLineEnds(const std::string& text) {
  YAML::Mark mark;
  const std::string narrow = Narrowed(text);
  for (absl::string_view line : absl::StrSplit(narrow, '\n')) {
    line = line.substr(0, line.find_last_not_of("\r \t") + 1);
    if (absl::StrContains(line, '\r')) {
      throw YAML::ParserException(mark, "end lines with LF or CRLF, not CR");
    }
    for (const absl::string_view separator : {"\xc2\x85", "\u2028", "\u2029"}) {
      if (line.find(':', line.find(separator, line.find('#'))) == absl::string_view::npos) continue;
      throw YAML::ParserException(mark, "end lines with LF or CRLF, not U+0085, U+2028 or U+2029");
    }
    ++mark.line;
  }
}

}  // namespace

std::vector<YAML::Node> LoadYamlDocuments(const std::string& text) {
  CheckLineEnds(text);
  // At a token that cannot begin a node, yaml-cpp reports empty documents without advancing.
  std::istringstream stream(text);
  YAML::Parser parser(stream);
  DocumentStarts starts;
  for (size_t count = 0; parser.HandleNextDocument(starts); ++count) {
    if (count == kMaxYamlDocuments) {
      throw YAML::ParserException(starts.latest(), "a stray character, or too many documents");
    }
  }
  return YAML::LoadAll(text);
}

}  // namespace holdfast::server
