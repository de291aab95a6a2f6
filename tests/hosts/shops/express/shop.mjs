// SPDX-License-Identifier: Apache-2.0
// The shop in Express.
import {setTimeout} from 'node:timers/promises';
import express from 'express';
import {Client, LockBusyError, UnavailableError} from 'holdfast-client';
import pg from 'pg';

const locks = new Client();
const database = new pg.Pool({host: '127.0.0.1', port: Number(process.env.DATABASE_PORT), user: 'holdfast', database: 'postgres'});

function claim(name, limit, waitMs) {
  return locks.withLock(name, {waitMs}, async () => {
    const {rows: [{count}]} = await database.query('SELECT count(*) FROM claims WHERE name = $1', [name]);
    if (Number(count) >= limit) return false;
    await database.query('INSERT INTO claims VALUES ($1)', [name]);
    return true;
  });
}

async function statusOf(claiming) {
  try {
    return (await claiming) ? 201 : 409;
  } catch (error) {
    if (error instanceof LockBusyError) return 429;
    if (error instanceof UnavailableError) return 503;
    throw error;
  }
}

express()
  .get('/ready', (_, response) => response.end())
  .post('/orders/:id', async ({params}, response) => response.sendStatus(await statusOf(claim(`order:${params.id}`, 1, 5000))))
  .post('/stock', async (_, response) => response.sendStatus(await statusOf(claim('stock', 500, 5000))))
  .listen(Number(process.env.PORT), '127.0.0.1');

for (;;) {
  await setTimeout(300);
  await statusOf(claim(`report:${Math.floor(Date.now() / 1000)}`, 1, 0));
}
