// SPDX-License-Identifier: Apache-2.0
//
// Defines every key, field and channel that the store uses in Redis, which makes this file the
// specification of the stored format. scripting/words.cc has the names by which the scripts know
// the constants below. failover/recovery.h defines the terms of the failover protocol: marker,
// opening, incarnation, registry and replica list.
//   <prefix><namespace>:<key>        a hash: the lock (see `field`)
//   <prefix>#ends:<namespace>:<key>  a sorted set: the index of a key with many holds. #h<hold id>
//                                    is scored by its deadline. Each owner, and each #k<hold id>,
//                                    is scored by minus the time until which its permit is taken
//   <prefix>#state                   a hash: what all locks share (see `state_field`)
//   <prefix>#line:<namespace>:<key>  a sorted set: the key's wait queue. An entry is the daemon
//                                    instance, byte 31 and a number
//   <prefix>#alive                   a hash: the last heartbeat of each daemon that has queue
//                                    entries; negative if it failed to claim a key at that time
//   <prefix>#daemons                 a hash: the failover registry. For each daemon instance, until
//                                    when it may hold locks; then the opening (see `state_field`)
//                                    in whose grace period it has reclaimed them, or "stopped"
//   <prefix>#replicas                a hash: the address and port of each recently listed replica,
//                                    and when it was last listed (also see `replicas_field`)
//   <prefix>#fleet:<table>           a hash, and with ":expiries" appended a sorted set: one table
//                                    of the directory (directory.lua)
//   <prefix>#free:<namespace>:<key>  the channel for the key's releases while it has waiters. A
//                                    message is the daemon that the key is reserved for, or empty.
//                                    With byte 31 and a daemon instance appended, it is that
//                                    daemon's own channel
//   <prefix>#forced                  the channel for force-releases. A message is the hold id
//                                    (empty: all holds), byte 31 and the lock's key
//   <prefix>#watch                   the start of the channels of watches (watch_channels.h)
// Redis's channels are shared by all databases. So in a database other than 0, they have '#' and
// its number after the prefix (#1#free:..., #1#watch).
// An empty prefix serves the namespace "default" only: the lock is just <key> (which then may not
// begin with '#'), and the shared keys are #holdfast:state, #holdfast:alive, #holdfast:daemons,
// #holdfast:replicas and #holdfast:fleet:<table>. The others are #ends:default:<key>,
// #line:default:<key>, #free:default:<key>, #forced and #watch.
//
// In a cluster, each hash slot in use has its own copy of the other keys, with the slot's tag
// (hash_slot.h) in their names: #state{abc}, #alive{abc}, #line:{abc}<namespace>:<key>. So they
// move with the locks, which keep their plain names. #node{abc} is a hash about the server itself
// (node_field), in the first slot that it has. #forced@<node> and #watch@<node> are channels of one
// node, whose scripts publish there; cluster/ has more. #shard{abc} (state_field and shard_field),
// #daemons{abc} and #replicas{abc} are the failover registry of a shard, in its anchor slot
// (cluster/topology.h); all three expire. #layout{abc}, in a few fixed slots, is a string
// (cluster/layout_record.h).
//
// Times are ms since 1970 by the server's clock. A hash without #h, whose one field does not begin
// with '#' and has an integer, is the lock of another program that uses this layout. Anything else
// under a lock's key is not a lock, and is left alone: fields with '#' that are not listed here,
// values that should be numbers and are not, a token from 2^53 on, or a count from a million on.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "src/base/lock_modes.h"
#include "src/base/names.h"
#include "src/store/redis/protocol/hash_slot.h"

namespace holdfast::redis {

// What follows the prefix in the names of all keys and channels other than locks. The "Bare" ones
// are the whole names if the prefix is empty.
namespace beside {
inline constexpr absl::string_view kState = "#state";
inline constexpr absl::string_view kStateBare = "#holdfast:state";
inline constexpr absl::string_view kAlive = "#alive";
inline constexpr absl::string_view kAliveBare = "#holdfast:alive";
inline constexpr absl::string_view kDaemons = "#daemons";
inline constexpr absl::string_view kDaemonsBare = "#holdfast:daemons";
inline constexpr absl::string_view kReplicas = "#replicas";
inline constexpr absl::string_view kReplicasBare = "#holdfast:replicas";
inline constexpr absl::string_view kNode = "#node";
inline constexpr absl::string_view kNodeBare = "#holdfast:node";
inline constexpr absl::string_view kLayout = "#layout";
inline constexpr absl::string_view kLayoutBare = "#holdfast:layout";
inline constexpr absl::string_view kShard = "#shard";
inline constexpr absl::string_view kShardBare = "#holdfast:shard";
inline constexpr absl::string_view kDirectory = "#fleet";
inline constexpr absl::string_view kDirectoryBare = "#holdfast:fleet";
inline constexpr absl::string_view kEnds = "#ends:";
inline constexpr absl::string_view kQueue = "#line:";
inline constexpr absl::string_view kFree = "#free:";
inline constexpr absl::string_view kForced = "#forced";
inline constexpr absl::string_view kWatch = "#watch";
}  // namespace beside
inline constexpr absl::string_view kDefaultNamespace = "default";

// What follows the prefix in the name of a channel: `beside` is kFree, kForced or kWatch. It
// includes the database, and in a cluster the `node` of the last two.
std::string ChannelMark(absl::string_view beside, int database, absl::string_view node = "");

// The fields of a lock's hash. A field without '#' is an owner, and its value the hold count.
namespace field {
inline constexpr absl::string_view kMark = "#";    // what the others begin with
inline constexpr absl::string_view kHold = "#h";   // and a hold id: its record
inline constexpr absl::string_view kOps = "#o";    // and a hold id: its last op ids, each ended
                                                   // by a byte 31 (more below)
inline constexpr absl::string_view kNote = "#n";   // and a hold id
inline constexpr absl::string_view kToken = "#t";  // of the owner, or of the readers
// In front of the readers' token: the servers of a Redlock have yet to agree on it, and no reader
// may join.
inline constexpr absl::string_view kTokenIsOpen = "0";
inline constexpr absl::string_view kWaits = "#w";  // the key has waiters
// The end of a minimum hold or release delay; with a hold id: until when an ended hold's permit
// counts as taken.
inline constexpr absl::string_view kKept = "#k";
inline constexpr absl::string_view kReserved = "#r";  // the daemon that the key is reserved for
inline constexpr absl::string_view kDelay = "#d";     // release delay of one owner's key, ms
inline constexpr absl::string_view kMode = "#m";      // several may hold it: mode_mark
// Until when no holder may join, because a writer waits.
inline constexpr absl::string_view kWriter = "#x";
inline constexpr absl::string_view kCrowd = "#c";  // there is an index, with this many holds
// Followed by an owner: its hold ids, separated by byte 31; only with an index.
inline constexpr absl::string_view kIds = "#i";

// A hold's record has these values, separated by byte 31: count, time of the grant, lease, max hold
// (0: none), min hold, epoch, session. Lease, max hold and min hold count from the grant. That
// keeps it below 64 bytes, up to which Redis stores a hash compactly, which saves memory and time.
// The record of a reader or permit begins with this letter. It has the release delay and the
// permit's number (or 0) before the epoch, and the owner at the end. A daemon that knows only
// exclusive locks then finds no lock there, instead of a writer.
inline constexpr absl::string_view kRecordOfSeveral = "m";

// An op id that was undone is empty. Several daemons can attempt the same sessionless command, each
// under a hold id of its own. So its op may have a suffix: byte 30, a hold id and byte 31. The
// suffix names the attempt that was granted, so that this attempt can undo the op and the others
// cannot. It is omitted if that attempt's id is the hold's id. Its hold id is empty if several
// attempts got the grant: then none may undo the op. A daemon that does not know this form sees an
// op that no request names.
}  // namespace field

// A lease that begins with this digit belongs to a key's only hold. The hold ends when the key
// expires, and with that lease at the latest, so renewals need not rewrite the record. A script
// that adds a hold or changes the record writes the real end.
namespace lease_mark {
inline constexpr absl::string_view kEndsWithKey = "0";
}

// The values of field::kMode. A limited mode (src/base/lock_modes.h) has its limit after the
// letter. EXCLUSIVE has no value.
namespace mode_mark {
inline constexpr absl::string_view kShared = "s";
inline constexpr absl::string_view kPermit = "p";
}  // namespace mode_mark

namespace state_field {
inline constexpr absl::string_view kFormat = "format";  // the version of this layout
// Together these two are the marker, by which scripts detect lost data. The incarnation is the
// server's run id and replication id as of the last writer. The opening is the start time of the
// last grace period, which shows a flush that another daemon has noticed first.
inline constexpr absl::string_view kIncarnation = "inc";
inline constexpr absl::string_view kOpening = "opening";
inline constexpr absl::string_view kGrace = "grace";  // until when nothing is granted
inline constexpr absl::string_view kToken = "token";  // the last one
// A short form of the marker while no grace period runs. A script that begins one empties it. So
// one read shows that a request can ignore the rest of the state. While any daemon watches it is
// empty, or has '@' and kWatchedUntil appended, which keeps daemons up to 0.2.0 off their fast
// paths.
inline constexpr absl::string_view kCalm = "calm";
inline constexpr absl::string_view kMaxLease = "max_lease";  // ms, the greatest among the daemons
// When the running daemons will have read a raised kMaxLease.
inline constexpr absl::string_view kMaxLeaseKnown = "max_lease_known";
// The value, in ms, that all of them know until then.
inline constexpr absl::string_view kMaxLeaseBefore = "max_lease_before";
inline constexpr absl::string_view kWatchedUntil = "watch";  // until when some daemon watches
// In front of that time: scripts can count subscribers here. Otherwise every key counts as watched.
inline constexpr absl::string_view kWatchCounted = "0";
// When dead daemons were last removed from #alive.
inline constexpr absl::string_view kSwept = "swept";
// In front of a lock's key: until when that key is taken, even without a record (ledger.lua).
// With the byte 31 between them: when the lock was last reclaimed.
// Releases before 0.5.0 ignore these fields, and the next three.
inline constexpr absl::string_view kLedger = "=";
// The cursor at which the search for expired ledger entries continues, and when it last ran.
inline constexpr absl::string_view kReaped = "reaped";
// Until when the registry may lack a daemon, because it or the replica list was found missing.
inline constexpr absl::string_view kPartial = "partial";
// The incarnation that was last opened, a space, and its server's own address.
inline constexpr absl::string_view kAddress = "address";
// Until when the ledger may have an entry of a lock that a daemon older than 0.5.0 has released. In
// a cluster it is a field of #node.
inline constexpr absl::string_view kMixedUntil = "mixed_until";
// No replica was listed after this time.
inline constexpr absl::string_view kListed = "listed";
// "0": the running grace period may end early. Earlier releases wrote the time before which it may
// not. Empty: it may not.
inline constexpr absl::string_view kEarly = "early";
// How often the list of replicas was reset, and the number of the reset that a daemon waits for.
inline constexpr absl::string_view kResets = "resets";
inline constexpr absl::string_view kResetWanted = "reset_wanted";
// The marker and kResets that the data had when this incarnation was first opened.
inline constexpr absl::string_view kParent = "parent";
inline constexpr absl::string_view kParentResets = "parent_resets";
// "EPOCH INCARNATION": the greatest configuration epoch that the sentinels have given for it.
inline constexpr absl::string_view kEpoch = "epoch";
// How many replicas a server without a replication id reported to the last new connection.
inline constexpr absl::string_view kReplicas = "replicas";
// The keepers' seats and the rosters' numbers (roster.lua). Releases before 0.5.0 ignore this field
// and the next three.
inline constexpr absl::string_view kRoster = "roster";
// "AT UNTIL": when a daemon last declared a minimum hold, and when the last of them ends.
inline constexpr absl::string_view kKept = "kept";
// When the last grace period that a roster has ended would have ended without it.
inline constexpr absl::string_view kProtected = "protected";
// Of a slot: how far daemons may have extended its holds in the last full grace period.
inline constexpr absl::string_view kExtended = "extended";
// A daemon that the grace period waits for.
inline constexpr absl::string_view kAwaited = "awaited";
}  // namespace state_field

namespace replicas_field {
// The state's opening that this list belongs to.
inline constexpr absl::string_view kOpening = "opening";
// Until when unlisted replicas may have recent data.
inline constexpr absl::string_view kBlind = "blind";
// When replicas were last listed before that opening.
inline constexpr absl::string_view kDated = "dated";
// The replication id of the primary that listed them.
inline constexpr absl::string_view kOf = "of";
// A replica that does not exist, for which daemons older than 0.5.0 wait (roster.lua).
inline constexpr absl::string_view kPlaceholder = "roster:0";
}  // namespace replicas_field
// The fields of #node, the record of a cluster's node. It also has state_field::kIncarnation.
namespace node_field {
inline constexpr absl::string_view kSince = "since";  // nothing was lost since then
// The server's flush statistics at that time.
inline constexpr absl::string_view kLosses = "losses";
// Until when state_field::kMaxLease in this record is in force, unless a daemon confirms it.
inline constexpr absl::string_view kMaxLeaseUntil = "max_lease_until";
// Until when a daemon of a release without shard registries may be running. Such a release is
// recognized because it writes kSince without a leading zero. Releases without a ledger write one
// zero, and later ones two.
inline constexpr absl::string_view kUnregisteredUntil = "unregistered_until";
}  // namespace node_field
// The fields that #shard has besides those of state_field (cluster/shard.h).
namespace shard_field {
inline constexpr absl::string_view kSlots = "slots";  // a digest of the shard's slots
// Until then the registry proves nothing, because slots have moved or were flushed.
inline constexpr absl::string_view kStableAt = "stable_at";
inline constexpr absl::string_view kLosses = "losses";       // as in node_field
inline constexpr absl::string_view kLossesOf = "losses_of";  // the incarnation that had them
}  // namespace shard_field
namespace daemon_entry {
// In an entry of #daemons: the daemon has stopped, and the data has all that it granted. Releases
// up to 0.3.0 take it for another opening, and wait for the entry's end.
inline constexpr absl::string_view kSignedOff = "stopped";
}  // namespace daemon_entry

// Builds the names of keys and channels for one prefix, and parses the keys of locks.
class KeyLayout {
 public:
  // `node`: the server's id in a cluster; otherwise empty.
  explicit KeyLayout(std::string prefix, int database = 0, std::string node = "");

  // The layout of one hash slot's state and heartbeats.
  KeyLayout OfSlot(int slot) const;
  // The state and registry of the shard whose anchor is this slot.
  KeyLayout OfShard(int anchor) const;
  // kNoSlot outside a cluster.
  int SlotOf(const KeyName& name) const;
  // One script call can access only one slot. SortBySlot() groups names by slot, and InOneSlot()
  // counts the leading names that are in the slot of the first.
  void SortBySlot(std::vector<KeyName>& names) const;
  size_t InOneSlot(absl::Span<const KeyName> names) const;

  const std::string& state_key() const { return state_key_; }
  bool in_cluster() const { return !node_.empty(); }

  // Why a name cannot be stored under this prefix; empty if it can.
  std::string Refusal(const KeyName& name) const;

  std::string LockKey(const KeyName& name) const;
  // Writes the same as an argument.
  template <typename Writer>
  void PutLockKey(const KeyName& name, Writer* out) const {
    if (prefix_.empty()) return out->Arg(name.key);
    out->Arg(prefix_, name.ns, ":", name.key);
  }
  // Two arguments: a wait queue's key is the first, followed by its lock's key from the position
  // that the second gives, counted from 1.
  template <typename Writer>
  void PutQueuePrefix(Writer* out) const {
    out->Arg(prefix_, beside::kQueue, tag_, prefix_.empty() ? kDefaultNamespace : "",
             prefix_.empty() ? ":" : "");
    out->Arg(static_cast<int64_t>(prefix_.size() + 1));
  }
  // The channel that announces the key's releases (#free).
  std::string Channel(const KeyName& name) const;
  std::string ForcedChannel() const;
  std::string WatchChannel() const;
  // The name of a lock's key in any namespace; nullopt if it is not a lock's key.
  std::optional<KeyName> NameOf(absl::string_view lock_key) const;
  // The key of the wait queue.
  std::string LineKey(const KeyName& name) const;
  std::string AliveKey() const;
  std::string DaemonsKey() const;
  std::string ReplicasKey() const;
  std::string NodeKey() const;
  std::string LayoutKey() const;
  std::string DirectoryKey(absl::string_view table) const;

  // A pattern for SCAN that matches the locks of `ns` whose key begins with `key_prefix`.
  // ParseLockKey() rejects its few other matches.
  std::string ScanPattern(absl::string_view ns, absl::string_view key_prefix) const;
  // The name of a lock's key; nullopt unless it is in `ns` and has that prefix.
  std::optional<KeyName> ParseLockKey(absl::string_view ns, absl::string_view key_prefix,
                                      absl::string_view lock_key) const;

 private:
  std::string NamespacePrefix(absl::string_view ns) const;
  // The hash tag of a lock's index, queue and channel; empty outside a cluster.
  absl::string_view TagOf(const KeyName& name) const;

  const std::string prefix_;
  std::string state_key_;
  const int database_;
  const std::string node_;
  std::string tag_;  // of the slot, after OfSlot() or OfShard()
};

}  // namespace holdfast::redis
