// SPDX-License-Identifier: Apache-2.0
//
// Handles the Release and Undo commands, and the store's response to every kind of release.
//
// The release of a session's hold is repeated until the store has applied it, even if its caller
// has already got UNAVAILABLE. The hold is not renewed while the release of its last count is
// pending.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/requests/retries.h"
#include "src/engine/waiting/scheduler.h"
#include "src/engine/waiting/shared_queue.h"
#include "src/engine/waiting/wait_queue.h"

namespace holdfast::engine {

class Releases {
 public:
  Releases(Context* ctx, Holds* holds, SharedQueue* shared_queue, WaitQueue* queue,
           Scheduler* scheduler, Retries* retries)
      : ctx_(*ctx),
        holds_(*holds),
        shared_queue_(*shared_queue),
        queue_(*queue),
        scheduler_(*scheduler),
        retries_(*retries) {}

  void Handle(Release&& command);
  void Handle(const engine::Undo& command);
  // After the confirmation of a resume: completes the releases that had to wait for it.
  void Handle(const ConfirmResume& command);
  // Reverts one grant, as if it had never been made.
  void Undo(const Grant& grant);

  // The response to a ReleaseOne.
  void OnReleased(Key& key, const KeyRequest& request, const StoreReply& reply);
  // The response to a release that no client asked for (Cleanup), or to the undo of a grant.
  void OnCleanup(Key& key, const KeyRequest& request, const StoreReply& reply);

 private:
  // The release succeeded. A retry gets the same response.
  void Finish(const ReleaseOne& release, ReleaseAnswer answer);
  // The release had no effect.
  void Refuse(const ReleaseOne& release, const absl::Status& why);
  // The store's first response was lost. Either this release ended the hold, or it had ended
  // before.
  void FinishUnknown(const ReleaseOne& release);
  void OnGone(const KeyRequest& request, const HoldGone& gone, Hold* hold);
  // Releases and drops the hold if only re-entries are left whose grants the client never got.
  void ReleaseSurplus(Hold& hold);
  // Subtracts one count from a hold that the store has lost.
  void ReleaseForgotten(Hold& hold);
  // Whether the store no longer remembered the op that was to be undone. If so, this queues the
  // release of one count instead.
  bool WasForgotten(Key& key, const KeyRequest& undo, const Released& released, Hold* hold);
  // The hold that an undone attempt had re-entered, if this daemon has its record.
  Hold* JoinedBy(const Key& key, const KeyRequest& undo) const;
  // The store keeps the released key for another daemon, or for a minimum hold or release delay.
  void NoteReservation(Key& key, const Released& released);

  Context& ctx_;
  Holds& holds_;
  SharedQueue& shared_queue_;
  WaitQueue& queue_;
  Scheduler& scheduler_;
  Retries& retries_;
};

}  // namespace holdfast::engine
