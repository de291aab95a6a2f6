// SPDX-License-Identifier: Apache-2.0
// The text that names a sessionless lock in every Holdfast library: hf1.TOKEN.NAMESPACE.KEY.OWNER.HOLD_ID.
import {expect} from './arguments';
import {InvalidArgumentError} from './errors';
import type {HoldName} from './wire';

const TEXT = /^hf1\.([1-9]\d{0,15})((?:\.[\w-]{1,683}){4})$/;
const NEWER = /^hf(?!1\.)\d+\./;
const MAX_BYTES = [64, 512, 256, 64];

export function serialize(token: number, {namespace, key, owner, holdId}: HoldName): string {
  return ['hf1', token, ...[namespace, key, owner, holdId].map((field) => Buffer.from(field).toString('base64url'))].join('.');
}

/** No error shows the text, which may contain an owner. */
export function parse(text: string): [token: number, name: HoldName] {
  expect(typeof text === 'string', 'a serialized lock must be a string');
  const match = TEXT.exec(text);
  if (match) {
    const fields = match[2].slice(1).split('.').map((field) => Buffer.from(field, 'base64url'));
    const [namespace, key, owner, holdId] = fields.map(String);
    const [token, name] = [Number(match[1]), {namespace, key, owner, holdId}];
    const fits = Number.isSafeInteger(token) && fields.every(({length}, index) => length <= MAX_BYTES[index]);
    if (fits && serialize(token, name) === text) return [token, name];
  }
  expect(!NEWER.test(text), 'the serialized lock needs a newer version of this library');
  throw new InvalidArgumentError('the text is not a serialized lock: pass the result of serialize() unchanged');
}
