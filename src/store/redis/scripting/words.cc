// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/scripting/words.h"

#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "src/base/key_news.h"
#include "src/base/limits.h"
#include "src/base/store_types.h"
#include "src/store/redis/protocol/answer_words.h"
#include "src/store/redis/protocol/codec.h"
#include "src/store/redis/protocol/key_layout.h"
#include "src/store/redis/protocol/known_records.h"
#include "src/store/redis/protocol/news_codec.h"
#include "src/store/redis/protocol/request_words.h"
#include "src/store/redis/protocol/timing.h"

namespace holdfast::redis {
namespace {

// The version of the data's format. A daemon refuses data of a newer one.
constexpr int kFormat = 1;

std::string Code(int64_t code) { return absl::StrCat(code); }
std::string Cell(size_t cell) { return absl::StrCat(cell + 1); }  // Lua counts from 1
std::string LuaIndex(size_t place) { return absl::StrCat(place); }
std::string Letter(char letter) { return absl::StrCat("'", std::string(1, letter), "'"); }
std::string NumberAfter(char letter) { return absl::StrCat("'", std::string(1, letter), "(%d+)'"); }
std::string AnyOf(const std::string& letters) { return absl::StrCat("'[", letters, "]'"); }
std::string MarksOfModes() {
  std::string marks;
  for (const LockMode& rules : kLockModes) absl::StrAppend(&marks, MarkOf(rules.mode));
  return marks;
}
std::string Byte(absl::string_view letter) { return absl::StrCat(static_cast<int>(letter[0])); }
std::string LuaString(absl::string_view text) { return absl::StrCat("'", text, "'"); }
template <typename Enum>
std::string LuaNumber(Enum value) {
  return absl::StrCat(static_cast<int>(value));
}
std::string LuaMillis(absl::Duration d) { return absl::StrCat(absl::ToInt64Milliseconds(d)); }

// A Lua text with `INT` for each whole number: printing an integer is much cheaper than printing a
// floating-point number.
std::string Format(absl::string_view text, bool wide) {
  return absl::StrCat("'", absl::StrReplaceAll(text, {{"INT", wide ? "%d" : "%.0f"}}), "'");
}

// Matches a hold's op ids if it keeps as many as it may, and captures where the second begins.
std::string FullOpsPattern() {
  constexpr absl::string_view kOp = R"([^\31]*\31)";
  std::string pattern = absl::StrCat("^", kOp, "()");
  for (size_t i = 1; i < limits::kOpsPerHold; ++i) absl::StrAppend(&pattern, kOp);
  return LuaString(pattern);
}

}  // namespace

absl::Span<const Word> SharedWords() {
  static const auto* const kWords = new std::vector<Word>{
      {"ANSWER_DONE", Code(answer::kDone), Side::kBoth},
      {"ANSWER_GRANTED", Code(answer::kGranted), Side::kBoth},
      {"ANSWER_BUSY", Code(answer::kBusy), Side::kBoth},
      {"ANSWER_REENTRY_REFUSED", Code(answer::kReentryRefused), Side::kBoth},
      {"ANSWER_RELEASED", Code(answer::kReleased), Side::kBoth},
      {"ANSWER_HOLD_GONE", Code(answer::kHoldGone), Side::kBoth},
      {"ANSWER_RENEWED", Code(answer::kRenewed), Side::kBoth},
      {"ANSWER_NEW_INCARNATION", Code(answer::kNewIncarnation), Side::kBoth},
      {"ANSWER_IN_GRACE", Code(answer::kInGrace), Side::kBoth},
      {"ANSWER_NO_LOCK", Code(answer::kNoLock), Side::kBoth},
      {"ANSWER_HOLD_ID_IN_USE", Code(answer::kHoldIdInUse), Side::kBoth},
      {"ANSWER_NEWER_FORMAT", Code(answer::kNewerFormat), Side::kBoth},
      {"ANSWER_TOO_MANY_COUNTS", Code(answer::kTooManyCounts), Side::kBoth},
      {"ANSWER_OUT_OF_MEMORY", Code(answer::kOutOfMemory), Side::kBoth},
      {"ANSWER_FORCED", Code(answer::kForced), Side::kBoth},
      {"ANSWER_MODE_REFUSED", Code(answer::kModeRefused), Side::kBoth},
      {"ANSWER_TOO_MANY_HOLDS", Code(answer::kTooManyHolds), Side::kBoth},
      {"ANSWER_FRESHLY_GRANTED_BESIDE_OTHERS", Code(answer::kFreshlyGrantedBesideOthers),
       Side::kBoth},
      {"ANSWER_DONE_AND_WATCHED", Code(answer::kDoneAndWatched), Side::kBoth},
      {"ANSWER_REFUSED", Code(answer::kRefused), Side::kBoth},
      {"ANSWER_PASSED_ON", Code(answer::kPassedOn), Side::kBoth},
      {"LOOK_FREE", Code(look::kFree), Side::kScripts},
      {"LOOK_HELD", Code(look::kHeld), Side::kScripts},
      {"LOOK_KEPT_BACK", Code(look::kKeptBack), Side::kScripts},
      {"GRANTED_OWNER_COUNT", Cell(granted_row::kOwnerCount), Side::kBoth},
      {"GRANTED_REPLAYED", Cell(granted_row::kReplayed), Side::kBoth},
      {"GRANTED_MORE_FIT", Cell(granted_row::kMoreFit), Side::kBoth},
      {"GRANTED_OTHERS_FIRST", Cell(granted_row::kOthersFirst), Side::kBoth},
      {"BUSY_FREE_IN", Cell(busy_row::kFreeIn), Side::kBoth},
      {"BUSY_MODE", Cell(busy_row::kMode), Side::kBoth},
      {"BUSY_HANDED_TO", Cell(busy_row::kHandedTo), Side::kBoth},
      {"RENEWAL_CELLS", LuaIndex(renewal_cell::kCells), Side::kBoth},
      {"REPORT_HOLDERS", Cell(report_row::kHolders), Side::kBoth},
      {"REPORT_LINE", Cell(report_row::kLine), Side::kBoth},
      {"ROW_CODE", Cell(kCodeCell), Side::kBoth},
      {"STATE", LuaIndex(call_key::kState), Side::kScripts},
      {"FIRST_LOCK", LuaIndex(call_key::kFirstLock), Side::kScripts},
      {"MARKER", LuaIndex(call_arg::kMarker), Side::kBoth},
      {"APPLY_OPS", LuaIndex(apply_arg::kOps), Side::kBoth},
      {"APPLY_LIFE", LuaIndex(apply_arg::kLife), Side::kScripts},
      {"BEAT_LIFE", LuaIndex(beat_arg::kLife), Side::kBoth},
      {"WATCH_SPAN", LuaIndex(watch_arg::kSpan), Side::kBoth},
      {"FORCE_HOLD_ID", LuaIndex(force_arg::kHoldId), Side::kBoth},
      {"FORCE_IMMEDIATE", LuaIndex(force_arg::kImmediate), Side::kBoth},
      {"FORCE_WITHIN", LuaIndex(force_arg::kWithin), Side::kBoth},
      {"FORCE_AFTER", LuaIndex(force_arg::kAfter), Side::kBoth},
      {"FORCE_REVOCATION", LuaIndex(force_arg::kRevocation), Side::kBoth},
      {"FORCE_EPOCH", LuaIndex(force_arg::kEpoch), Side::kBoth},
      {"OPEN_NO_GRACE", LuaIndex(open_arg::kNoGrace), Side::kBoth},
      {"OPEN_HOLDS_FOR", LuaIndex(open_arg::kHoldsFor), Side::kBoth},
      {"OPEN_RESET", LuaIndex(open_arg::kReset), Side::kBoth},
      {"OPEN_EPOCH", LuaIndex(open_arg::kEpoch), Side::kBoth},
      {"OPEN_SAME_FOR", LuaIndex(open_arg::kSameFor), Side::kBoth},
      {"OPEN_LEFT", LuaIndex(open_arg::kLeft), Side::kBoth},
      {"OPEN_TOKEN", LuaIndex(open_arg::kToken), Side::kBoth},
      {"OPEN_LIFE", LuaIndex(open_arg::kLife), Side::kBoth},
      {"OPEN_ADDRESS", LuaIndex(open_arg::kAddress), Side::kBoth},
      {"OPEN_LAST_MARKER", LuaIndex(open_arg::kLastMarker), Side::kBoth},
      {"OPEN_MAX_LEASE", LuaIndex(open_arg::kMaxLease), Side::kBoth},
      {"SLOT_MAX_LEASE", LuaIndex(slot_arg::kMaxLease), Side::kBoth},
      {"OPEN_CLOCK", LuaIndex(open_arg::kClock), Side::kBoth},
      {"REGISTRY_LIFE", LuaIndex(registry_arg::kLife), Side::kBoth},
      {"REGISTRY_RECLAIMED", LuaIndex(registry_arg::kReclaimed), Side::kBoth},
      {"REGISTRY_RESET", LuaIndex(registry_arg::kReset), Side::kBoth},
      {"REGISTRY_WANTS_RESET", LuaIndex(registry_arg::kWantsReset), Side::kBoth},
      {"REGISTRY_LEAVES", LuaIndex(registry_arg::kLeaves), Side::kBoth},
      {"DAEMONS", LuaIndex(registry_key::kDaemons), Side::kBoth},
      {"REPLICAS", LuaIndex(registry_key::kReplicas), Side::kBoth},
      {"REPLICAS_OPENING", LuaString(replicas_field::kOpening), Side::kScripts},
      {"REPLICAS_BLIND", LuaString(replicas_field::kBlind), Side::kScripts},
      {"REPLICAS_DATED", LuaString(replicas_field::kDated), Side::kScripts},
      {"REPLICAS_OF", LuaString(replicas_field::kOf), Side::kScripts},
      {"SLOT_NODE_WHOLE_FOR", LuaIndex(slot_arg::kNodeWholeFor), Side::kBoth},
      {"SLOT_WHOLE_FOR", LuaIndex(slot_arg::kWholeFor), Side::kBoth},
      {"SLOT_LOSSES", LuaIndex(slot_arg::kLosses), Side::kBoth},
      {"SLOT_LOST_FOR", LuaIndex(slot_arg::kLostFor), Side::kBoth},
      {"SLOT_SEEN", LuaIndex(slot_arg::kSeen), Side::kBoth},
      {"SLOT_VOUCHED", LuaIndex(slot_arg::kVouched), Side::kBoth},
      {"SLOT_TOKEN", LuaIndex(slot_arg::kToken), Side::kBoth},
      {"MEET_KNOWN_FOR", LuaIndex(meet_arg::kKnownFor), Side::kBoth},
      {"MEET_LOSSES", LuaIndex(meet_arg::kLosses), Side::kBoth},
      {"MEET_PROMOTED", LuaIndex(meet_arg::kPromoted), Side::kBoth},
      {"SHARD_SLOTS", LuaIndex(shard_arg::kSlots), Side::kBoth},
      {"SHARD_TRUSTED", LuaIndex(shard_arg::kTrusted), Side::kBoth},
      {"SHARD_FIELD_SLOTS", LuaString(shard_field::kSlots), Side::kScripts},
      {"SHARD_FIELD_STABLE_AT", LuaString(shard_field::kStableAt), Side::kScripts},
      {"SHARD_FIELD_LOSSES", LuaString(shard_field::kLosses), Side::kScripts},
      {"SHARD_FIELD_LOSSES_OF", LuaString(shard_field::kLossesOf), Side::kScripts},
      {"NODE_UNREGISTERED_UNTIL", LuaString(node_field::kUnregisteredUntil), Side::kScripts},
      {"WHY_MARKER_GONE", LuaString(kWhyMarkerGone), Side::kBoth},
      {"LOOK_ARG_MAX_HOLDERS", LuaIndex(look_arg::kMaxHolders), Side::kBoth},
      {"LOOK_ARG_STATE", LuaIndex(look_arg::kState), Side::kBoth},
      {"LOOK_ARG_AFTER", LuaIndex(look_arg::kAfter), Side::kBoth},
      {"LOOK_ARG_LINE", LuaIndex(look_arg::kLine), Side::kBoth},
      {"LOOK_ARG_ALIVE", LuaIndex(look_arg::kAlive), Side::kBoth},
      {"RENEW_OPS", LuaIndex(renew_arg::kOps), Side::kBoth},
      {"RENEW_REST", LuaIndex(renew_arg::kRest), Side::kBoth},
      {"RENEW_FROM", LuaIndex(renew_arg::kFrom), Side::kBoth},
      {"RENEW_VALUES", LuaIndex(renew_value::kCount), Side::kBoth},
      {"REST_OWNER", LuaIndex(renew_rest::kOwner), Side::kBoth},
      {"REST_LEASE", LuaIndex(renew_rest::kLease), Side::kBoth},
      {"REST_WHO", LuaIndex(renew_rest::kWho), Side::kBoth},
      {"RENEW_ONE_OF_SEVERAL", Byte(renew_rest::kOneOfSeveral), Side::kBoth},
      {"RENEW_AGREED", Byte(renew_rest::kAgreed), Side::kBoth},
      {"ALONE_OWNER", LuaIndex(renew_alone_arg::kOwner), Side::kBoth},
      {"ALONE_HOLD_ID", LuaIndex(renew_alone_arg::kHoldId), Side::kBoth},
      {"ALONE_WHO", LuaIndex(renew_alone_arg::kWho), Side::kBoth},
      {"ALONE_LEASE", LuaIndex(renew_alone_arg::kLease), Side::kBoth},
      {"YES", LuaString(kYes), Side::kBoth},
      {"KIND_ACQUIRE", LuaString(op_kind::kAcquire), Side::kBoth},
      {"KIND_RELEASE_ONE", LuaString(op_kind::kReleaseOne), Side::kBoth},
      {"KIND_RELEASE_AGAIN", LuaString(op_kind::kReleaseAgain), Side::kBoth},
      {"KIND_RELEASE_HOLD", LuaString(op_kind::kReleaseHold), Side::kBoth},
      {"KIND_UNDO", LuaString(op_kind::kUndo), Side::kBoth},
      {"KIND_PASS_ON", LuaString(op_kind::kPassOn), Side::kBoth},
      {"KIND_FORCE", LuaString(op_kind::kForce), Side::kScripts},
      {"KIND_OTHER", LuaString(op_kind::kOther), Side::kScripts},
      {"OP_VALUES", LuaIndex(op_value::kCount), Side::kBoth},
      {"OP_VALUES_ALONE", LuaIndex(op_value::kKind), Side::kBoth},
      {"PASS_ON_LEAVE", LuaString(pass_on::kLeave), Side::kBoth},
      {"PASS_ON_LEAVE_ALL", LuaString(pass_on::kLeaveAll), Side::kBoth},
      {"PASS_ON_UNCLAIMED", LuaString(pass_on::kUnclaimed), Side::kBoth},
      {"PASS_ON_WRITER_GONE", LuaString(pass_on::kWriterGone), Side::kDaemon},
      {"FIELD_HOLD", LuaString(field::kHold), Side::kBoth},
      {"FIELD_NOTE", LuaString(field::kNote), Side::kScripts},
      {"FIELD_OPS", LuaString(field::kOps), Side::kBoth},
      {"FIELD_TOKEN", LuaString(field::kToken), Side::kScripts},
      {"TOKEN_IS_OPEN", Byte(field::kTokenIsOpen), Side::kScripts},
      {"FIELD_WAITS", LuaString(field::kWaits), Side::kScripts},
      {"FIELD_KEPT", LuaString(field::kKept), Side::kScripts},
      {"FIELD_DELAY", LuaString(field::kDelay), Side::kScripts},
      {"FIELD_RESERVED", LuaString(field::kReserved), Side::kScripts},
      {"FIELD_MODE", LuaString(field::kMode), Side::kScripts},
      {"FIELD_CROWD", LuaString(field::kCrowd), Side::kScripts},
      {"FIELD_IDS", LuaString(field::kIds), Side::kScripts},
      {"FIELD_WRITER", LuaString(field::kWriter), Side::kScripts},
      {"FIELD_MARK", Byte(field::kMark), Side::kScripts},
      {"FIELDS_NOT_IN_INDEX", LuaString(field::kNotInIndex), Side::kScripts},
      {"STATE_INCARNATION", LuaString(state_field::kIncarnation), Side::kScripts},
      {"STATE_OPENING", LuaString(state_field::kOpening), Side::kScripts},
      {"STATE_GRACE", LuaString(state_field::kGrace), Side::kScripts},
      {"STATE_TOKEN", LuaString(state_field::kToken), Side::kScripts},
      {"STATE_CALM", LuaString(state_field::kCalm), Side::kScripts},
      {"STATE_WATCHED_UNTIL", LuaString(state_field::kWatchedUntil), Side::kScripts},
      {"STATE_SWEPT", LuaString(state_field::kSwept), Side::kScripts},
      {"STATE_MAX_LEASE", LuaString(state_field::kMaxLease), Side::kBoth},
      {"STATE_MAX_LEASE_KNOWN", LuaString(state_field::kMaxLeaseKnown), Side::kScripts},
      {"STATE_MAX_LEASE_BEFORE", LuaString(state_field::kMaxLeaseBefore), Side::kScripts},
      {"NODE_MAX_LEASE_UNTIL", LuaString(node_field::kMaxLeaseUntil), Side::kScripts},
      {"STATE_FORMAT", LuaString(state_field::kFormat), Side::kScripts},
      {"STATE_RESETS", LuaString(state_field::kResets), Side::kScripts},
      {"STATE_RESET_WANTED", LuaString(state_field::kResetWanted), Side::kScripts},
      {"STATE_PARENT", LuaString(state_field::kParent), Side::kScripts},
      {"STATE_PARENT_RESETS", LuaString(state_field::kParentResets), Side::kScripts},
      {"STATE_EPOCH", LuaString(state_field::kEpoch), Side::kScripts},
      {"STATE_EARLY", LuaString(state_field::kEarly), Side::kScripts},
      {"NODE_SINCE", LuaString(node_field::kSince), Side::kScripts},
      {"NODE_LOSSES", LuaString(node_field::kLosses), Side::kScripts},
      {"MARK_SHARED", LuaString(mode_mark::kShared), Side::kBoth},
      {"MARK_PERMIT", LuaString(mode_mark::kPermit), Side::kBoth},
      {"RECORD_OF_SEVERAL", Byte(field::kRecordOfSeveral), Side::kScripts},
      {"ENDS_WITH_KEY", Byte(lease_mark::kEndsWithKey), Side::kBoth},
      {"FLAG_REFUSE_REENTRY", Letter(flag::kRefuseReentry), Side::kBoth},
      {"FLAG_ONLY_REENTRY", Letter(flag::kOnlyReentry), Side::kBoth},
      {"FLAG_VOUCHED", Letter(flag::kVouched), Side::kBoth},
      {"FLAG_REPLAY_ONLY", Letter(flag::kReplayOnly), Side::kBoth},
      {"FLAG_WILL_WAIT", Letter(flag::kWillWait), Side::kBoth},
      {"FLAG_ENTERS", Letter(flag::kEnters), Side::kBoth},
      {"FLAG_OTHERS_WAIT", Letter(flag::kOthersWait), Side::kBoth},
      {"FLAG_UNTOLD", Letter(flag::kUntold), Side::kBoth},
      {"FLAG_WILL_AGREE", Letter(flag::kWillAgree), Side::kBoth},
      {"FLAG_GOES_TO_END", Letter(flag::kGoesToEnd), Side::kBoth},
      {"FLAG_LEAVES", Letter(flag::kLeaves), Side::kBoth},
      {"FLAG_PLACE", Letter(flag::kPlace), Side::kBoth},
      {"SHORT_ENTER", LuaString(short_flags::kEnter), Side::kBoth},
      {"SHORT_WAIT_OTHERS", LuaString(short_flags::kWaitOthers), Side::kBoth},
      {"SHORT_ENTER_OTHERS", LuaString(short_flags::kEnterOthers), Side::kBoth},
      {"BESIDE_STATE_BARE", LuaString(beside::kStateBare), Side::kBoth},
      {"BESIDE_ALIVE", LuaString(beside::kAlive), Side::kBoth},
      {"BESIDE_ALIVE_BARE", LuaString(beside::kAliveBare), Side::kBoth},
      {"BESIDE_ENDS", LuaString(beside::kEnds), Side::kScripts},
      {"BESIDE_LINE", LuaString(beside::kLine), Side::kBoth},
      {"BESIDE_FREE", LuaString(beside::kFree), Side::kBoth},
      {"BESIDE_FORCED", LuaString(beside::kForced), Side::kBoth},
      {"BESIDE_WATCH", LuaString(beside::kWatch), Side::kBoth},
      {"NEWS_GRANTED", LuaString(news_kind::kGranted), Side::kBoth},
      {"NEWS_RELEASED", LuaString(news_kind::kReleased), Side::kBoth},
      {"NEWS_LOST", LuaString(news_kind::kLost), Side::kBoth},
      {"NEWS_UNDONE", LuaString(news_kind::kUndone), Side::kBoth},
      {"NEWS_WAITING", LuaString(news_kind::kWaiting), Side::kDaemon},
  };
  return *kWords;
}

WordTexts WordsOf(absl::Duration max_lease, int database, absl::string_view node, bool wide,
                  bool sharded) {
  WordTexts words = {
      {"MAX_LEASE", LuaMillis(max_lease)},
      {"PAUSE", LuaMillis(PauseAfter(max_lease))},
      {"CLOCK_SKEW", LuaMillis(kClockSkew)},
      {"UNREGISTERED_FOR", LuaMillis(kUnregisteredFor)},
      {"CLOCK_TOLERANCE", LuaMillis(kClockTolerance)},
      {"LEASES_AHEAD", absl::StrCat(kLeasesAhead)},
      {"REST_VALUES", LuaIndex(renew_rest::kEnd - 1)},
      {"PARTS_OF_LEASE", absl::StrCat(kPartsOfLease)},
      {"MAX_HOLDERS", absl::StrCat(limits::kMaxHoldersInAnswer)},
      {"MAX_HOLDS", absl::StrCat(limits::kMaxHoldsPerKey)},
      {"HOLDS_OF_OWNER", absl::StrCat(limits::kMaxHoldsPerOwner)},
      {"MAX_TOKEN", absl::StrCat(limits::kMaxToken)},
      {"MAX_NUMBER", "4294967295"},  // what an answer's counts hold
      {"MAX_COUNT", absl::StrCat(limits::kMaxHoldCount)},
      {"CLAIM_TIME", LuaMillis(limits::kClaimTime)},
      {"LEAST_EXPIRY", LuaMillis(kLeastExpiry)},
      {"DAEMON_SILENCE", LuaMillis(limits::kDaemonSilence)},
      {"LINE_EXPIRY", LuaMillis(limits::kLineExpiry)},
      {"MAX_WAITERS", absl::StrCat(limits::kMaxWaitersInReport)},
      {"WRITER_PATIENCE", LuaMillis(limits::kWriterPatience)},
      {"LOST_BY_EXPIRY", LuaNumber(LossReason::kLeaseExpired)},
      {"LOST_BY_FORCE", LuaNumber(LossReason::kForced)},
      {"LOST_BY_SESSION", LuaNumber(LossReason::kSessionClosed)},
      {"LOST_BY_STORE", LuaNumber(LossReason::kStoreLostIt)},
      {"REVOCATION_PATTERN", absl::StrCat("'\\31", kRevocationOp, "(%d)\\31'")},
      {"OPS_PER_HOLD", absl::StrCat(limits::kOpsPerHold)},
      {"TOKEN_EPOCH", absl::StrCat(limits::kTokenEpochUnixMillis)},
      {"TOKENS_PER_MILLI", absl::StrCat(limits::kTokensPerMilli)},
      {"MODE_EXCLUSIVE", LuaNumber(Mode::kExclusive)},
      {"MODE_SHARED", LuaNumber(Mode::kShared)},
      {"MODE_PERMIT", LuaNumber(Mode::kPermit)},
      {"LENGTH_OF_STATE", absl::StrCat(beside::kState.size())},
      {"WAKE", LuaString(sharded ? "SPUBLISH" : "PUBLISH")},
      {"LENGTH_OF_TAG", absl::StrCat(kTagBytes)},
      {"DEFAULT_SPACE", LuaString(absl::StrCat(kDefaultNamespace, ":"))},
      {"FORMAT", absl::StrCat(kFormat)},
      {"INT", Format("INT", wide)},
      // Patterns: a flag's number, and any of some flags.
      {"PLACE_OF_FLAGS", NumberAfter(flag::kPlace)},
      {"WAITED_OF_FLAGS", NumberAfter(flag::kWaited)},
      {"DELAY_OF_FLAGS", NumberAfter(flag::kDelay)},
      {"RECLAIM_OF_FLAGS", absl::StrCat("'", std::string(1, flag::kReclaim), "(%d+)",
                                        std::string(1, flag::kUnderToken), "(%d+)'")},
      {"FLAGS_THAT_LEAVE", AnyOf({flag::kLeaves, flag::kGoesToEnd})},
      {"FLAGS_WITH_OTHERS",
       AnyOf({flag::kOthersWait, flag::kLeaves, flag::kGoesToEnd, flag::kPlace})},
      {"FLAGS_OF_SEVERAL", AnyOf(MarksOfModes())},
      {"MODE_OF_FLAGS", absl::StrCat("'[", MarksOfModes(), "]%d*'")},
      {"FLAGS_WITH_TURN", AnyOf({flag::kEnters, flag::kPlace})},
      {"FLAGS_IN_GRACE", AnyOf({flag::kReclaim, flag::kVouched})},
      {"FLAGS_IN_LINE", AnyOf({flag::kEnters, flag::kPlace, flag::kLeaves, flag::kGoesToEnd})},
      {"DAEMON_OF_PLACE", R"('^[^\31]*')"},
      // The records of holds (key_layout.h), as they are written, and what is read of them.
      {"RECORD_FORMAT", Format("INT\\31INT\\31INT\\31INT\\31INT\\31%s", wide)},
      {"SHARED_RECORD_FORMAT",
       Format("mINT\\31INT\\31INT\\31INT\\31INT\\31INT\\31INT\\31%s\\31%s", wide)},
      {"RECORD_PATTERN", R"('^(%d+)\31(%d+)\31(%d+)\31(%d+)\31(%d+)\31(%d+\31.*)$')"},
      {"SHARED_RECORD_PATTERN",
       R"('^m(%d+)\31(%d+)\31(%d+)\31(%d+)\31(%d+)\31(%d+)\31(%d+)\31([^\31]*\31[^\31]*)\31(.+)$')"},
      {"WHO_OF_RECORD_PATTERN", R"('(%d+\31[^\31]*)$')"},
      // Its session without the epoch.
      {"HELD_PATTERN", R"('^(%d+)\31(%d+)\31(%d+)\31(%d+)\31(%d+)\31%d+\31(.*)$')"},
      // What an acquire says of its record (op_value::kWho).
      {"REST_OF_RECORD_PATTERN", R"('^\31(%d+)\31(%d+)\31(%d+)\31(.*)$')"},
      // Of either: when it was granted, its lease, and what stands after the min hold.
      {"ANY_RECORD_PATTERN", R"('^m?%d+\31(%d+)\31(%d+)\31%d+\31%d+\31(.*)$')"},
      {"REST_OF_SHARED_PATTERN", R"('^%d+\31(%d+)\31([^\31]*\31[^\31]*)\31(.+)$')"},
      // Without a min hold; of count 1, where its numbers end, and in the pieces that a renewal
      // puts together again.
      {"ONE_COUNT_PATTERN", R"('^1\31%d+()\31%d+()\31%d+()\0310\31')"},
      {"NESTED_PATTERN", R"('^([1-9]%d*)\31(%d+)\31(%d+)\31(%d+)\0310\31(%d+\31.*)$')"},
      {"FULL_OPS_PATTERN", FullOpsPattern()},
      // Of a reader or permit with count 1 and nothing kept back: granted, lease, and where its
      // epoch begins. PLAIN_SHARED_REST bounds the length of the other numbers together.
      {"PLAIN_SHARED_PATTERN",
       R"('^m1\31(%d+)\31(%d+)\31%d+\0310\0310\31%d+\31()%d+\31[^\31]*\31.')"},
      {"PLAIN_SHARED_REST", "36"},
      // The most holds and fields that the short paths of such a key handle. More have an index.
      {"PLAIN_HOLDS", "4"},
      {"PLAIN_FIELDS", "18"},
      {"PERMIT_MARK_PATTERN", absl::StrCat("'^", mode_mark::kPermit, "[1-9]%d?%d?%d?%d?$'")},
      // Of op_value::kWho: its three times, the max hold, and epoch and session.
      {"TIMES_OF_RECORD_PATTERN", R"('^(\31%d+\31(%d+)\31%d+)(\31.*)$')"},
      {"RENEWABLE_PATTERN", R"('^((%d+)\31(%d+)\31)(%d+)\31(%d+)(\0310\031.*)$')"},
  };
  for (const Word& word : SharedWords()) words[word.name] = word.text;
  words["BESIDE_FREE"] = LuaString(ChannelMark(beside::kFree, database));
  words["BESIDE_FORCED"] = LuaString(ChannelMark(beside::kForced, database, node));
  words["BESIDE_WATCH"] = LuaString(ChannelMark(beside::kWatch, database, node));
  return words;
}

}  // namespace holdfast::redis
