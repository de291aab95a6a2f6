// SPDX-License-Identifier: Apache-2.0
#include "tests/differential/describe.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "src/base/lock_modes.h"

namespace holdfast::testing {
namespace {

std::string Text(absl::Duration d) {
  if (d == absl::InfiniteDuration()) return "ever";
  return absl::StrCat(absl::ToInt64Milliseconds(d), "ms");
}

std::string Text(const HoldRef& hold) {
  return absl::StrCat(hold.name.key, " ", hold.owner, " ", hold.hold_id, "/", hold.session, "/",
                      hold.epoch);
}

std::string Text(const Place& place) { return absl::StrCat(place.daemon, "#", place.number); }

std::string Text(const std::vector<HolderState>& holders) {
  std::vector<std::string> texts;
  for (const HolderState& h : holders) {
    // A permit inherits the minimum hold of its owner's expired hold, which Redis removes later.
    texts.push_back(absl::StrCat(
        h.owner, " ", h.hold_id, "/", h.session, " mode ", static_cast<int>(h.mode), " x", h.count,
        " '", h.note, "' for ", Text(h.held_for), " ends in ", Text(h.expires_in), " max ",
        Text(h.max_hold_remaining), " delay ", Text(h.release_delay), h.foreign ? " foreign" : "",
        RulesOf(h.mode).limited ? absl::StrCat(" no. ", h.token)
                                : absl::StrCat(" min ", Text(h.min_hold_remaining))));
  }
  std::sort(texts.begin(), texts.end());
  return absl::StrCat("[", absl::StrJoin(texts, "; "), "]");
}

struct RequestText {
  std::string operator()(const AcquireOp& op) const {
    std::string text =
        absl::StrCat("acquire ", Text(op.hold), " mode ", static_cast<int>(op.mode),
                     op.own_limit ? " own limit " : " limit ", op.limit, " lease ", Text(op.lease),
                     " max ", Text(op.max_hold), " min ", Text(op.min_hold), " delay ",
                     Text(op.release_delay), " age ", Text(op.held_for), " op '", op.op_id, "'");
    const char* const operations[] = {"acquire", "probe", "replay", "take over", "reclaim"};
    absl::StrAppend(&text, " as ", operations[op.operation.index()],
                    op.passes_grace() ? " passes_grace" : "");
    if (const auto* reclaim = op.as<operation::Reclaim>()) {
      absl::StrAppend(&text, " x", reclaim->count, " under ", reclaim->token);
      for (const SharedText& op_id : reclaim->ops) absl::StrAppend(&text, " '", op_id, "'");
    }
    if (const operation::Attempt* const attempt = op.attempt()) {
      const char* const actions[] = {"", " wait", " enqueue", " dequeue", " requeue"};
      absl::StrAppend(&text, actions[static_cast<int>(attempt->queue)],
                      attempt->others_wait ? " others_wait" : "",
                      attempt->refuse_reentry ? " refuse_reentry" : "");
      if (!attempt->place.daemon.empty()) absl::StrAppend(&text, " place ", Text(attempt->place));
    }
    return text;
  }
  std::string operator()(const ReleaseOp& op) const {
    const char* const kinds[] = {"one", "all", "undo"};
    return absl::StrCat("release ", kinds[static_cast<int>(op.kind)], " ", Text(op.hold), " op '",
                        op.op_id, "'", op.repeated ? " repeated" : "");
  }
  std::string operator()(const PassOnOp& op) const {
    const char* const kinds[] = {"writer gone", "leave", "leave all", "unclaimed"};
    return absl::StrCat("pass on ", op.name.key, " ", kinds[static_cast<int>(op.kind)], " ",
                        Text(op.place));
  }
  std::string operator()(const RenewOp& op) const {
    return absl::StrCat("renew ", Text(op.hold), " lease ", Text(op.lease), " mode ",
                        static_cast<int>(op.mode));
  }
  std::string operator()(const ForceOp& op) const {
    return absl::StrCat("force ", op.name.key, " '", op.hold_id, "'", op.immediate ? " now" : "",
                        " within ", Text(op.within));
  }
  template <typename T>
  std::string operator()(const T& /*op*/) const {
    return "?";
  }
};

struct AnswerText {
  bool has_place;

  std::string operator()(const Granted& g) const {
    return absl::StrCat("granted ", g.hold_id, " token ", g.token, " owner x", g.owner_count,
                        " hold x", g.hold_count, " lease ", Text(g.lease_remaining), " max ",
                        Text(g.max_hold_remaining), " age ", Text(g.held_for),
                        g.replayed ? " replayed" : "", " mode ", static_cast<int>(g.mode),
                        g.more_fit ? " more fit" : "",
                        g.others_first && has_place ? " others first" : "");
  }
  std::string operator()(const Busy& b) const {
    return absl::StrCat("busy ", Text(b.holders), " free in ", Text(b.free_in), " handed to '",
                        b.handed_to, "'");
  }
  std::string operator()(const ReentryRefused&) const { return "re-entry refused"; }
  std::string operator()(const ModeRefused& m) const {
    return absl::StrCat("mode refused: ", static_cast<int>(m.held), " limit ", m.limit);
  }
  std::string operator()(const Released& r) const {
    return absl::StrCat("released owner x", r.owner_count, " hold x", r.hold_count,
                        r.freed ? " freed" : "", " kept ", Text(r.kept_for), " handed to '",
                        r.handed_to, "'", r.unchanged ? " unchanged" : "");
  }
  std::string operator()(const HoldGone& g) const {
    return absl::StrCat("gone", g.held_by_other ? " held" : "", " owner x", g.owner_count);
  }
  std::string operator()(const Renewed& r) const {
    return absl::StrCat("renewed ", Text(r.lease_remaining), " max ", Text(r.max_hold_remaining));
  }
  std::string operator()(const Forced& f) const {
    return absl::StrCat("forced ", f.holds, " over in ", Text(f.over_in), " ", Text(f.holders));
  }
  std::string operator()(const KeyReport& r) const {
    std::string line;
    for (const Place& place : r.line) absl::StrAppend(&line, " ", Text(place));
    // Redis does not read the expired holds of a large lock, so beside holders these are estimates.
    const std::string kept = r.holders.empty() ? absl::StrCat(" kept ", Text(r.kept_for)) : "";
    return absl::StrCat("mode ", static_cast<int>(r.mode), " limit ", r.limit, " token ", r.token,
                        " x", r.holds, " ", Text(r.holders), kept, r.reserved ? " reserved" : "",
                        " line", line);
  }
  std::string operator()(const StoreFailure& f) const {
    return absl::StrCat("failure ", static_cast<int>(f.kind), f.maybe_applied ? " " : "",
                        f.maybe_applied ? f.message : "");
  }
  template <typename T>
  std::string operator()(const T& /*other*/) const {
    return "?";
  }
};

}  // namespace

std::string Describe(const StoreRequest& request) { return std::visit(RequestText{}, request.op); }

std::string Describe(const Result& answer, const StoreRequest* request) {
  const auto* acquire = request != nullptr ? std::get_if<AcquireOp>(&request->op) : nullptr;
  const operation::Attempt* const attempt = acquire != nullptr ? acquire->attempt() : nullptr;
  return std::visit(AnswerText{attempt != nullptr && !attempt->place.daemon.empty()}, answer);
}

}  // namespace holdfast::testing
