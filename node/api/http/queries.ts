/** Schemas for the query parameters shared by the API's list endpoints. */
import { z } from 'zod';
import { booleanParam, integerParam, stringListParam } from './validation.js';

/** The largest `limit` that a client may request in a list query. */
const ROWS_MAX = 100_000;

export const pagingQuerySchemas = {
  limit: integerParam({ min: 0, max: ROWS_MAX }).optional(),
  offset: integerParam({ min: 0, max: Number.MAX_SAFE_INTEGER }).optional(),
};

export const listFilterQuerySchemas = {
  q: stringListParam.optional(),
  qv: stringListParam.optional(),
  order: z.string().max(500).optional(),
};

/** Query parameters that select response fields: `keys=id,name` and `view=summary|detailed`. */
export const fieldSelectionParams = {
  view: z.string().max(50).optional(),
  keys: z
    .string()
    .max(5000)
    .transform((keys) => keys.split(',').map((key) => key.trim()))
    .optional(),
};

export const purgeFlagSchema = z.object({ purge: booleanParam.optional() });

/** Parses a comma-separated query value, such as `ids=a,b`, into an array. */
export const commaListSchema = z
  .string()
  .max(100_000)
  .transform((text) => text.split(',').map((part) => part.trim()))
  .transform((parts) => parts.filter((part) => part !== ''));
