// SPDX-License-Identifier: Apache-2.0
// Small line charts of the daemon's recent samples.
import {byId, element, update} from './dom.js';
import {count, duration} from './format.js';

/** @typedef {import('./types').Sample} Sample */
/** @typedef {{field: keyof Sample, label: string, tone: string}} Series */
/** @typedef {{title: string, format: (value: number | null | undefined) => string, series: Series[]}} Chart */

const WIDTH = 300;
const HEIGHT = 100;
const MIN_SPAN_SECONDS = 60;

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
    element('figcaption', {class: 'spread muted'}, element('span', {class: 'clip'}, title), element('span', {class: 'scope'}, 'this daemon')),
    element('div', {class: 'legend'}, ...legend),
    element('svg', {'viewBox': `0 0 ${WIDTH} ${HEIGHT}`, 'preserveAspectRatio': 'none', 'aria-hidden': 'true'},
      ...series.flatMap((one) => renderSeries(samples, one, span, peak))),
    element('div', {class: 'spread axis'},
      element('span', {}, `last ${Math.round(span / 60)} min`),
      element('span', {}, `peak ${format(peak)}`)));
}

/** @param {Sample[]} samples oldest first */
export function showCharts(samples) {
  update(byId('charts'), CHARTS.map((chart) => renderChart(chart, samples)));
}
