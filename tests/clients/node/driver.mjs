// SPDX-License-Identifier: Apache-2.0
// The Node library's driver. See ../README.md.
import {AsyncResource} from 'node:async_hooks';
import {once} from 'node:events';
import {createInterface} from 'node:readline';
import {inspect} from 'node:util';
import {Client} from '../../../client/node/dist/index.js';

const ERRORS = {
  LockBusyError: 'busy',
  LockLostError: 'lost',
  UnavailableError: 'unavailable',
  InvalidArgumentError: 'invalid_argument',
  AbortError: 'cancelled',
  SelfWaitError: 'self_wait',
  UnauthenticatedError: 'unauthenticated',
  PermissionDeniedError: 'permission_denied',
  ResourceExhaustedError: 'resource_exhausted',
};
const kind = (error) => ERRORS[error.name] ?? 'other';
const times = (count, work) => Promise.all(Array.from({length: count}, (_, index) => work(index)));
const clients = new Map();
const locks = new Map();
const blocks = new Map();
const loops = new Map();

/** Timers have millisecond resolution, which is too coarse to cross a grant. */
function abortAfter(microseconds) {
  const controller = new AbortController();
  const end = performance.now() + microseconds / 1000;
  const poll = () => (performance.now() < end ? setImmediate(poll) : controller.abort());
  setImmediate(poll);
  return controller.signal;
}

function keep(name, lock) {
  if (!lock) return {error: 'busy'};
  locks.set(name, lock);
  return {tokens: lock.tokens, owner: lock.owner};
}

function keepSessionless(name, lock) {
  locks.set(name, lock);
  const shown = `${lock} ${JSON.stringify(lock)} ${inspect(lock, {showHidden: true, getters: true, depth: null})}`;
  return {tokens: [lock.token], key: lock.key, handle: lock.serialize(), shown};
}

const operations = {
  connect(r) {
    clients.set(r.client, new Client({
      address: r.addresses, namespace: r.namespace, name: r.name, ttlMs: r.ttl_ms, reconnectGraceMs: r.reconnect_grace_ms,
      connectTimeoutMs: r.connect_timeout_ms, authToken: r.token, authTokenFile: r.token_file,
      tls: r.tls_ca && {ca: r.tls_ca, cert: r.tls_cert, key: r.tls_key, serverName: r.tls_server_name},
      backgroundRelease: r.background_release, releaseOnDisconnect: r.release_on_disconnect, maxHoldMs: r.max_hold_ms, ...r.extra,
    }));
  },
  close: (_, client) => client.close(),
  acquire: async (r, client) => keep(r.lock, await client[r.wait_ms ? 'acquire' : 'tryAcquire'](r.keys, {
    waitMs: r.wait_ms, mode: r.mode, limit: r.limit, leaseMs: r.lease_ms, maxHoldMs: r.max_hold_ms,
    minHoldMs: r.min_hold_ms, heartbeatMs: r.heartbeat_ms, owner: r.owner, note: r.note,
    signal: r.cancel_after_us === undefined ? undefined : abortAfter(r.cancel_after_us),
    ...r.extra,
  })),
  release(r) {
    const block = blocks.get(r.lock);
    blocks.delete(r.lock);
    return block ? block.leave() : locks.get(r.lock).release();
  },
  check: (r) => ({held: locks.get(r.lock).held}),
  heartbeat: (r) => locks.get(r.lock).heartbeat(),
  async await_loss(r) {
    const {signal} = locks.get(r.lock);
    if (!signal.aborted) await once(signal, 'abort');
    return {reason: signal.reason.reason, message: signal.reason.message};
  },
  nest: (r, client) => client.withLock(r.key, async (outer) => {
    const inner = outer.reenter();
    await inner.release();
    return {tokens: [outer.token, inner.token], held: outer.held};
  }),
  siblings: (r, client) => client.withLock(r.key, async () => ({
    results: await times(r.count, () => client.withLock(r.key, {waitMs: r.wait_ms}, () => 'acquired').catch(kind)),
  })),
  async burst(r, client) {
    const held = await times(r.count, (index) => client.acquire(r.prefix + index, {waitMs: 60_000, maxHoldMs: r.max_hold_ms}));
    if (r.max_hold_ms) locks.set(Symbol(), held);
    else await Promise.all(held.map((lock) => lock.release()));
    return {acquired: held.length};
  },
  crowd: async (r, client) => ({acquired: (await times(r.count, () => client.withLock(r.key, {waitMs: 600_000}, () => true))).length}),
  enter: (r, client) => new Promise((entered, failed) => {
    const call = client.withLock(r.key, (lock) => new Promise((end) => {
      const inside = AsyncResource.bind(({key, wait_ms: waitMs}) =>
        client.withLock(key, {waitMs, owner: key === r.key ? lock.owner : undefined}, ({tokens}) => ({tokens})));
      blocks.set(r.lock, {inside, leave: () => (end(), call)});
      entered(keep(r.lock, lock));
    }));
    call.catch(failed);
  }),
  inside: (r) => blocks.get(r.lock).inside(r),
  async dispatch(r, client) {
    const semaphore = r.limit && client.semaphore(r.key, r.limit);
    const held = [];
    for (let job = 0; job < r.count; job++) held.push(await (semaphore ? semaphore.tryAcquire() : client.tryAcquire(r.key)));
    await Promise.all(held.map((lock) => lock?.release()));
    return {acquired: held.filter(Boolean).length};
  },
  campaign: async (r, client) => keep(r.lock, await client.campaign(r.key, r.value)),
  async observe(r, client) {
    const values = [];
    for await (const leader of client.observe(r.key)) {
      if (leader) values.push(leader.value);
      if (leader?.value === r.until) break;
    }
    return {values};
  },
  async exit(r) {
    await locks.get(r.lock).release();
    requests.removeAllListeners('close');
    process.stdin.destroy();
    await new Promise(() => undefined);
  },
  lead(r, client) {
    const loop = {controller: new AbortController(), started: 0, running: 0};
    loops.set(r.lock, loop);
    return client.lead(r.key, r.value, async (term) => {
      Object.assign(loop, {term, started: loop.started + 1, running: loop.running + 1});
      const fail = await new Promise((resolve) => (loop.finish = resolve));
      loop.running--;
      if (fail) throw new Error('the work failed');
    }, {signal: loop.controller.signal});
  },
  term(r) {
    const {started = 0, running, term} = loops.get(r.lock) ?? {};
    return {started, running, tokens: term?.tokens, stopping: term?.signal.aborted};
  },
  finish: (r) => loops.get(r.lock).finish(r.fail),
  resign: (r) => loops.get(r.lock).term.release(),
  cancel: (r) => loops.get(r.lock).controller.abort(),
  async inspect(r, client) {
    const {locked, holders, holderCount, waiters, waiterCount} = await client.inspect(r.key);
    const party = (one) => ({...one, ...one.client, held_ms: one.heldForMs, expires_ms: one.expiresInMs, waited_ms: one.waitingForMs});
    return {locked, holders: holders.map(party), holder_count: holderCount, waiters: waiters.map(party), waiter_count: waiterCount};
  },
  acquire_sessionless: async (r, client) => keepSessionless(r.lock, await client.acquireSessionless(r.key, {
    waitMs: r.wait_ms, mode: r.mode, limit: r.limit, leaseMs: r.lease_ms, maxHoldMs: r.max_hold_ms, note: r.note,
    signal: r.cancel_after_us === undefined ? undefined : abortAfter(r.cancel_after_us),
  })),
  restore: (r, client) => keepSessionless(r.lock, client.restore(r.handle)),
  renew: (r) => locks.get(r.lock).renew({leaseMs: r.lease_ms}),
};

const requests = createInterface({input: process.stdin});
requests.on('close', () => process.exit()).on('line', async (line) => {
  const request = JSON.parse(line);
  let response;
  try {
    response = await operations[request.op](request, clients.get(request.client));
  } catch (error) {
    response = {error: kind(error), reason: error.reason, message: error.message};
  }
  console.log(JSON.stringify({id: request.id, ...response}));
});
