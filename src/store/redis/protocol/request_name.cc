// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/protocol/request_name.h"

namespace holdfast::redis {
namespace {

struct NameVisitor {
  const KeyName& operator()(const AcquireOp& op) const { return op.hold.name; }
  const KeyName& operator()(const ReleaseOp& op) const { return op.hold.name; }
  const KeyName& operator()(const PassOnOp& op) const { return op.name; }
  const KeyName& operator()(const RenewOp& op) const { return op.hold.name; }
  const KeyName& operator()(const ForceOp& op) const { return op.name; }
  const KeyName& operator()(const InspectOp& op) const { return op.name; }
  const KeyName& operator()(const ListOp&) const { return None(); }
  const KeyName& operator()(const WatchOp&) const { return None(); }
  const KeyName& operator()(const UnwatchOp&) const { return None(); }
  const KeyName& operator()(const TellOp& op) const { return op.news.name; }
  const KeyName& operator()(const ReclaimedOp&) const { return None(); }
  const KeyName& operator()(const SubscribeOp& op) const { return op.name; }
  const KeyName& operator()(const UnsubscribeOp& op) const { return op.name; }

  static const KeyName& None() {
    static const KeyName kNone;
    return kNone;
  }
};

}  // namespace

const KeyName& NameOf(const StoreRequest& request) { return std::visit(NameVisitor{}, request.op); }

}  // namespace holdfast::redis
