# SPDX-License-Identifier: Apache-2.0
"""Small faults, each of which breaks a guarantee: (name, suite, file, original text, replacement)."""

# A test program and its filter.
SIM = ("sim", "Search.Contention")
FLEET = ("sim", "Search.Moves*")
BREAKS = ("sim", "Search.MovesOfDefaultSessions")
OUTAGES = ("sim", "Search.Outages")
BALANCING = ("sim", "Search.Balancing")
TURNS = ("sim", "Search.RedlockTurns")
DISTANCES = ("sim", "Search.Distances")
ENGINE = ("unit_engine", "Resume.*")
ELSEWHERE = ("unit_engine", "ResumeElsewhere.*")
STREAM = ("unit_engine", "BrokenStream.*")
OTHERS = ("unit_engine", "OtherDaemons.*")
TABLE = ("conformance", "*/Memory")
GRACE_RECORD = ("unit_store_versioned", "GraceSearch.*")
REDIS = ("conformance", "*/Redis")
GRACE = ("redis", "*Grace*")
HANDOFF = ("redis", "Handoff*")
DIFFERENTIAL = ("differential", "*")
LAYOUT = ("redis", "Layout*")
# A file of tests/e2e.
RIGHTS = ("e2e", "access/access_table_test.py")
ACCESS = ("e2e", "access/access_paths_test.py")
DEATH = ("e2e", "sessions/death_test.py")
INPUT = ("e2e", "sessions/stream_input_test.py")
DRAIN = ("e2e", "sessions/drain_test.py")
DAEMONS = ("e2e", "locks/other_daemons_test.py")

MUTANTS = [
    ("ledger-restored", ("e2e", "stores/roster_test.py"), "ledger.lua", "if ttl > 0 then", "if false then"),
    ("released-hold-joined", ("failover", "*.LostReleases"), "acquire.lua", "if not seconds then", "if true then"),
    ("surplus-permit-reentered", ("failover", "*.LostReleases"), "acquire.lua", " and (is_own or not is_overfull(lock))", ""),
    ("admin-rpc-unchecked", RIGHTS, "guarded_service.cc", "rule == RpcRule::kAdmin", "false"),
    ("plaintext-token-accepted", ACCESS, "access_control.cc", "!peer.confidential", "false"),
    ("proxy-close-frees", DEATH, "handshake.cc", "cut_ || options_.behind_proxy", "cut_"),
    ("own-stream-end-frees", INPUT, "handshake.cc", "CloseChannel(engine::StreamEnd::kFellSilent,",
     "CloseChannel(engine::StreamEnd::kFinished,"),
    ("drain-does-not-wait", DRAIN, "daemon.cc", "Drain{clock_.Now(), limit}", "Drain{clock_.Now(), absl::ZeroDuration()}"),
    ("drain-ignores-limit", DRAIN, "daemon.cc", "limit.value_or(options_.drain_limit)", "options_.drain_limit"),
    ("upper-bound-promised", FLEET, "batch.cc", "if (!context.moments.empty()) BoundPromise", "if (false) BoundPromise"),
    ("drain-ends-grace", FLEET, "holds.cc", "std::max(ctx_.abandoned_until, hold.lease_end)", "BootTime()"),
    ("late-resume", FLEET, "resumes.cc", "session->epochs.IsStale(presented)", "false"),
    ("unconfirmed-resume-frees", FLEET, "sessions.cc",
     "Epochs::Resumed(command.earlier_epoch, command.epoch)", "Epochs(command.epoch)"),
    ("former-daemon-renews", FLEET, "reclaim.cc", "hold.session->MayHaveMovedUnseen(env)", "false"),
    ("lower-epoch-wins-reclaim", FLEET, "record_rules.cc",
     "if (hold.epoch < ref.epoch) earlier", "if (hold.epoch < ref.epoch && !hold.ops.empty()) earlier"),
    ("resume-revives", FLEET, "op_memory.cc", "op.size() == 2 && op[0] == kRevocationOp[0]", "false"),
    ("close-succeeds-unrecorded", FLEET, "operators.cc", "if (IsStored(close)) {", "if (true) {"),
    ("inner-release-repeated", FLEET, "recent_changes.cc", "!restoring_ || ", "true || "),
    ("break-frees", BREAKS, "ending.cc", "session.outlives_stream() ? kWait : kRelease", "kRelease"),
    ("direct-client-has-only-ttl", BREAKS, "session_lifecycle.cc", "if (!ReliesOnLeases(session)) return;", "if (true) return;"),
    ("unseen-break-frees", BREAKS, "session_lifecycle.cc", "session.terms.direct()->WasConnectedAt(expired)", "true"),
    ("exit-not-noticed", BREAKS, "session_lifecycle.cc", "!session.terms.direct()->HasExited()", "true"),
    ("drain-does-not-linger", BREAKS, "session_lifecycle.cc", "= ctx_.options.drain_linger;", "= absl::ZeroDuration();"),
    ("linger-frees-live-holder", BREAKS, "ending.cc", "case EndCause::kDrained:\n    case EndCause::kSuperseded:",
     "case EndCause::kDrained: return session.as<session_state::Detached>() ? kRelease : kAbandon; case EndCause::kSuperseded:"),
    ("stalled-takeover-is-loss", OUTAGES, "resumes.cc", "if (is_stale &&", "if (false &&"),
    ("slow-resume-expires", OUTAGES, "session_lifecycle.cc", "return End(session, EndCause::kUnopened);", "return End(session, EndCause::kTimeout);"),
    ("late-opened-expires", ELSEWHERE, "session.cc", "if (may_resume_again()) return", "if (false) return"),
    ("late-opened-accepted", OUTAGES, "session_machine.cc", "has_opened() && holds_->IsResumeLate(", "false && holds_->IsResumeLate("),
    ("grant-not-reclaimed", BREAKS, "resumes.cc", "valid->token > 0", "false"),
    ("lost-reentry-stays", BREAKS, "releases.cc", "if (!counted || ", "if (true || "),
    ("undo-has-stale-epoch", STREAM, "sessions.cc", "std::max(made, ended->second.Latest(made))", "made"),
    ("move-counts-as-loss", STREAM, "session_lifecycle.cc", "disconnect()).at > kExitDelay", "disconnect()).at > absl::Hours(1)"),
    ("returned-hold-is-loss", BREAKS, "loss_reports.cc", "if (!hold.taken_over || hold.lost) return;", "if (true) return;"),
    ("unreceived-grant-is-loss", OUTAGES, "loss_reports.cc", "!hold.taken_over && Was", "false && Was"),
    ("former-daemon-reports", BALANCING, "loss_reports.cc", "return session.MayHaveMoved() &&", "return false &&"),
    ("release-elsewhere-wakes-nobody", BALANCING, "holds.cc", "hold.session->resumable() ? hold.granted", "false ? hold.granted"),
    ("released-holds-fill-quota", BALANCING, "usage_tracker.cc", "if (locks.empty()) return nullptr;", "if (true) return nullptr;"),
    ("retried-release-is-loss", OTHERS, "loss_reports.cc", " || !command.command_id.empty()", ""),
    ("retried-hold-is-loss", OTHERS, "loss_reports.cc", "released->owner_count > 0", "false"),
    ("watchers-see-retry-as-loss", OTHERS, "loss_reports.cc", "stored->owner_count > stored->hold_count", "false"),
    ("other-attempts-stay", DAEMONS, "release_call.cc", "answer->remaining_count > 0", "false"),
    ("ended-attempt-releases-nothing", DAEMONS, "release_call.cc", "/*owner_may_hold=*/true", "false"),
    ("late-release-ends-later-lock", DAEMONS, "release_call.cc", " || token != handle_.name.token", " || token == 0"),
    ("empty-session-lingers", OTHERS, "session_lifecycle.cc", "} else if (session->channel() == 0) {", "} else if (false) {"),
    ("other-terms-replayed", BALANCING, "grants.cc", "if (IsOfOtherCommand(", "if (false && IsOfOtherCommand("),
    ("crossing-grant-outlasts-lease", OUTAGES, "ending.cc", "return since != nullptr &&", "return false &&"),
    ("clock-step-forces", ("unit_engine", "ForceRelease.*"), "watchdog.cc", "> lease + SafetyMargin(lease)", "== absl::InfiniteDuration()"),
    ("restarted-successor", ("unit_store_redis", "NewPrimary.*"), "cluster_recovery.cc", " && with_slots.contains(source->place.id)", ""),
    ("unpolled-migration", ("unit_store_redis", "NewPrimary.*"), "topology.cc", "std::min(at, polled_at)", "map_asked_at_"),
    ("lasting-redirect", ("unit_store_redis", "Redirect.*"), "topology.cc", "if (to.next == primary) to.redirected_at = BootTime();", ""),
    ("untried-moving-call", ("unit_store_redis", "SlotGateTest.*"), "slot_gate.cc", "nullptr) slot.refused.push_back", "nullptr) slot.waiting.push_back"),
    ("record-always-read", ("unit_store_redis", "CompleteShard.*"), "cluster_recovery.cc", "shard.primary->history.losses().empty()", "true"),
    ("uptime-rounded-up", ("unit_store_redis", "NodeHistory.*"), "server_info.cc", ") - absl::Seconds(1);", ");"),
    ("refused-writer-blocks", ("unit_engine", "Pipelining.*"), "scheduler.cc", "if (of_try && !leaves_room)", "if (of_try)"),
    ("step-ages-a-loss", ("unit_store_redis", "NodeHistory.*"), "node_state.cc", "if (was_reset || losses != losses_) intact_for", "if (false) intact_for"),
    ("nested-release-frees", ENGINE, "releases.cc", "command.nested && hold->count ==", "false && hold->count =="),
    ("takeover-overtakes-release", ELSEWHERE, "resumes.cc", "if (HasPendingRelease(", "if (false && HasPendingRelease("),
    ("failed-set-keeps-key", ELSEWHERE, "acquire_sets.cc", "!IsMember(*hold)", "false"),
    ("late-reentry-granted", ENGINE, "sessions.cc", "early.channel == session.channel()", "true"),
    ("short-lease-limits-long", FLEET, "validity.cc", "lease_class_ == 0 && ", ""),
    ("pong-overpromises", FLEET, "lease_ends.cc", "first->end - received", "first->end - received + absl::Seconds(1)"),
    ("redlock-token-shrinks", FLEET, "votes.cc", "return OfQuorum(granted, 1, &Granted::token);", "return granted[0]->token;"),
    ("redlock-never-queues", TURNS, "turns.cc", "if (waited < kWaitBeforeQueueing) return;", "if (true) return;"),
    ("redlock-lost-vote-dequeues", TURNS, "turns.cc", "yields ? QueueAction::kDequeue", "yields || true ? QueueAction::kDequeue"),
    ("redlock-dead-daemon-stays", TURNS, "turns.cc", "member->Ask(op, [](const Result&) {});", "(void)member;"),
    ("sessionless-handoffs-starve", ("sim", "Search.RedlockTurns"), "shared_queue.cc", "sessionless && !known.saw_grant", "false"),
    ("owner-has-two-in-flight", SIM, "pipelining.cc", "may_go = !flight.has_owner &&", "may_go = true &&"),
    ("refusal-answers-later-try", SIM, "pipelining.cc", "waiter.began < refusal.sent", "BootTime() < refusal.sent"),
    ("refusal-answers-reentry", SIM, "pipelining.cc", "return waiter.holds_nothing && ", "return "),
    ("overtaking-grant-stays", SIM, "grants.cc", "is_new && HasOvertaken(", "false && is_new && HasOvertaken("),
    ("pause-is-ignored", DISTANCES, "contention.cc", "if (is_starving()) return {};", "return {};"),
    ("late-grants-keep-the-key", ("unit_engine", "Line.*"), "grants.cc", "  shared_queue_.CountHandoff(", "  if (attempt.waiter != nullptr) shared_queue_.CountHandoff("),
    ("late-refusal-restarts-grace", ("unit_engine", "Line.*"), "environment.cc", "if (sent <= grace_ended_at_)", "if (false && sent <= grace_ended_at_)"),
    ("contention-is-an-outage", DISTANCES, "wait_queue.cc", " && !IsContended(*waiter.key, ctx_.now)", ""),
    ("permit-waiter-starves", DISTANCES, "lock_table_acquire.cc", "now - first->since < limits::kBargingPatience", "true"),
    ("failed-sets-keep-a-key", ELSEWHERE, "acquire_sets.cc", "!IsMember(*hold)", "hold->count == 1"),
    ("fenced-undo-loses-hold", ELSEWHERE, "releases.cc", "hold.client_count > 0;", "false;"),
    ("timeout-untold", ENGINE, "scheduler.cc", "= cleanup->timed_out;", "= cleanup == nullptr;"),
    ("grant-in-grace", SIM, "lock_table_acquire.cc", "if (now < grace_until_) return InGrace", "if (false) return InGrace"),
    # The rules for choosing a daemon.
    ("stays-without-store", OUTAGES, "session_machine.cc", "return stream_.impaired && state_ !=", "return false && state_ !="),
    ("late-renewals-unreported", OUTAGES, "health_reports.cc", "!ctx_.store_up || is_slow ?", "!ctx_.store_up ?"),
    ("leaves-for-no-better", OUTAGES, "daemon_selector.cc", "replaces = is_ready && situation.resuming;", "replaces = true;"),
    ("probes-without-pause", OUTAGES, "daemon_selector.cc", "next_probe_if_refused_ = now + pause;",
     "next_probe_if_refused_ = now + pause / 50;"),
    ("goaway-drops-stream", OUTAGES, "session_machine.cc", "stream_.going_away, true)) TickBy(now, now);",
     "stream_.going_away, true)) Leave(now);"),
    ("waits-for-dead-connection", OUTAGES, "daemon_selector.cc",
     "std::clamp(time_left / 4, absl::Milliseconds(100), absl::Seconds(1))", "std::max(time_left / 4, absl::Seconds(5))"),
    ("slow-resume-abandoned", OUTAGES, "session_machine.cc", "    stream_.last_progress = now;",
     "    if (now - stream_.open_sent > options_.open_timeout) return Leave(now);\n    stream_.last_progress = now;"),
    ("run-abandons-release", OUTAGES, "hold_book.cc", "it->second.unanswered_releases == 0) return std::nullopt;",
     "true) return std::nullopt;"),
    ("ttl-0-waiter-never-pings", OUTAGES, "session_machine.cc", "if (PingsForCommands()) interval =", "if (false) interval ="),
    # The handshake.
    ("resume-never-confirmed", FLEET, "handshake.cc", "resumes_ ? State::kUnconfirmed", "false ? State::kUnconfirmed"),
    ("resume-confirmed-unasked", FLEET, "handshake.cc", "  session_id_ = std::get<",
     "  effects.before.emplace_back(engine::ConfirmResume{caller_.channel});\n  session_id_ = std::get<"),
    ("resume-keeps-epoch", FLEET, "handshake.cc", "? presented->Next(host_.Ids())", "? *presented"),
    ("early-commands-dropped", BREAKS, "handshake.cc", "effects.commands = std::move(early->commands);", ""),
    ("close-is-a-break", OUTAGES, "handshake.cc", "StreamEnd::kFinished, survives_breaks_}", "StreamEnd::kByClient, survives_breaks_}"),
    ("own-store-not-recognized", BREAKS, "handshake.cc", "(!same_store || hold.valid", "(same_store || hold.valid"),
    # The client's machine.
    ("remote-break-extends", BREAKS, "session_machine.cc", "connected() && terms_.direct && IsTransportError",
     "connected() && IsTransportError"),
    ("resume-omits-holds", BREAKS, "session_machine.cc", "resume.add_holds()->Swap(&known);", ""),
    ("resume-ignores-losses", BREAKS, "hold_book.cc", "opened.lost()) OnLost(lost.hold_id(), lost.reason());",
     "opened.lost()) (void)lost;"),
    ("reentry-revives-expired", SIM, "hold_book.cc", "if (is_doomed)", "if (false)"),
    ("abandoned-grant-kept", SIM, "session_machine.cc", "BeginRelease(each.grant->hold_id(), /*undo=*/true, now);",
     "(void)each;"),
    # The grace period on PostgreSQL, etcd and ZooKeeper.
    ("grace-never-dated", GRACE_RECORD, "grace_record.cc", "start_->written_by + stated_", "latest_end_"),
    ("grace-dated-too-early", GRACE_RECORD, "grace_record.cc", "start_->written_by + stated_", "start_->written_by + stated_ * 0.9"),
    ("newcomer-restarts-grace", GRACE_RECORD, "grace_record.cc", "restarting_ || start_->of_revision != version_.revision",
     "start_->written_by < latest_end_ - stated_ - absl::Seconds(1) || start_->of_revision != version_.revision"),
    ("old-start-dates-grace", GRACE_RECORD, "grace_record.cc", "start_->of_revision == version_.revision", "start_->of_revision != 0"),
    ("restored-start-trusted", GRACE_RECORD, "grace_record.cc", "std::max(by_start, earliest_end_)", "by_start"),
    ("restored-grace-kept", GRACE_RECORD, "grace_record.cc", "was_read && stated_ >= max_lease_", "(was_read || true) && stated_ >= max_lease_"),
    ("late-removal-ends-grace", GRACE_RECORD, "grace_record.cc", "record.as_of < as_of_", "false"),
    ("grace-ends-before-write", GRACE_RECORD, "grace_record.cc", "is_done && !value.empty()) announcing_ = false;",
     "is_done && !value.empty()) { announcing_ = false; version_ = reply.now.version; }"),
    ("grace-record-stays", GRACE_RECORD, "grace_record.cc", "ending_ && version_.exists()", "false"),
    ("renewal-passes-max-hold", TABLE, "record_rules.cc", "std::min(now + lease, hold.max_hold_end)", "now + lease"),
    ("lua-stale-epoch-writes", REDIS, "lock.lua", "if lead and lead >= 0 then", "if lead then"),
    ("lua-stale-epoch-renews", REDIS, "renew.lua", "hold) or -1) < 0 then", "hold) or -1) < -math.huge then"),
    ("lua-takeover-not-stored", REDIS, "reenter.lua", "if row and lock.changed then save(call, lock) end", ""),
    ("lua-anyone-releases", REDIS, "fast.lua", "if stored_who ~= who then", "if not stored_who then"),
    ("lua-no-max-hold", REDIS, "record.lua", "then deadline = hold.max_hold_end end", "then end"),
    ("lua-lease-shrinks", REDIS, "record.lua", "if deadline > hold.deadline then", "if true then"),
    ("lua-retry-counts-twice", REDIS, "reenter.lua", "hold and ops.contains(hold, request.op)", "false"),
    ("lua-release-counts-twice", REDIS, "release.lua", "elseif remembered or kind", "elseif kind"),
    ("lua-last-release-repeated", REDIS, "fast.lua", " or op ~= '' and ops:find(op, 1, true)", ""),
    ("lua-one-permit-too-many", REDIS, "modes.lua", "return taken < limit", "return taken <= limit"),
    ("lua-revocation-forgotten", REDIS, "force.lua", "if epoch_of(hold) > 1 and", "if false and"),
    ("lua-anyone-claims", DIFFERENTIAL, "contended.lua", "if daemon == call.daemon then", "if true then"),
    ("lua-claim-reuses-token", DIFFERENTIAL, "contended.lua", "call.token, call.new_token = token, true", ""),
    ("lua-wait-not-announced", DIFFERENTIAL, "contended.lua", "if not waits then", "if false then"),
    ("lua-owner-waits-for-itself", DIFFERENTIAL, "contended.lua", " or owner == request.owner", ""),
    ("lua-release-wakes-nobody", DIFFERENTIAL, "release_one.lua", "released and not waits", "released"),
    ("lua-claim-unwatched", HANDOFF, "contended.lua", "if call.audience and", "if false and"),
    ("lua-fast-claim-displaces", HANDOFF, "contended.lua", "daemon and waits and", "daemon and"),
    ("lua-claim-displaces-foreign", LAYOUT, "lock.lua", "if owner then lock.reserved = nil end", ""),
    ("lua-grant-in-grace", GRACE, "acquire.lua", "if call.grace > call.cautious and", "if false and"),
    ("lua-fast-grant-in-grace", GRACE, "general.lua", "CLUSTER or call.grace > call.cautious", "CLUSTER"),
]

# Rules of the failover protocol, each removed as a whole: (name, search, [(file, original text, replacement)]). The search must find
# two holders. For Redis it is the seeded one of tests/failover. The others are arguments of the random search on real servers: most
# of their cases are among those of `make torture`, and rare ones have their own steps.
ADDRESS = ("failover", "*.MovingAddress")
ROSTER = ("failover", "*.Restarts")
SENTINEL = ("failover", "*.Sentinel")
CLUSTER = ("failover", "*.Cluster")
ANY_ORIGIN = ("grace_rule.lua", "if facts.origin == 'elsewhere' then", "if false then")
REMOVED_RULES = [
    ("ledger", ADDRESS, [("ledger.lua", "return ends and ends > call.cautious and", "return false and")]),
    ("ledger-renewal", ADDRESS, [("renew_batch.lua", "deadline, cells + 2", "deadline, cells")]),
    ("cautious-time", ADDRESS, [("state.lua", "cautious < now and cautious or now", "now")]),
    ("missing-registry", ADDRESS, [("registration.lua", "if keep(KEYS[DAEMONS], now, span) and", "if true or")]),
    ("unconfirmed-member", ROSTER, [("roster.cc", "confirmed_ >= *needs_", "true")]),
    ("one-keeper", ROSTER, [("roster.cc", "keepers >= 2", "keepers >= 1")]),
    ("endless-seat", ROSTER, [("roster.cc", "now < lost_roster_.vouches_until", "BootTime() < lost_roster_.vouches_until")]),
    ("older-roster", ROSTER, [("roster.cc", "report->number > lost_roster_.number", "false")]),
    ("roster-ignored", ROSTER, [("roster.cc", "!reported.contains(name)", "false")]),
    ("left-leases", ROSTER, [("recovery.cc", "std::max(duty_.leases().LastEnd(), recent_changes_.LastEnd())", "now")]),
    ("old-sessionless", ROSTER, [("recovery.cc", "!opened.early && !duty_.may_report()", "!opened.early")]),
    ("moved-hold-unextended", ROSTER, [("session_leases.cc", "end >= extend_until_", "true")]),
    ("moved-hold-times-out", ROSTER, [("session_leases.cc", "now >= protected_until_", "true")]),
    ("moved-hold-forgotten", ROSTER, [("roster_duty.cc", "leases_.all_extended()", "true")]),
    ("lost-minimum-hold", ROSTER, [("roster_duty.cc", "now >= lost_minimum_", "true")]),
    ("unconfirmed-promise", SENTINEL, [("node_replies.cc", "if (server_clock_.confirmed() >= sent)", "if (true)")]),
    ("unconfirmed-expiry", SENTINEL, [("server_clock.h", "std::min(clock_.Now(), confirmed_)", "clock_.Now()")]),
    ("unconfirmed-replica-wait", SENTINEL, [
        ("standing.cc", "std::min(now, confirmed_) < since_", "now < since_"),
        ("registration.lua", "CLOCK_SKEW > entry.cautious", "CLOCK_SKEW > entry.now")]),
    ("unconfirmed-timeout-frees", SENTINEL, [("release.lua", " or request.timed_out", "")]),
    ("sentinel-majority", SENTINEL, [("confirmation.cc", "continues ? (size + 1) / 2 : size / 2 + 1", "1")]),
    ("reset-sentinel", SENTINEL, [("confirmation.cc", "2 * report->group_size <= listed_ - CountAliases(reports)", "false")]),
    ("held-up-hellos", SENTINEL, [("confirmation.cc", "peer.heard < peer.returned + kSteadyHellos", "peer.heard < peer.returned - kSteadyHellos")]),
    ("silent-daemon-skipped", SENTINEL, [
        ("registry.lua", "and holds_until > ends then",
         "and holds_until > math.max(ends, redis.call('HGET', KEYS[REPLICAS], REPLICAS_DATED) + 2 * span + PAUSE) then")]),
    ("every-replica", SENTINEL, [("confirmation.cc", "least = std::min(least, offset);", "least = offset;")]),
    ("failback", SENTINEL, [
        ("registry.lua", "if early and grace <= cautious then", "if false then"),
        ("grace_rule.lua", "facts.early and facts.grace > now", "facts.early"),
        ("grace_rule.lua", "  elseif facts.doubt then", "  elseif false then"),
        ANY_ORIGIN]),
    ("permit-reclaim", ADDRESS, [
        ("reclaim.lua", "(lock.mode == MODE_PERMIT or lock.mode == MODE_SHARED and", "(lock.mode ~= MODE_EXCLUSIVE and")]),
    ("second-failover", ADDRESS, [
        ("grace_rule.lua", " or facts.grace > now and 'the previous primary was still in a grace period'", ""),
        ("recovery.cc", "has_replicas_ || duty_.wants_seat() || IsSessionless(request)", "has_replicas_"),
        ANY_ORIGIN]),
    ("reassigned-slots", CLUSTER, [
        ("cluster_recovery.cc", "LostInMove(move, lost_at))", "LostInMove(move, lost_at); lost && history_.SeenFor(slot))")]),
    ("restarted-new-node", CLUSTER, [("node_state.cc", "started_by_ > time || ", "")]),
    ("postponed-opening", CLUSTER, [("slot_gate.cc", "At(number).postponed = true;", "")]),
    ("flushed-new-node", CLUSTER, [("node_state.cc", " || was_flushed", "")]),
    ("reset-dates-a-flush", CLUSTER, [("meet.lua", "elseif not was_reset then", "else")]),
    ("reset-excuses-the-record", CLUSTER, [("node_monitor.cc", "slot == record_slot_", "false")]),
    ("reset-opens-a-slot", CLUSTER, [("cluster_node.cc", "else if (!activity.was_reset) {", "else {")]),
    ("reset-before-a-move", CLUSTER, [("cluster_recovery.cc", "lost_at_ = std::max(lost_at_, node.history.reset_at());", "")]),
    ("proof-after-a-step", CLUSTER, [("check_shard.lua", "math.min(now, ARGV[SHARD_CAUTIOUS])", "now")]),
    ("vouched-before-a-step", CLUSTER, [("cautious_clock.h", "OffsetAt(time + max_lease_)", "OffsetAt(BootTime::Infinite())")]),
    ("late-no-grace", CLUSTER, [("cluster_recovery.h", " && now <= no_grace_until_", "")]),
    ("misdated-restart", CLUSTER, [("node_state.cc", "= since < restarted_after_;", "= false;")]),
    # A daemon that stops cleanly is waited for if it has yet to reclaim its locks.
    ("sign-off", ADDRESS, [
        ("registry.lua", "local owes = grace > cautious and not reclaimed", "local owes = false")]),
    ("redlock-server-lists", ("redlock", "--seeds=1-3", "--steps=other-list:0:1"), [
        ("membership.cc", "if (QuorumsCanBeDisjoint(", "if (false && QuorumsCanBeDisjoint(")]),
    ("clock-of-the-source", ("cluster", "--seeds=1", "--steps=clock-step:2:7,reshard:3:1"), [
        ("cluster_store.cc", "to.cautious_clock().Inherit(former_clocks_, clock_.Now());", "")]),
    # Each of these two rules is enough for a daemon that knew the previous process.
    ("uptime-with-a-step", ("cluster", "--seeds=141", "--steps=interrupt-migration:7:1,clock-step:11:0.5,fix:0:3"), [
        ("node_state.cc", "if (was_reset || losses != losses_) intact_for -=", "if (false) intact_for -="),
        ("node_state.cc", "= since < restarted_after_;", "= false;")]),
    ("other-cluster", ("etcd", "--seeds=1,3,4"), [
        ("cluster_pin.cc", "if (id != pinned_) {", "if (false) {"),
        ("calls.cc", "cluster_id_ != 0 && ", "false && "),
        ("versioned_store.cc", "revision > before && !replaced", "true")]),
    ("postgres-promotion", ("postgres", "--seeds=1-3", "--steps=promote:8:2"), [
        ("registry.sql", "IF s.storage IS NOT NULL AND (", "IF false AND ("),
        ("primary_link.cc", "attempt_->recent = ", "attempt_->recent = false && ")]),
    ("postgres-unconfirmed-daemon", ("postgres", "--seeds=1-3", "--lease=15", "--steps=unknown-daemon:4:2"), [
        ("batch.cc", "context.roster.unconfirmed_until != BootTime()", "false")]),
    ("postgres-missing-registration", ("postgres-sync", "--seeds=2,4,6", "--lease=12", "--steps=slow-failover:1:2"), [
        ("registry.sql", "me.serial >= p_acked, false)", "me.serial >= p_acked, s.last_forgotten >= p_joined)"),
        ("registry.sql", "holdfast.daemons WHERE NOT holdfast.in_grace() AND ", "holdfast.daemons WHERE ")]),
    ("postgres-wrong-standby", ("postgres-sync", "--seeds=2,4,6", "--steps=promote:9:2"), [
        ("registry.sql", "coalesce(me.serial >= p_acked, false) AND ", "")]),
]
