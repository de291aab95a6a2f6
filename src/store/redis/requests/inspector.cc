// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/requests/inspector.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "src/base/limits.h"

namespace holdfast::redis {
namespace {

// A SCAN aims at this many locks. Among other programs' keys it looks at more keys, up to a number
// that takes the server a millisecond or two.
constexpr size_t kLocksPerScan = 200;
constexpr size_t kMaxScanCount = 2200;
constexpr size_t kMaxScansPerPage = 16;
constexpr size_t kWorkOfLook = 16;

}  // namespace

void Inspector::Inspect(StoreRequest request) {
  auto command = std::make_unique<Command>(Script::kInspect);
  command->work = kWorkOfLook;
  command->names.push_back(std::get<InspectOp>(request.op).name);
  command->requests.push_back(std::move(request));
  batcher_.Send(std::move(command));
}

void Inspector::List(StoreRequest request) {
  const ListOp& op = std::get<ListOp>(request.op);
  if (!layout_.Refusal({op.ns, "x"}).empty()) return responder_.Respond(request.id, ListPage{});
  auto command = std::make_unique<Command>(Script::kInspect);
  command->page.next_cursor = op.cursor.empty() ? "0" : op.cursor;
  command->requests.push_back(std::move(request));
  Scan(std::make_shared<Listing>(Listing{std::move(command), kLocksPerScan, 0}));
}

void Inspector::Scan(const std::shared_ptr<Listing>& listing) {
  const StoreRequest& request = listing->command->requests[0];
  const ListOp& op = std::get<ListOp>(request.op);
  const auto on_reply = [this, listing, id = request.id](const redisReply* reply) {
    if (reply == nullptr) return responder_.RespondUnreachable(id, false);
    OnScanned(listing, *reply);
  };
  if (!connection_.Call(
          {"SCAN", listing->command->page.next_cursor, "MATCH",
           layout_.ScanPattern(op.ns, op.prefix), "COUNT", absl::StrCat(listing->count)},
          on_reply)) {
    responder_.RespondUnreachable(request.id, false);
  }
}

void Inspector::OnScanned(const std::shared_ptr<Listing>& listing, const redisReply& reply) {
  Command* const command = listing->command.get();
  const StoreRequest& request = command->requests[0];
  if (reply.type != REDIS_REPLY_ARRAY || reply.elements != 2) {
    return responder_.Respond(
        request.id, IsError(&reply) ? Refusal(absl::StrCat("SCAN: ", TextOf(&reply)), false)
                                    : Unexpected(reply));
  }
  const ListOp& op = std::get<ListOp>(request.op);
  const absl::string_view cursor = TextOf(reply.element[0]);
  command->page.next_cursor = cursor == "0" ? "" : std::string(cursor);
  std::vector<KeyName>& names = command->names;
  for (size_t i = 0; i < reply.element[1]->elements; ++i) {
    auto name = layout_.ParseLockKey(op.ns, op.prefix, TextOf(reply.element[1]->element[i]));
    if (name.has_value()) names.push_back(*std::move(name));
  }
  if (cursor != "0" && names.size() < kLocksPerScan / 2 && ++listing->scans < kMaxScansPerPage) {
    const size_t matches = std::max<size_t>(reply.element[1]->elements, 1);
    listing->count =
        std::clamp(listing->count * kLocksPerScan / matches, kLocksPerScan, kMaxScanCount);
    return Scan(listing);
  }
  // SCAN may return a key twice.
  std::sort(names.begin(), names.end());
  names.erase(std::unique(names.begin(), names.end()), names.end());
  if (names.empty()) return responder_.Respond(request.id, std::move(command->page));
  layout_.SortBySlot(names);
  batcher_.Send(std::move(listing->command));
}

void Inspector::OnReply(std::unique_ptr<Command> command, const redisReply& reply) {
  const size_t rows = reply.type == REDIS_REPLY_ARRAY ? reply.elements : 0;
  if (rows == 0 || rows > command->names.size()) {
    return responder_.Respond(command->requests[0].id, Unexpected(reply));
  }
  if (std::holds_alternative<ListOp>(command->requests[0].op)) {
    OnKeys(std::move(command), reply);
  } else {
    OnHolders(std::move(command), *reply.element[0]);
  }
}

void Inspector::OnKeys(std::unique_ptr<Command> command, const redisReply& rows) {
  const uint64_t id = command->requests[0].id;
  for (size_t i = 0; i < rows.elements; ++i) {
    Inspected looked_at = DecodeReport(*rows.element[i], command->names[i]);
    // A key that is not a lock is left out.
    const auto* failure = std::get_if<StoreFailure>(&looked_at);
    if (failure != nullptr && failure->kind != StoreFailureKind::kWrongType) {
      return responder_.Respond(id, Result(*failure));
    }
    auto* report = std::get_if<KeyReport>(&looked_at);
    if (report != nullptr && !report->free()) command->page.keys.push_back(std::move(*report));
  }
  command->names.erase(command->names.begin(),
                       command->names.begin() + static_cast<std::ptrdiff_t>(rows.elements));
  if (command->names.empty()) return responder_.Respond(id, std::move(command->page));
  batcher_.Send(std::move(command));
}

void Inspector::OnHolders(std::unique_ptr<Command> command, const redisReply& row) {
  const uint64_t id = command->requests[0].id;
  const bool first = command->after.empty();
  Inspected looked_at = DecodeReport(row, command->names[0], &command->after);
  auto* report = std::get_if<KeyReport>(&looked_at);
  KeyReport& whole = command->report;
  if (first) {
    if (report == nullptr) return responder_.Respond(id, std::get<StoreFailure>(looked_at));
    whole = std::move(*report);
  } else if (report != nullptr) {
    // A holder that renewed meanwhile has moved back in the order and appears again.
    absl::flat_hash_set<std::string> known;
    for (const HolderState& holder : whole.holders) known.insert(holder.hold_id);
    for (HolderState& holder : report->holders) {
      if (known.insert(holder.hold_id).second) whole.holders.push_back(std::move(holder));
    }
  }
  const bool full = whole.holders.size() >= limits::kMaxHoldersInReport;
  if (report != nullptr && !command->after.empty() && !full) {
    return batcher_.Send(std::move(command));
  }
  if (full) whole.holders.resize(limits::kMaxHoldersInReport);
  responder_.Respond(id, std::move(whole));
}

}  // namespace holdfast::redis
