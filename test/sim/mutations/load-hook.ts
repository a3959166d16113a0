/** Node's module hooks for apply-mutation.ts, which hands in JavaScript by the URL of the module that it replaces. */
import type { InitializeHook, LoadHook } from 'node:module';

let modules = new Map<string, string>();

export const initialize: InitializeHook<Map<string, string>> = (given) => {
  modules = given;
};

export const load: LoadHook = (url, context, next) => {
  const source = modules.get(url);
  return source === undefined ? next(url, context) : { format: 'module', source, shortCircuit: true };
};
