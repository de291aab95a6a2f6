// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/promises.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "src/base/lock_modes.h"

namespace holdfast::sim {
namespace {

size_t HashOfId(const std::string& id) { return std::hash<std::string>()(id); }

// Whom the request concerns; null: no hold.
const HoldRef* NamedBy(const StoreRequest& request) {
  if (const auto* op = std::get_if<AcquireOp>(&request.op)) return &op->hold;
  if (const auto* op = std::get_if<ReleaseOp>(&request.op)) return &op->hold;
  if (const auto* op = std::get_if<RenewOp>(&request.op)) return &op->hold;
  return nullptr;
}

const KeyName* KeyOf(const StoreRequest& request) {
  if (const HoldRef* ref = NamedBy(request)) return &ref->name;
  if (const auto* op = std::get_if<PassOnOp>(&request.op)) return &op->name;
  const auto* force = std::get_if<ForceOp>(&request.op);
  return force != nullptr ? &force->name : nullptr;
}

bool IsReclaim(const StoreRequest& request) {
  const auto* op = std::get_if<AcquireOp>(&request.op);
  return op != nullptr && op->is<operation::Reclaim>();
}

bool Names(const StoreRequest& request, const table::HoldRecord& hold) {
  if (const auto* force = std::get_if<ForceOp>(&request.op)) {
    return force->within != absl::InfiniteDuration() && force->hold_id == hold.hold_id;
  }
  const HoldRef* ref = NamedBy(request);
  if (ref == nullptr || ref->owner != hold.owner || ref->session != hold.session) return false;
  if (std::holds_alternative<AcquireOp>(request.op)) return true;
  const auto* release = std::get_if<ReleaseOp>(&request.op);
  if (release != nullptr && release->kind == ReleaseKind::kUndo) return true;
  return ref->hold_id == hold.hold_id && ref->epoch >= hold.epoch;
}

bool IsCommand(const std::string& op_id) { return absl::StartsWith(op_id, "ac"); }

}  // namespace

Promises::KeyPast& Promises::PastOf(const KeyName& name) {
  for (KeyPast& past : past_) {
    if (past.name == name) return past;
  }
  past_.emplace_back().name = name;
  return past_.back();
}

// ---- What the store does

void Promises::BeforeRequest(const StoreRequest& request) {
  const KeyName* name = KeyOf(request);
  if (name == nullptr) return;
  bystanders_.clear();
  named_before_ = 0;
  remembered_ = false;
  line_before_ = server_->table().lines().LineOf(*name);
  const table::KeyRecord* record = server_->table().Find(*name);
  if (record == nullptr) return;
  const auto* force = std::get_if<ForceOp>(&request.op);
  if (force != nullptr && force->immediate) return;
  if (IsReclaim(request)) return;  // what was ended before the data was lost may give way to it
  for (const table::HoldRecord& hold : record->holds) {
    if (hold.deadline <= server_->Now()) continue;
    if (Names(request, hold)) {
      named_before_ = hold.count;
      const auto* op = std::get_if<AcquireOp>(&request.op);
      remembered_ = op != nullptr && std::count(hold.ops.begin(), hold.ops.end(), op->op_id) > 0;
    } else {
      bystanders_.push_back(Bystander{HashOfId(hold.hold_id), hold.count, hold.deadline});
    }
  }
}

void Promises::AfterRequest(const StoreRequest& request, const StoreReply& reply) {
  const KeyName* name = KeyOf(request);
  if (name == nullptr) return;
  const table::KeyRecord* record = server_->table().Find(*name);
  CheckBystanders(record);
  if (record != nullptr) CheckRecord(*name, *record);
  if (const auto* op = std::get_if<AcquireOp>(&request.op)) {
    if (op->is<operation::Reclaim>() && std::holds_alternative<Granted>(reply.result)) {
      checker_->Count("reclaims");
    }
    if (const auto* granted = std::get_if<Granted>(&reply.result); granted && !granted->replayed) {
      CheckNewToken(*op, *granted);
      CheckOrder(*op, *granted);
      CountCommand(*op, *granted);
    }
  } else if (const auto* op = std::get_if<ReleaseOp>(&request.op)) {
    if (op->kind == ReleaseKind::kUndo) UncountCommand(*op);
    checker_->NoteChange();
  }
}

void Promises::CheckOrder(const AcquireOp& op, const Granted& granted) {
  const bool is_fifo = op.attempt() != nullptr && op.attempt()->place.number > 0;
  const bool joins = !bystanders_.empty() && granted.owner_count == 1;
  if (!is_fifo || !joins || line_before_.empty()) return;
  const Place& earliest = line_before_.front().place;
  const Place* const first = server_->table().lines().First(op.hold.name, server_->Now());
  if (first != nullptr && *first == earliest && earliest.daemon != op.attempt()->place.daemon) {
    Break("a FIFO request joined ", op.hold.name.key, " ahead of a waiter at another daemon");
  }
}

void Promises::CheckBystanders(const table::KeyRecord* record) {
  for (const Bystander& before : bystanders_) {
    const table::HoldRecord* now = nullptr;
    if (record != nullptr) {
      for (const table::HoldRecord& hold : record->holds) {
        if (HashOfId(hold.hold_id) == before.hold) now = &hold;
      }
    }
    if (now == nullptr) return Break("a request ended a hold that is not its own");
    if (now->count != before.count || now->deadline != before.deadline) {
      return Break("a request changed hold ", now->hold_id, ", which is not its own");
    }
  }
}

void Promises::CheckRecord(const KeyName& name, const table::KeyRecord& record) {
  size_t owners = 0;
  for (size_t i = 0; i < record.holds.size(); ++i) {
    if (record.holds[i].count == 0) Break("a hold of ", name.key, " without a count");
    const bool seen =
        std::any_of(record.holds.begin(), record.holds.begin() + static_cast<ptrdiff_t>(i),
                    [&](const auto& h) { return h.owner == record.holds[i].owner; });
    owners += seen ? 0 : 1;
  }
  if (RulesOf(record.mode).alone && owners > 1) Break("two owners of ", name.key);
  if (RulesOf(record.mode).limited &&
      owners + record.kept_permits.size() > std::max(record.limit, checker_->largest_limit())) {
    Break("too many permits of ", name.key);
  }
}

void Promises::CheckNewToken(const AcquireOp& op, const Granted& granted) {
  KeyPast& past = PastOf(op.hold.name);
  if (granted.owner_count > 1) return;
  const table::KeyRecord* record = server_->table().Find(op.hold.name);
  const bool joins = ShareToken(op.mode) && record != nullptr && record->holds.size() > 1;
  if (joins ? granted.token != past.granted_token : granted.token <= past.granted_token) {
    Break("the store gave out token ", granted.token, " of ", op.hold.name.key, " after ",
          past.granted_token);
  }
  past.granted_token = std::max(past.granted_token, granted.token);
}

// An id counts within one life of a daemon, and in the store as long as the hold remembers it.
void Promises::CountCommand(const AcquireOp& op, const Granted& granted) {
  if (!IsCommand(op.op_id)) return;
  Counted& counted = counted_[{op.op_id, op.hold.name.key, op.hold.owner}];
  const std::string life(op.hold.hold_id.view().substr(0, 8));
  const bool stands = counted.times > 0 && counted.hold_id == granted.hold_id && named_before_ > 0;
  // Of what a restart made the store forget, only what was answered is put back.
  const bool forgotten = counted.at <= server_->lost_data_at();
  if (stands && (remembered_ || (life == counted.life && !forgotten))) {
    Break("the command ", op.op_id, " was counted twice for ", granted.hold_id);
  }
  counted = Counted{granted.hold_id, life, 1, world_->now()};
}

void Promises::UncountCommand(const ReleaseOp& op) {
  const table::KeyRecord* record = server_->table().Find(op.hold.name);
  uint32_t after = 0;
  if (record != nullptr) {
    for (const table::HoldRecord& hold : record->holds) {
      if (hold.owner == op.hold.owner && hold.session == op.hold.session) after = hold.count;
    }
  }
  if (after >= named_before_) return;
  if (named_before_ - after > 1) Break("an undo took more than one count");
  if (!IsCommand(op.op_id)) return;
  Counted& counted = counted_[{op.op_id, op.hold.name.key, op.hold.owner}];
  if (counted.times != 1) Break("the command ", op.op_id, " was undone twice");
  counted.times = 0;
}

// ---- What daemons say

void Promises::OnEvent(const engine::Event& event) {
  const auto* reply = std::get_if<engine::Reply>(&event.body);
  if (reply == nullptr) return;
  if (const auto* grant = std::get_if<engine::Grant>(&reply->result)) CheckTold(*grant, false);
  if (const auto* all = std::get_if<engine::AllGranted>(&reply->result)) {
    for (const engine::Grant& grant : all->grants) CheckTold(grant, true);
  }
}

// A set is told when it is complete: another permit may have been given out since, and its owner
// may have taken its key once more.
void Promises::CheckTold(const engine::Grant& grant, bool of_set) {
  world_->Mix(static_cast<uint64_t>(grant.token));
  KeyPast& past = PastOf(grant.name);
  const bool shares = ShareToken(grant.mode) && past.told_mode == grant.mode;
  // A copy for a retry may be on its way while its own client gives the hold back.
  const bool copy = std::find(past.told_before.begin(), past.told_before.end(), grant.token) !=
                    past.told_before.end();
  if (!copy) past.told_before.push_back(grant.token);
  bool wrong = (grant.token < past.told_token && !copy) ||
               (grant.token == past.told_token && grant.owner != past.told_owner && !shares);
  if (RulesOf(grant.mode).limited) {
    // An id, for as long as its owner holds: it may be older than another's.
    const auto [it, is_new] = permits_.try_emplace(grant.token, grant.owner);
    const bool taken_now = is_new && !of_set && grant.hold_count == 1;
    const bool by_another = past.told_by != grant.hold_id.view().substr(0, 8);
    wrong =
        it->second != grant.owner || (taken_now && !by_another && grant.token <= past.told_token);
  }
  if (wrong) {
    Break("token ", grant.token, " of ", grant.owner, " after ", past.told_token, " of ",
          past.told_owner);
  }
  if (grant.token < past.told_token) return;
  const std::string by(grant.hold_id.view().substr(0, 8));
  if (grant.token > past.told_token && !past.told_by.empty() && by != past.told_by) {
    checker_->Count("keys that moved to another daemon");
  }
  past.told_token = grant.token;
  past.told_owner = grant.owner;
  past.told_mode = grant.mode;
  past.told_by = by;
}

}  // namespace holdfast::sim
