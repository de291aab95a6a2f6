# SPDX-License-Identifier: Apache-2.0
"""Checks what the clients saw against docs/guarantees.md. Each check yields (kind, time, text) for every fault."""
import itertools
from collections import defaultdict

from load import ANCHOR, DEFAULT_CLIENTS, NOT_RECLAIMED, NOT_RESUMED, TAGS, Use, tag_of

# Beyond a grace period: two servers' clock skew, the reconnection to the store, and a busy test machine.
PAUSE_SLACK = 6
_CONNECTING = 0.5  # from a daemon's first contact with the store to its first write
_NOTICING = 0.5  # from an effect in the store until the search has noted it


def _by_key(uses):
    keys = defaultdict(list)
    for use in sorted(uses, key=lambda use: use.began):
        keys[use.key].append(use)
    return keys.values()


def _name(use):
    return f"{use.client} (token {use.token}, {use.daemon.name})"


def _missed_a_wipe(use, earlier, wiped_at):
    """Only a daemon that reached the store before it was wiped, or before its clock stepped, can notice that."""
    starts = [moment for moment in use.daemon.started_at if moment < use.began]
    return any(earlier.sent < wipe < max(starts, default=use.began) + _CONNECTING for wipe in wiped_at if wipe < use.began)


def _moved_past_a_wipe(use, wiped_at):
    """A daemon that first reached the store after a wipe begins no grace period, so it cannot reclaim a session's locks."""
    starts = [moment for moment in use.daemon.started_at if moment < use.lost_at]
    return use.loss == NOT_RECLAIMED and any(use.sent < wipe < min(start + _CONNECTING, use.lost_at) for wipe in wiped_at for start in starts)


def _granted_twice(uses, wiped_at):
    """Where a daemon that missed a wipe granted a held key, the use with the lower token. The store gives the key to the other."""
    for of_key in _by_key(uses):
        for earlier, later in itertools.combinations(of_key, 2):
            if later.began < max(earlier.ended, earlier.valid_until) and _missed_a_wipe(later, earlier, wiped_at):
                yield min(later, earlier, key=lambda use: use.token)


def _may_be_reaped(earlier, use, long_steps, starts):
    return any(earlier.sent < step < start + _CONNECTING and start < use.began for step in long_steps if step < use.began for start in starts)


def overlaps(uses, wiped_at, forward_steps, long_steps, starts):
    for of_key in _by_key(uses):
        for number, use in enumerate(of_key):
            others = [other for other in of_key[:number] if other.ended > use.began and not (use.shared and other.shared)]
            others = [other for other in others if not (_missed_a_wipe(use, other, wiped_at) or _may_be_reaped(other, use, long_steps, starts))]
            # A daemon that missed a clock step removes all of a key's expired holds with one grant, so the others find their places free.
            asked = [grant for grant in of_key if grant.sent < use.began]
            others = [other for other in others if not any(_missed_a_wipe(grant, other, forward_steps) for grant in asked)]
            if len(others) >= max(use.permits, 1):
                length = min(other.ended for other in others) - use.began
                text = f"{use.key} was granted to {_name(use)} while {' and '.join(map(_name, others))} relied on it for {length:.1f} s"
                yield "permits" if use.permits else "overlap", use.began, text


def _joins_older_readers(later: Use, earlier: Use, of_key: list[Use]) -> bool:
    """On Redlock a reader in doubt gets a greater token, and those before it keep theirs for later readers."""
    return any(use.shared and use.token == later.token and use.sent < earlier.began for use in of_key if use is not later)


def falling_tokens(uses, redlock):
    for of_key in _by_key(uses):
        for earlier, later in itertools.combinations([use for use in of_key if not use.reentry], 2):
            may_equal = earlier.shared and later.shared
            if earlier.began < later.sent and later.token + may_equal <= earlier.token:
                if redlock and may_equal and _joins_older_readers(later, earlier, of_key):
                    continue
                yield "token", later.began, f"{later.key} went from {_name(earlier)} to {_name(later)}"
                break


def readers_tokens(uses, forward_steps):
    """Readers that hold a key together have one token, unless a clock step has ended the earlier hold before its client could notice.
    Each step is a span, because a slot moves at some time during its operation."""
    for of_key in _by_key(uses):
        for earlier, later in itertools.combinations([use for use in of_key if use.shared and not use.loss], 2):
            stepped = any(earlier.sent < last and first < later.began + _NOTICING for first, last in forward_steps)
            if later.began < earlier.ended and earlier.token != later.token and not stepped:
                yield "token", later.began, f"{later.key} was read by {_name(earlier)} together with {_name(later)}"
                break


def revivals(revived):
    for moment, use in revived:
        yield "revived", moment, f"{_name(use)} renewed {use.key} after its release"


def _time_within(spans, start, end):
    return sum(max(0, min(end, last) - max(start, first)) for first, last, *_ in spans)


def _met_a_vanished_record(use: Use, uses: list[Use], lease: float, removals: list[tuple[float, float]], skewed_at: list[float]) -> bool:
    """Redis restores no reader or permit while a missing record keeps the key taken. That record was removed, or it has expired by
    the new primary's clock but not by the daemon's cautious time: because the servers' clocks differ, or only just."""
    if not (use.shared or use.permits) or use.loss not in ("STORE_LOST_IT", NOT_RECLAIMED):
        return False
    asked = [other.sent for other in uses if other.key == use.key]
    return (any(max(min(asked), use.lost_at - lease - 1) < last and first < use.lost_at for first, last in removals)
            or any(moment < use.lost_at for moment in skewed_at)
            or any(0 <= use.lost_at - sent - lease < _NOTICING for sent in asked))


def false_losses(uses, lease, outages, fleet_faults, store_steps, slow, returns, wiped_at, removals, skewed_at, long_steps, has_ledger, splits):
    """A lock may expire when its store or a daemon was away for part of its last lease. It must not be taken early, unless
    a session with a reconnect grace moved between a loss of data and the reclaim, or a stalled primary `returns`
    with grants of its own. A resume can also miss the one renewal that a failover has lost, and it reclaims no grant from after
    one of the `long_steps` of the servers' clocks, because that token is from the future. A holder loses a lock whose
    record has vanished in one of the `removals`. In the `splits` of a slot, only readers and permits do.

    A store that is `slow`, within a fifth of the lease, excuses only what needs several round trips: a contended key, a move,
    or the recovery from another fault."""
    granted_twice = {id(use) for use in _granted_twice(uses, wiped_at)}
    for use in (use for use in uses if use.loss not in ("", "DRAINED")):
        since = use.lost_at - lease - 1
        if any(use.sent < last and first < use.lost_at and since < last for first, last in removals):
            continue
        recovering = has_ledger and _time_within(outages + store_steps, since, use.lost_at)
        if recovering and _met_a_vanished_record(use, uses, lease, removals + splits, skewed_at):
            continue
        # TAKEN_OVER: the stalled primary granted a late copy of the holder's own request.
        if use.loss in ("STORE_LOST_IT", "TAKEN_OVER", NOT_RECLAIMED) and any(since < moment < use.lost_at for moment in returns):
            continue
        if (use.loss == "STORE_LOST_IT" and id(use) in granted_twice) or _moved_past_a_wipe(use, wiped_at):
            continue
        unreclaimable = use.valid_for < lease / 3 or any(step < use.began for step in long_steps)
        moved = use.loss == NOT_RESUMED or (use.loss == NOT_RECLAIMED and unreclaimable)
        if moved and any(since - lease < last and first < use.lost_at for first, last in store_steps):
            continue
        away = _time_within(outages, since, use.lost_at) + _time_within(fleet_faults, since, use.lost_at)
        if ANCHOR not in use.key or _time_within([*outages, *fleet_faults, *store_steps], since - lease, use.lost_at):
            away += _time_within(slow, since, use.lost_at)
        # A default session outlives its daemon, so a crash counts only by its length.
        crashed = use.client not in DEFAULT_CLIENTS and any(kind == "crash" and since < last for _, last, kind in fleet_faults)
        if use.valid_for > lease / 6 or not (crashed or away > lease / 6):
            text = f"{_name(use)} lost {use.key} ({use.loss}) with {use.valid_for:.1f} s left, after outages of {away:.1f} s"
            yield "loss", use.lost_at, text


def pauses(uses, end):
    """For each hash tag, the spans without a grant."""
    for tag in TAGS:
        grants = sorted(use.began for use in uses if tag_of(use.key) == tag)
        yield from ((tag, first, last) for first, last in itertools.pairwise([*grants, end]))


def long_pauses(uses, end, lease, disturbances):
    """A pause ends within one grace period of the last operation or outage."""
    for tag, first, last in pauses(uses, end):
        calm = max([first, *(moment for moment in disturbances if moment < last)])
        if last - calm > lease + PAUSE_SLACK:
            yield "pause", first, f"no key with the tag {tag} was granted for {last - first:.1f} s, {last - calm:.1f} s of them undisturbed"
