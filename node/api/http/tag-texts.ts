/** Schema that normalises incoming tags: splits them on commas and semicolons, and removes duplicates. */
import { z } from 'zod';
import { normalizeTag } from '../../data/datasets/tag-text.js';

const TAG_CHARS_MAX = 255;
export const TAGS_PER_ITEM_MAX = 200;

export const normalizedTagListSchema = z
  .array(z.string().max(TAG_CHARS_MAX))
  .max(TAGS_PER_ITEM_MAX)
  .transform((tags, context) => {
    const unique = [...new Set(tags.flatMap((text) => text.split(/[,;]/)).map(normalizeTag))].filter(
      (tag) => tag !== '',
    );
    if (unique.length > TAGS_PER_ITEM_MAX)
      context.addIssue({ code: 'custom', message: `must have at most ${TAGS_PER_ITEM_MAX} items` });
    return unique;
  });

/** Like `normalizedTagListSchema`, but also accepts one comma-separated string. */
export const tagListOrTextSchema = z
  .string()
  .max(10_000)
  .transform((text) => text.split(','))
  .pipe(normalizedTagListSchema)
  .or(normalizedTagListSchema);
