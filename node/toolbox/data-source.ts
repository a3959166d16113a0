/**
 * Tools whose data is chosen at another site: UCSC's table browser and its like. The user is sent there with the address of
 * this node, and comes back with words that say where the data is and what it is. Pure.
 */
import type { JsonObject } from '../../protocol/account/entry.js';
import type { LoadedParameter, LoadedTool } from './loaded.js';
import { noSanitize } from './parameters/sanitizer.js';
import type { DataSource, SiteWord } from './tool.js';

/** What a site says, by name. */
export type SiteAnswer = Readonly<Record<string, string>>;

/** Where the user goes. `back`: the whole address of a path of this node. */
export function siteAddress(source: DataSource, back: (path: string) => string): string {
  const url = new URL(source.url);
  for (const { name, value, isAddress } of source.parameters) {
    url.searchParams.set(name, isAddress ? back(value) : value);
  }
  return url.href;
}

/** What the site said, with the same in Galaxy's words. */
export function inOwnWords(source: DataSource, said: SiteAnswer): SiteAnswer {
  const own = new Map(Object.entries(said));
  for (const word of source.words) own.set(word.name, wordIn(word, said));
  return Object.fromEntries(own);
}

function wordIn({ from, missing, values, appended }: SiteWord, said: SiteAnswer): string {
  const given = saidOr(said, from, missing);
  let text = values.find(([theirs]) => theirs === given)?.[1] ?? given;
  for (const [name, otherwise] of appended?.values ?? []) {
    const { first = '', separator = '', join = '' } = appended ?? {};
    text += `${first !== '' && !text.includes(first) ? first : separator}${name}${join}${saidOr(said, name, otherwise)}`;
  }
  return text;
}

function saidOr(said: SiteAnswer, name: string, otherwise: string): string {
  return Object.hasOwn(said, name) ? (said[name] ?? otherwise) : otherwise;
}

/** The label of an output may name whatever the site said. */
export function withWords(tool: LoadedTool, said: JsonObject): LoadedTool {
  const inputs = Object.keys(said)
    .filter((name) => /^[a-zA-Z]\w*$/.test(name))
    .map(
      (name): LoadedParameter => ({
        ...{ name, type: 'hidden', label: '', help: '', optional: true, attributes: {} },
        ...{ spot: { file: tool.file, line: 1 }, validators: [], sanitize: noSanitize },
      }),
    );
  // The body of a tool is made when it is asked for, and does not come along by itself.
  const { outputs, rules, templates } = tool;
  return { ...tool, inputs, outputs, rules, templates };
}
