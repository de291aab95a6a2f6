// SPDX-License-Identifier: Apache-2.0
//
// What the command line says: answers on standard output, everything else on
// standard error; for people, or as one JSON object a line.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "client/cli/common/error_stream.h"
#include "client/cli/common/options.h"
#include "holdfast/v1/lock.pb.h"

namespace holdfast::cli {

class Report {
 public:
  // With `errors`, nothing blocks on standard error. `quiet` omits Progress and Busy.
  explicit Report(const GlobalOptions& global, ErrorStream* errors = nullptr, bool quiet = false)
      : global_(global), errors_(errors), quiet_(quiet) {}

  // An answer: `object` or `text`, whichever was asked for.
  void Answer(const nlohmann::json& object, absl::string_view text) const;
  // What happens meanwhile, to people: "holdfast: ..."; as JSON {"event": ..., "message": ...}.
  void Note(absl::string_view event, absl::string_view message) const;
  // A note that needs no action.
  void Progress(absl::string_view event, absl::string_view message) const;
  // Waits until the notes are written.
  void Flush(absl::Duration timeout) const;
  // A failure and what to do about it. Answers the exit code.
  int Failure(const absl::Status& status) const;
  // The command cannot be run, for that reason (errno). Answers the exit code.
  int CannotRun(const std::string& program, int error) const;
  // The lock could not be had: who holds it. As JSON it is an answer. Like the next one, it asks a
  // daemon for the key's state, which can take a second.
  void Busy(const std::string& key, const v1::AcquireResponse& answer) const;
  // The progress note of a command that begins to wait after this refusal.
  void Waiting(const std::string& key, const v1::AcquireResponse& answer) const;

 private:
  void WriteError(std::string line) const;

  const GlobalOptions& global_;
  ErrorStream* const errors_;
  const bool quiet_;
};

// What went wrong, and what to do next.
std::string Explain(const absl::Status& status, const GlobalOptions& global);
int ExitCodeOf(const absl::Status& status);

nlohmann::json ToJson(const v1::Grant& grant);

// "namespace: prod (from HOLDFAST_NAMESPACE)".
std::string Describe(const Setting& setting);

}  // namespace holdfast::cli
