/** The part of a data parameter's choices that a form holds. The web client asks for more as the user scrolls or types. */
import { z } from 'zod';

/** Maximum number of datasets or collections that one response offers for one parameter. */
const PAGE_CHOICES_MAX = 500;
const DEFAULT_PAGE_CHOICES = 50;

const pageSchema = z.object({
  offset: z.number().int().min(0).default(0),
  limit: z
    .number()
    .int()
    .min(1)
    .default(DEFAULT_PAGE_CHOICES)
    .transform((limit) => Math.min(limit, PAGE_CHOICES_MAX)),
  search: z.string().trim().max(1024).nullish(),
});

/** Galaxy's `options_pagination`: the pages of datasets and of collections, by parameter path. */
export const choicePagesSchema = z.record(z.string(), z.object({ hda: pageSchema, hdca: pageSchema }).partial());

export type ChoicePage = z.output<typeof pageSchema>;
export type ChoicePagesByPath = z.output<typeof choicePagesSchema>;
export type ChoicePages = ChoicePagesByPath[string];

export const FIRST_CHOICE_PAGE: ChoicePage = { offset: 0, limit: DEFAULT_PAGE_CHOICES };
export const LARGEST_CHOICE_PAGE: ChoicePage = { offset: 0, limit: PAGE_CHOICES_MAX };

/** Whether an item's name contains the search text, or its number equals it. */
export function matchesChoiceSearch(
  { name, hid }: { name: string; hid?: number | undefined },
  search: string,
): boolean {
  return name.toLowerCase().includes(search.toLowerCase()) || String(hid) === search;
}

/**
 * Reads a page from `choices`, and only one choice beyond it. `meta` is Galaxy's `options_meta`, whose estimate is the
 * number of `candidates`, suitable or not.
 */
export function takeChoicePage<T>(choices: Iterable<T>, { offset, limit }: ChoicePage, candidates: number) {
  const read = Iterator.from(choices)
    .drop(offset)
    .take(limit + 1)
    .toArray();
  return {
    choices: read.slice(0, limit),
    meta: { offset, limit, total_estimate: candidates, has_more: read.length > limit },
  };
}
