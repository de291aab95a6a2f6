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

/**
 * @param {import('./types').Incident} incident
 * @returns {Element}
 */
function renderEvent({event, namespace, key}) {
  const kind = enumWord(event.kind, 'HISTORY_EVENT_KIND_');
  const [title, tone] = KINDS[kind] ?? [kind, 'muted'];
  const reason = enumWord(event.lossReason, 'LOSS_REASON_');
  const details = [
    event.principal && `by ${event.principal}`,
    clientText(event.client) || event.clientName || event.ownerFingerprint,
    event.client && `daemon ${event.client.daemonId}`,
    event.note,
    event.heldFor && `held for ${duration(seconds(event.heldFor))}`,
  ];
  return element('li', {class: tone},
    element('div', {class: 'spread'},
      element('span', {}, reason ? `${title}: ${LOSS_REASONS[reason] ?? reason}` : title),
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
