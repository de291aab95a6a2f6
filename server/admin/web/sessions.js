// SPDX-License-Identifier: Apache-2.0
// The list of this daemon's sessions.
import {explain, get, Poller} from './api.js';
import {byId} from './dom.js';
import {count, counted, duration, seconds} from './format.js';
import {VirtualTable} from './table.js';

/**
 * @param {import('./types').Session} session
 * @returns {string}
 */
function processText({clientName, client}) {
  return [clientName, client?.host, client?.pid && `process ${client.pid}`].filter(Boolean).join(' · ') || '–';
}

/**
 * @param {import('./types').SessionKey[] | undefined} keys the first few
 * @param {number | undefined} total
 * @returns {string}
 */
function keysText(keys = [], total = 0) {
  const names = keys.map(({namespace, key}) => (namespace === 'default' ? key : `${namespace}:${key}`)).join(', ');
  return total > keys.length ? `${count(total)} keys: ${names}, …` : names || '–';
}

/** @type {import('./table.js').Column<import('./types').Session>[]} */
const COLUMNS = [
  {title: 'Client', width: '3.5fr', text: processText},
  {title: 'Holds', width: '2fr', class: 'mono', text: (session) => keysText(session.heldKeys, session.holds)},
  {title: 'Waits for', width: '1.5fr', class: 'mono', text: (session) => keysText(session.awaitedKeys, session.waiting)},
  {title: 'Address', width: '2.3fr', class: 'mono', text: (session) => session.peer ?? ''},
  {title: 'Principal', width: '1.3fr', text: (session) => session.principal ?? ''},
  {title: 'Session', width: '2.3fr', class: 'mono muted', text: (session) => session.sessionId},
  {
    title: 'State',
    width: '96px',
    text: (session) => (session.closing ? 'closing' : session.connected ? 'connected' : 'disconnected'),
    tone: (session) => (session.connected && !session.closing ? 'ok' : 'warning'),
  },
  {title: 'Age', width: '84px', class: 'number', text: (session) => duration(seconds(session.age))},
  {title: 'Last ping', width: '72px', class: 'number', text: (session) => duration(seconds(session.sinceLastPing))},
];

const table = new VirtualTable(byId('sessions'), COLUMNS);

/** @param {import('./types').SessionList} list */
function showList({sessions, truncated}) {
  table.show(sessions, 'No client has a session at this daemon.');
  byId('session-count').textContent = (truncated ? 'the oldest ' : '') + counted(sessions.length, 'session');
}

const poller = new Poller(2000, () => get('sessions'), showList, (error) => {
  table.show([], explain(error));
  byId('session-count').textContent = '';
});

/** @param {import('./route.js').Route} route */
export function routeSessions(route) {
  if (route.view === 'sessions') poller.start();
  else poller.stop();
}
