import { describe, expect, it } from 'vitest';
import { Listeners } from '../../../../../protocol/runtime/waiting/listeners.js';

describe('listeners', () => {
  it('receive events until they are removed, even by another listener', () => {
    const listeners = new Listeners<number>();
    const received: string[] = [];
    const release = listeners.add((value) => received.push(`a${value}`));
    listeners.add((value) => {
      received.push(`b${value}`);
      releaseLast();
      listeners.add((late) => received.push(`late${late}`));
    });
    const releaseLast = listeners.add((value) => received.push(`c${value}`));
    listeners.tell(1);
    release();
    listeners.tell(2);
    expect(received).toEqual(['a1', 'b1', 'b2', 'late2']);
    expect(listeners.size).toBe(3);
  });

  it('are all notified when one throws, if an error handler is given', () => {
    const listeners = new Listeners();
    let received = 0;
    listeners.add(() => {
      throw new Error('broken');
    });
    listeners.add(() => received++);
    const faults: unknown[] = [];
    listeners.tell(undefined, (fault) => faults.push(fault));
    expect([received, faults]).toEqual([1, [new Error('broken')]]);
    expect(() => listeners.tell()).toThrow('broken');
  });

  it('can wait for the next event without leaking', async () => {
    const listeners = new Listeners<string>();
    const end = new AbortController();
    const next = listeners.next(end.signal);
    const forever = listeners.next();
    listeners.tell('first');
    listeners.tell('second');
    expect(await Promise.all([next, forever])).toEqual(['first', 'first']);
    const ended = listeners.next(end.signal);
    end.abort(new Error('enough'));
    await expect(ended).rejects.toThrow('enough');
    await expect(listeners.next(end.signal)).rejects.toThrow('enough');
    expect(listeners.size).toBe(0);
  });

  it('miss no change in a check-then-wait loop', async () => {
    const changes = new Listeners();
    let value = 0;
    const until = (async () => {
      while (value < 3) await changes.next();
      return value;
    })();
    for (const next of [1, 2, 3]) {
      value = next;
      changes.tell();
    }
    expect(await until).toBe(3);
  });
});
