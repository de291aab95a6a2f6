// SPDX-License-Identifier: Apache-2.0
#include "server/config/yaml_document.h"

#include <fcntl.h>
#include <unistd.h>
#include <yaml-cpp/eventhandler.h>

#include <array>
#include <cerrno>
#include <sstream>
#include <system_error>

#include "absl/cleanup/cleanup.h"

namespace holdfast::server {
namespace {

constexpr size_t kMaxYamlDocuments = 16;
constexpr size_t kMaxSmallFileBytes = size_t{4} << 20;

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

absl::Status LastFileError() {
  return absl::InvalidArgumentError(std::generic_category().message(errno));
}

}  // namespace

std::vector<YAML::Node> LoadYamlDocuments(const std::string& text) {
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

absl::StatusOr<std::string> ReadSmallFile(const std::string& path) {
  const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return LastFileError();
  const absl::Cleanup close_file = [file] { close(file); };
  std::string text;
  std::array<char, 16384> buffer;
  while (text.size() <= kMaxSmallFileBytes) {
    const ssize_t count = read(file, buffer.data(), buffer.size());
    if (count == 0) return text;
    if (count < 0 && errno != EINTR) return LastFileError();
    if (count > 0) text.append(buffer.data(), static_cast<size_t>(count));
  }
  return absl::InvalidArgumentError("it is larger than 4 MiB");
}

}  // namespace holdfast::server
