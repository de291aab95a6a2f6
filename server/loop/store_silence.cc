// SPDX-License-Identifier: Apache-2.0
#include "server/loop/store_silence.h"

#include <algorithm>
#include <utility>

#include "src/base/features.h"

namespace holdfast::server {

StoreSilence::StoreSilence(uv_loop_t* loop, const Clock* clock, Directory* directory)
    : clock_(*clock),
      directory_(directory),
      timer_(loop, [this] { ArmTimer(clock_.Now()); }),
      last_response_(clock->Now()) {}

void StoreSilence::NoteRequest(BootTime now) {
  if (unanswered_++ == 0) awaited_since_ = now;
  ArmTimer(now);
}

void StoreSilence::NoteResponse(BootTime now) {
  --unanswered_;
  last_response_ = now;
  ArmTimer(now);
}

// An idle daemon asks only every few seconds, so the pause before a request counts in part.
BootTime StoreSilence::SilentFrom() const {
  if (unanswered_ == 0) return BootTime::Infinite();
  return std::max(last_response_ + kSilentStoreTime, awaited_since_ + kSilentStoreTime / 2);
}

// SilentFrom never moves before a time that the timer was set for, so a busy daemon lets it run.
void StoreSilence::ArmTimer(BootTime now) {
  if (unanswered_ > 0 && !timer_.active() && !IsSilent(now)) timer_.Start(SilentFrom() - now);
}

template <typename Callback>
Callback StoreSilence::Counted(Callback done) {
  NoteRequest(clock_.Now());
  return [this, done = std::move(done)](auto result) {
    NoteResponse(clock_.Now());
    if (unanswered_ == 0) timer_.Stop();  // an idle daemon does not wake up for it
    if (done != nullptr) done(std::move(result));
  };
}

void StoreSilence::Write(Change change, OnDone done) {
  directory_->Write(std::move(change), Counted(std::move(done)));
}

void StoreSilence::Get(Table table, std::vector<std::string> names, OnEntries done) {
  directory_->Get(table, std::move(names), Counted(std::move(done)));
}

void StoreSilence::List(Table table, OnEntries done) {
  directory_->List(table, Counted(std::move(done)));
}

}  // namespace holdfast::server
