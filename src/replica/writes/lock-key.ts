/** Tells the key of a lock from the other keys of its lease. */
import { tokenOfLease } from "../../kv/locks.ts";
import type { Row } from "../../kv/table.ts";

/** A restore or a rebuild gives the key another revision than the token. The name in the lease's id then still identifies it. */
export function isLockKey(key: string, { lease, createRevision }: Row): boolean {
  const token = lease === null ? null : tokenOfLease(lease);
  return token !== null && (token === createRevision || lease!.startsWith(`${lockNameOf(key)}.`));
}

/** Equals `lockNameOf` of edge/locks/names.ts. The leader cannot await Web Crypto between a decision and its proposal. */
export const lockNameOf = (key: string): string =>
  sha256(new TextEncoder().encode(JSON.stringify(key)))
    .subarray(0, 16)
    .toBase64({ alphabet: "base64url", omitPadding: true });

const primes: number[] = [];
for (let n = 2; primes.length < 64; n++) if (primes.every((p) => n % p > 0)) primes.push(n);
const fractionOf = (root: number): number => ((root % 1) * 2 ** 32) | 0;
const initialHash = primes.slice(0, 8).map((p) => fractionOf(Math.sqrt(p)));
const roundConstants = primes.map((p) => fractionOf(Math.cbrt(p)));
const rotate = (x: number, bits: number): number => (x >>> bits) | (x << (32 - bits));

/** SHA-256 as in FIPS 180-4. */
function sha256(data: Uint8Array): Uint8Array {
  const padded = new Uint8Array(64 * Math.ceil((data.length + 9) / 64));
  padded.set(data);
  padded[data.length] = 0x80;
  const view = new DataView(padded.buffer);
  view.setUint32(padded.length - 4, 8 * data.length);
  let hash = initialHash;
  const w: number[] = [];
  for (let at = 0; at < padded.length; at += 64) {
    let [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = hash;
    for (let i = 0; i < 64; i++) {
      if (i < 16) w[i] = view.getInt32(at + 4 * i);
      else {
        const [x, y] = [w[i - 15]!, w[i - 2]!];
        const s0 = rotate(x, 7) ^ rotate(x, 18) ^ (x >>> 3);
        const s1 = rotate(y, 17) ^ rotate(y, 19) ^ (y >>> 10);
        w[i] = (w[i - 16]! + s0 + w[i - 7]! + s1) | 0;
      }
      const sum1 = rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25);
      const t1 = h + sum1 + ((e & f) ^ (~e & g)) + roundConstants[i]! + w[i]!;
      const t2 = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
      [a, b, c, d, e, f, g, h] = [(t1 + t2) | 0, a, b, c, (d + t1) | 0, e, f, g];
    }
    hash = [a, b, c, d, e, f, g, h].map((word, i) => (word + hash[i]!) | 0);
  }
  for (const [i, word] of hash.entries()) view.setInt32(4 * i, word);
  return padded.subarray(0, 32);
}
