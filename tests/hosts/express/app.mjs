// SPDX-License-Identifier: Apache-2.0
// Express with one client. On SIGTERM it closes the client while requests still run, and exits when they have ended.
import express from 'express';
import {Client} from '../../../client/node/dist/index.js';

const client = new Client();
const app = express();

async function counter(method, query = '') {
  const response = await fetch(process.env.COUNTER_URL + query, {method});
  if (!response.ok) throw new Error(`the counter returned ${response.status}`);
  return response.text();
}

app.get('/ready', (_, response) => response.end());

app.post('/increment', async (_, response) => {
  await client.withLock('counter', {waitMs: 60_000}, async ({token}) => {
    const value = Number(await counter('GET'));
    await counter('POST', `?value=${value + 1}&token=${token}`);
  });
  response.end();
});

const server = app.listen(Number(process.env.PORT), '127.0.0.1');

process.once('SIGTERM', async () => {
  server.close();
  await client.close();
});
