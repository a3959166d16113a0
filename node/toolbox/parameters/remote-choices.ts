/** Fetches the choices of `<options from_url>`, under the same address rules as an upload. */

import type { JsonObject } from '../../../protocol/account/entry.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { fetchText } from '../../remote/text.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { ToolParameterDataLookup } from '../tool.js';
import { type JavaScriptIsolate, JS_ISOLATE_LIMITS } from '../user-tool/evaluation.js';
import { tryParseToolParameterJson } from './data-reference.js';
import type { SelectOptionsUrlSource } from './options-xml.js';
import { expandToolRequest } from './parameters.js';
import { transformToolStateValues } from './state-map.js';

type Loaded = NonNullable<SelectOptionsUrlSource['loaded']>;

const DEADLINE_MS = 10_000;
const FRESH_MS = 10 * 60_000;
const RETRY_MS = 30_000;
const CACHED_MAX = 64;

export class UrlSelectOptionsLoader {
  private readonly cache = new LruCache<string, { until: number; result: Promise<Loaded> }>(CACHED_MAX);

  constructor(private readonly deps: { clock: Clock; isolate: JavaScriptIsolate; privateHosts(): readonly string[] }) {}

  /**
   * Fetches the remote options of the parameters. If a server fails, its select gets no options and an error message.
   */
  async load(
    parameters: readonly LoadedToolParameter[],
    run?: { inputs: JsonObject; context: ToolParameterDataLookup },
  ): Promise<void> {
    let sources = sourcesIn(parameters);
    if (sources.length === 0) return;
    const jobs = run && expandToolRequest(parameters, run.inputs, run.context, undefined, { keepsInvalid: true }).jobs;
    if (jobs?.length) {
      sources = [];
      for (const { state } of jobs)
        transformToolStateValues(parameters, state, (parameter) => sources.push(...sourcesIn([parameter])));
    }
    await Promise.all(
      [...new Set(sources)].map(async (source) => {
        source.loaded = await this.cached(source);
      }),
    );
  }

  private cached(source: SelectOptionsUrlSource): Promise<Loaded> {
    const now = this.deps.clock.now();
    const key = JSON.stringify([source.remote, source.postprocess]);
    const known = this.cache.get(key);
    if (known && now < known.until) return known.result;
    const result = this.fetch(source).then((loaded) => {
      if (loaded.missing === undefined) this.cache.set(key, { until: now + FRESH_MS, result });
      return loaded;
    });
    this.cache.set(key, { until: now + RETRY_MS, result });
    return result;
  }

  private async fetch({ remote, postprocess }: SelectOptionsUrlSource): Promise<Loaded> {
    const { clock, privateHosts } = this.deps;
    const options = { privateHosts: privateHosts(), bytesMax: JS_ISOLATE_LIMITS.inputBytes };
    let missing: string | undefined;
    const failed = (error: unknown) => {
      missing ??= `The choices could not be loaded: ${describeError(error)}`;
      return null;
    };
    const response = await runWithTimeout(clock, DEADLINE_MS, undefined, (signal) =>
      fetchText({ clock }, remote, { ...options, signal }),
    )
      .then(tryParseToolParameterJson)
      .catch(failed);
    // As in Galaxy, the `postprocess` expression runs even if fetching the options failed, so that it can supply
    // fallback options.
    const list = postprocess
      ? await this.postprocessed(postprocess, JSON.stringify(response ?? null)).catch(failed)
      : response;
    if (!Array.isArray(list) || !list.every(Array.isArray)) {
      return {
        rows: [],
        missing: missing ?? 'The server that provides the options did not return a list of labels and values.',
      };
    }
    return { rows: list.map((row) => row.map(String)), ...(missing === undefined ? {} : { missing }) };
  }

  private async postprocessed(text: string, plain: string) {
    const expression = { kind: text.startsWith('$(') ? 'expression' : 'body', code: text.replace(/^\$/, '') } as const;
    const result = await this.deps.isolate.evaluate({
      libraries: [],
      plain,
      isMutable: true,
      marked: [],
      runtime: '{}',
      expressions: [expression],
    });
    if ('fault' in result) throw new Error(result.fault.reason);
    return tryParseToolParameterJson(result.values[0]?.plain ?? '');
  }
}

function sourcesIn(parameters: readonly LoadedToolParameter[]): SelectOptionsUrlSource[] {
  return parameters.flatMap(({ dynamic, test, inputs = [], cases = [] }) =>
    dynamic?.source.kind === 'url'
      ? [dynamic.source]
      : sourcesIn([...(test ? [test] : []), ...inputs, ...cases.flatMap((one) => one.inputs)]),
  );
}
