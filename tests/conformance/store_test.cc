// SPDX-License-Identifier: Apache-2.0
#include "tests/conformance/store_test.h"

#include "absl/strings/match.h"

namespace holdfast::testing {

void StoreTest::SetUp() {
  environment_ = GetParam().make();
  ASSERT_NE(environment_, nullptr) << "the store's environment does not come up";
  client_ = std::make_unique<StoreClient>(&loop_, environment_->MakeStore(&loop_));
  ASSERT_TRUE(client_->StartAndWait())
      << (client_->events().empty() ? "no event" : client_->events().back().detail);
  WaitUntilAdmitted(*client_);
}

void StoreTest::WaitUntilAdmitted(StoreClient& daemon) {
  if (!environment_->has_replicas()) return;
  AcquireOp probe = Acquire(Hold("k", "nobody"));
  probe.operation = operation::Probe{};
  As<Busy>(Decision(daemon, probe, daemon.Ask(probe)));
}

void StoreTest::TearDown() {
  if (client_ == nullptr) return;
  EXPECT_EQ(client_->unexpected_replies(), 0u);
}

HoldRef StoreTest::Hold(const std::string& key, const std::string& owner,
                        const std::string& session) {
  HoldRef hold;
  hold.name = {"default", key};
  hold.owner = owner + "-of-sixteen-bytes";
  hold.hold_id = "hold-" + owner + "-" + session;
  hold.session = session;
  return hold;
}

AcquireOp StoreTest::Acquire(const HoldRef& hold) const {
  AcquireOp op;
  op.hold = hold;
  op.lease = absl::Seconds(20);
  return op;
}

ReleaseOp StoreTest::Release(const HoldRef& hold, ReleaseKind kind, const std::string& op_id) {
  ReleaseOp op;
  op.hold = hold;
  op.kind = kind;
  op.op_id = op_id;
  return op;
}

Result StoreTest::Decision(StoreClient& daemon, const decltype(StoreRequest::op)& op,
                           Result result) {
  const auto is_postponed = [&] {
    if (std::holds_alternative<InGrace>(result)) return environment_->has_replicas();
    const auto* failure = std::get_if<StoreFailure>(&result);
    return failure != nullptr && environment_->moves_keys() &&
           std::holds_alternative<RenewOp>(op) &&
           absl::StrContains(failure->message, "is being moved");
  };
  const BootTime end = loop_.clock().Now() + kTestTimeout;
  while (is_postponed() && loop_.clock().Now() < end) {
    loop_.RunFor(absl::Milliseconds(1));
    result = daemon.Ask(op);
  }
  return result;
}

Granted StoreTest::AcquireWhenFree(const AcquireOp& op, absl::Duration limit) {
  const BootTime end = loop_.clock().Now() + limit;
  for (;;) {
    const bool is_last = loop_.clock().Now() >= end;
    const Result result = client_->Ask(op);
    if (is_last || std::holds_alternative<Granted>(result)) return As<Granted>(result);
    loop_.RunFor(absl::Milliseconds(1));
  }
}

}  // namespace holdfast::testing
