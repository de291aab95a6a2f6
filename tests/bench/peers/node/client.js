// SPDX-License-Identifier: Apache-2.0
//
// The Node clients that compare.py measures: client.js holdfast|redlock|redis-semaphore HOST:PORT [MILLISECONDS BETWEEN TWO
// ATTEMPTS]. ../README.md says what a line asks for and what is answered.
'use strict';
const Redis = require('ioredis');
const Redlock = require('redlock');
const {Mutex} = require('redis-semaphore');

const [kind, address, pause] = process.argv.slice(2);
let load; // the one that is running
let aloneKeys = 0; // used so far
const now = () => performance.now() / 1000;
const sleep = (seconds) => new Promise((done) => setTimeout(done, 1000 * seconds));

// A client with a connection: take(key) resolves to what gives the key back.
const kinds = {
  'holdfast': (client) => async (key) => {
    const lock = await client.acquire(key);
    return () => lock.release();
  },
  'redlock': (redis) => {
    const options = {retryCount: -1, ...(pause && {retryDelay: Number(pause), retryJitter: 0})};
    const redlock = new Redlock([redis], options);
    return async (key) => {
      const lock = await redlock.lock(key, 30000);
      return () => lock.unlock();
    };
  },
  'redis-semaphore': (redis) => async (key) => {
    const options = {lockTimeout: 30000, acquireTimeout: 60000, ...(pause && {retryInterval: Number(pause)})};
    const mutex = new Mutex(redis, key, options);
    await mutex.acquire();
    return () => mutex.release();
  },
};

function connect() {
  return kind === 'holdfast' ? new (require('../../../../client/node').Client)({address, backgroundRelease: load === 'background'}) : new Redis(`redis://${address}`);
}

// `count` clients do their `work` until all are done, with a connection each or all with one.
async function many(count, work, shared) {
  const connections = Array.from({length: shared ? 1 : count}, connect);
  const clients = connections.map(kinds[kind]);
  await Promise.all(Array.from({length: count}, (_, number) => work(clients[number % clients.length], number)));
  for (const connection of connections) await (kind === 'holdfast' ? connection.close() : connection.disconnect());
}

const loads = {
  async alone(seconds) {
    const end = now() + seconds;
    const times = [];
    await many(1, async (take) => {
      while (now() < end) {
        const begin = now();
        await (await take(`alone-${++aloneKeys}`))();
        times.push(now() - begin);
      }
    });
    times.sort((a, b) => a - b);
    return [1e6 * times[times.length >> 1], times.length];
  },

  background: (seconds) => loads.alone(seconds),

  async pairs(seconds) {
    const end = now() + seconds;
    let done = 0;
    await many(64, async (take, number) => {
      for (; now() < end; ++done) await (await take(`own-${number}`))();
    }, true);
    return [done / seconds, done];
  },

  // The growth of live memory in KiB between the first tenth of `count` pairs and the last, on distinct keys.
  async memory(count) {
    require('v8').setFlagsFromString('--expose-gc');
    const collect = require('vm').runInNewContext('gc');
    const used = [];
    let begun = 0;
    await many(64, async (take) => {
      while (begun < count) {
        if (++begun === Math.ceil(count / 10) || begun === count) {
          collect();
          used.push(process.memoryUsage().heapUsed);
        }
        await (await take(`key-${begun}`))();
      }
    }, true);
    return [(used[1] - used[0]) / 1024, count];
  },

  async handoff(seconds) {
    const end = now() + seconds;
    let last, grants = 0, handoffs = 0;
    await many(16, async (take, number) => {
      while (now() < end) {
        const give = await take('one');
        if (last !== undefined && last !== number) ++handoffs;
        last = number;
        ++grants;
        await give();
      }
    });
    return [handoffs / seconds, grants];
  },

  async use(seconds) {
    const end = now() + seconds;
    let held = 0, grants = 0;
    await many(8, async (take) => {
      while (now() < end) {
        const give = await take('used');
        const granted = now();
        await sleep(0.01);
        held += Math.max(Math.min(now(), end) - granted, 0);
        ++grants;
        await give();
        await sleep(0.02);
      }
    });
    return [100 * held / seconds, grants];
  },
};

async function main() {
  for await (const line of require('readline').createInterface({input: process.stdin})) {
    let seconds;
    [load, seconds] = line.split(' ');
    console.log((await loads[load](Number(seconds))).join(' '));
  }
}
main();
