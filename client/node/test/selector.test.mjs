// SPDX-License-Identifier: Apache-2.0
// The rules of "Choosing a daemon", on an injected clock. Needs no daemon.
import assert from 'node:assert/strict';
import dns from 'node:dns';
import {test} from 'node:test';
import {setImmediate} from 'node:timers/promises';
import {Candidates} from '../dist/candidates.js';
import {Selector} from '../dist/selector.js';
import {silenceLimit} from '../dist/validity.js';

const situation = (problem, timeLeftMs = 9000, ageMs = 60_000) => ({problem, timeLeftMs, ageMs});
const [fine, silent, goingAway, impaired] = [undefined, 'silent', 'goingAway', 'impaired'].map((problem) => situation(problem));

/** A session that has opened at the daemon `own`, in turn 0. Every pause is as long as it can be. */
function opened() {
  const rig = {streams: [{turn: 0}], dialFails: false};
  const connect = (turn) => (rig.dialFails ? undefined : rig.streams[rig.streams.push({turn}) - 1]);
  const selector = new Selector({connect, drop: (stream) => (stream.dropped = true)}, () => 1, rig.streams[0], 0, 0);
  selector.onOpened('own');
  const tick = (state, at) => (selector.tick(state, at), rig.streams.at(-1));
  return Object.assign(rig, {selector, tick});
}

function resuming() {
  const rig = opened();
  rig.selector.drop(0, {worked: true});
  rig.tick(fine, 0);
  return rig;
}

for (const [state, status, daemon, replaces] of [
  [silent, 'PENDING', 'other', true], [silent, 'IMPAIRED', 'other', false], [silent, 'IMPAIRED', 'own', true],
  [goingAway, 'PENDING', 'other', false], [goingAway, 'SERVING', 'other', true], [goingAway, 'IMPAIRED', 'own', true],
  [impaired, 'PENDING', 'other', false], [impaired, 'SERVING', 'own', false],
]) {
  test(`${state.problem}: ${status} from the ${daemon} daemon ${replaces ? 'replaces' : 'keeps'} the stream`, () => {
    const {selector, tick, streams} = opened();
    const probe = tick(state, 0);
    assert.equal(selector.onProbeResponse(probe, status, daemon, state, 10), replaces);
    assert.equal(selector.tick(state, 5000), undefined);
    assert.ok(!streams[0].dropped);
  });
}

test('a switch keeps the probe and drops every other stream', () => {
  const {selector, tick, streams} = opened();
  const probe = tick(silent, 0);
  tick(silent, 1000);
  selector.switchTo(probe, 1100);
  assert.deepEqual(streams, [{turn: 0, dropped: true}, {turn: 1}, {turn: 2, dropped: true}]);
  assert.equal(selector.current, probe);
});

test('the end of the problem drops the probes', () => {
  const {selector, tick, streams} = opened();
  tick(silent, 0);
  tick(fine, 10);
  assert.deepEqual(streams, [{turn: 0}, {turn: 1, dropped: true}]);
  assert.equal(selector.nextTick, Infinity);
});

test('a probe that is going away itself, or is late, is no successor', () => {
  const {selector, tick} = opened();
  const leaving = Object.assign(tick(goingAway, 0), {goingAway: true});
  assert.equal(selector.onProbeResponse(leaving, 'SERVING', 'own', goingAway, 0), false);
  const late = tick(goingAway, 50);
  selector.onProbeResponse(late, 'PENDING', 'other', goingAway, 50);
  assert.equal(selector.onProbeResponse(late, 'SERVING', 'other', goingAway, 3051), false);
  assert.ok(leaving.dropped && late.dropped);
});

test("an impaired daemon gets one dial timeout to recover, or the session's age", () => {
  for (const [state, waitMs] of [[impaired, 1000], [situation('impaired', 2000), 500], [situation('impaired', 9000, 30), 30]]) {
    const {selector, tick} = opened();
    const probe = tick(state, 0);
    assert.equal(selector.onProbeResponse(probe, 'SERVING', 'other', state, 0), false);
    assert.equal(selector.tick(state, waitMs - 1), undefined);
    assert.equal(selector.tick(state, waitMs), probe);
  }
});

test('pauses double up to a limit that depends on the problem', () => {
  for (const [state, expected] of [[silent, [50, 100, 200, 400, 500, 500, 500, 500]], [impaired, [50, 100, 200, 400, 800, 1600, 3200, 4500]]]) {
    const {selector, tick} = opened();
    let at = 0;
    for (const pauseMs of expected) {
      selector.onProbeEnded(tick(state, at), false, state);
      assert.equal(selector.nextTick, (at += pauseMs));
    }
  }
});

test('unanswered probes are one dial timeout apart, and eight stay open', () => {
  const {selector, tick} = opened();
  for (let at = 0; at < 10_000; at += 500) tick(silent, at);
  assert.deepEqual(selector.probes.map(({turn}) => turn), [3, 4, 5, 6, 7, 8, 9, 10]);
});

test('an impaired session tries an old daemon once, on a new stream', () => {
  const {selector, tick} = opened();
  const probe = tick(impaired, 0);
  assert.ok(selector.onProbeEnded(probe, true, impaired));
  selector.switchTo(probe, 0);
  assert.deepEqual([probe.dropped, selector.current], [true, {turn: 1}]);
  assert.equal(selector.attemptSilentAt(9000, 2500), 2500);
  selector.onOpened('');
  assert.equal(selector.onProbeEnded(tick(impaired, 100), true, impaired), false);
  selector.onHealthy();
  assert.ok(selector.onProbeEnded(tick(impaired, 200), true, impaired));
});

test("a resume's timeouts double with each replaced attempt, up to eight times", () => {
  const {selector, tick} = resuming();
  assert.equal(selector.attemptSilentAt(2000, 0), 500);
  selector.onProgress(300);
  assert.equal(selector.attemptSilentAt(2000, 0), 1300);
  for (const timeoutMs of [2000, 4000, 8000, 8000]) {
    selector.switchTo(tick(silent, 2000), 2000);
    assert.equal(selector.attemptSilentAt(2000, 0), 2000 + timeoutMs);
  }
});

test('an impaired resume yields at once to any daemon that serves within a third of its age', () => {
  for (const [servingAt, replaces] of [[1500, true], [1501, false]]) {
    const {selector, tick} = resuming();
    const probe = tick(impaired, 1000);
    selector.onProbeResponse(probe, 'PENDING', 'own', impaired, 1000);
    assert.equal(selector.onProbeResponse(probe, 'SERVING', 'own', impaired, servingAt), replaces);
  }
});

test('a resume begins after the current candidate, or with it after a direct cut', () => {
  for (const sameDaemon of [false, true]) {
    const {selector, tick} = opened();
    tick(silent, 0);
    selector.drop(10, {worked: true, sameDaemon});
    assert.deepEqual(tick(fine, 10), {turn: sameDaemon ? 0 : 1});
  }
});

test('attempts that fail at once back off to 500 ms', () => {
  const rig = resuming();
  rig.dialFails = true;
  rig.selector.drop(0);
  for (const at of [50, 150, 350, 750, 1250, 1750]) {
    assert.equal(rig.selector.nextTick, at);
    rig.tick(fine, at);
  }
});

test('a stream is silent after a sixth of the lease or a quarter of the TTL', () => {
  assert.deepEqual([silenceLimit(10_000, 30_000), silenceLimit(10_000, 1200), silenceLimit(0, Infinity)], [2500, 200, 5000]);
});

test('each IP address of a name is a candidate, whatever the order of its records', async (t) => {
  const ips = ['127.0.0.2', '::1', '127.0.0.3'];
  t.mock.method(dns.promises, 'lookup', async () => (ips.unshift(ips.pop()), ips.map((address) => ({address}))));
  const candidates = new Candidates(['locks.test:1', 'unix:///s']);
  const targets = [];
  for (let turn = 0; turn < candidates.count; turn++) {
    targets.push(candidates.at(turn).target);
    await setImmediate();
  }
  assert.deepEqual(targets, ['dns:locks.test:1', 'ipv4:127.0.0.3:1', 'ipv6:[::1]:1', 'ipv4:127.0.0.2:1'].flatMap((target) => [target, 'unix:///s']));
});
