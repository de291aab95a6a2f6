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

Result StoreTest::Decision(const decltype(StoreRequest::op)& op, Result result) {
  if (!std::holds_alternative<RenewOp>(op)) return result;
  const BootTime end = loop_.clock().Now() + kTestTimeout;
  while (environment_->moves_keys() && loop_.clock().Now() < end) {
    const auto* failure = std::get_if<StoreFailure>(&result);
    if (failure == nullptr || !absl::StrContains(failure->message, "is being moved")) break;
    result = client_->Ask(op);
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
