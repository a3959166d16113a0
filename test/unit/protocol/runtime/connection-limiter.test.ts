import { expect, it } from 'vitest';
import { HttpConnectionLimiter } from '../../../../protocol/runtime/http/connection-limiter.js';
import { DEFAULT_HTTP_CONNECTION_LIMITS } from '../../../../protocol/runtime/http/web-connections.js';

it('admits 1000 pages with six connections each, even from one address', () => {
  const limiter = new HttpConnectionLimiter<number>(DEFAULT_HTTP_CONNECTION_LIMITS);
  expect(Array.from({ length: 6000 }, (_, n) => limiter.enter(n, 'class')).filter((one) => one !== undefined)).toEqual(
    [],
  );
});

it('closes the longest-idle connection of a client over its share, and reserves the last quarter for others', () => {
  const limiter = new HttpConnectionLimiter<string>({ connectionsMax: 8, perClientMax: 2 });
  limiter.enter('other', 'other');
  for (const name of ['a', 'b', 'c', 'd', 'e']) expect(limiter.enter(name, 'class')).toBeUndefined();
  limiter.requestBegan('a');
  limiter.requestBegan('b');
  limiter.requestEnded('b');
  expect(limiter.enter('f', 'class')).toBe('c');
  for (const name of ['b', 'd', 'e', 'f']) limiter.requestBegan(name);
  expect(limiter.enter('g', 'class')).toBe('g');
  expect([limiter.enter('x', 'new'), limiter.enter('y', 'new')]).toEqual([undefined, undefined]);
  expect(limiter.enter('z', 'newer')).toBe('other');
});

it('a connection is busy until the last of its requests has ended', () => {
  const limiter = new HttpConnectionLimiter<string>({ connectionsMax: 1, perClientMax: 1 });
  limiter.enter('a', undefined);
  limiter.requestBegan('a');
  limiter.requestBegan('a');
  limiter.requestEnded('a');
  expect(limiter.enter('b', undefined)).toBe('b');
  limiter.requestEnded('a');
  expect(limiter.enter('b', undefined)).toBe('a');
  // The evicted socket reports its close event later.
  limiter.leave('a');
  expect(limiter.enter('c', undefined)).toBe('b');
});
