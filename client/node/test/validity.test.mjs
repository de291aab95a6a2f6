// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict';
import {readFileSync} from 'node:fs';
import os from 'node:os';
import {test} from 'node:test';
import {now} from '../dist/clock.js';
import {HoldValidity, pingInterval, SessionValidity} from '../dist/validity.js';
import {toDuration} from '../dist/wire.js';

const vectors = JSON.parse(readFileSync(new URL('../../../tests/clients/validity.json', import.meta.url)));
const duration = (ms) => (ms === undefined ? null : toDuration(ms));
const message = (step) => ({
  lease: duration(step.lease), waited: duration(step.waited), safetyMargin: duration(step.margin), leaseClass: step.lease_class,
  maxHoldRemaining: duration(step.max_hold_remaining), validFor: duration(step.valid_for), classes: step.classes?.map(message),
});

for (const {name, steps} of vectors.holds) {
  test(`hold: ${name}`, () => {
    let validity;
    for (const step of steps) {
      if (validity) validity[{grant: 'reenter', kept: 'resume', pong: 'pong'}[step.op]](message(step), step.sent, step.at);
      else validity = new HoldValidity(message(step), step.sent, step.at);
      assert.equal(validity.until, step.until);
    }
  });
}

for (const session of vectors.sessions) {
  test(`session: ${session.name}`, () => {
    const validity = new SessionValidity(session.sent, session.ttl, session.reconnect_grace, session.margin);
    assert.equal(validity.until, session.until);
    for (const {sent, at, until} of session.pongs) {
      validity.pong(sent, at);
      assert.equal(validity.until, until);
    }
  });
}

test('ping intervals', () => {
  for (const v of vectors.ping_intervals) assert.equal(pingInterval(v.ttl, v.shortest_lease, v.valid_for), v.interval);
});

test('the clock counts a suspend but not a wall clock step', {skip: process.platform !== 'linux'}, (t) => {
  const [start, uptime] = [now(), os.uptime()];
  let wall = Date.now() + 3_600_000;
  t.mock.method(Date, 'now', () => wall);
  assert.ok(now() - start < 60_000);
  wall += 3_600_000;
  t.mock.method(os, 'uptime', () => uptime + 3600);
  assert.ok(now() - start > 3_500_000);
});
