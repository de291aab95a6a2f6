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

constexpr absl::string_view kScanCount = "200";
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
  if (!layout_.Refusal({op.ns, "x"}).empty()) return responder_.Answer(request.id, ListPage{});
  const std::string cursor = op.cursor.empty() ? "0" : op.cursor;
  const std::string pattern = layout_.ScanPattern(op.ns, op.prefix);
  const uint64_t id = request.id;
  const auto on_reply = [this, request = std::move(request)](const redisReply* reply) {
    if (reply == nullptr) return responder_.AnswerUnreachable(request.id, false);
    OnScanned(request, *reply);
  };
  if (!connection_.Call({"SCAN", cursor, "MATCH", pattern, "COUNT", kScanCount}, on_reply)) {
    responder_.AnswerUnreachable(id, false);
  }
}

void Inspector::OnScanned(StoreRequest request, const redisReply& reply) {
  if (reply.type != REDIS_REPLY_ARRAY || reply.elements != 2) {
    return responder_.Answer(
        request.id, IsError(&reply) ? Refusal(absl::StrCat("SCAN: ", TextOf(&reply)), false)
                                    : Unexpected(reply));
  }
  const ListOp& op = std::get<ListOp>(request.op);
  auto command = std::make_unique<Command>(Script::kInspect);
  const std::string cursor(TextOf(reply.element[0]));
  if (cursor != "0") command->page.next_cursor = cursor;
  std::vector<KeyName>& names = command->names;
  for (size_t i = 0; i < reply.element[1]->elements; ++i) {
    auto name = layout_.ParseLockKey(op.ns, op.prefix, TextOf(reply.element[1]->element[i]));
    if (name.has_value()) names.push_back(*std::move(name));
  }
  // SCAN may return a key twice.
  std::sort(names.begin(), names.end());
  names.erase(std::unique(names.begin(), names.end()), names.end());
  if (names.empty()) return responder_.Answer(request.id, std::move(command->page));
  layout_.SortBySlot(names);
  command->requests.push_back(std::move(request));
  batcher_.Send(std::move(command));
}

void Inspector::OnReply(std::unique_ptr<Command> command, const redisReply& reply) {
  const size_t rows = reply.type == REDIS_REPLY_ARRAY ? reply.elements : 0;
  if (rows == 0 || rows > command->names.size()) {
    return responder_.Answer(command->requests[0].id, Unexpected(reply));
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
    LookedAt looked_at = DecodeReport(*rows.element[i], command->names[i]);
    // A key that is not a lock is left out.
    const auto* failure = std::get_if<StoreFailure>(&looked_at);
    if (failure != nullptr && failure->kind != StoreFailureKind::kWrongType) {
      return responder_.Answer(id, Result(*failure));
    }
    auto* report = std::get_if<KeyReport>(&looked_at);
    if (report != nullptr && !report->free()) command->page.keys.push_back(std::move(*report));
  }
  command->names.erase(command->names.begin(),
                       command->names.begin() + static_cast<std::ptrdiff_t>(rows.elements));
  if (command->names.empty()) return responder_.Answer(id, std::move(command->page));
  batcher_.Send(std::move(command));
}

void Inspector::OnHolders(std::unique_ptr<Command> command, const redisReply& row) {
  const uint64_t id = command->requests[0].id;
  const bool first = command->after.empty();
  LookedAt looked_at = DecodeReport(row, command->names[0], &command->after);
  auto* report = std::get_if<KeyReport>(&looked_at);
  KeyReport& whole = command->report;
  if (first) {
    if (report == nullptr) return responder_.Answer(id, std::get<StoreFailure>(looked_at));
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
  responder_.Answer(id, std::move(whole));
}

}  // namespace holdfast::redis
