// SPDX-License-Identifier: Apache-2.0
//
// Holdfast's limits and defaults, with their reasons. Assertions at the end check how they relate.
#pragma once

#include <cstddef>
#include <cstdint>

#include "absl/time/time.h"

namespace holdfast::limits {

// Names.
inline constexpr size_t kMaxKeyBytes = 512;
inline constexpr size_t kMaxNamespaceBytes = 64;
inline constexpr size_t kMinOwnerBytes = 16;  // a guessable owner could be used by others
inline constexpr size_t kMaxOwnerBytes = 256;
inline constexpr size_t kMaxHoldIdBytes = 64;
inline constexpr size_t kMaxSessionIdBytes = 64;
inline constexpr size_t kMaxCommandIdBytes = 64;
// For a sessionless acquire without an owner. Any caller that sends the same id gets the same hold
// and its secret owner, so the id must be as hard to guess as an owner.
inline constexpr size_t kMinBareCommandIdBytes = kMinOwnerBytes;
inline constexpr size_t kMaxNoteBytes = 1024;
inline constexpr size_t kMaxTraceparentBytes = 256;
inline constexpr size_t kMaxClientNameBytes = 128;

// Times.
inline constexpr absl::Duration kMinLease = absl::Milliseconds(100);
inline constexpr absl::Duration kDefaultLease = absl::Seconds(30);
inline constexpr absl::Duration kDefaultMaxLease = absl::Seconds(60);
inline constexpr absl::Duration kMaxMaxLease = absl::Hours(1);  // the greatest value of --max-lease
inline constexpr absl::Duration kMaxWait = absl::Hours(24);
inline constexpr absl::Duration kMaxMinHold = absl::Hours(24);
inline constexpr absl::Duration kMaxReleaseDelay = absl::Hours(1);
inline constexpr absl::Duration kMaxMaxHold = absl::Hours(24 * 365);
inline constexpr absl::Duration kDefaultMaxHold = absl::Minutes(3);
// The bounds of a progress heartbeat's interval.
inline constexpr absl::Duration kMinFeed = absl::Milliseconds(100);
inline constexpr absl::Duration kMaxFeed = absl::Hours(24);
inline constexpr absl::Duration kMinTtl = absl::Seconds(2);
inline constexpr absl::Duration kDefaultTtl = absl::Seconds(10);
inline constexpr absl::Duration kMaxTtl = absl::Minutes(10);
inline constexpr absl::Duration kMaxReconnectGrace = absl::Minutes(10);

// Retries by command_id.
inline constexpr size_t kRememberedCommands = 100'000;
inline constexpr size_t kRememberedBytes = size_t{64} << 20;  // of their responses
inline constexpr absl::Duration kCommandMemory = absl::Minutes(5);
inline constexpr size_t kForgottenCommands = 1'000'000;  // fingerprints kept after that
inline constexpr size_t kOpsPerHold = 16;  // op ids that a hold's record in the store keeps
inline constexpr size_t kMaxCopies = 16;   // retries of one command that wait for its response

// Sizes.
inline constexpr uint32_t kMaxHoldCount = 1'000'000;
inline constexpr uint32_t kMaxPermitLimit = 1'000;
inline constexpr size_t kMaxHoldsPerKey = 1'000;  // of readers
// The sessions through which one owner may hold one key. Each request for the key visits all of
// them.
inline constexpr size_t kMaxHoldsPerOwner = 32;
inline constexpr size_t kMaxKeysPerAcquireAll = 16;
inline constexpr size_t kMaxHoldersInAnswer = 16;     // to an acquire, and in a listing
inline constexpr size_t kMaxHoldersInReport = 1'000;  // of one key
inline constexpr size_t kMaxWaitersInReport = 100;
inline constexpr size_t kMaxReleaseDelays = 100;  // rules; each acquire checks all of them
inline constexpr size_t kMaxWaitersPerKey = 100'000;
inline constexpr size_t kMaxSessions = 1'000'000;
// The greatest value and the defaults of --max-waiters, --max-holds and their per-session forms.
inline constexpr size_t kMaxMaxRecords = 10'000'000;
inline constexpr size_t kDefaultMaxWaiters = 1'000'000;
inline constexpr size_t kDefaultMaxWaitersPerSession = 100'000;
inline constexpr size_t kDefaultMaxHolds = 1'000'000;
inline constexpr size_t kDefaultMaxHoldsPerSession = 100'000;
inline constexpr size_t kMaxCommandsPerMessage = 4096;
inline constexpr size_t kMaxInFlightPerSession = 65'536;
inline constexpr size_t kMaxPendingEventsPerSession = 262'144;  // then the client is a slow reader
// The request ids that a session's stream has used are remembered as this many ranges at most.
inline constexpr size_t kMaxRequestIdRanges = 1024;
// The holds of a resumable session. Its client names all of them in one message.
inline constexpr size_t kMaxHoldsToResume = 4096;
// Bytes that a stream's client has not read. Above this, the daemon takes no more of its commands.
inline constexpr size_t kMinMaxUnsentBytes = size_t{64} << 10;
inline constexpr size_t kDefaultMaxUnsentBytes = size_t{4} << 20;
inline constexpr size_t kMaxMaxUnsentBytes = size_t{1} << 30;
// Each call costs memory, and time at its start. A further call waits until one has ended, even if
// it is a release behind waiting acquires.
inline constexpr size_t kDefaultMaxCallsPerConnection = 4'000;
// Commands that a connection has sent and the engine has not taken. One more message may exceed it.
inline constexpr size_t kMaxQueuedBytesPerConnection = size_t{1} << 20;
// All sessions of a connection together may leave as much unread as this many sessions.
inline constexpr size_t kMaxUnreadSessionsPerConnection = 16;
inline constexpr size_t kMaxQueuedLogLines = 4'096;
inline constexpr size_t kSessionsPerPage = 256;
inline constexpr size_t kKeysPerListStep = 256;  // keys that one page of the embedded store visits
inline constexpr size_t kMaxQueuedCommands = 1'048'576;  // waiting for the engine
// How many timers, or steps of deferred tasks, run before other clients are served.
inline constexpr size_t kStepsPerTurn = 128;
// Renewals in flight. Others wait in the engine, where they cost little and can still be reordered.
inline constexpr size_t kRenewalsAtOnce = 384;
// How many acquires and releases are in flight (StoreEvent::window): enough to keep a store busy,
// and little for a renewal to wait behind.
inline constexpr size_t kStoreWindow = 128;
inline constexpr size_t kRenewalsPerCall = 32;  // Redis serves no other client during a call

// Watching.
inline constexpr size_t kMaxWatchers = 100;  // of a daemon; each event is checked against each
inline constexpr size_t kRememberedEnds = 100'000;  // holds whose events are deduplicated
inline constexpr size_t kTrackedHolds = 20'000;     // holds whose expiry a watching daemon tracks
inline constexpr absl::Duration kWatchSpan =
    absl::Seconds(30);  // how long a watch's registration in the store lasts
inline constexpr absl::Duration kWatchRefresh = absl::Seconds(10);  // how often it is refreshed

// Deadlocks: the longest cycle that is found, and how many waiters the searches may visit.
inline constexpr size_t kMaxDeadlockLength = 64;
inline constexpr size_t kMaxDeadlockVisits = 10'000;
// That number is for all searches in this time together, so that the daemon keeps most of its time
// for clients. The remaining searches move to the next span.
inline constexpr absl::Duration kDeadlockSpan = absl::Milliseconds(50);
// A key with more pending store requests than this changes too fast for its holders to be known.
inline constexpr size_t kMaxSettledSteps = 64;

// The pause before a request that the store refused is repeated. It doubles each time.
inline constexpr absl::Duration kFirstRefusalPause = absl::Milliseconds(50);
inline constexpr absl::Duration kMaxRefusalPause = absl::Seconds(2);

// A waiter asks the store at least this often, in case a wake-up was lost.
inline constexpr absl::Duration kWakeRetry = absl::Seconds(5);

// How long an AcquireAll may hold some of its keys without the others before it releases them.
inline constexpr absl::Duration kMaxPartialHold = absl::Milliseconds(200);
// A key that was granted this long before its AcquireAll completes is renewed at once, to check
// that it is still held.
inline constexpr absl::Duration kUncheckedInSet = absl::Milliseconds(10);
// The store counts a max hold and a minimum hold from each key's own grant, so those of an
// AcquireAll are this much longer than its response says.
inline constexpr absl::Duration kSetSlack = absl::Milliseconds(250);

// A daemon must claim a key that was reserved for it within this time.
inline constexpr absl::Duration kClaimTime = absl::Milliseconds(500);
// The waiters of a daemon that has sent no heartbeat for this long are skipped.
inline constexpr absl::Duration kDaemonSilence = absl::Seconds(3);
inline constexpr absl::Duration kDaemonBeat = absl::Seconds(1);
// A wait queue in the store expires if no daemon touches it. Live waiters refresh it every
// kWakeRetry.
inline constexpr absl::Duration kLineExpiry = absl::Minutes(1);
// After a writer's refused attempt, no new reader joins the holders for this long.
inline constexpr absl::Duration kWriterPatience = absl::Seconds(6);
// Once a daemon has waited this long for a permit, other daemons' waiters leave it the next one.
inline constexpr absl::Duration kBargingPatience = absl::Seconds(1);
// While another daemon's waiter is first, a daemon may hand the key to its own waiters this often
// and for this long.
inline constexpr uint32_t kMaxOwnHandoffs = 16;
inline constexpr absl::Duration kMaxOwnTime = absl::Milliseconds(200);

// Tokens and epochs stay in the range that a double holds exactly.
inline constexpr int64_t kMaxToken = (int64_t{1} << 53) - 1;
inline constexpr uint64_t kMaxEpoch = (uint64_t{1} << 53) - 1;
inline constexpr int64_t kTokensPerMilli = 4096;
inline constexpr int64_t kTokenEpochUnixMillis = 1'704'067'200'000;  // 2024-01-01T00:00:00Z

static_assert(kMinLease < kDefaultLease && kDefaultLease < kDefaultMaxLease);
static_assert(kDefaultMaxLease < kMaxMaxLease && kDefaultMaxHold < kMaxMaxHold);
static_assert(kMaxPartialHold < kSetSlack);
static_assert(kMinTtl < kDefaultTtl && kDefaultTtl < kMaxTtl);
static_assert(kMaxPermitLimit <= kMaxHoldsPerKey && kMaxHoldsPerOwner <= kMaxHoldsPerKey);
static_assert(kDefaultMaxWaiters <= kMaxMaxRecords && kDefaultMaxHolds <= kMaxMaxRecords);
static_assert(kForgottenCommands >= kRememberedCommands);
static_assert(kWatchRefresh < kWatchSpan);
// Until 2090 a fresh token fits: 66 years of milliseconds.
static_assert(int64_t{66} * 366 * 86'400'000 * kTokensPerMilli < kMaxToken);

}  // namespace holdfast::limits

namespace holdfast {

// A holder treats its lease as over this much earlier than the store does. That covers the drift
// between two clocks during one lease, and some scheduling delay.
inline constexpr int64_t SafetyMarginNs(int64_t lease_ns) { return lease_ns / 50 + 10'000'000; }
inline absl::Duration SafetyMargin(absl::Duration lease) {
  return absl::Nanoseconds(SafetyMarginNs(absl::ToInt64Nanoseconds(lease)));
}

// How far two clocks may drift apart during a wait, which can last hours: twice the drift of two
// bad quartz clocks. The safety margin covers only a lease.
inline absl::Duration ClockDrift(absl::Duration waited) { return waited / 1000; }

}  // namespace holdfast
