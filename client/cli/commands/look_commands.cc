// SPDX-License-Identifier: Apache-2.0
//
// inspect, ls, ping: these change nothing.
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "client/cli/commands/commands.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/history.h"
#include "client/cli/common/key_text.h"
#include "client/cli/common/quote.h"
#include "client/cli/common/report.h"
#include "client/lib/client.h"
#include "client/lib/convert.h"
#include "src/base/clock.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

using nlohmann::json;

// A key that nobody uses, to ask the store something.
constexpr char kProbeKey[] = "holdfast-ping";

// For each question about the cause. With a silent store, the daemon would not respond.
constexpr absl::Duration kProbeTimeout = absl::Seconds(2);

constexpr absl::Duration kListTimeout = absl::Minutes(1);

// Unless `all` events are wanted, only a loss that is the latest end of a hold is shown.
void AddHistory(const v1::InspectResponse& answer, bool all, json& object, std::string& text) {
  const absl::Time now = absl::FromUnixMillis(MachineWallClock().UnixMillis());
  if (all) {
    object["history"] = json::array();
    absl::StrAppend(&text, answer.history().empty() ? "no recent events" : "recent events",
                    " at this daemon, or recorded jobs and losses at others\n");
  }
  const v1::HistoryEvent* last_loss = nullptr;
  for (const v1::HistoryEvent& event : answer.history()) {
    if (event.kind() == v1::HISTORY_EVENT_KIND_LOST || event.client().daemon_gone())
      last_loss = &event;
    if (event.kind() == v1::HISTORY_EVENT_KIND_RELEASED) last_loss = nullptr;
    if (!all) continue;
    object["history"].push_back(ToJson(event, now));
    absl::StrAppend(&text, "  ", Describe(event, now), "\n");
  }
  if (last_loss == nullptr) return;
  object["last_loss"] = ToJson(*last_loss, now);
  if (!all) absl::StrAppend(&text, "  ", Describe(*last_loss, now), "\n");
}

// What keeps a daemon that answers from serving; OK: nothing that a question can find out.
absl::Status WhyNotServing(client::Client& client) {
  v1::InspectRequest look;
  look.set_key(kProbeKey);
  const auto state = client.Inspect(look);
  if (!state.ok()) return state.status();
  // Only an attempt to take something tells how long a grace period lasts.
  v1::AcquireRequest take;
  take.set_key(kProbeKey);
  *take.mutable_lease() = client::ToMessage(absl::Milliseconds(100));
  const auto answer = client.Acquire(take);
  if (!answer.ok()) return answer.status();
  if (!answer->has_grant()) return absl::OkStatus();
  v1::ReleaseRequest release;
  release.set_key(kProbeKey);
  release.set_owner(answer->grant().owner());
  release.set_hold_id(answer->grant().hold_id());
  return client.Release(release).status();
}

}  // namespace

int Execute(const GlobalOptions& global, const InspectOptions& options) {
  const Report report(global);
  v1::InspectRequest request;
  request.set_namespace_(global.ns);
  request.set_key(options.key);
  request.set_history(true);
  const auto answer = CallAny(global, &v1::LockService::Stub::Inspect, request);
  if (!answer.ok()) return report.Failure(answer.status());
  json object = ToJson(answer->state());
  std::string text = Describe(answer->state());
  AddHistory(*answer, options.history, object, text);
  report.Answer(object, text);
  return kExitOk;
}

int Execute(const GlobalOptions& global, const ListOptions& options) {
  const Report report(global);
  const auto daemons = DaemonsOf(global);
  if (!daemons.ok()) return report.Failure(daemons.status());
  v1::ListRequest request;
  request.set_namespace_(global.ns);
  request.set_prefix(options.prefix);
  request.set_include_awaited(true);
  bool has_printed = false;
  const auto list = [&](v1::LockService::Stub& stub, grpc::ClientContext& context) {
    const auto reader = stub.List(&context, request);
    for (v1::ListResponse page; reader->Read(&page);) {
      for (const v1::KeyState& state : page.keys()) report.Answer(ToJson(state), Describe(state));
      has_printed |= !page.keys().empty();
    }
    return reader->Finish();
  };
  absl::Status status;
  const auto attempt = [&] {
    status = (*daemons)->calls.Stream(list, kListTimeout).status;
    return has_printed ? absl::OkStatus() : status;  // another daemon would repeat those keys
  };
  if (absl::Status refused = (*daemons)->dialer.Retry(attempt); !refused.ok()) status = refused;
  if (!status.ok()) return report.Failure(status);
  if (has_printed) return kExitOk;
  const auto channel = ConnectToServing(global);
  const std::string grace = channel.ok() ? GracePeriodOf(*channel, global.ns, options.prefix) : "";
  if (!grace.empty())
    report.Note("grace_period", absl::StrCat("no locks, and no grants: ", Plain(grace)));
  return kExitOk;
}

int Execute(const GlobalOptions& global, const PingOptions& /*options*/) {
  const Report report(global);
  std::string address;
  const auto channel = ConnectToServing(global, &address);
  if (!channel.ok()) return report.Failure(channel.status());
  client::Client client(*channel);
  const MachineClock clock;
  // The first call connects; the second one is what a call takes.
  auto serving = client.IsServing();
  const BootTime start = clock.Now();
  if (serving.ok()) serving = client.IsServing();
  const absl::Duration round_trip = clock.Now() - start;
  if (!serving.ok()) return report.Failure(serving.status());

  absl::Status why;
  if (!*serving) {
    client::Client probe(*channel, kProbeTimeout);
    why = WhyNotServing(probe);
    if (absl::IsDeadlineExceeded(why)) {
      why = Fail(Reason::kStoreUnreachable, "",
                 "the store did not respond within " + absl::FormatDuration(kProbeTimeout));
    }
    // It may have begun to serve in between.
    if (why.ok()) why = absl::UnknownError("the daemon reported that it is not serving; try again");
    if (ExitCodeOf(why) == kExitDenied) {
      why = absl::UnknownError("the policy does not let you see the cause; see the daemon's log");
    }
  }
  GlobalOptions of_responder = global;
  of_responder.address = address;
  const std::string trouble = why.ok() ? "" : Explain(why, of_responder);
  json object = {{"address", address},
                 {"round_trip_us", absl::ToInt64Microseconds(round_trip)},
                 {"serving", *serving},
                 {"reason", std::string(why.ok() ? "" : ReasonName(ReasonOf(why)))},
                 {"message", trouble}};
  if (const auto retry = RetryAfterOf(why)) {
    object["retry_after_ms"] = absl::ToInt64Milliseconds(*retry);
  }
  report.Answer(object,
                absl::StrCat(address, ": ", *serving ? "serving" : "not serving", ", round trip ",
                             absl::FormatDuration(absl::Trunc(round_trip, absl::Microseconds(1))),
                             "\n", trouble, trouble.empty() ? "" : "\n"));
  return *serving ? kExitOk : kExitUnavailable;
}

}  // namespace holdfast::cli
