// SPDX-License-Identifier: Apache-2.0
//
// The entry's lines are "left SESSION DAEMON LOCKS UNIX_MS" and "resumed SESSION DAEMON".
#include "server/loop/handover_log.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace holdfast::server {
namespace {

constexpr char kHandoverEntry[] = "handovers";
constexpr absl::Duration kKeepHandovers = absl::Hours(1);
constexpr absl::Duration kHandoverRetryInterval = absl::Seconds(1);

Directory::Change HandoverLines(std::string lines) {
  return {.kind = Directory::Change::Kind::kAppend,
          .table = Directory::Table::kHistory,
          .name = kHandoverEntry,
          .value = std::move(lines),
          .keep = kKeepHandovers};
}

// The next daemon's "resumed" may be stored before "left". It comes after the previous daemon's own
// "resumed", though, so the session's last "resumed" tells where it is.
std::vector<EngineLoop::Handover> Unresumed(absl::string_view log, int64_t now_ms) {
  struct Trail {
    absl::string_view resumed_at;
    std::map<absl::string_view, EngineLoop::Handover> left;  // by daemon
  };
  std::map<absl::string_view, Trail> sessions;
  for (const absl::string_view line : absl::StrSplit(log, '\n')) {
    const std::vector<absl::string_view> words = absl::StrSplit(line, ' ');
    uint64_t locks = 0;
    int64_t at_ms = 0;
    if (words.size() >= 3 && words[0] == "resumed") {
      sessions[words[1]].resumed_at = words[2];
    } else if (words.size() >= 5 && words[0] == "left" && absl::SimpleAtoi(words[3], &locks) &&
               absl::SimpleAtoi(words[4], &at_ms)) {
      sessions[words[1]].left[words[2]] = {locks,
                                           absl::Milliseconds(now_ms) - absl::Milliseconds(at_ms)};
    }
  }
  std::vector<EngineLoop::Handover> open;
  for (const auto& [id, trail] : sessions) {
    const auto last =
        trail.resumed_at.empty() ? trail.left.begin() : trail.left.find(trail.resumed_at);
    if (last != trail.left.end()) open.push_back(last->second);
  }
  return open;
}

}  // namespace

HandoverLog::HandoverLog(uv_loop_t* loop, Directory* directory, const engine::EventRing* routine,
                         std::string daemon_id)
    : directory_(*directory),
      routine_(*routine),
      daemon_id_(std::move(daemon_id)),
      retry_(loop, [this] { Send(); }) {}

bool HandoverLog::Poll(const std::vector<engine::Event>& events, bool draining) {
  for (auto event = events.begin(); !resuming_.empty() && event != events.end(); ++event) {
    const auto* const opened = std::get_if<engine::SessionOpened>(&event->body);
    if (opened == nullptr || resuming_.erase(event->channel) == 0) continue;
    const bool too_late = opened->kept.empty() && !opened->lost.empty();
    if (!too_late) Add(absl::StrCat("resumed ", opened->session_id, " ", daemon_id_, "\n"));
  }
  absl::flat_hash_map<SharedText, uint64_t> locks;
  for (next_ = std::max(next_, routine_.begin()); draining && next_ < routine_.end(); ++next_) {
    const engine::HistoryEvent& event = routine_[next_];
    if (event.kind == engine::HistoryEvent::Kind::kAbandoned) ++locks[event.session];
  }
  next_ = routine_.end();
  for (const auto& [session, count] : locks) {
    // A large session ends over several turns, and only its first part is counted.
    if (!left_.insert(session).second) continue;
    Add(absl::StrCat("left ", session, " ", daemon_id_, " ", count, " ", wall_clock_.UnixMillis(),
                     "\n"));
  }
  return !unsent_.empty() && !retry_.active() && Send();
}

void HandoverLog::Read(EngineLoop::OnHandovers done) {
  directory_.Get(Directory::Table::kHistory, {kHandoverEntry},
                 [this, done = std::move(done)](const auto& entries) {
                   if (!entries.ok()) return done(entries.status());
                   const absl::string_view log =
                       entries->empty() ? absl::string_view() : entries->front().value;
                   done(Unresumed(log, wall_clock_.UnixMillis()));
                 });
}

void HandoverLog::Add(std::string line) {
  unsent_ = ValueAfter(HandoverLines(std::move(line)), std::move(unsent_));
}

bool HandoverLog::Send() {
  if (writing_ || unsent_.empty()) return false;
  writing_ = true;
  const std::string lines = std::exchange(unsent_, {});
  directory_.Write(HandoverLines(lines), [this, lines](const absl::Status& status) {
    writing_ = false;
    if (status.ok()) return;
    Add(lines);
    retry_.Start(kHandoverRetryInterval);
  });
  return true;
}

}  // namespace holdfast::server
