import { gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import {
  addSendingPeriod,
  DISTANT_ROUND_TRIP_MS,
  isWorthUnpacking,
  looksPackable,
  PACKED_CHUNK_BYTES_MIN,
  RATE_AGE_PERIODS_MAX,
  type SendingPeriod,
  type SendingRates,
  shouldPack,
} from '../../../../protocol/blobs/packing-decision.js';
import { generateTestBytes, MiB } from '../../../fixtures/protocol/blobs/fixture.js';

const [NEAR, FAR] = [1, 150];
const RATIO = 4;

/** One second of sending text. The rates are in MB/s. */
function sendPeriod(isPacking: boolean, link: number, packer: number): SendingPeriod {
  const rate = isPacking ? Math.min(link * RATIO, packer) : link;
  const wireBytes = (rate * 1e6) / (isPacking ? RATIO : 1);
  return {
    isPacking,
    plainBytes: rate * 1e6,
    wireBytes,
    ms: 1000,
    packerBusyMs: isPacking ? (1000 * rate) / packer : 0,
  };
}

/** Returns a letter for each period: `z` if it was packed, and `-` if not. */
function play(roundTripMs: number, packer: number, links: readonly number[]): string {
  let rates: SendingRates = {};
  const letters = links.map((link) => {
    const isPacking = shouldPack(rates, roundTripMs);
    rates = addSendingPeriod(rates, sendPeriod(isPacking, link, packer));
    return isPacking ? 'z' : '-';
  });
  return letters.join('');
}

const steady = (link: number, periods = 6) => Array<number>(periods).fill(link);

describe('the decision to pack', () => {
  it('follows the round-trip time while nothing is measured', () => {
    const times = [undefined, DISTANT_ROUND_TRIP_MS - 1, DISTANT_ROUND_TRIP_MS];
    expect(times.map((ms) => shouldPack({}, ms))).toEqual([false, false, true]);
  });

  it.each([
    ['always packs for a slow and distant link', FAR, 150, steady(12), 'zzzzzz'],
    ['never packs for a fast and near link', NEAR, 900, steady(200), '------'],
    ['starts once a near link has proved slow', NEAR, 150, steady(12), '-zzzzz'],
    ['stops once a distant link has proved fast', FAR, 150, steady(200), 'zz----'],
    ['goes on with a slow packer that still beats the link', FAR, 30, steady(12), 'zz-zzz'],
    ['stops if the packer is slower than the link', NEAR, 20, steady(40), '-zz---'],
    ['ignores one burst of a slow link', FAR, 150, [12, 200, 12, 200, 12], 'zzzzz'],
    ['ignores one pause of a fast link', NEAR, 150, [200, 1, 200, 200], '----'],
    ['starts when a bandwidth limit is set', NEAR, 150, [200, 5, 5, 5], '---z'],
    ['stops when a bandwidth limit is lifted', NEAR, 150, [5, 5, 200, 200, 200], '-zzz-'],
  ])('%s', (_, roundTripMs, packer, links, expected) => {
    expect(play(roundTripMs, packer, links)).toBe(expected);
  });

  it('measures the rejected way again after a while', () => {
    expect(play(NEAR, 20, steady(40, RATE_AGE_PERIODS_MAX + 4))).toBe(`-zz${'-'.repeat(RATE_AGE_PERIODS_MAX)}z`);
    expect(play(NEAR, 30, steady(12, RATE_AGE_PERIODS_MAX + 3))).toBe(`-${'z'.repeat(RATE_AGE_PERIODS_MAX + 1)}-`);
  });
});

describe('a chunk', () => {
  const table = Buffer.from(Array.from({ length: 50_000 }, (_, row) => `chr1\t${row * row}\tgene${row}\n`).join(''));

  it('looks packable if it is text, or binary with a skewed distribution', () => {
    const counts = new Uint8Array(Uint32Array.from(generateTestBytes(MiB / 4)).buffer);
    const shortest = table.subarray(0, PACKED_CHUNK_BYTES_MIN);
    expect([table, counts, shortest].map(looksPackable)).toEqual([true, true, true]);
  });

  it('does not if it is tiny, random or compressed', () => {
    const tiny = table.subarray(0, PACKED_CHUNK_BYTES_MIN - 1);
    expect([tiny, generateTestBytes(MiB), gzipSync(table)].map(looksPackable)).toEqual([false, false, false]);
  });

  it('is sent packed only if that saves a tenth', () => {
    expect([900, 901].map((packed) => isWorthUnpacking(packed, 1000))).toEqual([true, false]);
  });
});
