// SPDX-License-Identifier: Apache-2.0
#include <atomic>
#include <memory>
#include <utility>

#include "server/codec/decode.h"
#include "server/fleet/fleet_report.h"
#include "server/grpc/services.h"

namespace holdfast::server {
namespace {

// A cancelled call ends at once, so that a silent store cannot delay the daemon's shutdown.
class ListDaemonsCall final : public CallOver<UnaryTransport> {
 public:
  explicit ListDaemonsCall(std::unique_ptr<UnaryTransport> call) : CallOver(std::move(call)) {}

  // The bulk thread asks and encodes, so that gRPC's thread and the loop stay free for locks.
  void Start(const Front& front, std::shared_ptr<ListDaemonsCall> self) {
    self_ = std::move(self);
    v1::ListDaemonsRequest message;
    if (const absl::Status status = Decode(request(), message); !status.ok()) return Answer(status);
    const uint64_t lane = front.connections->Of(context())->lane;
    const auto on_report = [weak = std::weak_ptr(self_), &front,
                            lane](absl::StatusOr<FleetReport> report) {
      front.bulk->Post(lane, [weak, report = std::move(report)] {
        if (const auto call = weak.lock()) call->Answer(report);
      });
    };
    front.bulk->Post(
        lane, [&front, on_report] { front.loop->ReportFleet(/*with_activity=*/false, on_report); });
  }

 private:
  void Answer(const absl::StatusOr<FleetReport>& report) {
    if (finished_.exchange(true)) return;
    if (report.ok()) return FinishWith(Encode(report->daemons));
    FinishWithError(ToGrpcStatus(report.status(), context()));
  }

  void OnCancel() override { Answer(absl::CancelledError()); }
  void OnDone() override { self_.reset(); }

  std::shared_ptr<ListDaemonsCall> self_;
  std::atomic<bool> finished_ = false;
};

}  // namespace

void StartListDaemons(const Front& front, std::unique_ptr<UnaryTransport> transport) {
  const auto call = std::make_shared<ListDaemonsCall>(std::move(transport));
  call->Start(front, call);
}

}  // namespace holdfast::server
