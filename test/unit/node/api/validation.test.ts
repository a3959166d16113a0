import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { entityId, parseRequestInput, validateListParamItems } from '../../../../node/api/http/validation.js';
import { ITERATIONS_PER_EVENT_LOOP_YIELD } from '../../../../protocol/runtime/event-loop-yielder.js';

const item = z.object({ id: entityId, count: z.coerce.number() });
const good = (length: number) => Array.from({ length }, (_, count) => ({ id: 'f'.repeat(16), count: String(count) }));

describe('a long list in a request', () => {
  it('is validated in batches that yield to the event loop, and returns the parsed values', async () => {
    let [inTurn, most] = [0, 0];
    const turn = () => {
      inTurn = 0;
      next = setImmediate(turn);
    };
    let next = setImmediate(turn);
    const counting = item.refine(() => {
      most = Math.max(most, ++inTurn);
      return true;
    });
    const items = await validateListParamItems(counting, good(1000), 'items').finally(() => clearImmediate(next));
    expect(items.map(({ count }) => count)).toEqual([...Array(1000).keys()]);
    expect(most).toBe(ITERATIONS_PER_EVENT_LOOP_YIELD);
  });

  it.each([
    [null, 'items.250 must be'],
    [{ count: 1 }, 'items.250.id is missing'],
    [{ id: 'xyz', count: 1 }, 'xyz'],
  ])('with the item %j is rejected with the same error as synchronous validation', async (bad, message) => {
    const items = [...good(250), bad, ...good(10)];
    const syncError = await (async () => parseRequestInput(z.object({ items: z.array(item) }), { items }))().catch(
      (error) => error,
    );
    expect(syncError.message).toContain(message);
    await expect(validateListParamItems(item, items, 'items')).rejects.toMatchObject({
      code: syncError.code,
      message: syncError.message,
    });
  });
});
