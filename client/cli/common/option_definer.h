// SPDX-License-Identifier: Apache-2.0
//
// The kinds of option that several commands share.
#pragma once

#include <CLI/CLI.hpp>
#include <functional>
#include <string>
#include <vector>
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/cli/common/mode.h"
#include "src/base/durations.h"
#include "src/base/limits.h"
#include "src/base/names.h"
#include "src/base/status.h"

namespace holdfast::cli {

// CLI::Range says of "5s" that it is not between 1 and 3600.
inline std::function<std::string(const std::string&)> WholeNumber(int64_t least, int64_t most) {
  return [=](const std::string& text) {
    int64_t number = 0;
    if (absl::SimpleAtoi(text, &number) && number >= least && number <= most) return std::string();
    return absl::StrCat("must be a whole number from ", least, " to ", most, ", not ", text);
  };
}

// A check for CLI11: empty, or what is wrong.
inline std::string Complaint(const absl::Status& status) {
  return status.ok() ? std::string() : std::string(status.message());
}

// CLI11 puts the option's name in front of this, so the field's name would repeat it.
inline std::string BrokenRule(const absl::Status& status) {
  return std::string(absl::StripPrefix(status.message(), FieldOf(status) + " "));
}

// Defines the options of one command. The targets must outlive the parsing.
class Definer {
 public:
  explicit Definer(CLI::App* app) : app_(app) {}

  // `to`: absl::Duration, or an optional one.
  template <typename Target>
  CLI::Option* Duration(const std::string& name, Target* to, const std::string& help) {
    const auto parse = [name, to](const std::string& text) {
      const absl::StatusOr<absl::Duration> parsed = ParseDuration(text, name);
      if (!parsed.ok()) throw CLI::ValidationError(Complaint(parsed.status()));
      *to = *parsed;
    };
    return app_->add_option_function<std::string>(name, parse, help)->type_name("DURATION");
  }
  void Wait(absl::Duration* to, const std::string& help) {
    const auto parse = [to](const std::string& text) {
      const auto parsed =
          text == "forever" ? absl::InfiniteDuration() : ParseDuration(text, "--wait");
      if (!parsed.ok())
        throw CLI::ValidationError(Complaint(parsed.status()) + "; --wait=forever has no limit");
      *to = *parsed;
    };
    app_->add_option_function<std::string>("--wait", parse, help)->type_name("DURATION");
  }
  CLI::Option* Text(const std::string& name, std::string* to, const std::string& help,
                    const std::string& type) {
    return app_->add_option(name, *to, help)->type_name(type);
  }
  CLI::Option* Key(std::string* to) {
    return Text("KEY", to, "lock name", "")->required()->check(Check([](const std::string& text) {
      return CheckKey(text);
    }));
  }
  void MoreKeys(std::vector<std::string>* to) {
    app_->add_option("--key", *to, "additional key to acquire, all or none; repeatable")
        ->type_name("KEY")
        ->allow_extra_args(false)
        ->take_all()
        ->check(Check([](const std::string& text) { return CheckKey(text); }));
  }
  // Names a hold: the owner is a secret, so the environment is the better place for it.
  void Hold(std::string* owner, std::string* hold_id) {
    Text("--owner", owner, "owner printed by acquire", "OWNER")
        ->required()
        ->envname("HOLDFAST_OWNER");
    Text("--hold-id", hold_id, "hold id printed by acquire", "ID")
        ->required()
        ->envname("HOLDFAST_HOLD_ID");
  }
  void Mode(ModeOptions* to) {
    std::vector<CLI::Option*> modes;
    // One of them at most.
    const auto is_mode = [&modes](CLI::Option* option) {
      for (CLI::Option* other : modes) option->excludes(other);
      modes.push_back(option);
    };
    const auto flag = [&](const char* name, v1::Mode mode, const char* help) {
      is_mode(app_->add_flag_callback(
          name, [to, mode] { to->mode = mode; }, help));
    };
    flag("--shared", v1::MODE_SHARED, "take a read lock");
    is_mode(
        app_->add_option_function<uint32_t>(
                "--permits",
                [to](uint32_t permits) {
                  to->mode = v1::MODE_PERMIT;
                  to->permits = permits;
                },
                "take one of a semaphore's N permits; by default all clients must give the same N")
            ->type_name("N")
            ->check(WholeNumber(1, limits::kMaxPermitLimit)));
    app_->add_flag("--fifo", to->fifo,
                   "wait in order of arrival across daemons (on Redlock, within one)");
  }
  void Note(std::function<void(std::string)> set, const std::string& help) {
    app_->add_option_function<std::string>("--note", std::move(set), help)
        ->type_name("TEXT")
        ->check(Check([](const std::string& text) {
          return CheckText(text, "note", limits::kMaxNoteBytes);
        }));
  }

  static CLI::Validator Check(const std::function<absl::Status(const std::string&)>& check) {
    return CLI::Validator([check](std::string& text) { return BrokenRule(check(text)); }, "");
  }

 private:
  CLI::App* const app_;
};

}  // namespace holdfast::cli
