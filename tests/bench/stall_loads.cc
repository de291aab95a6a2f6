// SPDX-License-Identifier: Apache-2.0
#include "tests/bench/stall_loads.h"

#include <algorithm>
#include <functional>
#include <iostream>
#include <memory>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/bench/stream.h"

namespace holdfast::bench {
namespace {

constexpr int kWaitSeconds = 600;
constexpr int kInOneMessage = 1000;

// A session that asks for much at once and is told when the daemon has read all of it.
class Asker {
 public:
  explicit Asker(const std::string& address)
      : stream_(&loop_, Connect(address), [this](const v1::SessionEvent& event) {
          if (event.has_pong()) ++pongs_;
        }) {}

  absl::Status Open() {
    return loop_.RunUntil([this] { return stream_.opened(); });
  }

  // `fill` makes the request of each.
  absl::Status Ask(int count, const std::function<void(int, v1::AcquireRequest*)>& fill) {
    for (int i = 0; i < count; ++i) {
      fill(i, stream_.Add().mutable_acquire());
      if ((i + 1) % kInOneMessage != 0 && i + 1 < count) continue;
      if (absl::Status status = Ping(); !status.ok()) return status;
    }
    return absl::OkStatus();
  }

 private:
  absl::Status Ping() {
    stream_.Add().mutable_ping();
    stream_.Flush();
    return loop_.RunUntil([this, wanted = ++pings_] { return pongs_ == wanted; });
  }

  int pings_ = 0;
  int pongs_ = 0;
  Loop loop_;
  Stream stream_;
};

void Wait(v1::AcquireRequest* request) { request->mutable_wait()->set_seconds(kWaitSeconds); }

// A session that keeps many sets in flight: whoever got one gives it back and asks for another.
class SetTaker {
 public:
  SetTaker(const std::string& address, int sets)
      : left_(sets), stream_(&loop_, Connect(address), [this](const v1::SessionEvent& event) {
          if (event.reply().has_acquire_all()) return OnSet(event.reply().acquire_all());
          if (event.reply().has_release()) return;
          failure_ = absl::InternalError(absl::StrCat("a set failed: ", event.ShortDebugString()));
        }) {}

  absl::Status Run(int in_flight) {
    absl::Status status = loop_.RunUntil([this] { return stream_.opened(); });
    if (!status.ok()) return status;
    for (int i = 0; i < in_flight; ++i) Ask();
    stream_.Flush();
    status = loop_.RunUntil([this] { return in_flight_ == 0 || !failure_.ok(); });
    return status.ok() ? failure_ : status;
  }

 private:
  static constexpr int kKeysInSet = 16;

  void Ask() {
    if (left_ == 0) return;
    --left_;
    ++in_flight_;
    v1::AcquireAllRequest& request = *stream_.Add().mutable_acquire_all();
    request.mutable_wait()->set_seconds(kWaitSeconds);
    for (int i = 0; i < kKeysInSet; ++i) {
      request.add_keys()->set_key(absl::StrCat("bench:set:", left_, ":", i));
    }
  }

  void OnSet(const v1::AcquireAllResponse& set) {
    --in_flight_;
    if (set.grants_size() != kKeysInSet) {
      failure_ = absl::InternalError(absl::StrCat("a set failed: ", set.ShortDebugString()));
      return;
    }
    for (const v1::Grant& grant : set.grants()) {
      v1::ReleaseRequest& release = *stream_.Add().mutable_release();
      release.set_key(grant.key());
      release.set_owner(grant.owner());
      release.set_hold_id(grant.hold_id());
    }
    Ask();
  }

  int left_;
  int in_flight_ = 0;
  absl::Status failure_;
  Loop loop_;
  Stream stream_;
};

}  // namespace

absl::Status WaitManyTimesForOneKey(const std::string& address, bool fifo) {
  const std::string key = fifo ? "bench:crowded:fifo" : "bench:crowded";
  Asker holder(address);
  Asker crowd(address);
  if (absl::Status status = holder.Open(); !status.ok()) return status;
  if (absl::Status status = crowd.Open(); !status.ok()) return status;
  const absl::Status held =
      holder.Ask(1, [&](int, v1::AcquireRequest* request) { request->set_key(key); });
  if (!held.ok()) return held;
  return crowd.Ask(60'000, [&](int, v1::AcquireRequest* request) {
    request->set_key(key);
    if (fifo) request->set_ordering(v1::ORDERING_FIFO);
    Wait(request);
  });
}

absl::Status WaitForWhoWaits(const std::string& address) {
  constexpr int kHis = 3'000;
  constexpr int kWanted = 10'000;
  const auto his = [](int i) { return absl::StrCat("bench:his:", i); };
  const auto wanted = [](int i) { return absl::StrCat("bench:wanted:", i); };
  const std::string owner = "the-owner-who-holds-and-waits";
  Asker him(address);
  Asker others(address);
  if (absl::Status status = him.Open(); !status.ok()) return status;
  if (absl::Status status = others.Open(); !status.ok()) return status;
  absl::Status status =
      others.Ask(kWanted, [&](int i, v1::AcquireRequest* request) { request->set_key(wanted(i)); });
  if (!status.ok()) return status;
  status = him.Ask(kHis + kWanted, [&](int i, v1::AcquireRequest* request) {
    request->set_owner(owner);
    request->set_key(i < kHis ? his(i) : wanted(i - kHis));
    if (i >= kHis) Wait(request);
  });
  if (!status.ok()) return status;
  return others.Ask(kHis, [&](int i, v1::AcquireRequest* request) {
    request->set_key(his(i));
    Wait(request);
  });
}

absl::Status TakeSets(const std::string& address) { return SetTaker(address, 10'000).Run(256); }

absl::Status TakeManyKeysEach(const std::string& address) {
  constexpr int kSessions = 40;
  constexpr int kKeysEach = 5'000;
  int granted = 0;
  int refused = 0;
  absl::Status failure;
  Loop loop;
  std::vector<std::unique_ptr<Stream>> sessions;
  for (int i = 0; i < kSessions; ++i) {
    sessions.push_back(
        std::make_unique<Stream>(&loop, Connect(address), [&](const v1::SessionEvent& event) {
          if (!event.has_reply()) return;
          if (event.reply().acquire().has_grant()) {
            ++granted;
          } else if (event.reply().error().field() == "renewals") {
            ++refused;  // a slow machine cannot renew so many in time
          } else {
            failure = absl::InternalError(absl::StrCat("no grant: ", event.ShortDebugString()));
          }
        }));
  }
  absl::Status status = loop.RunUntil([&] {
    return std::all_of(sessions.begin(), sessions.end(), [](auto& s) { return s->opened(); });
  });
  if (!status.ok()) return status;
  for (int i = 0; i < kSessions; ++i) {
    for (int k = 0; k < kKeysEach; ++k) {
      v1::AcquireRequest& request = *sessions[i]->Add().mutable_acquire();
      request.set_key(absl::StrCat("bench:many:", i, ":", k));
      Wait(&request);  // the last round's sessions are over, but may not have given back all
    }
    sessions[i]->Flush();
  }
  status =
      loop.RunUntil([&] { return granted + refused == kSessions * kKeysEach || !failure.ok(); });
  if (refused > 0) std::cerr << "the daemon admitted " << granted << " of the keys\n";
  return status.ok() ? failure : status;
}

}  // namespace holdfast::bench
