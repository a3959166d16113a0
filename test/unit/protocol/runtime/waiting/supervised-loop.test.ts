import { afterEach, describe, expect, it } from 'vitest';
import { yieldToEventLoop } from '../../../../../protocol/runtime/clock.js';
import { BackgroundTasks } from '../../../../../protocol/runtime/lifecycle.js';
import { silentLogger, withTaskMonitor } from '../../../../../protocol/runtime/logging/logger.js';
import { TaskMonitor } from '../../../../../protocol/runtime/logging/task-monitor.js';
import { Listeners } from '../../../../../protocol/runtime/waiting/listeners.js';
import {
  type NextPass,
  type SupervisedLoop,
  startSupervisedTimer,
} from '../../../../../protocol/runtime/waiting/supervised-loop.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const started: BackgroundTasks[] = [];
afterEach(() => Promise.all(started.splice(0).map((background) => background.stop())));

/** Starts a loop whose passes return or throw `outcomes` in order, and are idle afterwards. */
function startLoop(outcomes: (NextPass | Error)[], settings: Partial<SupervisedLoop> = {}) {
  const clock = new ManualClock(0);
  const tasks = new TaskMonitor();
  const changes = new Listeners();
  const background = new BackgroundTasks({ log: withTaskMonitor(silentLogger, tasks).child({}) });
  started.push(background);
  const passTimes: number[] = [];
  background.repeat('example', {
    clock,
    wakeOn: [(wake) => changes.add(wake)],
    pass: () => {
      passTimes.push(clock.now());
      const outcome = outcomes.shift() ?? 'idle';
      if (outcome instanceof Error) throw outcome;
      return outcome;
    },
    ...settings,
  });
  const passSeconds = async (seconds: number) => {
    await yieldToEventLoop();
    for (let second = 0; second < seconds; second += 1) {
      clock.advance(1000);
      await yieldToEventLoop();
    }
  };
  return { clock, tasks, changes, background, passTimes, passSeconds };
}

const errors = (count: number) => Array.from({ length: count }, (_, index) => new Error(`error ${index + 1}`));

it('a supervised timer keeps its interval after errors, and is reported until it is cancelled', () => {
  const clock = new ManualClock(0);
  const logger = withTaskMonitor(silentLogger, new TaskMonitor());
  const cancel = startSupervisedTimer('check', { clock, logger, intervalMs: 10 }, () => {
    throw new Error('a bug');
  });
  clock.advance(40);
  expect(logger.tasks.listFailing()).toEqual([{ name: 'check', failures: 4, since: 10, reason: 'a bug' }]);
  cancel();
  expect([logger.tasks.listFailing(), clock.timersLeft]).toEqual([[], 0]);
});

describe('a supervised loop', () => {
  it('can wait before its first pass', async () => {
    const { passTimes, passSeconds } = startLoop([2000], { firstDelayMs: 3000 });
    await passSeconds(10);
    expect(passTimes).toEqual([3000, 5000]);
  });

  it('reports no part of a secret that the length limit would cut', async () => {
    const error = new Error(`${'x'.repeat(270)} ${'ab'.repeat(24)}`);
    const { tasks, passSeconds } = startLoop([error, error, error]);
    await passSeconds(3);
    expect(tasks.listFailing()).toMatchObject([{ reason: `${'x'.repeat(270)} [redacted]` }]);
  });

  it('starts each pass when the previous one asks for it', async () => {
    const { passTimes, passSeconds, changes } = startLoop([2000, 'again', 'idle', 5000, 'done']);
    await passSeconds(10);
    for (const _ of [1, 2, 3]) {
      changes.tell();
      await passSeconds(1);
    }
    expect(passTimes).toEqual([0, 2000, 2000, 10_000, 11_000]);
    expect(changes.size).toBe(0);
  });

  it('survives errors, doubles its delay up to 30 s, and starts from the first delay after a success', async () => {
    const { passTimes, passSeconds } = startLoop([...errors(7), 'again', ...errors(1)]);
    await passSeconds(100);
    expect(passTimes.map((ms) => ms / 1000)).toEqual([0, 1, 3, 7, 15, 31, 61, 91, 91, 92]);
  });

  it('does not shorten the delay after an error when it is woken', async () => {
    const { passTimes, passSeconds, changes } = startLoop(errors(1), { retryMs: () => 5000 });
    await passSeconds(1);
    changes.tell();
    await passSeconds(3);
    expect(passTimes).toEqual([0]);
    await passSeconds(1);
    expect(passTimes[1]).toBe(5000);
  });

  it('is reported from its third failure in a row until it succeeds', async () => {
    const { tasks, passSeconds } = startLoop(errors(3));
    await passSeconds(2);
    expect(tasks.listFailing()).toEqual([]);
    await passSeconds(1);
    expect(tasks.listFailing()).toEqual([{ name: 'example', failures: 3, since: 0, reason: 'error 3' }]);
    await passSeconds(4);
    expect(tasks.listFailing()).toEqual([]);
    expect([...tasks.failureTotals]).toEqual([['example', 3]]);
  });

  it.each(['stop', 'until'])('leaves no timer, subscription or report after %s', async (ending) => {
    const until = new AbortController();
    const { tasks, clock, changes, background, passSeconds } = startLoop(errors(9), { until: until.signal });
    await passSeconds(4);
    expect([clock.timersLeft, changes.size, tasks.listFailing().length]).toEqual([1, 1, 1]);
    if (ending === 'stop') await background.stop();
    else until.abort();
    await passSeconds(0);
    expect([clock.timersLeft, changes.size, tasks.listFailing().length]).toEqual([0, 0, 0]);
  });

  it('retries an attempt until it succeeds, and then ends', async () => {
    const { clock, background, passSeconds } = startLoop([]);
    let attempts = 0;
    background.retry('attempt', {
      clock,
      attempt: async () => {
        if (++attempts < 3) throw new Error('not yet');
      },
    });
    await passSeconds(60);
    expect(attempts).toBe(3);
  });
});
