import { setImmediate as turn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { KeyedMutex } from '../../../../../protocol/runtime/waiting/keyed-mutex.js';
import { Semaphore } from '../../../../../protocol/runtime/waiting/semaphore.js';

/** Fake tasks that finish when the test calls `end`. */
class ManualTasks {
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

describe('a keyed mutex', () => {
  it('runs tasks with the same key in order, and a failure affects only its caller', async () => {
    const mutex = new KeyedMutex();
    const tasks = new ManualTasks();
    const first = mutex.take('one', tasks.of('first'));
    const failing = mutex.take('one', () => Promise.reject(new Error('mine')));
    const last = mutex.take('one', tasks.of('last'));
    await turn();
    expect(tasks.begun).toEqual(['first']);
    await tasks.end('first');
    await expect(failing).rejects.toThrow('mine');
    expect(tasks.begun).toEqual(['first', 'last']);
    await tasks.end('last');
    expect(await Promise.all([first, last])).toEqual(['first', 'last']);
  });

  it('runs different keys concurrently, and a task with several keys waits for all of them', async () => {
    const mutex = new KeyedMutex();
    const tasks = new ManualTasks();
    const all = [
      mutex.take('a', tasks.of('a')),
      mutex.take(['b'], tasks.of('b')),
      // Keys given in opposite orders must not deadlock, and a duplicate key counts once.
      mutex.take(['b', 'a', 'b'], tasks.of('b a')),
      mutex.take(['a', 'b'], tasks.of('a b')),
    ];
    await turn();
    expect(tasks.begun).toEqual(['a', 'b']);
    await tasks.end('a');
    expect(tasks.begun).toEqual(['a', 'b']);
    await tasks.end('b');
    expect(tasks.begun).toEqual(['a', 'b', 'b a']);
    await tasks.end('b a');
    await tasks.end('a b');
    expect(await Promise.all(all)).toEqual(['a', 'b', 'b a', 'a b']);
  });
});

describe('a semaphore', () => {
  it('limits concurrency, admits tasks in order, and releases the permit of a failed task', async () => {
    const semaphore = new Semaphore(2);
    const tasks = new ManualTasks();
    const failing = semaphore.run(() => Promise.reject(new Error('mine')));
    const all = ['a', 'b', 'c'].map((name) => semaphore.run(tasks.of(name)));
    expect([tasks.begun, semaphore.taken]).toEqual([['a'], 2]);
    await expect(failing).rejects.toThrow('mine');
    await turn();
    expect(tasks.begun).toEqual(['a', 'b']);
    await tasks.end('b');
    expect(tasks.begun).toEqual(['a', 'b', 'c']);
    await tasks.end('a');
    await tasks.end('c');
    expect([await Promise.all(all), semaphore.taken]).toEqual([['a', 'b', 'c'], 0]);
  });

  it('has a limited queue, from which aborted waiters are removed', async () => {
    const semaphore = new Semaphore(1, { max: 1, full: () => new Error('too many') });
    await semaphore.enter();
    const end = new AbortController();
    const waiting = semaphore.enter(end.signal);
    await expect(semaphore.enter()).rejects.toThrow('too many');
    await expect(semaphore.run(async () => {})).rejects.toThrow('too many');
    end.abort(new Error('enough'));
    await expect(waiting).rejects.toThrow('enough');
    await expect(semaphore.enter(end.signal)).rejects.toThrow('enough');
    const next = semaphore.enter();
    semaphore.leave();
    await next;
    expect(semaphore.taken).toBe(1);
    semaphore.leave();
    expect(semaphore.taken).toBe(0);
  });
});
