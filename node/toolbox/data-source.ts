/**
 * Data source tools, such as the UCSC Table Browser. The user is redirected to an external site with this node's
 * callback URL, and returns with parameters that locate and describe the selected data. No I/O.
 */
import type { JsonObject } from '../../protocol/account/entry.js';
import type { LoadedTool, LoadedToolParameter } from './loaded.js';
import { passThroughParameterSanitizer } from './parameters/sanitizer.js';
import type { DataSourceParameterTranslation, DataSourceToolConfig } from './tool.js';

/** The parameters that a data source site sends back, by name. */
export type DataSourceToolCallbackParams = Readonly<Record<string, string>>;

/** Builds the URL that sends the user to the data source. `toAbsoluteUrl` resolves a path on this node. */
export function buildDataSourceUrl(source: DataSourceToolConfig, toAbsoluteUrl: (path: string) => string): string {
  const url = new URL(source.url);
  for (const { name, value, isAddress } of source.parameters) {
    url.searchParams.set(name, isAddress ? toAbsoluteUrl(value) : value);
  }
  return url.href;
}

/** Returns the data source's response parameters plus their translations into Galaxy's names and values. */
export function translateDataSourceResponse(
  source: DataSourceToolConfig,
  response: DataSourceToolCallbackParams,
): DataSourceToolCallbackParams {
  const translated = new Map(Object.entries(response));
  for (const translation of source.words) translated.set(translation.name, translateParameter(translation, response));
  return Object.fromEntries(translated);
}

function translateParameter(
  { from, missing, values, appended }: DataSourceParameterTranslation,
  response: DataSourceToolCallbackParams,
): string {
  const given = getParameter(response, from, missing);
  let text = values.find(([theirs]) => theirs === given)?.[1] ?? given;
  for (const [name, otherwise] of appended?.values ?? []) {
    const { first = '', separator = '', join = '' } = appended ?? {};
    text += `${first !== '' && !text.includes(first) ? first : separator}${name}${join}${getParameter(response, name, otherwise)}`;
  }
  return text;
}

function getParameter(response: DataSourceToolCallbackParams, name: string, otherwise: string): string {
  return Object.hasOwn(response, name) ? (response[name] ?? otherwise) : otherwise;
}

/** Returns the tool with one hidden input per response parameter, so that output labels can refer to them. */
export function addDataSourceInputs(tool: LoadedTool, response: JsonObject): LoadedTool {
  const inputs = Object.keys(response)
    .filter((name) => /^[a-zA-Z]\w*$/.test(name))
    .map(
      (name): LoadedToolParameter => ({
        name,
        type: 'hidden',
        label: '',
        help: '',
        optional: true,
        attributes: {},
        spot: { file: tool.file, line: 1 },
        validators: [],
        sanitize: passThroughParameterSanitizer,
      }),
    );
  // The tool body is loaded lazily through getters, which a spread does not copy.
  const { outputs, rules, templates } = tool;
  return { ...tool, inputs, outputs, rules, templates };
}
