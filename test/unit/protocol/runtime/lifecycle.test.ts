import { describe, expect, it } from 'vitest';
import {
  BackgroundTasks,
  type LifecycleService,
  ServiceLifecycleManager,
} from '../../../../protocol/runtime/lifecycle.js';
import { type Logger, silentLogger } from '../../../../protocol/runtime/logging/logger.js';

function recorder() {
  const events: string[] = [];
  const part = (name: string, extra: Partial<LifecycleService> = {}): LifecycleService => ({
    start: async () => {
      events.push(`start ${name}`);
    },
    stop: async () => {
      events.push(`stop ${name}`);
    },
    ...extra,
  });
  return { events, part };
}

function deferred() {
  let resolve: () => void = () => {};
  const promise = new Promise<void>((given) => {
    resolve = given;
  });
  return { promise, resolve };
}

describe('a lifecycle', () => {
  it('starts services in order and stops them in reverse, each exactly once', async () => {
    const { events, part } = recorder();
    const lifecycle = new ServiceLifecycleManager({ log: silentLogger });
    lifecycle.add('a', part('a'));
    lifecycle.add('b', part('b'));
    await Promise.all([lifecycle.start(), lifecycle.start()]);
    lifecycle.add('c', part('c'));
    await lifecycle.start();
    await Promise.all([lifecycle.stop(), lifecycle.stop()]);
    await lifecycle.stop();
    expect(events).toEqual(['start a', 'start b', 'start c', 'stop c', 'stop b', 'stop a']);
  });

  it('rolls back a failed start, starts no further services, and rethrows the error', async () => {
    const { events, part } = recorder();
    const lifecycle = new ServiceLifecycleManager({ log: silentLogger });
    lifecycle.add('a', part('a'));
    lifecycle.add('b', part('b', { start: () => Promise.reject(new Error('no port')) }));
    lifecycle.add('c', part('c'));
    await expect(lifecycle.start()).rejects.toThrow('no port');
    await lifecycle.stop();
    expect(events).toEqual(['start a', 'stop a']);
    await expect(lifecycle.start()).rejects.toThrow(/cannot start after stop/);
  });

  it('leaves nothing running when it is stopped during start-up', async () => {
    const { events, part } = recorder();
    const slow = deferred();
    const begun = deferred();
    const lifecycle = new ServiceLifecycleManager({ log: silentLogger });
    lifecycle.add('a', part('a'));
    const start = () => {
      begun.resolve();
      return slow.promise;
    };
    lifecycle.add('slow', part('slow', { start }));
    lifecycle.add('c', part('c'));
    const started = lifecycle.start();
    started.catch(() => {});
    await begun.promise;
    const stopped = lifecycle.stop();
    slow.resolve();
    await expect(started).rejects.toThrow(/cannot start after stop/);
    await stopped;
    expect(events).toEqual(['start a', 'stop slow', 'stop a']);
  });

  it('stops the other services when one fails to stop', async () => {
    const { events, part } = recorder();
    const failures: string[] = [];
    const log: Logger = { ...silentLogger, error: (data) => failures.push((data as { part: string }).part) };
    const lifecycle = new ServiceLifecycleManager({ log });
    lifecycle.add('a', part('a'));
    lifecycle.add('b', part('b', { stop: () => Promise.reject(new Error('stuck')) }));
    await lifecycle.start();
    await lifecycle.stop();
    expect(events).toEqual(['start a', 'start b', 'stop a']);
    expect(failures).toEqual(['b']);
  });
});

describe('background work', () => {
  it('is aborted and awaited on stop, and no new work starts afterwards', async () => {
    const background = new BackgroundTasks({ log: silentLogger });
    const events: string[] = [];
    background.run('outer', async (signal) => {
      await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
      await Promise.resolve();
      events.push('outer ended');
    });
    await background.stop();
    expect(events).toEqual(['outer ended']);
    background.run('late', async () => {
      events.push('late');
    });
    await background.stop();
    expect(events).toEqual(['outer ended']);
  });

  it('logs failures with the task name, including synchronous ones', async () => {
    const failures: string[] = [];
    const log: Logger = { ...silentLogger, error: (data) => failures.push((data as { work: string }).work) };
    const background = new BackgroundTasks({ log });
    background.run('at once', () => {
      throw new Error('before any promise');
    });
    background.run('later', async () => {
      await Promise.resolve();
      throw new Error('later');
    });
    await new Promise((resolve) => setImmediate(resolve));
    expect(failures.sort()).toEqual(['at once', 'later']);
    await background.stop();
  });
});
