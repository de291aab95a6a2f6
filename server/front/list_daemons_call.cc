// SPDX-License-Identifier: Apache-2.0
#include <utility>

#include "server/codec/decode.h"
#include "server/fleet/fleet_report.h"
#include "server/front/services.h"

namespace holdfast::server {
namespace {

// Lives until the store has answered and gRPC is done with it, even if the client leaves earlier.
class ListDaemonsCall final : public CallOver<UnaryTransport> {
 public:
  explicit ListDaemonsCall(std::unique_ptr<UnaryTransport> call) : CallOver(std::move(call)) {}

  // The bulk thread asks and encodes, so that gRPC's thread and the loop stay free for locks.
  void Start(const Front& front) {
    v1::ListDaemonsRequest message;
    if (const absl::Status status = Decode(request(), message); !status.ok()) return Answer(status);
    const uint64_t lane = front.connections->Of(context())->lane;
    const auto on_report = [this, &front, lane](absl::StatusOr<FleetReport> report) {
      front.bulk->Post(lane, [this, report = std::move(report)] { Answer(report); });
    };
    front.bulk->Post(
        lane, [&front, on_report] { front.loop->ReportFleet(/*with_activity=*/false, on_report); });
  }

 private:
  void Answer(const absl::StatusOr<FleetReport>& report) {
    if (report.ok()) return FinishWith(Encode(report->daemons));
    FinishWithError(ToGrpcStatus(report.status(), context()));
  }

  void OnDone() override { delete this; }
};

}  // namespace

void StartListDaemons(const Front& front, std::unique_ptr<UnaryTransport> call) {
  (new ListDaemonsCall(std::move(call)))->Start(front);
}

}  // namespace holdfast::server
