// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict';
import {createHash} from 'node:crypto';
import {once} from 'node:events';
import {writeFileSync} from 'node:fs';
import {hostname} from 'node:os';
import {after, before, test} from 'node:test';
import {RawSession} from '../e2e/node/raw_session.mjs';
import {Daemon, launchBrowser, openConsole, startRedis} from './harness.mjs';

const SCREENSHOTS = `${process.env.HOLDFAST_BIN ?? 'build/bin'}/../console`;
const TRACE = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01';

let browser;
before(async () => (browser = await launchBrowser()));
after(() => browser.close());

function consoleTest(name, body, {daemonOptions = () => [], pageOptions = {}} = {}) {
  test(name, async (context) => {
    const daemon = new Daemon();
    await daemon.start(...await daemonOptions(daemon, context));
    context.after(() => daemon.close());
    const page = await openConsole(browser, daemon, pageOptions);
    context.after(() => page.close());
    await body(page, daemon, context);
    await page.screenshot({path: `${SCREENSHOTS}/${name.replace(/\W+/g, '-')}.png`});
    assert.deepEqual(page.faults, []);
  });
}

const row = (page, text) => page.locator('#locks [data-index]', {hasText: text});
const sees = (page, selector, text) => page.locator(selector, {hasText: text}).first().waitFor();

consoleTest('locks and waiters appear and disappear live', async (page, daemon) => {
  await sees(page, '#locks', 'No locks are held');
  const holder = daemon.hold('report', ['--note=first'], {TRACEPARENT: TRACE});
  await row(page, 'first').click();
  await sees(page, '#details dd', TRACE);
  const waiter = daemon.hold('report', ['--note=second']);
  await sees(page, '#details', 'Wait queue (1)');
  await row(page, 'report').getByRole('gridcell', {name: '1', exact: true}).waitFor();
  holder.stdin.end();
  await row(page, 'second').waitFor();
  waiter.stdin.end();
  await sees(page, '#locks', 'No locks are held');
  await sees(page, '#details .badge', 'free');
  assert.deepEqual(await page.locator('#details .timeline span').allTextContents(), ['Released: exit code 0', 'Granted', 'Released: exit code 0', 'Granted']);
  await page.locator('#charts path.line').first().waitFor({state: 'attached'});
});

consoleTest('a key in its minimum hold shows its run and who was refused', async (page, daemon) => {
  const run = ['run', 'nightly', '--wait=0', '--at-least=10m'];
  await assert.rejects(daemon.cli(...run, '--note=first host', '--', 'sh', '-c', 'exit 3'));
  await assert.rejects(daemon.cli(...run, '--note=second host', '--', 'true'));
  await row(page, 'nightly').click();
  await sees(page, '#details .timeline li', 'second host');
  assert.deepEqual(await page.locator('#details .timeline span').allTextContents(),
    ['Refused: the key was busy', 'Released: exit code 3', 'Granted']);
});

consoleTest('search finds keys, notes and traces, in each namespace', async (page, daemon) => {
  await daemon.cli('acquire', 'orders/1', '--note=Checkout', '--lease=1m');
  await daemon.cli('--namespace=jobs', 'acquire', 'backup', '--lease=1m');
  daemon.hold('orders/2', [], {TRACEPARENT: TRACE});
  await sees(page, '#lock-count', '2 locks');
  for (const [wanted, key] of [['s/2', 'orders/2'], ['CHECKOUT', 'orders/1'], ['4bf92f', 'orders/2']]) {
    await page.fill('#search', wanted);
    assert.deepEqual(await page.locator('#locks [data-index] .mono').allTextContents(), [key]);
  }
  await page.fill('#search', '');
  await page.fill('#namespace', 'jobs');
  await page.press('#namespace', 'Enter');
  await row(page, 'backup').waitFor();
  await page.reload();
  await row(page, 'backup').waitFor();
  await page.fill('#namespace', 'Not valid');
  await page.press('#namespace', 'Enter');
  await sees(page, '#locks', 'namespace may only contain');
});

consoleTest('force-release by keyboard needs a reason and is audited', async (page, daemon) => {
  await daemon.cli('acquire', 'other', '--lease=1m');
  const exited = once(daemon.hold('stuck'), 'exit');
  await row(page, 'stuck').waitFor();
  for (const key of ['/', 'ArrowDown', 'ArrowDown', 'Enter']) await page.keyboard.press(key);
  await sees(page, '#details button', 'Force-release');
  for (const key of ['Tab', 'Tab', 'Enter', 'Enter']) await page.keyboard.press(key);
  assert.equal(await page.locator('#force input:invalid').count(), 1);
  await page.keyboard.type('hung since noon');
  await page.screenshot({path: `${SCREENSHOTS}/force-release-dialog.png`});
  await page.keyboard.press('Enter');
  await sees(page, '#toast', 'Ended 1 hold');
  assert.deepEqual(await exited, [125, null]);
  await sees(page, '#details .timeline', 'Lost: an operator released it');
  await sees(page, '#details .timeline', 'hung since noon');
  assert.match(daemon.log, /"action":"force_release".*"peer":"console:.*"outcome":"ok","reason":"hung since noon".*"key":"stuck"/);
  await page.keyboard.press('Escape');
  await page.locator('#details').waitFor({state: 'hidden'});
});

consoleTest('a force-release that comes too late spares the next holder', async (page, daemon) => {
  const first = daemon.hold('k', ['--note=first']);
  await row(page, 'first').click();
  await page.click('#details .danger');
  daemon.hold('k', ['--note=second']);
  first.stdin.end();
  await row(page, 'second').waitFor();
  await page.fill('[name=reason]', 'too late');
  await page.check('[name=immediate]');
  await page.click('#force [type=submit]');
  await sees(page, '#toast', 'Ended 0 holds');
  assert.match(await daemon.cli('inspect', 'k'), /held by .*second/);
});

consoleTest('a lost connection is shown and recovers', async (page, daemon) => {
  await daemon.cli('acquire', 'survivor', '--lease=1m');
  await sees(page, '#state', 'Ready');
  await daemon.kill();
  await sees(page, '#banner', 'connection to the daemon is lost');
  await sees(page, '#locks', 'does not respond');
  await page.screenshot({path: `${SCREENSHOTS}/disconnected.png`});
  await daemon.start();
  await page.locator('#banner').waitFor({state: 'hidden'});
  await row(page, 'survivor').waitFor();
});

consoleTest('an unreachable store is shown with its reason', async (page) => {
  await sees(page, '#banner', 'the store has never been reached');
  await page.click('#state');
  await sees(page, '#findings .badge', 'error');
}, {daemonOptions: (daemon) => [`--store=redis+unix://${daemon.folder}/missing.sock`]});

consoleTest('markup in a key or note stays text', async (page, daemon) => {
  const key = '<img src=x onerror=alert(1)>"\'&amp; #%2F?a=b+c';
  const note = '</span><script>alert(2)</script><b>bold</b>';
  daemon.hold(key, [`--note=${note}`]);
  await row(page, note).click();
  await sees(page, '#details dd', note);
  assert.equal(await page.textContent('#details h2'), key);
  await page.click('#details .danger');
  await page.fill('[name=reason]', note);
  await page.keyboard.press('Enter');
  await page.click('nav >> text=Health');
  await page.locator('#incidents a', {hasText: key}).first().click();
  await sees(page, '#details .timeline', 'Force-release');
  assert.equal(await page.locator('.view img, .view script, .view b, dialog img').count(), 0);
});

consoleTest('a bidirectional control is shown as an escape', async (page, daemon) => {
  daemon.hold('key\u202e', ['--note=note\u2067']);
  await row(page, 'key\\u202e').click();
  await sees(page, '#details .timeline', 'note\\u2067');
  await page.click('#details .danger');
  assert.doesNotMatch(await page.textContent('body'), /\p{Bidi_Control}/u);
});

consoleTest('another daemon is listed with its holder and waiter, also after its death', async (page, daemon, context) => {
  const other = new Daemon();
  await other.start(...daemon.shared, '--max-lease=50s');
  context.after(() => other.close());
  const holder = other.hold('invoices', ['--note=batch 12', '--lease=50s']);
  await row(page, `holdfast run on ${hostname()}`).click();
  await sees(page, '#details dd', String(holder.pid));
  const waiter = other.hold('invoices', ['--note=report']);
  await sees(page, '#details li', `process ${waiter.pid}`);
  await page.screenshot({path: `${SCREENSHOTS}/holder-elsewhere.png`});
  await other.kill();
  await sees(page, '#details .error', 'Its daemon is gone');
  await page.click('nav >> text=Daemons');
  await sees(page, '#daemon-count', '1 running, 1 dead');
  await sees(page, '#daemons [data-index="0"]', other.url.replace('http://', ''));
  await sees(page, '#daemons [data-index="0"] .warning', 'max-lease=50s');
}, {daemonOptions: async (daemon, context) => (daemon.shared = [`--store=${await startRedis(context)}`, '--no-grace'])});

consoleTest('a note with line breaks stays in its row', async (page, daemon) => {
  await daemon.cli('acquire', 'k', '--note=first\nsecond\r\nthird', '--lease=1m');
  const cell = row(page, 'third').getByRole('gridcell').nth(1);
  assert.ok((await cell.boundingBox()).height < (await row(page, 'third').boundingBox()).height);
});

consoleTest('sessions, findings and the dark theme', async (page, daemon) => {
  daemon.hold('k');
  await page.click('nav >> text=Sessions');
  await sees(page, '#sessions [data-index]', 'connected');
  await sees(page, '#sessions [data-index]', 'process ');
  await sees(page, '#charts', 'all daemons');
  await page.screenshot({path: `${SCREENSHOTS}/sessions.png`});
  await daemon.cli('run', 'slow', '--max-hold=200ms', '--', 'sleep', '30').catch((error) => assert.equal(error.code, 125));
  await page.click('nav >> text=Health');
  await sees(page, '#incidents', 'Lost: it reached its max hold');
  await sees(page, '#findings .badge', 'ok');
  const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const light = await background();
  await page.click('#theme');
  await page.reload();
  await sees(page, '#findings .badge', 'ok');
  assert.notEqual(await background(), light);
});

function policyOptions(daemon) {
  const identities = {alice: {'token-sha256': [createHash('sha256').update('token-of-alice').digest('hex')]}};
  const rules = [
    {identity: 'anonymous', namespace: 'default', prefix: '', allow: ['acquire']},
    {identity: 'alice', namespace: 'default', prefix: 'a/', allow: ['inspect']},
  ];
  writeFileSync(`${daemon.folder}/policy.yaml`, JSON.stringify({identities, rules}));
  return [`--policy=${daemon.folder}/policy.yaml`];
}

consoleTest('signing in shows what the policy allows', async (page, daemon) => {
  for (const key of ['a/1', 'b/1']) await daemon.cli('acquire', key, '--lease=1m');
  await sees(page, '#identity', 'anonymous');
  await page.click('#sign-in');
  await sees(page, '#identity', 'alice');
  await sees(page, '#lock-count', '1 lock');
  await row(page, 'a/1').click();
  await page.click('#details .danger');
  await page.fill('[name=reason]', 'not allowed');
  await page.keyboard.press('Enter');
  await sees(page, '#force-error', 'force-release');
}, {daemonOptions: policyOptions, pageOptions: {httpCredentials: {username: '', password: 'token-of-alice'}}});

async function holdMany(daemon, context, total) {
  const session = await RawSession.open(daemon.address, {ttl: 300, lease: 600});
  context.after(() => session.client.close());
  for (let first = 0; first < total; first += 1000) {
    await Promise.all(Array.from({length: 1000}, (_, n) => session.acquire(`order/${String(first + n).padStart(5, '0')}`)));
  }
}

const longLeases = {daemonOptions: () => ['--max-lease=10m', '--default-max-hold=0']};

consoleTest('10,000 locks render only the rows in view', async (page, daemon, context) => {
  await holdMany(daemon, context, 10_000);
  await sees(page, '#lock-count', '10,000 locks');
  await page.press('#locks', 'End');
  await row(page, 'order/09999').waitFor();
  assert.ok(await page.locator('#locks [data-index]').count() < 40);
  const medians = await page.evaluate(() => {
    const median = (act) => Array.from({length: 51}, (_, step) => {
      const began = performance.now();
      act(step);
      document.body.getBoundingClientRect(); // forces the layout
      return performance.now() - began;
    }).sort((a, b) => a - b)[25].toFixed(1);
    const [locks, search] = ['locks', 'search'].map((id) => document.getElementById(id));
    const scroll = (step) => Object.assign(locks, {scrollTop: step * 5000}).dispatchEvent(new Event('scroll'));
    const type = (step) => Object.assign(search, {value: String(step)}).dispatchEvent(new Event('input'));
    return `${median(scroll)} ms to scroll to other rows, ${median(type)} ms to search`;
  });
  context.diagnostic(medians);
  await page.fill('#search', 'order/0777');
  await sees(page, '#lock-count', '10 of 10,000');
}, longLeases);

consoleTest('search reaches the locks beyond a truncated list', async (page, daemon, context) => {
  await holdMany(daemon, context, 22_000);
  await sees(page, '#lock-count', 'there may be more');
  await page.fill('#search', '999');
  await sees(page, '#lock-count', /^40 locks$/);
}, longLeases);
