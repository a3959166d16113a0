import { setImmediate as turn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { KeyedMutex } from '../../../../../protocol/runtime/waiting/keyed-mutex.js';
import { Semaphore } from '../../../../../protocol/runtime/waiting/semaphore.js';

/** Work that ends when the test says so. */
class Works {
  readonly begun: string[] = [];
  private readonly ends = new Map<string, () => void>();

  readonly of = (name: string) => (): Promise<string> => {
    this.begun.push(name);
    return new Promise((resolve) => this.ends.set(name, () => resolve(name)));
  };

  async end(name: string): Promise<void> {
    this.ends.get(name)?.();
    await turn();
  }
}

describe('turns', () => {
  it('are taken one after the other, a failure hurting only who asked', async () => {
    const turns = new KeyedMutex();
    const works = new Works();
    const first = turns.take('one', works.of('first'));
    const failing = turns.take('one', () => Promise.reject(new Error('mine')));
    const last = turns.take('one', works.of('last'));
    await turn();
    expect(works.begun).toEqual(['first']);
    await works.end('first');
    await expect(failing).rejects.toThrow('mine');
    expect(works.begun).toEqual(['first', 'last']);
    await works.end('last');
    expect(await Promise.all([first, last])).toEqual(['first', 'last']);
  });

  it('of different names go on side by side; one of several names waits for each of them', async () => {
    const turns = new KeyedMutex();
    const works = new Works();
    const all = [
      turns.take('a', works.of('a')),
      turns.take(['b'], works.of('b')),
      // Asked for in either order, they do not wait for each other; twice the same name is one.
      turns.take(['b', 'a', 'b'], works.of('b a')),
      turns.take(['a', 'b'], works.of('a b')),
    ];
    await turn();
    expect(works.begun).toEqual(['a', 'b']);
    await works.end('a');
    expect(works.begun).toEqual(['a', 'b']);
    await works.end('b');
    expect(works.begun).toEqual(['a', 'b', 'b a']);
    await works.end('b a');
    await works.end('a b');
    expect(await Promise.all(all)).toEqual(['a', 'b', 'b a', 'a b']);
  });
});

describe('a limit', () => {
  it('lets so many in at once, in order, and gives a place on although the work failed', async () => {
    const limit = new Semaphore(2);
    const works = new Works();
    const failing = limit.run(() => Promise.reject(new Error('mine')));
    const all = ['a', 'b', 'c'].map((name) => limit.run(works.of(name)));
    expect([works.begun, limit.taken]).toEqual([['a'], 2]);
    await expect(failing).rejects.toThrow('mine');
    await turn();
    expect(works.begun).toEqual(['a', 'b']);
    await works.end('b');
    expect(works.begun).toEqual(['a', 'b', 'c']);
    await works.end('a');
    await works.end('c');
    expect([await Promise.all(all), limit.taken]).toEqual([['a', 'b', 'c'], 0]);
  });

  it('has a line with an end, and who gives up leaves it', async () => {
    const limit = new Semaphore(1, { max: 1, full: () => new Error('too many') });
    await limit.enter();
    const end = new AbortController();
    const waiting = limit.enter(end.signal);
    await expect(limit.enter()).rejects.toThrow('too many');
    await expect(limit.run(async () => {})).rejects.toThrow('too many');
    end.abort(new Error('enough'));
    await expect(waiting).rejects.toThrow('enough');
    await expect(limit.enter(end.signal)).rejects.toThrow('enough');
    const next = limit.enter();
    limit.leave();
    await next;
    expect(limit.taken).toBe(1);
    limit.leave();
    expect(limit.taken).toBe(0);
  });
});
