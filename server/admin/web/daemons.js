// SPDX-License-Identifier: Apache-2.0
// The list of the daemons on the store.
import {explain, get, Poller} from './api.js';
import {byId} from './dom.js';
import {count, duration, enumWord, seconds} from './format.js';
import {VirtualTable} from './table.js';

/** @typedef {import('./types').Daemon & {isThis: boolean, differs: boolean}} Row */

/** @type {Record<string, string | undefined>} */
const TONES = {running: 'ok', draining: 'warning', stopped: 'muted', dead: 'error'};

/**
 * @param {import('./types').Daemon} daemon
 * @returns {string}
 */
function stateOf(daemon) {
  return enumWord(daemon.state, 'DAEMON_STATE_');
}

/**
 * @param {import('./types').Daemon} daemon
 * @returns {string}
 */
function settingsOf(daemon) {
  return Object.entries(daemon.settings ?? {}).map(([name, value]) => `${name}=${value}`).sort().join(' ');
}

/** @type {import('./table.js').Column<Row>[]} */
const COLUMNS = [
  {title: 'Daemon', width: '72px', class: 'mono', text: (row) => row.daemonId},
  {title: 'State', width: '64px', text: stateOf, tone: (row) => TONES[stateOf(row)] ?? ''},
  {title: 'Host', width: '3fr', text: (row) => row.host ?? ''},
  {title: 'Admin address', width: '3fr', class: 'mono', text: (row) => row.adminAddress ?? '–'},
  {title: 'Version', width: '1.5fr', text: (row) => row.version ?? ''},
  {
    title: 'Settings',
    hint: 'They must agree on all daemons. Those that differ from this daemon\'s are highlighted.',
    width: '4fr',
    class: 'mono',
    text: settingsOf,
    tone: (row) => (row.differs ? 'warning' : 'muted'),
  },
  {title: 'Holds', width: '56px', class: 'number', text: (row) => count(row.holds ?? 0)},
  {title: 'Waiters', width: '56px', class: 'number', text: (row) => count(row.waiters ?? 0)},
  {
    title: 'Last heartbeat',
    width: '112px',
    class: 'number',
    text: (row) => (row.isThis ? 'this daemon' : `${duration(seconds(row.sinceHeartbeat))} ago`),
  },
];

const table = new VirtualTable(byId('daemons'), COLUMNS);

/** @param {import('./types').DaemonList} list */
function showList({daemons, daemonId, truncated}) {
  const own = daemons.find((daemon) => daemon.daemonId === daemonId);
  const rows = daemons.map((daemon) =>
    ({...daemon, isThis: daemon === own, differs: own !== undefined && settingsOf(daemon) !== settingsOf(own)}));
  // A dead daemon must not hide below a thousand running ones.
  rows.sort((a, b) => Number(stateOf(b) === 'dead') - Number(stateOf(a) === 'dead'));
  table.show(rows, '');
  const counts = Object.keys(TONES)
    .map((state) => ({state, total: daemons.filter((daemon) => stateOf(daemon) === state).length}))
    .filter(({total}) => total > 0);
  byId('daemon-count').textContent =
    counts.map(({state, total}) => `${count(total)} ${state}`).join(', ') + (truncated ? ', and more' : '');
}

const poller = new Poller(2000, () => get('daemons'), showList, (error) => {
  table.show([], explain(error));
  byId('daemon-count').textContent = '';
});

/** @param {import('./route.js').Route} route */
export function routeDaemons(route) {
  if (route.view === 'daemons') poller.start();
  else poller.stop();
}
