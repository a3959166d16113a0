import { describe, expect, it } from 'vitest';
import { Listeners } from '../../../../../protocol/runtime/waiting/listeners.js';

describe('listeners', () => {
  it('hear what is told until they are taken back, also by one another', () => {
    const listeners = new Listeners<number>();
    const heard: string[] = [];
    const release = listeners.add((value) => heard.push(`a${value}`));
    listeners.add((value) => {
      heard.push(`b${value}`);
      releaseLast();
      listeners.add((late) => heard.push(`late${late}`));
    });
    const releaseLast = listeners.add((value) => heard.push(`c${value}`));
    listeners.tell(1);
    release();
    listeners.tell(2);
    expect(heard).toEqual(['a1', 'b1', 'b2', 'late2']);
    expect(listeners.size).toBe(3);
  });

  it('do not keep news from the others by failing, where somebody takes the fault', () => {
    const listeners = new Listeners();
    let heard = 0;
    listeners.add(() => {
      throw new Error('broken');
    });
    listeners.add(() => heard++);
    const faults: unknown[] = [];
    listeners.tell(undefined, (fault) => faults.push(fault));
    expect([heard, faults]).toEqual([1, [new Error('broken')]]);
    expect(() => listeners.tell()).toThrow('broken');
  });

  it('may wait for what is told next, and leave nothing behind', async () => {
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

  it('miss no change when they look, then wait, and look again', async () => {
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
