// SPDX-License-Identifier: Apache-2.0
// The panel of the selected key: holders, wait queue and timeline.
import {explain, get, Poller} from './api.js';
import {byId, element, update} from './dom.js';
import {askToForceRelease} from './force.js';
import {clientText, count, duration, enumWord, seconds, timeAgo} from './format.js';
import {reloadLocks} from './locks.js';
import {currentRoute, linkTo} from './route.js';
import {renderTimeline} from './timeline.js';

const MAX_HOLDERS = 20;
const panel = byId('details');

/**
 * @param {string} title
 * @param {string} scope
 * @returns {Element}
 */
function heading(title, scope) {
  return element('h3', {}, `${title} `, element('span', {class: 'scope'}, scope));
}

/**
 * @param {string} text
 * @returns {Element}
 */
function remark(text) {
  return element('p', {class: 'muted'}, text);
}

/**
 * @param {string} holdId empty for the whole key
 * @returns {Element}
 */
function forceButton(holdId) {
  return element('button', {'type': 'button', 'class': 'danger', 'data-hold': holdId}, 'Force-release…');
}

/**
 * @param {import('./types').Client | undefined} client
 * @returns {Record<string, string | undefined>}
 */
function clientFacts(client) {
  return client ? {
    Host: client.host,
    Process: client.pid?.toString(),
    Identity: client.principal === 'anonymous' ? '' : client.principal,
    Address: client.peer,
    Daemon: `${client.daemonId} on ${client.daemonHost}`,
  } : {};
}

/**
 * @param {import('./types').Holder} holder
 * @returns {Element}
 */
function renderHolder(holder) {
  const heldFor = seconds(holder.heldFor);
  const origin = holder.foreign ? 'a program without Holdfast' : holder.hasSession ? 'a session at an unknown daemon' : 'sessionless';
  const facts = {
    'Client': holder.client ? holder.client.name : origin,
    ...clientFacts(holder.client),
    'Note': holder.note,
    'Trace': holder.traceparent,
    'Since': heldFor === undefined ? '' : `${timeAgo(heldFor)} (${duration(heldFor)})`,
    'Lease left': holder.expiresIn ? duration(seconds(holder.expiresIn)) : 'no expiry',
    'Max hold left': holder.maxHoldRemaining && duration(seconds(holder.maxHoldRemaining)),
    'Min hold left': holder.minHoldRemaining && duration(seconds(holder.minHoldRemaining)),
    'Hold count': (holder.holdCount ?? 0) > 1 ? count(holder.holdCount) : '',
    'Token': holder.fencingToken,
    'Owner': holder.ownerFingerprint,
  };
  const entries = Object.entries(facts).filter(([, value]) => value);
  return element('div', {class: 'holder'},
    element('dl', {}, ...entries.flatMap(([name, value]) => [element('dt', {}, name), element('dd', {class: name === 'Trace' ? 'mono trace' : ''}, value)])),
    holder.client?.daemonGone && holder.hasSession && element('p', {class: 'error'},
      'Its daemon is gone. Unless its session resumes, the lock ends with its lease.'),
    forceButton(holder.foreign ? '' : holder.holdId ?? ''));
}

/**
 * @param {import('./types').Waiter} waiter
 * @returns {Element}
 */
function renderWaiter(waiter) {
  if (!waiter.ownerFingerprint) return element('li', {class: 'muted'}, `At another daemon (${waiter.daemon})`);
  const {client} = waiter;
  const origin = [clientText(client), client?.pid && `process ${client.pid}`, clientFacts(client).Identity, `daemon ${client?.daemonId}`];
  const times = `for ${duration(seconds(waiter.waitingFor))}, times out in ${duration(seconds(waiter.givesUpIn))}`;
  return element('li', {}, `${waiter.note || waiter.ownerFingerprint} `, element('span', {class: 'muted'}, times),
    client && remark(origin.filter(Boolean).join(' · ')));
}

/** @param {import('./dom.js').Child[]} content */
function showPanel(content) {
  const title = element('div', {class: 'spread'},
    element('h2', {class: 'mono'}, currentRoute().key),
    element('button', {'type': 'button', 'data-close': '', 'aria-label': 'Close'}, '×'));
  update(panel, [title, ...content]);
}

/** @param {import('./types').InspectResponse} response */
function showKey({state, history = []}) {
  const {holders = [], waiters = [], blockers = [], holderCount = 0} = state;
  const mode = enumWord(state.mode, 'MODE_');
  const shown = holders.slice(0, MAX_HOLDERS);
  showPanel([
    element('div', {}, state.free && !blockers.length ? element('span', {class: 'badge ok'}, 'free') :
      element('span', {class: 'badge accent'}, state.limit ? `${holderCount} of ${state.limit} permits` : holders.length ? mode : 'no holder')),
    ...blockers.map(({message}) => element('p', {}, `${message[0].toUpperCase()}${message.slice(1)}.`)),
    holders.length > 0 && heading('Holders', 'whole store'),
    ...shown.map(renderHolder),
    holderCount > shown.length && remark(`and ${count(holderCount - shown.length)} more`),
    !state.free && !holders.length && element('div', {class: 'holder'}, forceButton('')),
    waiters.length > 0 && heading(`Wait queue (${count(state.queueLength)})`, 'whole store'),
    waiters.length > 0 && element('ol', {}, ...waiters.map(renderWaiter)),
    heading('Timeline', 'this daemon, and all jobs and losses'),
    history.length ? renderTimeline(history.map((event) => ({event}))) : remark('The key has no recent events.'),
  ]);
}

const poller = new Poller(
  1000,
  () => get('key', {namespace: currentRoute().namespace, key: currentRoute().key}),
  showKey,
  (error) => showPanel([element('p', {class: 'error'}, explain(error))]),
);

export function closeDetails() {
  if (panel.hidden) return;
  location.assign(linkTo({key: ''}));
  byId('locks').focus();
}

panel.addEventListener('click', (event) => {
  const button = /** @type {Element} */ (event.target).closest('button');
  if (button?.hasAttribute('data-close')) closeDetails();
  const holdId = button?.getAttribute('data-hold');
  if (typeof holdId !== 'string') return;
  const {namespace, key} = currentRoute();
  askToForceRelease({namespace, key, holdId}, () => {
    poller.start();
    reloadLocks();
  });
});

/** @param {import('./route.js').Route} route */
export function routeDetails(route) {
  panel.hidden = route.view !== 'locks' || !route.key;
  poller.stop();
  if (panel.hidden) return;
  showPanel([remark('Loading…')]);
  poller.start();
}
