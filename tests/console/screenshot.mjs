// SPDX-License-Identifier: Apache-2.0
//
// Writes docs/console.png: the console of a daemon on Redis with a small made-up workload.
import {once} from 'node:events';
import {createServer} from 'node:net';
import {setTimeout as pause} from 'node:timers/promises';
import {RawSession} from '../e2e/node/raw_session.mjs';
import {Daemon, launchBrowser, openConsole, startRedis} from './harness.mjs';

const SECONDS = 62;
const TRACE = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01';

async function freePort() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const {port} = server.address();
  await once(server.close(), 'close');
  return port;
}

const port = await freePort();
let stopRedis;
await startRedis({after: (stop) => (stopRedis = stop)}, '--bind', '127.0.0.1', '--port', port);
const daemon = new Daemon();
await daemon.start(`--store=redis://127.0.0.1:${port}`, '--no-grace');
const browser = await launchBrowser();
const page = await openConsole(browser, daemon, {viewport: {width: 1280, height: 830}});
const sessions = await Promise.all(['reports-7f9c', 'scheduler-0', 'shop-5d41'].map((name) => RawSession.open(daemon.address, {name})));
const [reports, scheduler, shop] = sessions;
const take = (session, key, note, more = {}) => session.send({acquire: {key, note, ...more}});

await take(scheduler, 'election/scheduler', 'leader');
await take(reports, 'nightly-report', 'first attempt', {maxHold: {seconds: 15}});
await take(shop, 'catalog', 'price export', {mode: 'MODE_SHARED'});
await take(shop, 'payment-gateway', 'refund', {mode: 'MODE_PERMIT', limit: 4});
for (let second = 0; second < SECONDS; second++) {
  if (second === 20) await take(reports, 'nightly-report', 'second attempt', {traceparent: TRACE});
  if (second === 45) take(scheduler, 'nightly-report', 'manual rerun', {wait: {seconds: 120}}).catch(() => {});
  if (second % 7 === 3) await take(shop, `order:${1000 + second}`, 'checkout');
  const grants = await Promise.all(Array.from({length: 60 + 30 * Math.sin(second / 6)}, (_, n) => take(shop, `cart:${n}`, '')));
  await Promise.all(grants.map(({grant}) => shop.release(grant)));
  await pause(950);
}

await page.getByRole('gridcell', {name: 'nightly-report'}).click();
await page.getByText('Timeline').waitFor();
await page.screenshot({path: 'docs/console.png'});
await browser.close();
await Promise.all(sessions.map((session) => session.close()));
await daemon.close();
stopRedis();
