// SPDX-License-Identifier: Apache-2.0
#include <sys/mman.h>
#include <unistd.h>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/config/options.h"
#include "tests/fuzz/target.h"

namespace holdfast::fuzz {
namespace {

std::optional<std::string> NoVariable(const std::string& /*name*/) { return std::nullopt; }

absl::StatusOr<server::Options> LoadConfigText(absl::string_view text) {
  static const int file = memfd_create("config", MFD_CLOEXEC);
  const bool written =
      ftruncate(file, 0) == 0 && pwrite(file, text.data(), text.size(), 0) == std::ssize(text);
  Require(written, "the temporary file can be written");
  return server::LoadOptions({absl::StrCat("--config=/proc/self/fd/", file)}, NoVariable);
}

bool RunConfig(absl::string_view input) {
  if (absl::StartsWith(input, "--")) {
    if (absl::StrContains(input, "config")) return false;  // it would read any file of this machine
    return server::LoadOptions(absl::StrSplit(input, '\n'), NoVariable).ok();
  }
  const absl::StatusOr<server::Options> options = LoadConfigText(input);
  if (!options.ok()) return false;
  const std::string printed = server::PrintConfig(*options);
  if (absl::StrContains(printed, "***")) return true;  // masked on purpose
  const absl::StatusOr<server::Options> again = LoadConfigText(printed);
  Require(again.ok(), "the printed configuration is valid");
  Require(server::PrintConfig(*again) == printed,
          "the printed configuration gives the same options");
  return true;
}

std::vector<std::string> ConfigSeeds() {
  return {"listen: [127.0.0.1:7420, 'unix:///run/h.sock']\nstore: \"memory:\"\nmax-lease: 30s\n",
          "---\nrelease-delay:\n  - default:printer/=5s\nmax-unsent: 4MiB\nreplication: acked:2\n",
          "tls-cert: /c\ntls-key: /k\npolicy: /p\nno-grace: yes\nlog-level: debug # all\n",
          "namespace: &n jobs\nredis-prefix: *n\nmax-holds: 1000\ndefault-max-hold: 0\n",
          "--listen=:7420\n--store\nredis://host/1\n--no-grace\n--drain-limit=1m",
          ","};
}

}  // namespace

Target ConfigTarget() { return {"config", RunConfig, ConfigSeeds}; }

}  // namespace holdfast::fuzz
