/** Node module hooks that replace modules, by URL, with the JavaScript supplied by apply-mutation.ts. */
import type { InitializeHook, LoadHook } from 'node:module';

let modules = new Map<string, string>();

export const initialize: InitializeHook<Map<string, string>> = (given) => {
  modules = given;
};

export const load: LoadHook = (url, context, next) => {
  const source = modules.get(url);
  return source === undefined ? next(url, context) : { format: 'module', source, shortCircuit: true };
};
