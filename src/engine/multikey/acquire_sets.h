// SPDX-License-Identifier: Apache-2.0
//
// AcquireAll: several keys, all or nothing. Each key is an ordinary acquire, with the engine as its
// caller.
//
// If this daemon knows of no holder or waiter for any of the keys, all are tried in parallel, in
// one round trip. Otherwise, or if that fails, they are acquired one by one in the order of their
// names:
//
//  * With nothing held, the set waits for one key: the lowest, or the one that was last busy.
//  * If the next key sorts after all held ones, it waits until kMaxPartialHold has passed, or a
//    quarter of the lease if that is less.
//  * Otherwise it tries that key once.
//
// If it does not get the next key, the set undoes its grants and waits for that key first. So sets
// wait for each other only in ascending order, which rules out cycles, and a set that holds some
// keys never waits for longer than kMaxPartialHold.
#pragma once

#include <memory>

#include "src/base/clock.h"
#include "src/base/large_map.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/multikey/acquire_set.h"
#include "src/engine/requests/acquires.h"
#include "src/engine/requests/releases.h"
#include "src/engine/requests/retries.h"
#include "src/engine/waiting/wait_queue.h"

namespace holdfast::engine {

class AcquireSets {
 public:
  using All = LargeMap<LocalId, std::unique_ptr<AcquireSet>>;

  AcquireSets(Context* ctx, Holds* holds, Watchdog* watchdog, WaitQueue* queue, Retries* retries,
              Acquires* acquires, Releases* releases)
      : ctx_(*ctx),
        holds_(*holds),
        watchdog_(*watchdog),
        queue_(*queue),
        retries_(*retries),
        acquires_(*acquires),
        releases_(*releases) {}

  void Handle(AcquireAll command);
  // The response to the acquire of a member.
  void OnReply(Reply reply);
  void OnTimer(LocalId set);

  // These three do for sets what WaitQueue's methods of the same names do for waiters.
  void Cancel(ReplyTo caller);
  void OnChannelClosed(uint64_t channel);
  void ForgetEarlierStreams(LocalId set, uint64_t channel);

  // An operator has ended this hold of the key at once, or all its holds if `hold_id` is empty.
  void NoteForced(const KeyName& name, absl::string_view hold_id);
  // Undoes the set's grants and pending acquires, responds, and deletes it. It may be gone already.
  void End(LocalId set, const Response& response);

  const All& all() const { return sets_; }

 private:
  // Recognizes a retry, as Acquires::WasRunBefore does.
  bool WasRunBefore(AcquireAll* command, bool on_stream, AcquireSet* set);
  bool MayTryAtOnce(const AcquireSet& set) const;
  // Acquires the next key, or completes the set if there is none.
  void TryNextMember(AcquireSet& set);
  void TryMember(AcquireSet& set, size_t member);
  void StartOver(AcquireSet& set, size_t first);
  void OnMemberRefused(AcquireSet& set, size_t member, const Response& response);
  bool AllStillHeld(const AcquireSet& set) const;
  void Complete(AcquireSet& set);
  void CompleteMember(const AcquireSet& set, SetMember& member, BootTime complete);
  void UndoMembers(AcquireSet& set);
  // Whether an incomplete set has been granted the hold.
  bool IsMember(const Hold& hold) const;
  void Forget(AcquireSet& set);

  Context& ctx_;
  Holds& holds_;
  Watchdog& watchdog_;
  WaitQueue& queue_;
  Retries& retries_;
  Acquires& acquires_;
  Releases& releases_;
  All sets_;
  CallerIndex callers_;
  LargeMap<uint64_t, LocalId> by_request_;  // the set of each pending acquire
};

}  // namespace holdfast::engine
