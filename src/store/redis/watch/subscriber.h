// SPDX-License-Identifier: Apache-2.0
//
// The store's second connection, which receives releases, force-releases and watch events. It opens
// with the first subscription. After a break it reconnects, subscribes again and reports every key
// as woken, because a release may have been missed. If the server denies subscriptions, it wakes
// the keys on a timer instead.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/base/store_types.h"
#include "src/store/beat_timer.h"
#include "src/store/redis/net/connection.h"
#include "src/store/redis/net/log.h"
#include "src/store/redis/protocol/key_layout.h"
#include "src/store/redis/watch/watch_feed.h"

namespace holdfast::redis {

class Subscriber final : private Connection::Owner, private ReplyHandler {
 public:
  // Watch events go to `feed`, and all else to `responder`. Both outlive it.
  Subscriber(Connection::Options options, uv_loop_t* loop, const Clock& clock,
             const KeyLayout& layout, LogFunction log, WatchFeed* feed, Responder* responder);
  ~Subscriber() override;

  // Whether the scripts wake waiters by sharded publish/subscribe. Set it before the first
  // subscription.
  void set_sharded(bool sharded) { sharded_ = sharded; }

  // The request gets its response when the server has confirmed the subscription, maybe at once.
  // `daemon` names this daemon in wait queues. Handoffs to it then wake no other daemon.
  void Subscribe(uint64_t request_id, const KeyName& name, absl::string_view daemon);
  // The subscription lingers for a moment, because a contended key is soon waited for again.
  void Unsubscribe(const KeyName& name);
  // Emits kForced for each force-release, until Clear().
  void SubscribeForced();
  // Passes on the channel's messages, until Clear(). False if the server denies subscriptions.
  bool Listen(const std::string& channel_name, std::function<void(absl::string_view)> on_message);
  // The same as Subscribe() for the channels of a watch (watch_channels.h).
  void SubscribeWatch(uint64_t request_id, const WatchOp& watch);
  // Ends the subscriptions of all other watches.
  void RetainWatches(const std::vector<WatchOp>& watches);

  void Flush();

  // Ends every subscription and closes the connection. Unconfirmed requests fail.
  void Clear();
  void Stop();

 private:
  struct Channel {
    // kNews is the channel that all watching daemons share, and kWatch any other of watches.
    enum class Kind { kKey, kHandoff, kForced, kNews, kWatch, kListened };
    Kind kind = Kind::kKey;
    KeyName name;                 // kKey, kHandoff
    std::string handoff_channel;  // kKey
    bool wanted = false;
    bool confirmed_before = false;  // on an earlier connection: wake when it is confirmed again
    int unconfirmed = 0;            // SUBSCRIBEs in flight on this connection
    std::vector<uint64_t> requests;

    bool in_slot() const { return kind == Kind::kKey || kind == Kind::kHandoff; }
  };

  void Request(const std::string& channel_name, Channel* channel, uint64_t request_id);
  // `continued`: see Subscribed.
  void Confirm(uint64_t request_id, bool continued);
  // `daemon`: the only one that it is meant for; empty: all.
  void Wake(const KeyName& name, absl::string_view daemon);
  void Want(const std::string& channel_name, Channel* channel);
  void Drop(const std::string& channel_name);
  bool IsLive(const Channel& channel) const;
  void DropLingering();
  void OnConnected() override;
  void OnDisconnected(const std::string& why) override;
  void OnReply(const redisReply* reply) override;
  void OnConfirmed(const std::string& channel_name);
  void OnMessage(const Channel& channel, absl::string_view message);
  void OnWatchMessage(const std::string& channel_name, absl::string_view message);
  void SendSubscribe(const std::string& channel_name, Channel* channel);
  void SendUnsubscribe(const std::string& channel_name, const Channel& channel);
  // In a cluster: the channel's slot has left this server, or was never there.
  void OnUnsubscribed(const std::string& channel_name);
  void OnRefused();
  void Ping();
  void Connect();
  void StartPolling();
  void Poll();
  void RespondWithoutServer(Channel* channel);

  const Connection::Options options_;
  uv_loop_t* const loop_;
  const Clock& clock_;
  const KeyLayout& layout_;
  const LogFunction log_;
  WatchFeed& feed_;
  Responder& responder_;
  std::unique_ptr<Connection> connection_;  // null before the first subscription
  BeatTimer ping_timer_;
  uint64_t ping_turns_ = 0;
  UvTimer poll_timer_;
  UvTimer linger_timer_;
  struct Lingering {
    BootTime until;
    bool missed_wake = false;
  };
  absl::flat_hash_map<std::string, Lingering> lingering_;  // by channel
  std::optional<BootTime> denied_until_;                   // set while polling
  bool logged_denial_ = false;
  std::vector<std::string> to_poll_;  // the channels left in this round
  absl::flat_hash_map<std::string, Channel> channels_;
  std::function<void(absl::string_view)> on_listened_;
  bool sharded_ = false;
  std::deque<std::string> asked_;  // sharded: the subscriptions in flight
  std::string last_failure_;
  std::string last_watch_message_;
  size_t last_watch_channel_bytes_ = 0;
};

}  // namespace holdfast::redis
