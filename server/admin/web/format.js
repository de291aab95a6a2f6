// SPDX-License-Identifier: Apache-2.0
// Numbers, durations, enum names and clients as the console shows them.

/**
 * @param {string | undefined} duration in protobuf's JSON form, such as "1.5s"
 * @returns {number | undefined}
 */
export function seconds(duration) {
  return duration === undefined ? undefined : parseFloat(duration);
}

/**
 * @param {number | null | undefined} total in seconds
 * @returns {string} such as "12 ms", "4.5 s" or "3 min 20 s"
 */
export function duration(total) {
  if (total === undefined || total === null) return '–';
  if (total <= 0) return '0 s';
  if (total < 1) return `${count(total * 1000)} ms`;
  if (total < 10) return `${total.toFixed(1)} s`;
  const whole = Math.floor(total);
  if (whole < 60) return `${whole} s`;
  if (whole < 3600) return `${Math.floor(whole / 60)} min ${whole % 60} s`;
  if (whole < 86400) return `${Math.floor(whole / 3600)} h ${Math.floor(whole / 60) % 60} min`;
  return `${Math.floor(whole / 86400)} d ${Math.floor(whole / 3600) % 24} h`;
}

const WHOLE = new Intl.NumberFormat('en', {maximumFractionDigits: 0});
const SMALL = new Intl.NumberFormat('en', {maximumSignificantDigits: 2});

/**
 * @param {number | null | undefined} value
 * @returns {string}
 */
export function count(value) {
  if (value === undefined || value === null) return '–';
  return (value < 10 ? SMALL : WHOLE).format(value);
}

/**
 * @param {number} value
 * @param {string} noun
 * @returns {string} such as "1 lock" or "2 locks"
 */
export function counted(value, noun) {
  return `${count(value)} ${noun}${value === 1 ? '' : 's'}`;
}

/**
 * @param {number} age in seconds
 * @returns {string} the local time that long ago, with the date unless it is today
 */
export function timeAgo(age) {
  const time = new Date(Date.now() - age * 1000);
  const today = time.toDateString() === new Date().toDateString();
  return today ? time.toLocaleTimeString('en-GB') : time.toLocaleString('sv-SE');
}

/**
 * @param {string | undefined} name such as "MODE_SHARED"
 * @param {string} prefix such as "MODE_"
 * @returns {string} such as "shared"
 */
export function enumWord(name, prefix) {
  return String(name ?? '').replace(prefix, '').toLowerCase();
}

/**
 * @param {import('./types').Client | undefined} client
 * @returns {string} such as "billing on pod-7"; empty if it is unknown
 */
export function clientText(client) {
  return [client?.name, client?.host].filter(Boolean).join(' on ');
}
