// SPDX-License-Identifier: Apache-2.0
// The tables in which a session keeps its calls and holds. Needs no daemon.
import assert from 'node:assert/strict';
import {test} from 'node:test';
import {Table} from '../dist/table.js';
import {WaitQueues} from '../dist/waiters.js';

const acquire = (...keys) => ({command: {acquireAll: {keys: keys.map((key) => ({key}))}}, begun: 0, waitMs: 1000, admitted: false});

function waitQueues(window) {
  const sent = [];
  const queues = new WaitQueues(window, (call) => sent.push(call));
  const add = (...keys) => {
    const call = acquire(...keys);
    queues.add(call);
    return call;
  };
  return {queues, sent, add};
}

test('a table can be changed while its values are visited', () => {
  const table = new Table();
  for (const id of [1, 2, 3]) table.set(id, {id});
  const visited = [];
  for (const {id} of table.values()) {
    visited.push(id);
    table.delete(id);
    table.delete(2);
    if (id === 1) table.set(4, {id: 4});
  }
  assert.deepEqual(visited, [1, 3, 4]);
  assert.equal(table.size, 0);
  assert.equal(table.get(1), undefined);
});

test('a waiter that is deleted twice makes room for one', () => {
  const {queues, sent, add} = waitQueues(1024);
  const calls = Array.from({length: 130}, () => add('hot'));
  assert.equal(queues.parked, 2);
  queues.delete(calls[0]);
  queues.delete(calls[0]);
  queues.advance();
  assert.deepEqual(sent, calls.slice(0, 129));
});

test('a waiter whose wait ended while it was parked makes no room', () => {
  const {queues, sent, add} = waitQueues(130);
  const [first, , expired] = [add('a', 'b'), add('c'), add('d')];
  queues.expire(1000);
  assert.equal(sent.at(-1), expired);
  const late = add('e');
  queues.delete(expired);
  queues.advance();
  assert.equal(queues.parked, 1);
  queues.delete(first);
  queues.advance();
  assert.equal(sent.at(-1), late);
});
