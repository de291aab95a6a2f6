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
#include "src/store/redis/protocol/watch_channels.h"
#include "src/store/roster.h"

namespace holdfast::redis {
namespace {

// The version of the data's format. A daemon refuses data of a newer one.
constexpr int kFormat = 1;

std::string Code(int64_t code) { return absl::StrCat(code); }
std::string Cell(size_t cell) { return absl::StrCat(cell + 1); }  // Lua counts from 1
std::string LuaIndex(size_t place) { return absl::StrCat(place); }
std::string Byte(absl::string_view letter) { return absl::StrCat(static_cast<int>(letter[0])); }
std::string SecondByte(absl::string_view text) { return Byte(text.substr(1)); }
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

// Matches a hold's ops if it has more entries than it may keep. Captures where the second begins.
std::string OverfullOpsPattern() {
  // %b skips the second of each two entries much faster than a character class does.
  static_assert(limits::kOpsPerHold % 2 == 0);
  std::string pattern = R"(^[^\31]*\31())";
  for (size_t i = 0; i < limits::kOpsPerHold; i += 2) pattern += R"([^\31]*%b\31\31)";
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
      {"ANSWER_DONE_BESIDE_WATCHERS", Code(answer::kDoneBesideWatchers), Side::kBoth},
      {"ANSWER_DONE_AND_WATCHED", Code(answer::kDoneAndWatched), Side::kBoth},
      {"ANSWER_REFUSED", Code(answer::kRefused), Side::kBoth},
      {"LOOK_FREE", Code(key_state::kFree), Side::kScripts},
      {"LOOK_HELD", Code(key_state::kHeld), Side::kScripts},
      {"LOOK_RESERVED", Code(key_state::kReserved), Side::kBoth},
      {"LOOK_KEPT_BACK", Code(key_state::kDelayed), Side::kScripts},
      {"GRANTED_MORE_FIT", Cell(granted_row::kMoreFit), Side::kBoth},
      {"REPORT_HOLDERS", Cell(report_row::kHolders), Side::kBoth},
      {"REPORT_LINE", Cell(report_row::kQueue), Side::kBoth},
      {"ROW_CODE", Cell(kCodeCell), Side::kBoth},
      {"STATE", LuaIndex(call_key::kState), Side::kScripts},
      {"FIRST_LOCK", LuaIndex(call_key::kFirstLock), Side::kScripts},
      {"MARKER", LuaIndex(call_arg::kMarker), Side::kBoth},
      {"APPLY_REQUESTS", LuaIndex(apply_arg::kRequests), Side::kBoth},
      {"BEAT_LIFE", LuaIndex(beat_arg::kInstance), Side::kBoth},
      {"WATCH_SPAN", LuaIndex(watch_arg::kSpan), Side::kBoth},
      {"FORCE_HOLD_ID", LuaIndex(force_arg::kHoldId), Side::kBoth},
      {"FORCE_IMMEDIATE", LuaIndex(force_arg::kImmediate), Side::kBoth},
      {"FORCE_WITHIN", LuaIndex(force_arg::kWithin), Side::kBoth},
      {"FORCE_AFTER", LuaIndex(force_arg::kAfter), Side::kBoth},
      {"FORCE_REVOCATION", LuaIndex(force_arg::kRevocation), Side::kBoth},
      {"FORCE_CAUTIOUS", LuaIndex(force_arg::kCautious), Side::kBoth},
      {"FORCE_EPOCH", LuaIndex(force_arg::kEpoch), Side::kBoth},
      {"OPEN_NO_GRACE", LuaIndex(open_arg::kNoGrace), Side::kBoth},
      {"OPEN_HOLDS_FOR", LuaIndex(open_arg::kHoldsFor), Side::kBoth},
      {"OPEN_RESET", LuaIndex(open_arg::kReset), Side::kBoth},
      {"OPEN_EPOCH", LuaIndex(open_arg::kEpoch), Side::kBoth},
      {"OPEN_REPLICAS", LuaIndex(open_arg::kReplicas), Side::kBoth},
      {"OPEN_CAUTIOUS", LuaIndex(open_arg::kCautious), Side::kBoth},
      {"OPEN_MAY_LAG", LuaIndex(open_arg::kMayLag), Side::kBoth},
      {"OPEN_SAME_FOR", LuaIndex(open_arg::kSameFor), Side::kBoth},
      {"OPEN_LEFT", LuaIndex(open_arg::kLeft), Side::kBoth},
      {"OPEN_TOKEN", LuaIndex(open_arg::kToken), Side::kBoth},
      {"OPEN_LIFE", LuaIndex(open_arg::kInstance), Side::kBoth},
      {"OPEN_ADDRESS", LuaIndex(open_arg::kAddress), Side::kBoth},
      {"OPEN_LAST_MARKER", LuaIndex(open_arg::kLastMarker), Side::kBoth},
      {"OPEN_MAX_LEASE", LuaIndex(open_arg::kMaxLease), Side::kBoth},
      {"SLOT_CAUTIOUS", LuaIndex(slot_arg::kCautious), Side::kBoth},
      {"SLOT_PROTECTED_FOR", LuaIndex(slot_arg::kProtectedFor), Side::kBoth},
      {"SLOT_MAX_LEASE", LuaIndex(slot_arg::kMaxLease), Side::kBoth},
      {"OPEN_CLOCK", LuaIndex(open_arg::kClock), Side::kBoth},
      {"REGISTRY_LIFE", LuaIndex(registry_arg::kInstance), Side::kBoth},
      {"REGISTRY_RECLAIMED", LuaIndex(registry_arg::kReclaimed), Side::kBoth},
      {"REGISTRY_RESET", LuaIndex(registry_arg::kReset), Side::kBoth},
      {"REGISTRY_CAUTIOUS", LuaIndex(registry_arg::kCautious), Side::kBoth},
      {"REGISTRY_WANTS_RESET", LuaIndex(registry_arg::kWantsReset), Side::kBoth},
      {"REGISTRY_KEEPS", LuaIndex(registry_arg::kKeeps), Side::kBoth},
      {"REGISTRY_HAS_KEPT", LuaIndex(registry_arg::kHasKept), Side::kBoth},
      {"REGISTRY_READS", LuaIndex(registry_arg::kReads), Side::kBoth},
      {"REGISTRY_CONFIRMS", LuaIndex(registry_arg::kConfirms), Side::kBoth},
      {"REGISTRY_REPORT", LuaIndex(registry_arg::kReport), Side::kBoth},
      {"REGISTRY_ENDS_WITH", LuaIndex(registry_arg::kEndsWith), Side::kBoth},
      {"REGISTRY_AWAITED", LuaIndex(registry_arg::kAwaited), Side::kBoth},
      {"REGISTRY_MINIMUM_HOLD", LuaIndex(registry_arg::kMinimumHold), Side::kBoth},
      {"REGISTRY_TOKEN", LuaIndex(registry_arg::kToken), Side::kBoth},
      {"REGISTRY_LEAVES", LuaIndex(registry_arg::kLeaves), Side::kBoth},
      {"DAEMONS", LuaIndex(registry_key::kDaemons), Side::kBoth},
      {"REPLICAS", LuaIndex(registry_key::kReplicas), Side::kBoth},
      {"SIGNED_OFF", LuaString(daemon_entry::kSignedOff), Side::kScripts},
      {"REPLICAS_OPENING", LuaString(replicas_field::kOpening), Side::kScripts},
      {"REPLICAS_BLIND", LuaString(replicas_field::kBlind), Side::kScripts},
      {"REPLICAS_DATED", LuaString(replicas_field::kDated), Side::kScripts},
      {"REPLICAS_PLACEHOLDER", LuaString(replicas_field::kPlaceholder), Side::kScripts},
      {"REPLICAS_OF", LuaString(replicas_field::kOf), Side::kScripts},
      {"SLOT_NODE_WHOLE_FOR", LuaIndex(slot_arg::kNodeIntactFor), Side::kBoth},
      {"SLOT_WHOLE_FOR", LuaIndex(slot_arg::kIntactFor), Side::kBoth},
      {"SLOT_LOSSES", LuaIndex(slot_arg::kLosses), Side::kBoth},
      {"SLOT_LOST_FOR", LuaIndex(slot_arg::kLostFor), Side::kBoth},
      {"SLOT_SEEN", LuaIndex(slot_arg::kSeen), Side::kBoth},
      {"SLOT_VOUCHED", LuaIndex(slot_arg::kVouched), Side::kBoth},
      {"SLOT_VOUCHED_AT", LuaIndex(slot_arg::kVouchedAt), Side::kBoth},
      {"SLOT_TOKEN", LuaIndex(slot_arg::kToken), Side::kBoth},
      {"SLOT_INFO_CALLS", LuaIndex(slot_arg::kInfoCalls), Side::kBoth},
      {"MEET_INFO_CALLS", LuaIndex(meet_arg::kInfoCalls), Side::kBoth},
      {"MEET_KNOWN_FOR", LuaIndex(meet_arg::kKnownFor), Side::kBoth},
      {"MEET_LOSSES", LuaIndex(meet_arg::kLosses), Side::kBoth},
      {"MEET_PROMOTED", LuaIndex(meet_arg::kPromoted), Side::kBoth},
      {"MEET_LACKS_GRANT", LuaIndex(meet_arg::kLacksGrant), Side::kBoth},
      {"MEET_SAME_FOR", LuaIndex(meet_arg::kSameFor), Side::kBoth},
      {"MEET_REPLICAS", LuaIndex(meet_arg::kReplicas), Side::kBoth},
      {"MEET_MAY_LAG", LuaIndex(meet_arg::kMayLag), Side::kBoth},
      {"SHARD_SLOTS", LuaIndex(shard_arg::kSlots), Side::kBoth},
      {"SHARD_TRUSTED", LuaIndex(shard_arg::kTrusted), Side::kBoth},
      {"SHARD_CAUTIOUS", LuaIndex(shard_arg::kCautious), Side::kBoth},
      {"SHARD_FIELD_SLOTS", LuaString(shard_field::kSlots), Side::kScripts},
      {"SHARD_FIELD_STABLE_AT", LuaString(shard_field::kStableAt), Side::kScripts},
      {"SHARD_FIELD_LOSSES", LuaString(shard_field::kLosses), Side::kScripts},
      {"SHARD_FIELD_LOSSES_OF", LuaString(shard_field::kLossesOf), Side::kScripts},
      {"NODE_UNREGISTERED_UNTIL", LuaString(node_field::kUnregisteredUntil), Side::kScripts},
      {"LOOK_ARG_MAX_HOLDERS", LuaIndex(inspect_arg::kMaxHolders), Side::kBoth},
      {"LOOK_ARG_STATE", LuaIndex(inspect_arg::kState), Side::kBoth},
      {"LOOK_ARG_CAUTIOUS", LuaIndex(inspect_arg::kCautious), Side::kBoth},
      {"LOOK_ARG_AFTER", LuaIndex(inspect_arg::kAfter), Side::kBoth},
      {"LOOK_ARG_LINE", LuaIndex(inspect_arg::kQueue), Side::kBoth},
      {"LOOK_ARG_ALIVE", LuaIndex(inspect_arg::kAlive), Side::kBoth},
      {"RENEW_KNOWN", LuaIndex(renew_arg::kKnown), Side::kBoth},
      {"RENEW_REST", LuaIndex(renew_arg::kRest), Side::kBoth},
      {"RENEW_VALUES", LuaIndex(renew_value::kCount), Side::kBoth},
      {"MIGRATING_OWNER", LuaIndex(renew_migrating_arg::kOwner), Side::kBoth},
      {"MIGRATING_HOLD_ID", LuaIndex(renew_migrating_arg::kHoldId), Side::kBoth},
      {"MIGRATING_WHO", LuaIndex(renew_migrating_arg::kWho), Side::kBoth},
      {"MIGRATING_LEASE", LuaIndex(renew_migrating_arg::kLease), Side::kBoth},
      {"YES", LuaString(kYes), Side::kBoth},
      {"OP_ACQUIRE", Code(op_kind::kAcquire), Side::kScripts},
      {"OP_PROBE", Code(op_kind::kProbe), Side::kScripts},
      {"OP_REPLAY", Code(op_kind::kReplay), Side::kScripts},
      {"OP_TAKE_OVER", Code(op_kind::kTakeOver), Side::kScripts},
      {"OP_RECLAIM", Code(op_kind::kReclaim), Side::kBoth},
      {"OP_RELEASE", Code(op_kind::kRelease), Side::kBoth},
      {"OP_RELEASE_AGAIN", Code(op_kind::kReleaseAgain), Side::kBoth},
      {"OP_RELEASE_HOLD", Code(op_kind::kReleaseHold), Side::kBoth},
      {"OP_UNDO", Code(op_kind::kUndo), Side::kBoth},
      {"OP_PASS_ON", Code(op_kind::kPassOn), Side::kBoth},
      {"REQUEST_VALUES", LuaIndex(request_value::kCount), Side::kBoth},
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
      {"FIELD_INDEXED", LuaString(field::kCrowd), Side::kScripts},
      {"FIELD_IDS", LuaString(field::kIds), Side::kScripts},
      {"FIELD_WRITER", LuaString(field::kWriter), Side::kScripts},
      {"FIELD_MARK", Byte(field::kMark), Side::kScripts},
      {"KIND_HOLD", SecondByte(field::kHold), Side::kBoth},
      {"KIND_OPS", SecondByte(field::kOps), Side::kBoth},
      {"KIND_NOTE", SecondByte(field::kNote), Side::kScripts},
      {"RECORD_OF_SEVERAL", LuaString(field::kRecordOfSeveral), Side::kScripts},
      {"STATE_INCARNATION", LuaString(state_field::kIncarnation), Side::kScripts},
      {"STATE_OPENING", LuaString(state_field::kOpening), Side::kScripts},
      {"STATE_GRACE", LuaString(state_field::kGrace), Side::kScripts},
      {"STATE_TOKEN", LuaString(state_field::kToken), Side::kBoth},
      {"STATE_CALM", LuaString(state_field::kCalm), Side::kScripts},
      {"STATE_WATCHED_UNTIL", LuaString(state_field::kWatchedUntil), Side::kScripts},
      {"LEDGER", LuaString(state_field::kLedger), Side::kScripts},
      {"STATE_REAPED", LuaString(state_field::kReaped), Side::kScripts},
      {"STATE_ROSTER", LuaString(state_field::kRoster), Side::kScripts},
      {"STATE_KEPT", LuaString(state_field::kKept), Side::kScripts},
      {"STATE_PROTECTED", LuaString(state_field::kProtected), Side::kScripts},
      {"STATE_EXTENDED", LuaString(state_field::kExtended), Side::kScripts},
      {"STATE_AWAITED", LuaString(state_field::kAwaited), Side::kScripts},
      {"STATE_ADDRESS", LuaString(state_field::kAddress), Side::kScripts},
      {"STATE_MIXED_UNTIL", LuaString(state_field::kMixedUntil), Side::kBoth},
      {"STATE_PARTIAL", LuaString(state_field::kPartial), Side::kScripts},
      {"STATE_LISTED", LuaString(state_field::kListed), Side::kScripts},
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
      {"STATE_REPLICAS", LuaString(state_field::kReplicas), Side::kScripts},
      {"STATE_EPOCH", LuaString(state_field::kEpoch), Side::kScripts},
      {"STATE_EARLY", LuaString(state_field::kEarly), Side::kScripts},
      {"NODE_SINCE", LuaString(node_field::kSince), Side::kBoth},
      {"NODE_LOSSES", LuaString(node_field::kLosses), Side::kScripts},
      {"MARK_SHARED", LuaString(mode_mark::kShared), Side::kScripts},
      {"MARK_PERMIT", LuaString(mode_mark::kPermit), Side::kScripts},
      {"ENDS_WITH_KEY", Byte(lease_mark::kEndsWithKey), Side::kBoth},
      {"KEY_STATE_BARE", LuaString(beside::kStateBare), Side::kBoth},
      {"KEY_ALIVE", LuaString(beside::kAlive), Side::kBoth},
      {"KEY_ALIVE_BARE", LuaString(beside::kAliveBare), Side::kBoth},
      {"PREFIX_INDEX", LuaString(beside::kEnds), Side::kScripts},
      {"PREFIX_QUEUE", LuaString(beside::kQueue), Side::kBoth},
      {"CHANNEL_FREE", LuaString(beside::kFree), Side::kBoth},
      {"CHANNEL_FORCED", LuaString(beside::kForced), Side::kBoth},
      {"CHANNEL_WATCH", LuaString(beside::kWatch), Side::kBoth},
      {"WATCH_SELECTIVE", LuaString(watch_channel::kSelective), Side::kBoth},
      {"WATCH_PREFIX", LuaString(watch_channel::kPrefix), Side::kBoth},
      {"WATCH_INITIAL", LuaString(watch_channel::kInitial), Side::kBoth},
      {"WATCH_BLOCK", LuaString(watch_channel::kBlock), Side::kBoth},
      {"WATCH_COUNTED", LuaString(state_field::kWatchCounted), Side::kScripts},
      {"EVENT_GRANTED", LuaString(news_kind::kGranted), Side::kBoth},
      {"EVENT_RELEASED", LuaString(news_kind::kReleased), Side::kBoth},
      {"EVENT_LOST", LuaString(news_kind::kLost), Side::kBoth},
      {"EVENT_UNDONE", LuaString(news_kind::kUndone), Side::kBoth},
  };
  return *kWords;
}

WordTexts WordsOf(absl::Duration max_lease, int database, absl::string_view node, int major_version,
                  bool wide, bool sharded, const ScriptSizes& sizes) {
  WordTexts words = {
      {"MAX_LEASE", LuaMillis(max_lease)},
      {"SEAT_TERM", LuaMillis(Roster::TermOf(max_lease))},
      {"PAUSE", LuaMillis(PauseAfter(max_lease))},
      {"CLOCK_SKEW", LuaMillis(kClockSkew)},
      {"UNREGISTERED_FOR", LuaMillis(kUnregisteredFor)},
      {"CLOCK_TOLERANCE", LuaMillis(kClockTolerance)},
      {"LEASES_AHEAD", absl::StrCat(kLeasesAhead)},
      {"REST_VALUES", LuaIndex(renew_rest::kCount)},
      {"MAX_HOLDERS", absl::StrCat(limits::kMaxHoldersInAnswer)},
      {"MAX_HOLDS", absl::StrCat(limits::kMaxHoldsPerKey)},
      {"MAX_HOLDS_OF_OWNER", absl::StrCat(limits::kMaxHoldsPerOwner)},
      {"MAX_TOKEN", absl::StrCat(limits::kMaxToken)},
      {"MAX_NUMBER", "4294967295"},  // the greatest count in a response
      {"MAX_COUNT", absl::StrCat(limits::kMaxHoldCount)},
      {"CLAIM_TIME", LuaMillis(limits::kClaimTime)},
      {"DAEMON_SILENCE", LuaMillis(limits::kDaemonSilence)},
      {"QUEUE_EXPIRY", LuaMillis(limits::kLineExpiry)},
      {"MAX_WAITERS", absl::StrCat(limits::kMaxWaitersInReport)},
      // Primes, because most tokens are multiples of 4096. In a cluster no heartbeat reaps.
      {"GRANTS_PER_REAP", node.empty() ? "31" : "7"},
      {"ENTRIES_PER_REAP", node.empty() ? "'64'" : "'16'"},
      {"BARGING_PATIENCE", LuaMillis(limits::kBargingPatience)},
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
      {"WATCH_BLOCK_BYTES", absl::StrCat(watch_channel::kBlockBytes)},
      {"LENGTH_OF_TAG", absl::StrCat(kTagBytes)},
      {"DEFAULT_SPACE", LuaString(absl::StrCat(kDefaultNamespace, ":"))},
      {"FORMAT", absl::StrCat(kFormat)},
      {"INT", Format("INT", wide)},
      // math.huge, without the cost of looking it up.
      {"NEVER", "1e999"},
      // Each makes an empty table with room for several entries. Growing one costs more.
      {"NEW_LIST", "{nil, nil, nil, nil, nil, nil, nil, nil, nil, nil}"},
      {"NEW_MAP", "{_ = nil, _ = nil, _ = nil, _ = nil, _ = nil}"},
      {"AFTER_OFFSET", absl::StrCat(StringPacker::kOffsetBytes)},
      {"BEFORE_REDIS_7", major_version < 7 ? "true" : "false"},
      {"CLUSTER", node.empty() ? "false" : "true"},
      {"QUEUE_EXPIRY_TEXT", LuaString(LuaMillis(limits::kLineExpiry))},
      {"LEAST_KNOWN_LEASE", LuaMillis(kLeastKnownLease)},
      {"QUEUE_WAIT", LuaNumber(QueueAction::kWait)},
      {"QUEUE_ENQUEUE", LuaNumber(QueueAction::kEnqueue)},
      {"QUEUE_DEQUEUE", LuaNumber(QueueAction::kDequeue)},
      {"QUEUE_REQUEUE", LuaNumber(QueueAction::kRequeue)},
      {"PASS_ON_LEAVE", LuaNumber(PassOnOp::Kind::kLeave)},
      {"PASS_ON_LEAVE_ALL", LuaNumber(PassOnOp::Kind::kLeaveAll)},
      {"PASS_ON_UNCLAIMED", LuaNumber(PassOnOp::Kind::kUnclaimed)},
      // A lock with more holds has an index. One with more fields is read through that.
      {"SMALL_LOCK_HOLDS", absl::StrCat(sizes.small_lock_holds)},
      {"SMALL_LOCK_FIELDS", absl::StrCat(sizes.small_lock_fields)},
      {"FORCE_PAGE", absl::StrCat(sizes.force_page)},
      {"OVERFULL_OPS_PATTERN", OverfullOpsPattern()},
      {"PREFIX_PATTERN", LuaString(absl::StrCat("^(.*)", beside::kState))},
      // The records of holds (key_layout.h).
      {"KEY_BOUND_LEASE", Format(absl::StrCat(lease_mark::kEndsWithKey, "INT"), wide)},
      // Captures count, time of the grant, lease, max hold and minimum hold, then epoch and
      // session.
      {"RECORD_PATTERN", R"('^(%d+)\31(%d+)\31(%d+)\31(%d+)\31(%d+)\31(%d+\31.*)$')"},
      // The same five, the release delay, the permit's number, epoch and session, and the owner.
      {"SHARED_RECORD_PATTERN",
       absl::StrCat("'^", field::kRecordOfSeveral, R"((%d+)\31(%d+)\31(%d+)\31(%d+)\31(%d+)\31)",
                    R"((%d+)\31(%d+)\31(%d+\31[^\31]*)\31(.+)$')")},
      // With one count and no minimum hold. Captures where the lease, max hold and epoch begin,
      // and then epoch and session.
      {"LONE_RECORD_PATTERN", R"('^1\31%d+\31()%d+\31()%d+\0310\31()(.*)')"},
      // The same record. Captures the time of the grant, lease, max hold and session.
      {"LONE_HOLDER_PATTERN", R"('^1\31(%d+)\31(%d+)\31(%d+)\0310\31%d+\31(.*)')"},
      // Of request_value::kTerms: lease, max hold and minimum hold.
      {"TERMS_PATTERN", R"('^\31(%d+)\31(%d+)\31(%d+)')"},
      // Of an exclusive hold's record: epoch and session.
      {"WHO_PATTERN", R"('\31(%d+\31[^\31]*)$')"},
  };
  for (const Word& word : SharedWords()) words[word.name] = word.text;
  words["CHANNEL_FREE"] = LuaString(ChannelMark(beside::kFree, database));
  words["CHANNEL_FORCED"] = LuaString(ChannelMark(beside::kForced, database, node));
  words["CHANNEL_WATCH"] = LuaString(ChannelMark(beside::kWatch, database, node));
  return words;
}

}  // namespace holdfast::redis
