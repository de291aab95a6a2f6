// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/observer.h"

#include <algorithm>

#include "client/cpp/failures.h"
#include "client/lib/backoff.h"
#include "client/lib/convert.h"
#include "client/lib/failure_detector.h"
#include "client/lib/fork_guard.h"
#include "client/lib/stop.h"
#include "holdfast/v1/lock.grpc.pb.h"
#include "src/base/names.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

// A watch is replaced this often, because behind a proxy its probes can reach another daemon.
constexpr absl::Duration kWatchLifetime = absl::Seconds(30);

// Turns a key's state and watch events into changes of leader.
class Observer {
 public:
  Observer(Dialer& dialer, const std::string& key_namespace, const std::string& key,
           const LeaderCallback& on_change, const std::stop_token& stop)
      : dialer_(dialer), namespace_(key_namespace), key_(key), on_change_(on_change), stop_(stop) {}

  absl::Status Run() {
    const MachineClock clock;
    const BootTime start = clock.Now();
    absl::Status refusal;  // says more than another daemon's absence
    for (size_t turn = 0;; ++turn) {
      const auto channel = dialer_.Dial(turn);
      absl::Status status = channel.ok() ? Follow(*channel, turn)
                                         : absl::UnavailableError(channel.status().message());
      if (done_) return absl::OkStatus();
      if (stop_.stop_requested()) return StoppedError();
      if (absl::IsUnavailable(status)) {
        if (ReasonOf(status) != Reason::kUnspecified) refusal = status;
        if (!refusal.ok()) status = refusal;
      }
      const bool in_time = clock.Now() - start < dialer_.RetryPeriod(absl::InfiniteDuration());
      if (!status.ok() && !(absl::IsUnavailable(status) && in_time))
        return WithAdvice(dialer_, status);
      Pause(backoff_.Next(), stop_);
    }
  }

 private:
  absl::Status Follow(const std::shared_ptr<grpc::Channel>& channel, size_t turn) {
    v1::LockService::Stub stub(channel);
    // Finds a silent address sooner than the watch's deadline would.
    absl::Status status = Inspect(stub).status();
    if (!status.ok()) return status;
    dialer_.NoteConnected();
    v1::WatchRequest request;
    request.set_namespace_(namespace_);
    request.set_prefix(key_);
    request.set_exact(true);
    FailureDetector detector(dialer_, channel, turn);
    const std::shared_ptr<void> probing = detector.Watch();
    const EitherStop abandon(stop_, detector.failed());
    StoppableCall call(kWatchLifetime, abandon.token());
    const auto reader = stub.Watch(&call.context, request);
    stale_ = true;
    for (v1::WatchResponse response; status.ok() && !done_ && reader->Read(&response);) {
      backoff_.Reset();
      for (const v1::WatchEvent& event : response.events()) Apply(event);
      if (stale_) status = Refresh(stub);
    }
    if (done_ || !status.ok()) call.context.TryCancel();
    status.Update(PublicError(StatusOf(reader->Finish(), call.context)));
    return status;
  }

  absl::StatusOr<v1::KeyState> Inspect(v1::LockService::Stub& stub) {
    v1::InspectRequest request;
    request.set_namespace_(namespace_);
    request.set_key(key_);
    v1::InspectResponse response;
    StoppableCall call(dialer_.AttemptTimeout(), stop_);
    const grpc::Status status = stub.Inspect(&call.context, request, &response);
    if (!status.ok()) return PublicError(StatusOf(status, call.context));
    return response.state();
  }

  absl::Status Refresh(v1::LockService::Stub& stub) {
    const absl::StatusOr<v1::KeyState> state = Inspect(stub);
    if (!state.ok()) return state.status();
    stale_ = false;
    // A deposed leader is listed until it acknowledges its loss.
    const bool vacant = state->holders().empty() || state->fencing_token() == ended_term_;
    Report(vacant ? Leader() : Leader{state->holders(0).note(), state->fencing_token()});
    return absl::OkStatus();
  }

  void Apply(const v1::WatchEvent& event) {
    if (event.kind() == v1::WATCH_EVENT_KIND_GAP) stale_ = true;
    if (event.key() != key_) return;
    // An event can be older than the last inspection.
    if (event.kind() == v1::WATCH_EVENT_KIND_GRANTED && event.fencing_token() > last_term_) {
      Report({event.note(), event.fencing_token()});
    }
    const bool ended =
        event.kind() == v1::WATCH_EVENT_KIND_RELEASED || event.kind() == v1::WATCH_EVENT_KIND_LOST;
    if (ended) ended_term_ = std::max(ended_term_, event.fencing_token());
    if (ended && event.fencing_token() == current_term_) Report({});
  }

  void Report(const Leader& leader) {
    if (done_ || leader.token == current_term_) return;
    current_term_ = leader.token;
    last_term_ = std::max(last_term_, leader.token);
    done_ = !on_change_(leader.token == 0 ? std::nullopt : std::optional(leader));
  }

  const GrpcUse grpc_use_;
  Dialer& dialer_;
  const std::string& namespace_;
  const std::string& key_;
  const LeaderCallback& on_change_;
  const std::stop_token& stop_;
  Backoff backoff_;
  int64_t current_term_ = -1;  // zero during a vacancy
  int64_t last_term_ = 0;
  int64_t ended_term_ = 0;
  bool stale_ = true;
  bool done_ = false;
};

}  // namespace

absl::Status ObserveElection(Dialer& dialer, const std::string& key_namespace,
                             const std::string& key, const LeaderCallback& on_change,
                             const std::stop_token& stop) {
  if (absl::Status status = CheckKey(key, "election"); !status.ok()) return status;
  return Observer(dialer, key_namespace, key, on_change, stop).Run();
}

}  // namespace holdfast::client
