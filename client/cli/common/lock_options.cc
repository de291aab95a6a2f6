// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/lock_options.h"

#include <limits>
#include <map>
#include <memory>

#include "client/cli/common/option_definer.h"

namespace holdfast::cli {
namespace {

constexpr int kMaxRetries = 1'000'000;

constexpr char kRunFooter[] =
    "The command receives HOLDFAST_TOKEN (the fencing token), HOLDFAST_KEY and HOLDFAST_OWNER\n"
    "for the first key. HOLDFAST_TOKENS has a line 'TOKEN KEY' for each key.\n"
    "With --slots, HOLDFAST_SLOT is from 0 to N-1, and the first key is the mutex KEY/SLOT.\n"
    "\n"
    "The command shares the caller's process group and terminal. TERM, INT, HUP and QUIT sent to\n"
    "holdfast alone are forwarded to the job's processes in that group, and USR1 and USR2 to the\n"
    "command. An interrupted job keeps its lock until all of its processes have ended.\n"
    "\n"
    "If any key is lost, or holdfast is killed or stopped, the command and its descendants\n"
    "are terminated (see --on-lost). They can still overlap with the next holder after a\n"
    "deletion in the store. Work started through at, systemd-run, containers, ssh or sudo is\n"
    "not terminated.\n"
    "\n"
    "The job must have ended when --max-hold is over, so it gets TERM earlier: by a quarter of\n"
    "the lease, which --max-hold shortens, and at most by 5s. With --max-hold=10s it gets TERM\n"
    "after about 7s.\n"
    "\n"
    "The command survives a broken connection and a daemon's restart or crash, if a daemon\n"
    "responds in time: within 12s with the default lease. If holdfast is killed with KILL, the\n"
    "lock is free at once on a direct local connection. On other connections that takes up to\n"
    "the lease or 10s, whichever is longer. With --release-on-disconnect it is always free at\n"
    "once, but after a connection reset the command can overlap with the next holder.";

// CLI11 does not see the command behind `--`.
class RunFormatter final : public CLI::Formatter {
 public:
  std::string make_usage(const CLI::App* /*app*/, std::string /*name*/) const override {
    return "Usage: holdfast run KEY [OPTIONS] -- COMMAND [ARGUMENTS...]\n";
  }
};

CLI::Option* DefineOnLost(CLI::App* app, LockOptions* to) {
  const auto on_lost = [to](const std::string& text) {
    static const std::map<std::string, OnLost> kChoices = {
        {"term", OnLost::kTerm}, {"kill", OnLost::kKill}, {"continue", OnLost::kContinue}};
    const auto chosen = kChoices.find(text);
    if (chosen == kChoices.end()) {
      throw CLI::ValidationError("--on-lost must be term, kill or continue, not " + text);
    }
    to->on_lost = chosen->second;
  };
  return app
      ->add_option_function<std::string>(
          "--on-lost", on_lost,
          "action when the lock is lost: term (TERM, then KILL; default), kill or continue")
      ->type_name("term|kill|continue");
}

// After the other modes and --key.
void DefineSlots(CLI::App* app, RunOptions* to) {
  const auto set = [to](uint32_t slots) {
    to->mode.mode = v1::MODE_PERMIT;
    to->mode.permits = slots;
    to->has_slots = true;
  };
  app->add_option_function<uint32_t>(
         "--slots", set, "take one of N numbered slots, and pass its number in HOLDFAST_SLOT")
      ->type_name("N")
      ->check(WholeNumber(1, limits::kMaxPermitLimit))
      ->excludes("--shared", "--permits", "--key");
}

void DefineQuiet(CLI::App* app, LockOptions* to) {
  app->add_flag(
      "--quiet", to->quiet,
      "print no busy lock, progress or success; errors and a lost lock are still reported");
}

}  // namespace

void DefineRun(CLI::App* app, RunOptions* to) {
  Definer define(app);
  define.Key(&to->key);
  define.MoreKeys(&to->more_keys);
  define.Mode(&to->mode);
  DefineSlots(app, to);
  define.Wait(
      &to->wait,
      "timeout for reaching the daemon and acquiring, or forever (default 5s; 0: try once)");
  define.Duration("--lease", &to->lease,
                  "how long the lock outlives an unresponsive holder (usually 30s)");
  define.Duration("--max-hold", &to->max_hold, "maximum hold time (default: no limit)");
  define.Duration("--at-least", &to->at_least,
                  "minimum hold time, which prevents a second run due to clock skew");
  define.Duration(
      "--reconnect-grace", &to->reconnect_grace,
      "keep the lock this long (at least 10s) after a disconnect, even if killed; 0: release");
  app->add_flag("--release-on-disconnect", to->release_on_disconnect,
                "lose the lock as soon as the connection breaks");
  DefineOnLost(app, to);
  define.Duration("--kill-after", &to->kill_after,
                  "send KILL if the job still runs this long after TERM or INT (default: never)");
  DefineQuiet(app, to);
  app->add_option("--retry", to->retry, "retry a failed command up to N times")
      ->type_name("N")
      ->check(WholeNumber(0, kMaxRetries));
  app->add_option("--conflict-exit-code", to->conflict_exit_code,
                  "exit code if the lock is busy (default 124)")
      ->type_name("N")
      ->check(WholeNumber(0, 255));
  define.Note([to](std::string text) { to->note = std::move(text); },
              "description of the holder (default: user@host, process and program)");
  app->formatter(std::make_shared<RunFormatter>());
  app->footer(kRunFooter);
}

void DefineHold(CLI::App* app, HoldOptions* to) {
  Definer define(app);
  define.Key(&to->key);
  define.Text("--state-file", &to->state_file, "file to write for check and release", "FILE");
  CLI::Option* const fd =
      app->add_option("--fd", to->fd, "release when this descriptor is closed in all processes")
          ->type_name("N")
          ->check(WholeNumber(3, std::numeric_limits<int>::max()));
  CLI::Option* const max_hold =
      define
          .Duration("--max-hold", &to->max_hold,
                    "when the lock ends if it is never released; required without --fd")
          ->check(Definer::Check([](const std::string& text) {
            const auto limit = ParseDuration(text, "--max-hold");
            return limit.ok() && *limit == absl::ZeroDuration()
                       ? absl::InvalidArgumentError("must not be 0")
                       : absl::OkStatus();
          }));
  define.MoreKeys(&to->more_keys);
  define.Mode(&to->mode);
  define.Wait(
      &to->wait,
      "timeout for reaching the daemon and acquiring, or forever (default 5s; 0: try once)");
  define.Duration("--lease", &to->lease,
                  "how long the lock outlives the background process (usually 30s)");
  DefineOnLost(app, to)->needs(fd);
  DefineQuiet(app, to);
  define.Note([to](std::string text) { to->note = std::move(text); },
              "description of the holder (default: user@host and process)");
  app->callback([to, max_hold] {
    if (to->fd >= 0) return;
    if (to->state_file.empty()) throw CLI::RequiredError("--state-file or --fd");
    if (max_hold->count() == 0) throw CLI::RequiredError("--max-hold");
  });
  app->footer(
      "Returns once the lock is held, or with 124 if it is busy.\n"
      "\n"
      "With --state-file, the lock lasts until `holdfast release`. Nothing stops your work if it\n"
      "is lost, so run `holdfast check` before each critical step.\n"
      "\n"
      "With --fd, it lasts until the script, and the commands that it has started, have ended or\n"
      "closed the descriptor. They are stopped if it is lost.\n"
      "Example: exec 9>/dev/null; holdfast hold deploy --fd=9 || exit");
}

void DefineCheck(CLI::App* app, CheckOptions* to) {
  Definer(app).Text("--state-file", &to->state_file, "file written by hold", "FILE")->required();
  app->footer("Exits with 0 if the lock is held and being renewed, 125 if not, or 69 if unknown.");
}

void DefineAcquire(CLI::App* app, AcquireOptions* to) {
  Definer define(app);
  define.Key(&to->key);
  define.MoreKeys(&to->more_keys);
  define.Mode(&to->mode);
  define.Wait(&to->wait,
              "timeout for reaching the daemon and acquiring, or forever (default: try once)");
  define.Duration("--lease", &to->lease,
                  "time until the lock expires unless renewed (default 30s)");
  define.Duration("--max-hold", &to->max_hold, "maximum hold time (default: no limit)");
  define
      .Text("--owner", &to->owner,
            "owner secret of at least 16 unguessable bytes (default: generated)", "OWNER")
      ->check(Definer::Check([](const std::string& text) { return CheckOwner(text); }));
  define.Note([to](std::string text) { to->note = std::move(text); }, "description of the holder");
}

void DefineRenew(CLI::App* app, RenewOptions* to) {
  Definer define(app);
  define.Key(&to->key);
  define.Hold(&to->owner, &to->hold_id);
  define.Duration("--lease", &to->lease, "new lease, counted from now (default: unchanged)");
}

void DefineRelease(CLI::App* app, ReleaseOptions* to, ReleaseHeldOptions* held,
                   bool has_state_file) {
  Definer define(app);
  CLI::Option* const key = define.Key(&to->key)->required(!has_state_file);
  if (!has_state_file) define.Hold(&to->owner, &to->hold_id);
  CLI::Option* const file =
      define.Text("--state-file", &held->state_file,
                  "file written by hold; replaces KEY, --owner and --hold-id", "FILE");
  if (has_state_file) file->excludes(key);
}

}  // namespace holdfast::cli
