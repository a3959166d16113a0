/**
 * Says where the routes of embedding programs, which state no rules, have ids. Releases up to 0.5.0 derived that from
 * these patterns for all routes. The node's own routes never use them, so do not extend them.
 */
import type { ImportedIdKind } from '../../../protocol/account/imported-ids.js';
import { getPageFieldKinds, getPagePathIdKind, getSubjectKinds, HDA, listRouteParameters } from './id-kinds.js';

const BY_PATH: readonly (readonly [RegExp, ImportedIdKind | null])[] = [
  [/^\/api\/libraries\/(datasets|:\/contents)$/, 'library_dataset'],
  [/^\/api\/dataset_collections\/:\/contents$/, 'dataset_collection'],
  [/^\/api\/workflows\/download$/, 'stored_workflow'],
  [/^\/api\/users\/:\/(usage|credentials\/:\/groups)$/, null],
];
const SUBJECTS: readonly (readonly [RegExp, ImportedIdKind])[] = [
  [/^\/api\/storage\/histor(y|ies)\b|^\/api\/histories\/batch\//, 'history'],
  [/^\/api\/storage\/datasets?\b|^\/tool_runner\/rerun$/, HDA],
];

export function deriveIdPlaces(route: string) {
  return {
    parameters: listRouteParameters(route).map((parameter) => {
      const exception = BY_PATH.find(([pattern]) => pattern.test(parameter.before));
      return { ...parameter, kind: exception ? exception[1] : getPagePathIdKind(parameter.before) };
    }),
    fieldKinds: {
      ...getPageFieldKinds(route),
      ...getSubjectKinds(SUBJECTS.find(([pattern]) => pattern.test(route))?.[1]),
      ...(route.startsWith('/api/node/') && { history: 'history' as const }),
    },
    namesTool: /^\/api\/(tools(\/\*)?|jobs(\/search)?)$/.test(route),
    hasToolFields: /^\/(api\/tools\/\*|tool_runner)$/.test(route),
  };
}
