// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/votes.h"

#include <algorithm>
#include <functional>
#include <map>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"

namespace holdfast::redlock {
namespace {

template <typename T>
std::vector<const T*> All(const Votes& votes) {
  std::vector<const T*> all;
  for (const Votes::Vote& vote : votes.given) {
    if (const auto* result = std::get_if<T>(&vote.result)) all.push_back(result);
  }
  return all;
}

// Whether the response says nothing about the key: a transient failure or a grace period.
bool IsUnavailable(const Result& result) {
  const auto* failure = std::get_if<StoreFailure>(&result);
  return std::holds_alternative<InGrace>(result) || (failure != nullptr && MayPass(failure->kind));
}

size_t CountUnavailable(const Votes& votes) {
  return votes.servers - votes.open() - votes.meaningful();
}

// The greatest value that a quorum reaches or exceeds.
template <typename T, typename Value>
Value OfQuorum(const std::vector<const T*>& all, size_t quorum, Value T::*field) {
  std::vector<Value> values;
  values.reserve(all.size());
  for (const T* one : all) values.push_back(one->*field);
  std::sort(values.begin(), values.end(), std::greater<>());
  return values[std::min(quorum, values.size()) - 1];
}

// How long it takes until a quorum of them is free.
template <typename T>
absl::Duration UntilQuorum(const std::vector<const T*>& all, size_t quorum,
                           absl::Duration T::*field) {
  std::vector<absl::Duration> values;
  values.reserve(all.size());
  for (const T* one : all) values.push_back(one->*field);
  std::sort(values.begin(), values.end());
  return values[std::min(quorum, values.size()) - 1];
}

// The most common value. The greatest one wins a tie.
template <typename T, typename Value>
Value MostCommon(const std::vector<const T*>& all, Value T::*field) {
  std::map<Value, size_t> counts;
  for (const T* one : all) ++counts[one->*field];
  const auto most =
      std::max_element(counts.begin(), counts.end(), [](const auto& a, const auto& b) {
        return std::pair(a.second, a.first) < std::pair(b.second, b.first);
      });
  return most->first;
}

// The first permanent failure among the votes, if any.
std::optional<Result> PermanentFailure(const Votes& votes) {
  const std::vector<const StoreFailure*> failures = All<StoreFailure>(votes);
  const auto last = std::find_if(failures.begin(), failures.end(), [](const StoreFailure* failure) {
    return !MayPass(failure->kind);
  });
  if (last == failures.end()) return std::nullopt;
  return **last;
}

// The fields that must be equal for two responses to agree.
auto ComparedFields(const Renewed& /*renewed*/) { return 0; }
auto ComparedFields(const HoldGone& gone) {
  return std::tuple(gone.owner_count, gone.held_by_other);
}
auto ComparedFields(const Released& released) {
  return std::tuple(released.hold_count, released.owner_count, released.unchanged, released.freed,
                    released.kept_for > absl::ZeroDuration());
}

// Whether a quorum agrees, or no more votes will come.
template <typename T>
bool IsSettled(const std::vector<const T*>& all, const Votes& votes) {
  std::map<decltype(ComparedFields(*all[0])), size_t> counts;
  size_t most = 0;
  for (const T* one : all) most = std::max(most, ++counts[ComparedFields(*one)]);
  return votes.open() == 0 || most >= votes.quorum();
}

HoldGone MergeGone(const std::vector<const HoldGone*>& gone) {
  HoldGone merged;
  merged.owner_count = MostCommon(gone, &HoldGone::owner_count);
  for (const HoldGone* one : gone) merged.held_by_other |= one->held_by_other;
  return merged;
}

Released MergeReleased(const std::vector<const Released*>& released, size_t quorum) {
  // A server that missed a release has a higher count, and one that missed an acquire a lower one.
  const uint32_t left = MostCommon(released, &Released::hold_count);
  std::vector<const Released*> like_most = released;
  std::erase_if(like_most, [left](const Released* one) { return one->hold_count != left; });
  Released merged = *like_most.front();
  merged.owner_count = MostCommon(like_most, &Released::owner_count);
  merged.unchanged = MostCommon(like_most, &Released::unchanged);
  merged.kept_for = UntilQuorum(like_most, quorum, &Released::kept_for);
  merged.freed = merged.kept_for == absl::ZeroDuration() && MostCommon(like_most, &Released::freed);
  merged.handed_to = merged.freed ? MostCommon(like_most, &Released::handed_to) : SharedText();
  if (!merged.handed_to.empty()) {
    merged.freed = false;
    merged.kept_for = limits::kClaimTime;
  }
  return merged;
}

Renewed MergeRenewed(const std::vector<const Renewed*>& renewed, size_t quorum) {
  return {OfQuorum(renewed, quorum, &Renewed::lease_remaining),
          OfQuorum(renewed, quorum, &Renewed::max_hold_remaining)};
}

// Decides a release or renewal. If some servers have the hold and others lack it, a quorum may
// still have it through the unavailable ones. `doubt_is_yes` counts that as success.
template <typename T, typename Merge>
std::optional<Result> DecideOfHold(const Votes& votes, bool doubt_is_yes, const Merge& merge) {
  const std::vector<const T*> yes = All<T>(votes);
  const std::vector<const HoldGone*> gone = All<HoldGone>(votes);
  const size_t quorum = votes.quorum();
  if (yes.size() >= quorum && IsSettled(yes, votes)) return merge(yes, quorum);
  if (votes.servers - gone.size() < quorum && IsSettled(gone, votes)) return MergeGone(gone);
  if (votes.open() > 0) return std::nullopt;
  if (auto failure = PermanentFailure(votes)) return failure;
  if (doubt_is_yes && !yes.empty() && yes.size() + gone.size() >= quorum) return merge(yes, quorum);
  return TooFew(votes);
}

// Whether the hold may be on a quorum, or was until a server lost its data.
bool MayBeValid(size_t copies, size_t copies_in_grace, const Votes& votes) {
  const auto unsure = std::ranges::count_if(votes.given, [](const Votes::Vote& vote) {
    return vote.in_grace || !std::holds_alternative<KeyReport>(vote.result);
  });
  const size_t silent = votes.servers - votes.given.size();
  return copies - copies_in_grace + static_cast<size_t>(unsure) + silent >= votes.quorum();
}

// In the order of the first server that has them.
std::vector<HolderState> MergeHolders(const Votes& votes) {
  struct Copies {
    size_t index = 0;
    size_t all = 0;
    size_t in_grace = 0;
  };
  std::vector<HolderState> holders;
  std::map<std::string, Copies> copies;
  for (const Votes::Vote& vote : votes.given) {
    const auto* report = std::get_if<KeyReport>(&vote.result);
    if (report == nullptr) continue;
    for (const HolderState& holder : report->holders) {
      Copies& of_hold = copies.try_emplace(holder.hold_id, Copies{holders.size()}).first->second;
      if (of_hold.all++ == 0) holders.push_back(holder);
      of_hold.in_grace += vote.in_grace ? 1 : 0;
      // A server can lag by a renewal, and a restored copy has no note.
      HolderState& merged = holders[of_hold.index];
      merged.expires_in = std::max(merged.expires_in, holder.expires_in);
      if (merged.note.empty()) merged.note = holder.note;
    }
  }
  std::erase_if(holders, [&](const HolderState& holder) {
    const Copies& of_hold = copies.at(holder.hold_id);
    return !MayBeValid(of_hold.all, of_hold.in_grace, votes);
  });
  return holders;
}

KeyReport MergeReports(std::vector<const KeyReport*> reports, const Votes& votes) {
  KeyReport merged;
  merged.name = reports.front()->name;
  merged.holders = MergeHolders(votes);
  // The key is kept until a quorum is free.
  std::ranges::stable_sort(reports, {}, &KeyReport::kept_for);
  const KeyReport& last_needed = *reports[votes.quorum() - 1];
  if (merged.holders.empty()) {
    merged.kept_for = last_needed.kept_for;
    merged.reserved = last_needed.reserved;
    if (!merged.free()) merged.mode = last_needed.mode;
    return merged;
  }
  // The others have leftovers, votes or reservations, which say nothing of these holders.
  std::erase_if(reports, [&](const KeyReport* report) {
    return std::ranges::find_first_of(report->holders, merged.holders, {}, &HolderState::hold_id,
                                      &HolderState::hold_id) == report->holders.end();
  });
  merged.kept_for = UntilQuorum(reports, votes.quorum(), &KeyReport::kept_for);
  merged.token = MostCommon(reports, &KeyReport::token);
  merged.mode = MostCommon(reports, &KeyReport::mode);
  merged.holds = std::max<uint32_t>(MostCommon(reports, &KeyReport::holds),
                                    static_cast<uint32_t>(merged.holders.size()));
  return merged;
}

Forced MergeForced(const std::vector<const Forced*>& forced) {
  Forced merged =
      **std::max_element(forced.begin(), forced.end(),
                         [](const Forced* a, const Forced* b) { return a->holds < b->holds; });
  for (const Forced* one : forced) merged.over_in = std::max(merged.over_in, one->over_in);
  return merged;
}

// The merged response once a quorum has given a T, or the failure once it no longer can.
template <typename T, typename Merge>
std::optional<Result> DecideByQuorum(const Votes& votes, const Merge& merge) {
  const std::vector<const T*> yes = All<T>(votes);
  if (yes.size() >= votes.quorum()) return merge(yes);
  if (yes.size() + votes.open() >= votes.quorum()) return std::nullopt;
  if (auto failure = PermanentFailure(votes)) return failure;
  return TooFew(votes);
}

}  // namespace

size_t Votes::meaningful() const {
  return static_cast<size_t>(
      std::ranges::count_if(given, [](const Vote& vote) { return !IsUnavailable(vote.result); }));
}

StoreFailure TooFew(const Votes& votes) {
  StoreFailure merged{StoreFailureKind::kUnreachable, votes.given.size() < votes.servers, ""};
  size_t failed = votes.closed ? votes.servers - votes.given.size() : 0;
  for (const Votes::Vote& vote : votes.given) {
    const auto* failure = std::get_if<StoreFailure>(&vote.result);
    if (failure == nullptr || !MayPass(failure->kind)) {
      merged.maybe_applied = true;
      continue;
    }
    ++failed;
    merged.maybe_applied |= failure->maybe_applied;
    if (merged.message.empty() || failure->kind != StoreFailureKind::kUnreachable) {
      merged.kind = failure->kind;
      merged.message = failure->message;
    }
  }
  merged.message = absl::StrCat(failed, " of ", votes.servers, " servers failed the request, and ",
                                votes.quorum(), " are needed", merged.message.empty() ? "" : ": ",
                                merged.message);
  return merged;
}

std::optional<Result> Decide(const Op& op, const Votes& votes) {
  if (std::holds_alternative<ReleaseOp>(op)) {
    return DecideOfHold<Released>(votes, /*doubt_is_yes=*/true, MergeReleased);
  }
  if (std::holds_alternative<RenewOp>(op)) {
    return DecideOfHold<Renewed>(votes, /*doubt_is_yes=*/false, MergeRenewed);
  }
  if (std::holds_alternative<ForceOp>(op)) return DecideByQuorum<Forced>(votes, MergeForced);
  if (std::holds_alternative<InspectOp>(op)) {
    if (votes.open() > 0) return std::nullopt;
    return DecideByQuorum<KeyReport>(
        votes, [&](const auto& reports) { return MergeReports(reports, votes); });
  }
  if (std::holds_alternative<PassOnOp>(op)) {
    return DecideByQuorum<Released>(votes, [](const auto&) { return Released(); });
  }
  return DecideByQuorum<Subscribed>(votes, [](const auto&) { return Subscribed(); });
}

// ---- Acquires

namespace {

// Whether the ownership existed before this attempt, so that its holders already have its token.
bool IsEstablished(const Granted& granted) {
  return granted.replayed || granted.owner_count > 1 ||
         (ShareToken(granted.mode) && granted.more_fit);
}

std::vector<const Granted*> GrantsOf(const std::string& hold_id, const Votes& votes) {
  std::vector<const Granted*> all = All<Granted>(votes);
  std::erase_if(all, [&](const Granted* granted) { return granted->hold_id != hold_id; });
  return all;
}

// The hold id that most servers granted. In a tie, a hold that existed before the request wins.
std::string MostGrantedHold(const AcquireOp& op, const Votes& votes) {
  std::string best;
  size_t most = 0;
  for (const Granted* granted : All<Granted>(votes)) {
    const size_t times = GrantsOf(granted->hold_id, votes).size();
    if (times < most || (times == most && granted->hold_id == op.hold.hold_id)) continue;
    best = granted->hold_id;
    most = times;
  }
  return best;
}

// A server that remembers the command knows the count without it; another one counts it again.
uint32_t CountOf(const std::vector<const Granted*>& granted) {
  std::vector<const Granted*> replayed = granted;
  std::erase_if(replayed, [](const Granted* one) { return !one->replayed; });
  return OfQuorum(replayed.empty() ? granted : replayed, 1, &Granted::hold_count);
}

int64_t TokenOf(const std::vector<const Granted*>& granted) {
  std::vector<const Granted*> established = granted;
  std::erase_if(established, [](const Granted* one) { return !IsEstablished(*one); });
  if (!established.empty()) return MostCommon(established, &Granted::token);
  return OfQuorum(granted, 1, &Granted::token);
}

// Whether it joins holds that too few servers have to exclude a quorum. They may be left from an
// ownership that has ended, and later owners may have had greater tokens.
bool JoinsAMinority(const std::vector<const Granted*>& granted, int64_t token, const Votes& votes) {
  const auto is_own = [](const Granted* one) { return one->replayed || one->hold_count > 1; };
  const auto joined = std::ranges::count_if(
      granted, [&](const Granted* one) { return IsEstablished(*one) && one->token == token; });
  return joined > 0 && std::cmp_less_equal(joined, votes.servers - votes.quorum()) &&
         std::ranges::none_of(granted, is_own);
}

// The refusal if the key is held, reserved, or in a minimum hold or release delay. Nullopt if
// simultaneous attempts have only split the vote.
std::optional<Busy> HeldByOthers(const AcquireOp& op, const std::vector<const Busy*>& busy,
                                 size_t granted, const Votes& votes) {
  const size_t needed = std::min(votes.servers - votes.quorum() + 1, busy.size());
  std::map<std::string, size_t> seen;
  Busy merged;
  bool readers = false;
  for (const Busy* one : busy) {
    for (const HolderState& holder : one->holders) {
      if (++seen[holder.hold_id] != needed) continue;
      readers |= ShareToken(holder.mode);
      merged.holders.push_back(holder);
    }
  }
  // Readers exclude another reader only briefly: their token is being agreed on, or a writer waits.
  const bool soon = readers && ShareToken(op.mode) && !op.is<operation::Probe>();
  if ((merged.holders.empty() && seen.size() > 1) || soon) return std::nullopt;
  // Each server names its own sample of many holders. A shorter list would look complete.
  const auto is_sample = [](const Busy* one) {
    return one->holders.size() == limits::kMaxHoldersInAnswer;
  };
  if (std::cmp_greater_equal(std::ranges::count_if(busy, is_sample), needed)) {
    for (const HolderState& holder : (*std::ranges::find_if(busy, is_sample))->holders) {
      if (seen[holder.hold_id] < needed) merged.holders.push_back(holder);
    }
  }
  merged.holders.resize(std::min(merged.holders.size(), limits::kMaxHoldersInAnswer));
  std::vector<absl::Duration> free_in(granted, absl::ZeroDuration());
  for (const Busy* one : busy) free_in.push_back(one->free_in);
  std::sort(free_in.begin(), free_in.end());
  merged.free_in = free_in[std::min(votes.quorum(), free_in.size()) - 1];
  std::vector<const Busy*> reserved = busy;
  std::erase_if(reserved, [](const Busy* one) { return one->handed_to.empty(); });
  // A server that lacks the holder can have a reservation, which says nothing about the key.
  if (seen.empty() && !reserved.empty()) merged.handed_to = MostCommon(reserved, &Busy::handed_to);
  return merged;
}

// Until a quorum is out of its grace.
absl::Duration GraceOf(const Votes& votes) {
  std::vector<absl::Duration> remaining;
  for (const InGrace* grace : All<InGrace>(votes)) remaining.push_back(grace->remaining);
  std::sort(remaining.begin(), remaining.end());
  const size_t minority = votes.servers - votes.quorum();
  const size_t last = CountUnavailable(votes) - minority;
  return remaining[std::min(last, remaining.size()) - 1];
}

}  // namespace

bool Agreement::IsKeptBy(const Granted& granted) const {
  const bool is_open = ShareToken(granted.mode) && !granted.more_fit;
  return granted.hold_id == hold_id && granted.token == token && granted.hold_count == count &&
         !is_open;
}

Outcome Count(const AcquireOp& op, const Votes& votes, Agreement* agreement) {
  const std::string hold_id = MostGrantedHold(op, votes);
  const std::vector<const Granted*> granted = GrantsOf(hold_id, votes);
  if (granted.size() + votes.open() < votes.quorum()) return Outcome::kLost;
  if (granted.size() < votes.quorum()) return Outcome::kOpen;
  agreement->hold_id = hold_id;
  agreement->token = TokenOf(granted);
  if (op.is<operation::Acquire>() && JoinsAMinority(granted, agreement->token, votes)) {
    if (votes.open() > 0) return Outcome::kOpen;
    agreement->token = OfQuorum(granted, 1, &Granted::token);
  }
  agreement->count = CountOf(granted);
  return Outcome::kWon;
}

bool AdoptPublishedToken(const Votes& votes, Agreement* agreement) {
  const std::vector<const Granted*> granted = GrantsOf(agreement->hold_id, votes);
  if (std::ranges::any_of(granted, [](const Granted* one) { return IsEstablished(*one); })) {
    return true;
  }
  const int64_t token = MostCommon(granted, &Granted::token);
  const auto same = static_cast<size_t>(std::ranges::count(granted, token, &Granted::token));
  if (same < votes.quorum()) return same + votes.open() < votes.quorum();
  agreement->token = token;
  return true;
}

Granted GrantOf(const Agreement& agreement, const Votes& votes) {
  const std::vector<const Granted*> all = GrantsOf(agreement.hold_id, votes);
  Granted granted;
  granted.hold_id = agreement.hold_id;
  granted.token = agreement.token;
  granted.hold_count = agreement.count;
  granted.owner_count = std::max(agreement.count, MostCommon(all, &Granted::owner_count));
  granted.lease_remaining = OfQuorum(all, votes.quorum(), &Granted::lease_remaining);
  granted.max_hold_remaining = OfQuorum(all, votes.quorum(), &Granted::max_hold_remaining);
  granted.replayed = OfQuorum(all, 1, &Granted::replayed);  // one server that remembers suffices
  granted.revoked = OfQuorum(all, 1, &Granted::revoked);
  granted.mode = MostCommon(all, &Granted::mode);
  granted.more_fit = ShareToken(granted.mode);
  granted.others_first = OfQuorum(all, 1, &Granted::others_first);
  return granted;
}

Result RefusalOf(const AcquireOp& op, const Votes& votes, absl::Duration pause) {
  const size_t minority = votes.servers - votes.quorum();
  const size_t in_grace = All<InGrace>(votes).size();
  if (CountUnavailable(votes) > minority) {
    if (in_grace > 0 && CountUnavailable(votes) - in_grace <= minority)
      return InGrace{GraceOf(votes)};
    return TooFew(votes);
  }
  // The servers that are out may yet complete a quorum, so the hold is not known to be lost.
  if (op.is<operation::Reclaim>() &&
      votes.count<Granted>() + votes.servers - votes.meaningful() >= votes.quorum()) {
    return TooFew(votes);
  }
  // What most of the others say.
  std::map<size_t, size_t> kinds;
  const Result* common = nullptr;
  for (const Votes::Vote& vote : votes.given) {
    if (IsUnavailable(vote.result) || std::holds_alternative<Granted>(vote.result)) continue;
    ++kinds[vote.result.index()];
    if (common == nullptr || kinds[vote.result.index()] > kinds[common->index()]) {
      common = &vote.result;
    }
  }
  if (common != nullptr && !std::holds_alternative<Busy>(*common)) {
    const std::vector<const HoldGone*> gone = All<HoldGone>(votes);
    return std::holds_alternative<HoldGone>(*common) ? Result(MergeGone(gone)) : *common;
  }
  const std::vector<const Busy*> busy = All<Busy>(votes);
  if (!busy.empty()) {
    if (auto held = HeldByOthers(op, busy, All<Granted>(votes).size(), votes)) return *held;
  }
  Busy again;
  again.free_in = pause;
  if (!busy.empty()) again.holders = busy.front()->holders;
  return again;
}

}  // namespace holdfast::redlock
