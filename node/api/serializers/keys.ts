/**
 * Selects response fields as Galaxy does. `view` names a set of fields and `keys` adds to it; without `view`, only the
 * `keys` are returned.
 */

export interface ResponseFieldSelection {
  view?: string | undefined;
  keys?: readonly string[] | undefined;
}

/** Returns the fields selected by `view` and `keys`. `defaultView` is the view to use if neither is given. */
export function selectResponseFields<S extends object, D extends object>(
  summary: S,
  detailed: () => D,
  wanted: ResponseFieldSelection,
  defaultView: 'summary' | 'detailed',
): S | D | Partial<S & D> {
  const { view, keys } = wanted;
  const named = view ?? (keys === undefined ? defaultView : undefined);
  const base = named === undefined ? {} : named === 'summary' ? summary : detailed();
  if (keys === undefined) return base as S | D;
  const sources = [base === summary || named === undefined ? detailed() : base, summary] as Record<string, unknown>[];
  const picked = keys.flatMap((key) => {
    const source = sources.find((one) => Object.hasOwn(one, key));
    return source === undefined ? [] : [[key, source[key]]];
  });
  return { ...base, ...Object.fromEntries(picked) } as Partial<S & D>;
}
