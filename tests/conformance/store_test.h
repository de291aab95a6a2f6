// SPDX-License-Identifier: Apache-2.0
//
// The body of the conformance tests: a fixture over any store. To add a store,
// add a StoreKind to stores.cc.
#pragma once

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "tests/support/test_loop.h"

namespace holdfast::testing {

// Keeps whatever a store needs (a server, a folder) and makes the store. Nothing
// is held in a fresh environment, and no grace period runs.
class StoreEnvironment {
 public:
  virtual ~StoreEnvironment() = default;
  virtual std::unique_ptr<Store> MakeStore(TestLoop* loop) = 0;
  // Whether keys are moved from server to server meanwhile. A listing may name one twice then, or
  // miss one, and a wake-up may be lost.
  virtual bool moves_keys() const { return false; }
  // Whether several stores that it makes are daemons on the same data.
  virtual bool shared() const { return true; }
  virtual bool has_replicas() const { return false; }
  // What a store may refuse or leave out; docs/stores/ says so of each that does.
  virtual bool has_permits() const { return true; }
  virtual bool has_lines() const { return true; }
  virtual bool tells_in_order() const { return true; }  // those who watch
  // Whether every server has the watch. A quorum is enough to confirm it.
  virtual bool is_watched_everywhere() const { return true; }
  // Whether it can be one of several that keep holds together, and is not itself made of such.
  virtual bool keeps_agreements() const { return true; }
};

struct StoreKind {
  std::string name;
  std::function<std::unique_ptr<StoreEnvironment>()> make;
};
inline void PrintTo(const StoreKind& kind, std::ostream* out) { *out << kind.name; }

std::vector<StoreKind> AllStoreKinds();

// A store may count in whole milliseconds, on a wall clock that is being corrected: the holder's
// safety margin, at least 10 ms, is for that.
inline constexpr absl::Duration kClockTolerance = absl::Milliseconds(5);

// How long a short lease may take to end. The default lease of these tests is twice as long.
inline constexpr absl::Duration kExpiryLimit = absl::Seconds(10);

class StoreTest : public ::testing::TestWithParam<StoreKind> {
 protected:
  void SetUp() override;
  void TearDown() override;

  // A hold of `session` by `owner` (spelt out to the length of one), with an id made of both.
  static HoldRef Hold(const std::string& key, const std::string& owner,
                      const std::string& session = "s1");

  AcquireOp Acquire(const HoldRef& hold) const;
  static ReleaseOp Release(const HoldRef& hold, ReleaseKind kind = ReleaseKind::kOne,
                           const std::string& op_id = "");

  // The modes in which several may have a key.
  std::vector<Mode> ModesOfSeveral() const {
    if (!environment_->has_permits()) return {Mode::kShared};
    return {Mode::kShared, Mode::kPermit};
  }

  // Asks, and fails the test where the answer is of another kind.
  template <typename T>
  T Expect(decltype(StoreRequest::op) op) {
    return As<T>(Decision(*client_, op, client_->Ask(op)));
  }
  // Returns `result`, unless `op` is a renewal whose slot is moving, or an acquire whose replicas
  // do not know the daemon yet. It is then repeated, as the engine does.
  Result Decision(StoreClient& daemon, const decltype(StoreRequest::op)& op, Result result);
  // A store reports kUp before a slow replica knows the daemon, and grants only afterwards.
  void WaitUntilAdmitted(StoreClient& daemon);
  template <typename T>
  T As(const Result& result) {
    EXPECT_TRUE(std::holds_alternative<T>(result)) << "the answer is of kind " << result.index();
    const auto* failure = std::get_if<StoreFailure>(&result);
    EXPECT_TRUE(failure == nullptr) << failure->message;
    return std::holds_alternative<T>(result) ? std::get<T>(result) : T();
  }

  // Asks again and again until the key is granted: for expiries. Fails if it refuses a request
  // that was sent after `limit`.
  Granted AcquireWhenFree(const AcquireOp& op, absl::Duration limit);

  TestLoop loop_;
  std::unique_ptr<StoreEnvironment> environment_;
  std::unique_ptr<StoreClient> client_;
};

}  // namespace holdfast::testing
