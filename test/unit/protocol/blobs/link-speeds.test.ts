import { expect, test } from 'vitest';
import { LinkSpeeds } from '../../../../protocol/blobs/link-speeds.js';

const MB = 1_000_000;

test('measures each peer apart, and gives the overall speed for an unknown peer', () => {
  const speeds = new LinkSpeeds();
  expect(speeds.bytesPerSecond('near')).toBeUndefined();
  speeds.record('near', 100 * MB, 1000);
  expect(speeds.bytesPerSecond('far')).toBe(100 * MB);
  speeds.record('far', 2 * MB, 1000);
  expect([speeds.bytesPerSecond('near'), speeds.bytesPerSecond('far')]).toEqual([100 * MB, 2 * MB]);
  expect(speeds.bytesPerSecond('other')).toBe(speeds.bytesPerSecond());
  expect(speeds.bytesPerSecond()).toBeGreaterThan(2 * MB);
  expect(speeds.bytesPerSecond()).toBeLessThan(100 * MB);
});

test('ignores transfers that are small or have no sensible duration', () => {
  const speeds = new LinkSpeeds();
  speeds.record('peer', 9, 200);
  for (const ms of [-1, Number.NaN, Number.POSITIVE_INFINITY]) speeds.record('peer', 10 * MB, ms);
  expect(speeds.bytesPerSecond('peer')).toBeUndefined();
});

test('follows a link that becomes slower', () => {
  const speeds = new LinkSpeeds();
  for (let count = 0; count < 1000; count++) speeds.record('peer', 100 * MB, 1000);
  for (let count = 0; count < 15; count++) speeds.record('peer', 10 * MB, 1000);
  expect(speeds.bytesPerSecond('peer')).toBeLessThan(11 * MB);
});

test('counts the time of concurrent transfers once', () => {
  const speeds = new LinkSpeeds({ monotonic: () => 5000 });
  for (let count = 0; count < 8; count++) speeds.record('peer', 10 * MB, 4000);
  expect(speeds.bytesPerSecond('peer')).toBe(20 * MB);
});

test('forgets the peers that were used longest ago', () => {
  const speeds = new LinkSpeeds();
  speeds.record('first', 2 * MB, 1000);
  for (let peer = 0; peer < 2000; peer++) speeds.record(String(peer), 50 * MB, 1000);
  expect(speeds.bytesPerSecond('first')).toBe(50 * MB);
});
