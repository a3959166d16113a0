/** Completes the arguments of programs that were written against an earlier release. */

/**
 * Returns `supplied` itself if it has every key of `defaults`, as in today's wiring. Otherwise it returns a view in which
 * the defaults replace undefined values. A copy would lose a class's methods and later changes to live options.
 */
export function withDefaults<T extends object>(supplied: T, defaults: NoInfer<Partial<T>>): T {
  if (Object.keys(defaults).every((key) => Reflect.get(supplied, key) !== undefined)) return supplied;
  // The target only lists the keys, for callers that spread the view.
  return new Proxy(
    { ...defaults, ...supplied },
    {
      get: (_target, key) => {
        const value: unknown = Reflect.get(supplied, key);
        if (value === undefined) return Reflect.get(defaults, key);
        // A class's method may use private fields, which the view lacks.
        return typeof value === 'function' && !Object.hasOwn(supplied, key) ? value.bind(supplied) : value;
      },
      set: (_target, key, value) => Reflect.set(supplied, key, value),
    },
  );
}
