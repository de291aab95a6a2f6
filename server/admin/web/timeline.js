// SPDX-License-Identifier: Apache-2.0
// History events as a list, newest first.
import {element} from './dom.js';
import {clientText, duration, enumWord, seconds, timeAgo} from './format.js';
import {linkTo} from './route.js';

/** @type {Record<string, [title: string, tone: string] | undefined>} */
const KINDS = {
  granted: ['Granted', 'accent'],
  released: ['Released', 'muted'],
  lost: ['Lost', 'error'],
  refused: ['Refused', 'muted'],
  abandoned: ['No longer renewed by its daemon', 'muted'],
  not_found: ['Already expired or removed at renewal or release', 'warning'],
  force_release: ['Force-release', 'warning'],
  store_down: ['Store unreachable', 'error'],
  store_up: ['Store reachable', 'ok'],
  store_data_loss: ['Store restarted, failed over or was flushed', 'warning'],
  grace_period: ['Grace period', 'warning'],
};

/** @type {Record<string, string | undefined>} */
const LOSS_REASONS = {
  lease_expired: 'the lease was not renewed in time',
  max_hold: 'it reached its max hold',
  forced: 'an operator released it',
  store_lost_it: 'the store no longer had it',
  taken_over: 'the session moved to another daemon',
  feed_missed: 'the progress heartbeat stopped',
  session_closed: 'the session ended',
  drained: 'the daemon shut down',
};

/** @type {Record<string, string | undefined>} */
const REFUSALS = {
  busy: 'the key was busy',
  wait_expired: 'the wait timed out',
  deadlock: 'it would have deadlocked',
  grace_period: 'the store was in a grace period',
  store_unreachable: 'the store was unreachable',
  draining: 'the daemon was shutting down',
};

/**
 * @param {import('./types').HistoryEvent} event
 * @returns {string} why or how it happened; empty if the kind says it all
 */
function outcomeOf(event) {
  if (event.result) return `exit code ${event.result.exitCode ?? 0}`;
  const loss = enumWord(event.lossReason, 'LOSS_REASON_');
  const refusal = enumWord(event.notAcquiredReason, 'NOT_ACQUIRED_REASON_') || enumWord(event.errorReason, 'ERROR_REASON_');
  return LOSS_REASONS[loss] ?? REFUSALS[refusal] ?? (loss || refusal.replaceAll('_', ' '));
}

/**
 * @param {import('./types').Incident} incident
 * @returns {Element}
 */
function renderEvent({event, namespace, key}) {
  const kind = enumWord(event.kind, 'HISTORY_EVENT_KIND_');
  const [title, tone] = KINDS[kind] ?? [kind, 'muted'];
  const outcome = outcomeOf(event);
  const runTone = event.result && (event.result.exitCode ? 'error' : 'ok');
  const details = [
    event.principal && `by ${event.principal}`,
    clientText(event.client) || event.clientName || event.ownerFingerprint,
    event.client && `daemon ${event.client.daemonId}`,
    event.note,
    event.heldFor && `held for ${duration(seconds(event.heldFor))}`,
  ];
  return element('li', {class: runTone ?? tone},
    element('div', {class: 'spread'},
      element('span', {}, outcome ? `${title}: ${outcome}` : title),
      element('time', {}, timeAgo(seconds(event.age) ?? 0))),
    key && element('a', {class: 'mono', href: linkTo({view: 'locks', namespace, key})}, `${namespace}:${key}`),
    element('p', {}, details.filter(Boolean).join(' · ')),
    event.traceparent && element('p', {class: 'mono trace'}, event.traceparent));
}

/**
 * @param {import('./types').Incident[]} incidents oldest first
 * @returns {Element}
 */
export function renderTimeline(incidents) {
  return element('ol', {class: 'timeline'}, ...incidents.map(renderEvent).reverse());
}
