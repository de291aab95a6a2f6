// SPDX-License-Identifier: Apache-2.0
//
// What lies in Redis, and under which names. This is the one description of it; words.cc says by
// which names the scripts know the marks below.
//   <prefix><namespace>:<key>        a hash: the lock (field)
//   <prefix>#ends:<namespace>:<key>  a sorted set: the index of a key that many hold. #h<hold id>
//                                    by its deadline; each owner, and each #k<hold id>, by minus
//                                    the time until which its part of the key is taken
//   <prefix>#state                   a hash: what is true of all (state_field)
//   <prefix>#line:<namespace>:<key>  a sorted set: who waits for it. Places in their order: the
//                                    daemon's life, byte 31, a number
//   <prefix>#alive                   a hash: which daemons live, of those with places in lines, and
//                                    when each was last heard; negative: it did not claim a key
//                                    then
//   <prefix>#daemons                 a hash: which lives of daemons may hold something, and until
//                                    when, by what they have written so far; then the opening
//                                    (state_field) in whose grace it has reclaimed all it held, or
//                                    "stopped"
//   <prefix>#replicas                a hash: address and port of each replica that was lately
//                                    listed, and when last (replicas_field has the others)
//   <prefix>#fleet:<table>           a hash, and with ":expiries" appended a sorted set: one table
//                                    of the directory (directory.lua)
//   <prefix>#free:<namespace>:<key>  the channel that tells of its release, while somebody waits:
//                                    the daemon that the key is kept for, or nothing. With byte 31
//                                    and a daemon's life appended, the same for that daemon alone
//   <prefix>#forced                  the channel that tells the daemons of an operator who ended
//                                    holds, or fixed their end: which (nothing: all), byte 31, and
//                                    the lock's key
//   <prefix>#watch                   the start of the channels of watches (watch_channels.h)
// Redis' channels know no databases: in another than 0 they begin with '#' and its number after the
// prefix (#1#free:..., #1#watch).
// An empty prefix serves the namespace "default" only: the lock is just <key> (which then may not
// begin with '#'), the state is #holdfast:state, and so are #holdfast:alive, #holdfast:daemons and
// #holdfast:replicas; the others are
// #ends:default:<key>, #line:default:<key>, #free:default:<key>, #forced and #watch.
//
// In a cluster what lies beside the locks is there for each hash slot in use, and has the slot's
// tag (hash_slot.h) after its mark: #state{abc}, #alive{abc}, #line:{abc}<namespace>:<key>. So it
// moves with the locks, which keep their plain names. #node{abc} is a hash about the server itself
// (node_field), in the first slot that it has. #forced@<node> and #watch@<node> are channels of one
// node, whose scripts publish there; cluster/ has more. #shard{abc} (state_field and shard_field),
// #daemons{abc} and #replicas{abc} are the failover registry of a shard, in its anchor slot
// (cluster/topology.h); all three expire. #layout{abc}, in a few fixed slots, is a string that
// expires too (cluster/layout_record.h).
//
// Times are ms since 1970 by the server's clock. A hash with one field that does not begin with '#'
// and a whole number in it, and no #h, is the lock of a program that uses the layout directly.
// Anything else under a lock's key is no lock and is not touched: fields with a '#' that are not
// listed here, and numbers that are none, or greater than what they count (a token from 2^53 on, a
// count from a million on).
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

// What the names of all but the locks have after the prefix; those that say "bare" are whole names
// where it is empty.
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
inline constexpr absl::string_view kLine = "#line:";
inline constexpr absl::string_view kFree = "#free:";
inline constexpr absl::string_view kForced = "#forced";
inline constexpr absl::string_view kWatch = "#watch";
}  // namespace beside
inline constexpr absl::string_view kDefaultNamespace = "default";

// What a channel's name has after the prefix: kFree, or kForced or kWatch, which in a cluster are
// there for each `node`; as that database has it.
std::string ChannelMark(absl::string_view beside, int database, absl::string_view node = "");

// The fields of a lock's hash. Without a mark: an owner, and how often he has the key.
namespace field {
inline constexpr absl::string_view kMark = "#";    // what the others begin with
inline constexpr absl::string_view kHold = "#h";   // and a hold id: its record
inline constexpr absl::string_view kOps = "#o";    // and a hold id: its last op ids, each ended
                                                   // by a byte 31 (more below)
inline constexpr absl::string_view kNote = "#n";   // and a hold id
inline constexpr absl::string_view kToken = "#t";  // of the owner, or of the readers
// In front of the readers' token: several servers are to agree on it, and until then nobody joins.
inline constexpr absl::string_view kTokenIsOpen = "0";
inline constexpr absl::string_view kWaits = "#w";  // somebody waits
inline constexpr absl::string_view kKept = "#k";   // until when the key is kept back; with a hold
                                                   // id: until when the permit of a hold that is
                                                   // over counts as taken
inline constexpr absl::string_view kReserved = "#r";  // the daemon that it is kept for
inline constexpr absl::string_view kDelay = "#d";     // release delay of one owner's key, ms
inline constexpr absl::string_view kMode = "#m";      // several may hold it: mode_mark
inline constexpr absl::string_view kWriter = "#x";    // until when nobody joins, since one waits to
                                                      // have the key alone
inline constexpr absl::string_view kCrowd = "#c";     // there is an index, and so many holds in it
inline constexpr absl::string_view kIds = "#i";       // and an owner: the ids of his holds, between
                                                      // bytes 31; where there is an index

// The record of a hold has, between bytes 31: count, granted at, lease, max hold (0: none), min
// hold, epoch, session; lease, max hold and min hold are counted from the grant. So it stays below
// the 64 bytes up to which Redis keeps a hash compact (less memory, less time). A record where
// several may hold the key begins with this letter, has the release delay and a permit's number (or
// 0) before the epoch, and the owner at the end: a daemon that knows exclusive locks only finds no
// lock there, instead of a writer.
inline constexpr absl::string_view kRecordOfSeveral = "m";

// Among the op ids one that was undone is empty. Of a bare lease other daemons may run a command,
// too, so after an op there may stand a byte 30, the attempt that took it (its hold id) where that
// is not the hold's own, or nothing where others were told of it as well, and a byte 31. To a
// daemon that does not know this it is an op that nobody asks for.
}  // namespace field

// A lease in a record that begins with this digit is of the only hold of a key: it ends when the
// key does, and by that lease at the latest, so its renewals need not write it. Who adds to such a
// key, or changes the record, writes down when it ends.
namespace lease_mark {
inline constexpr absl::string_view kEndsWithKey = "0";
}

// Modes, in a hash; a limited one (src/base/lock_modes.h) has its limit
// after the letter. EXCLUSIVE has none.
namespace mode_mark {
inline constexpr absl::string_view kShared = "s";
inline constexpr absl::string_view kPermit = "p";
}  // namespace mode_mark

namespace state_field {
inline constexpr absl::string_view kFormat = "format";  // the version of all this
// The marker: the server's run id and replication id as of the last writer, and which grace period
// was the last to open, by when that was. So a flush shows that somebody else noticed first.
inline constexpr absl::string_view kIncarnation = "inc";
inline constexpr absl::string_view kOpening = "opening";
inline constexpr absl::string_view kGrace = "grace";  // until when nothing is granted
inline constexpr absl::string_view kToken = "token";  // the last one
// A short form of the marker, if no grace period runs; whoever begins one empties it. So one look
// shows that a request need not mind the rest of the state. While anybody watches it is empty, or
// has '@' and kWatchedUntil appended, which keeps daemons up to 0.2.0 off their fast paths.
inline constexpr absl::string_view kCalm = "calm";
inline constexpr absl::string_view kMaxLease = "max_lease";  // ms, the greatest among the daemons
// When the running daemons will have read a raised kMaxLease.
inline constexpr absl::string_view kMaxLeaseKnown = "max_lease_known";
// The value, in ms, that all of them know until then.
inline constexpr absl::string_view kMaxLeaseBefore = "max_lease_before";
inline constexpr absl::string_view kWatchedUntil = "watch";  // somebody watches
// In front of that time: scripts can count subscribers here. Otherwise every key counts as watched.
inline constexpr absl::string_view kWatchCounted = "0";
inline constexpr absl::string_view kSwept = "swept";  // when #alive was last cleared of the dead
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
}  // namespace state_field

namespace replicas_field {
inline constexpr absl::string_view kOpening = "opening";  // what follows is of that one
inline constexpr absl::string_view kBlind = "blind";  // until when others may have fresh data, too
inline constexpr absl::string_view kDated = "dated";  // how new the data was
inline constexpr absl::string_view kOf = "of";        // the replication id of who listed them
}  // namespace replicas_field
// Of the record of a cluster's node, beside kIncarnation.
namespace node_field {
inline constexpr absl::string_view kSince = "since";    // nothing was lost since then
inline constexpr absl::string_view kLosses = "losses";  // before
// Until when state_field::kMaxLease in this record is in force, unless a daemon confirms it.
inline constexpr absl::string_view kMaxLeaseUntil = "max_lease_until";
// Until when a daemon of a release without shard registries may be running. Such a release is
// recognized because it writes kSince without a leading zero.
inline constexpr absl::string_view kUnregisteredUntil = "unregistered_until";
}  // namespace node_field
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

class KeyLayout {
 public:
  // `node`: the id of a cluster's node; empty: the server is none.
  explicit KeyLayout(std::string prefix, int database = 0, std::string node = "");

  // The same for what is there for each slot of a cluster: the state, and who lives.
  KeyLayout OfSlot(int slot) const;
  // The state and registry of the shard whose anchor is this slot.
  KeyLayout OfShard(int anchor) const;
  // kNoSlot where there are none.
  int SlotOf(const KeyName& name) const;
  // Puts those together that one script call may be about. Answers how many that are at the front.
  void SortBySlot(std::vector<KeyName>& names) const;
  size_t InOneSlot(absl::Span<const KeyName> names) const;

  const std::string& state_key() const { return state_key_; }
  bool in_cluster() const { return !node_.empty(); }

  // Why a name cannot be stored under this prefix; empty: it can.
  std::string Refusal(const KeyName& name) const;

  std::string LockKey(const KeyName& name) const;
  // As an argument of what `out` writes.
  template <typename Writer>
  void PutLockKey(const KeyName& name, Writer* out) const {
    if (prefix_.empty()) return out->Arg(name.key);
    out->Arg(prefix_, name.ns, ":", name.key);
  }
  // Two arguments: a wait queue's key is the first, followed by its lock's key from the position
  // that the second gives, counted from 1.
  template <typename Writer>
  void PutQueuePrefix(Writer* out) const {
    out->Arg(prefix_, beside::kLine, tag_, prefix_.empty() ? kDefaultNamespace : "",
             prefix_.empty() ? ":" : "");
    out->Arg(static_cast<int64_t>(prefix_.size() + 1));
  }
  std::string Channel(const KeyName& name) const;
  std::string ForcedChannel() const;
  std::string WatchChannel() const;
  // The name behind a lock's key, of whichever namespace; nullopt: it is none.
  std::optional<KeyName> NameOf(absl::string_view lock_key) const;
  std::string LineKey(const KeyName& name) const;
  std::string AliveKey() const;
  std::string DaemonsKey() const;
  std::string ReplicasKey() const;
  std::string NodeKey() const;
  std::string LayoutKey() const;
  std::string DirectoryKey(absl::string_view table) const;

  // A pattern for SCAN that matches the locks of `ns` whose key begins with `key_prefix`, and
  // little else (ParseLockKey tells).
  std::string ScanPattern(absl::string_view ns, absl::string_view key_prefix) const;
  // The name behind a lock's key; nullopt where it is not one of `ns` (with that prefix).
  std::optional<KeyName> ParseLockKey(absl::string_view ns, absl::string_view key_prefix,
                                      absl::string_view lock_key) const;

 private:
  std::string NamespacePrefix(absl::string_view ns) const;
  // Of what lies beside one lock; "" where there are no slots.
  absl::string_view TagOf(const KeyName& name) const;

  const std::string prefix_;
  std::string state_key_;
  const int database_;
  const std::string node_;
  std::string tag_;  // of the slot that this is about
};

}  // namespace holdfast::redis
