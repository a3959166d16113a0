/** A change of many things as steps, and how they are cut into slices. Pure. */
import { z } from 'zod';
import type { Draft, JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';

const retag = z.object({ add: z.array(z.string()), remove: z.array(z.string()) });

/** Tags are the one field that a step works out from what is there, so it does that again when its slice is written. */
export interface Step extends Draft {
  retag?: z.output<typeof retag> | undefined;
}

export interface Plan {
  /** A fixed text for the log. */
  name: string;
  /**
   * Called once. It throws to refuse the whole change. It yields `undefined` for each thing that it has looked at without
   * changing it, because others get their turn only between two values.
   */
  steps(view: AccountView): Iterable<Step | undefined>;
  /** What the steps make. While it is half made it counts as deleted, so that nobody builds on it. */
  makes?: { kind: 'history' | 'collection'; id: string };
  /** The history in which the steps number new items from its `nextHid` on. What they make has the highest number. */
  numbersIn?: string;
}

/** The row that says that a change has begun. */
export const storedHead = z.object({
  epoch: z.number(),
  /** So many numbers were given to other items while the plan was made. */
  shift: z.number(),
});

/** A slice that is still to be written, as the store has it. */
export const storedSlice = z.array(
  z.object({
    type: z.string(),
    payload: z.custom<JsonObject>((value) => typeof value === 'object' && value !== null),
    retag: retag.optional(),
  }),
);

/** Writing so many entries takes some 5 to 10 ms. A request of another user takes several turns. */
export const SLICE_WEIGHT = 64;
/** So many bytes of an entry cost as much as one more entry. */
const BYTES_PER_WEIGHT = 512;

export function weightOf(bytes: number): number {
  return 1 + Math.floor(bytes / BYTES_PER_WEIGHT);
}

/** No slice begins with such a step. An imported job without its outcome would be run, and a dataset would lack files. */
export function completesTheOneBefore({ type }: Step): boolean {
  return type === 'job.outcome' || type === 'dataset.files';
}

export function isCreationOf(made: Plan['makes'], { type, payload }: Step): boolean {
  return made !== undefined && type === `${made.kind}.created` && payload.id === made.id;
}

export function markedDeleted(made: Plan['makes'], deleted: boolean): Step[] {
  return made === undefined ? [] : [{ type: `${made.kind}.updated`, payload: { id: made.id, deleted } }];
}

export function draftsOf(now: AccountView, steps: readonly Step[], shift = 0): Draft[] {
  return steps.map(({ type, payload, retag }) => {
    if (retag !== undefined) {
      const before = now.get(type === 'dataset.updated' ? 'dataset' : 'collection', String(payload.id))?.tags ?? [];
      const kept = before.filter((tag) => !retag.remove.includes(tag));
      const tags = retag.add.length > 0 ? [...new Set([...kept, ...retag.add])] : kept;
      return { type, payload: { ...payload, tags } };
    }
    const { hid } = payload;
    return { type, payload: shift > 0 && typeof hid === 'number' ? { ...payload, hid: hid + shift } : payload };
  });
}
