import { describe, expect, it } from 'vitest';
import { createProgressBar, ProgressFormatter } from '../../../bin/cli/progress.js';

describe('progress text', () => {
  it('for bytes shows the amount, the rate and the remaining time', () => {
    const text = new ProgressFormatter();
    expect(text.at(0, 0, 100e6, 'bytes')).toBe('0 B of 100.0 MB');
    expect(text.at(2000, 20e6, 100e6, 'bytes')).toBe('20.0 MB of 100.0 MB, 10.0 MB/s, about 8 s left');
    expect(text.at(4000, 100e6, 100e6, 'bytes')).toBe('100.0 MB of 100.0 MB, 25.0 MB/s');
  });

  it('for bytes shows no estimate if the total is unknown', () => {
    const text = new ProgressFormatter();
    text.at(0, 0, 0, 'bytes');
    expect(text.at(1000, 5e6, 0, 'bytes')).toBe('5.0 MB, 5.0 MB/s');
  });

  it('for steps shows the current step, the elapsed time and the remaining time', () => {
    const text = new ProgressFormatter();
    expect(text.at(0, 0, 5, 'steps')).toBe('0 of 5 done');
    expect(text.at(3000, 2, 5, 'steps')).toBe('2 of 5 done, 3 s elapsed, about 5 s left');
    expect(text.at(6000, 5, 5, 'steps')).toBe('done, 6 s elapsed');
  });

  it('resets its rate when a new round of work starts', () => {
    const text = new ProgressFormatter();
    text.at(0, 0, 100, 'bytes');
    text.at(1000, 100, 100, 'bytes');
    expect(text.at(1001, 0, 100, 'bytes')).toBe('0 B of 100 B');
  });
});

describe('progress without a terminal', () => {
  it('prints each new step and the completion once', () => {
    const lines: string[] = [];
    const bar = createProgressBar('joining', 'steps', { write: (text) => lines.push(text) });
    bar.update(0, 3, 'reaching the coordinator');
    bar.update(0, 3, 'reaching the coordinator');
    bar.update(1, 3, 'presenting the invitation');
    bar.update(3, 3, 'joined');
    bar.end();
    bar.end();
    expect(lines).toEqual([
      'reaching the coordinator: 0 of 3 done\n',
      'presenting the invitation: 1 of 3 done\n',
      'joined: done\n',
    ]);
  });

  it('prints nothing if the work never started', () => {
    const lines: string[] = [];
    createProgressBar('x', 'bytes', { write: (text) => lines.push(text) }).end();
    expect(lines).toEqual([]);
  });
});
