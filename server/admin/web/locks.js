// SPDX-License-Identifier: Apache-2.0
// The list of a namespace's locks, with search.
import {explain, get, Poller} from './api.js';
import {byId} from './dom.js';
import {clientText, count, counted, duration, seconds} from './format.js';
import {currentRoute, linkTo} from './route.js';
import {VirtualTable} from './table.js';

/** @typedef {import('./types').Lock & {searchText: string}} Row */

const COUNTDOWN_MS = 500;
const TYPING_PAUSE_MS = 300;

const search = /** @type {HTMLInputElement} */ (byId('search'));
const namespaceInput = /** @type {HTMLInputElement} */ (byId('namespace'));

/** @type {Row[]} */
let rows = [];
let loadedAt = 0;
let truncated = false;
// The store has more locks than one response carries, so the daemon has to search.
let searchesAtDaemon = false;
/** @type {string | undefined} */
let shownNamespace;
let typingTimer = 0;

/** @returns {number} seconds since the list was loaded */
function elapsed() {
  return (performance.now() - loadedAt) / 1000;
}

/**
 * @param {Row} row
 * @returns {string}
 */
function holderText(row) {
  const [first] = row.holders;
  if (!first) return ['no holder', ...row.blockers.map(({message}) => message)].join(' · ');
  if (first.foreign) return 'a program without Holdfast';
  const name = [first.client?.daemonGone && 'daemon gone', clientText(first.client), first.note].filter(Boolean).join(' · ') || first.owner;
  return row.holderCount > 1 ? `${count(row.holderCount)} holders: ${name}, …` : name;
}

/**
 * @param {Row} row
 * @returns {string} when its last blocker ends at the latest
 */
function limitText({blockers}) {
  if (!blockers.length) return '–';
  const end = Math.max(...blockers.map(({endsWithin}) => seconds(endsWithin) ?? Infinity));
  return end === Infinity ? 'no limit' : duration(end - elapsed());
}

/** @type {import('./table.js').Column<Row>[]} */
const COLUMNS = [
  {title: 'Key', width: 'minmax(120px, 3fr)', class: 'mono', text: (row) => row.key},
  {title: 'Holder', width: 'minmax(120px, 4fr)', text: holderText},
  {title: 'Mode', width: '68px', class: 'muted', text: (row) => row.mode},
  {title: 'Held for', width: '84px', class: 'number', text: (row) => duration(row.heldFor === null ? null : row.heldFor + elapsed())},
  {title: 'Lease left', width: '72px', class: 'number', text: (row) => duration(row.expiresIn === null ? null : row.expiresIn - elapsed())},
  {title: 'Free within', width: '84px', class: 'number', text: limitText},
  {
    title: 'Waiters',
    width: '56px',
    class: 'number',
    text: (row) => count(row.waiters),
    tone: (row) => (row.waiters ? 'warning' : 'muted'),
  },
];

const table = new VirtualTable(byId('locks'), COLUMNS, {
  open: (row) => location.assign(linkTo({key: row.key})),
  isOpen: (row) => row.key === currentRoute().key,
});

/** @returns {Row[]} */
function matches() {
  const wanted = search.value.toLowerCase();
  return rows.filter((row) => row.searchText.includes(wanted));
}

function showMatches() {
  const found = matches();
  table.show(found, search.value ? 'No held lock matches. Press Enter for the history of this key.' : 'No locks are held in this namespace.');
  const total = counted(rows.length, 'lock');
  const text = found.length === rows.length ? total : `${count(found.length)} of ${total}`;
  byId('lock-count').textContent = truncated ? `${text}; there may be more, so narrow the search` : text;
}

/** @param {import('./types').LockList} list */
function showList(list) {
  rows = list.locks.map((lock) => {
    const texts = lock.holders.flatMap(({owner, client, note, traceparent}) => [owner, clientText(client), client?.daemonId, note, traceparent]);
    return {...lock, searchText: [lock.key, ...texts].join('\n').toLowerCase()};
  });
  // Contended locks come first.
  rows.sort((a, b) => Math.sign(b.waiters) - Math.sign(a.waiters) || (a.key < b.key ? -1 : 1));
  loadedAt = performance.now();
  truncated = list.truncated;
  searchesAtDaemon = truncated || (searchesAtDaemon && search.value !== '');
  showMatches();
}

/** @param {string} text */
function showNothing(text) {
  rows = [];
  table.show([], text);
  byId('lock-count').textContent = '';
}

const poller = new Poller(
  2000,
  () => get('locks', {namespace: currentRoute().namespace, search: searchesAtDaemon ? search.value : ''}),
  showList,
  (error) => showNothing(explain(error)),
);

search.addEventListener('input', () => {
  showMatches();
  clearTimeout(typingTimer);
  if (searchesAtDaemon) typingTimer = setTimeout(() => poller.start(), TYPING_PAUSE_MS);
});
search.addEventListener('keydown', (event) => {
  if (event.key === 'ArrowDown') table.root.focus();
  if (event.key !== 'Enter' || !search.value) return;
  const found = matches();
  location.assign(linkTo({key: found.length === 1 ? found[0].key : search.value}));
});
namespaceInput.addEventListener('change', () => location.assign(linkTo({namespace: namespaceInput.value.trim(), key: ''})));
setInterval(() => table.render(), COUNTDOWN_MS);

export function reloadLocks() {
  poller.start();
}

/** @param {import('./route.js').Route} route */
export function routeLocks(route) {
  const wanted = route.view === 'locks' ? route.namespace : undefined;
  if (wanted !== shownNamespace) {
    shownNamespace = wanted;
    namespaceInput.value = route.namespace;
    showNothing('Loading…');
    if (wanted === undefined) poller.stop();
    else poller.start();
  }
  table.render();
}
