// SPDX-License-Identifier: Apache-2.0
import dns from 'node:dns';
import {isIP} from 'node:net';
import {now} from './clock';

/** After this long, gRPC resolves a name for the next connection, because its daemons may have been replaced. */
const MAX_AGE_MS = 30_000;

export interface Candidate {
  /** As the application gave it. */
  readonly address: string;
  /** What gRPC connects to. */
  readonly target: string;
  /** The address's host name, if the target is one of its IP addresses. */
  readonly host?: string;
}

/** The cycle of a client's daemons, numbered by turns. Each round takes another IP address of a host name. */
export class Candidates {
  readonly #resolved = new Map<string, {ips: string[]; at: number}>();
  readonly #resolving = new Set<string>();

  constructor(private readonly addresses: readonly string[]) {}

  /** How many turns it takes to reach all of them. In one round of these, gRPC may choose the IP address. */
  get count(): number {
    const most = Math.max(1, ...[...this.#resolved.values()].map(({ips}) => ips.length));
    return this.addresses.length * (most > 1 ? most + 1 : 1);
  }

  /** It never waits for DNS, but starts a lookup for later turns. */
  at(turn: number): Candidate {
    const address = this.addresses[turn % this.addresses.length];
    if (address.startsWith('unix:///')) return {address, target: address};
    const [host, port] = address.split(':');
    if (!address.startsWith('[') && !isIP(host)) void this.#resolve(host);
    const round = Math.floor(turn / this.addresses.length);
    const known = this.#resolved.get(host);
    if (!round || !known || known.ips.length < 2 || now() > known.at + MAX_AGE_MS) return {address, target: `dns:${address}`};
    const ip = known.ips[round % known.ips.length];
    return {address, host, target: isIP(ip) === 6 ? `ipv6:[${ip}]:${port}` : `ipv4:${ip}:${port}`};
  }

  async #resolve(host: string): Promise<void> {
    if (this.#resolving.has(host)) return;
    this.#resolving.add(host);
    try {
      const entries = await dns.promises.lookup(host, {all: true});
      // Sorted, because a server that rotates its records could make every round take the same one.
      this.#resolved.set(host, {ips: [...new Set(entries.map(({address}) => address))].sort(), at: now()});
    } catch {
      // gRPC's own lookup reports the failure.
    }
    this.#resolving.delete(host);
  }
}
