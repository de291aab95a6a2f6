// SPDX-License-Identifier: Apache-2.0
// Small line charts of the daemon's recent samples. The losses include those of the other daemons.
import {get, Poller} from './api.js';
import {byId, element, update} from './dom.js';
import {count, duration} from './format.js';

/** @typedef {import('./types').Sample} Sample */
/** @typedef {{field: keyof Sample, label: string, tone: string}} Series */
/** @typedef {{title: string, format: (value: number | null | undefined) => string, series: Series[]}} Chart */

const WIDTH = 300;
const HEIGHT = 100;
const MIN_SPAN_SECONDS = 60;
const LOSSES_PERIOD_MS = 5000;

/** @type {import('./types').Losses & {loadedAt: number} | undefined} unless they cannot be read */
let others;

/** @type {Chart[]} */
const CHARTS = [
  {title: 'Acquires per second', format: count, series: [
    {field: 'acquired', label: 'granted', tone: 'accent'},
    {field: 'notAcquired', label: 'not granted', tone: 'warning'},
  ]},
  {title: 'Session locks', format: count, series: [
    {field: 'holds', label: 'held', tone: 'accent'},
    {field: 'waiters', label: 'waiting', tone: 'warning'},
  ]},
  {title: 'Mean latency', format: duration, series: [
    {field: 'storeSeconds', label: 'store', tone: 'accent'},
    {field: 'waitSeconds', label: 'wait', tone: 'warning'},
  ]},
  {title: 'Losses per second', format: count, series: [{field: 'lost', label: 'lost', tone: 'error'}]},
];

/**
 * @param {Sample[]} samples
 * @param {Series} series
 * @param {number} span the seconds on the x axis
 * @param {number} peak the value at the top
 * @returns {Element[]}
 */
function renderSeries(samples, {field, tone}, span, peak) {
  const points = samples.flatMap((sample) => {
    const value = sample[field];
    return value === null ? [] : [[WIDTH * (1 - sample.age / span), HEIGHT * (1 - value / (peak || 1))]];
  });
  if (!points.length) return [];
  const line = `M${points.map((point) => point.map((coordinate) => coordinate.toFixed(1))).join('L')}`;
  return [
    element('path', {class: `area ${tone}`, d: `${line}V${HEIGHT}H${points[0][0]}Z`}),
    element('path', {class: `line ${tone}`, d: line}),
  ];
}

/**
 * @param {Sample[]} samples oldest first
 * @returns {Sample[]}
 */
function withLossesOfOthers(samples) {
  if (!others) return samples;
  const since = (performance.now() - others.loadedAt) / 1000;
  const ages = others.ages.map((age) => age + since);
  return samples.map((sample, index) => {
    const began = samples[index - 1]?.age ?? sample.age;
    const lost = ages.filter((age) => age >= sample.age && age < began).length;
    return lost ? {...sample, lost: sample.lost + lost / (began - sample.age)} : sample;
  });
}

/**
 * @param {Series[]} series
 * @param {number} span the seconds on the x axis
 * @returns {string}
 */
function scopeOf(series, span) {
  if (!others || series[0].field !== 'lost') return 'this daemon';
  return (others.gapAge ?? Infinity) < span ? 'all daemons, incomplete' : 'all daemons';
}

/**
 * @param {Chart} chart
 * @param {Sample[]} samples oldest first
 * @returns {Element}
 */
function renderChart({title, format, series}, samples) {
  const span = Math.max(MIN_SPAN_SECONDS, samples[0]?.age ?? 0);
  const peak = Math.max(0, ...series.flatMap(({field}) => samples.map((sample) => sample[field] ?? 0)));
  const legend = series.map(({field, label, tone}) =>
    element('span', {class: tone}, element('b', {}, format(samples.at(-1)?.[field])), ` ${label}`));
  return element('figure', {class: 'card'},
    element('figcaption', {class: 'spread muted'}, element('span', {class: 'clip'}, title), element('span', {class: 'scope'}, scopeOf(series, span))),
    element('div', {class: 'legend'}, ...legend),
    element('svg', {'viewBox': `0 0 ${WIDTH} ${HEIGHT}`, 'preserveAspectRatio': 'none', 'aria-hidden': 'true'},
      ...series.flatMap((one) => renderSeries(samples, one, span, peak))),
    element('div', {class: 'spread axis'},
      element('span', {}, `last ${Math.round(span / 60)} min`),
      element('span', {}, `peak ${format(peak)}`)));
}

/** @param {Sample[]} samples oldest first */
export function showCharts(samples) {
  const all = withLossesOfOthers(samples);
  update(byId('charts'), CHARTS.map((chart) => renderChart(chart, all)));
}

/** @param {import('./types').Losses} [losses] */
function noteLosses(losses) {
  others = losses && {...losses, loadedAt: performance.now()};
}

new Poller(LOSSES_PERIOD_MS, () => get('losses'), noteLosses, () => noteLosses()).start();
