import { expect, it } from 'vitest';
import { HttpConnectionLimiter } from '../../../../protocol/runtime/http/connection-limiter.js';
import { DEFAULT_HTTP_CONNECTION_LIMITS } from '../../../../protocol/runtime/http/web-connections.js';

it('1000 pages with six connections each fit, also from one address', () => {
  const room = new HttpConnectionLimiter<number>(DEFAULT_HTTP_CONNECTION_LIMITS);
  expect(Array.from({ length: 6000 }, (_, n) => room.enter(n, 'class')).filter((one) => one !== undefined)).toEqual([]);
});

it('a client beyond its share gives up its own longest idle connection, and leaves the last quarter to others', () => {
  const room = new HttpConnectionLimiter<string>({ connectionsMax: 8, perClientMax: 2 });
  room.enter('other', 'other');
  for (const name of ['a', 'b', 'c', 'd', 'e']) expect(room.enter(name, 'class')).toBeUndefined();
  room.requestBegan('a');
  room.requestBegan('b');
  room.requestEnded('b');
  expect(room.enter('f', 'class')).toBe('c');
  for (const name of ['b', 'd', 'e', 'f']) room.requestBegan(name);
  expect(room.enter('g', 'class')).toBe('g');
  expect([room.enter('x', 'new'), room.enter('y', 'new')]).toEqual([undefined, undefined]);
  expect(room.enter('z', 'newer')).toBe('other');
});

it('a connection is busy until the last of its requests has ended', () => {
  const room = new HttpConnectionLimiter<string>({ connectionsMax: 1, perClientMax: 1 });
  room.enter('a', undefined);
  room.requestBegan('a');
  room.requestBegan('a');
  room.requestEnded('a');
  expect(room.enter('b', undefined)).toBe('b');
  room.requestEnded('a');
  expect(room.enter('b', undefined)).toBe('a');
  // Its socket reports the end later.
  room.leave('a');
  expect(room.enter('c', undefined)).toBe('b');
});
