/** Serialises visualisation plugins for Galaxy's client. */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { VisualizationPlugin } from '../../data/visualizations/plugin-xml.js';

export type VisualizationPluginResponse = components['schemas']['VisualizationPluginResponse'] & {
  target: string;
  settings: JsonObject[] | null;
};

/** Returns the path of a plugin's static files, relative to the client's root. */
export function getVisualizationPluginStaticPath(name: string): string {
  return `static/plugins/visualizations/${name}/static`;
}

export function serializeVisualizationPlugin(
  plugin: VisualizationPlugin,
  logo: string | null,
): VisualizationPluginResponse {
  const { name } = plugin;
  return {
    name,
    // The client sorts plugins by the `html` field.
    html: plugin.title,
    description: plugin.description,
    data_sources: plugin.dataSources.map(({ modelClass, tests }) => ({
      model_class: modelClass,
      tests: tests.map((test) => ({ ...test, allow_uri_if_protocol: [] })),
    })),
    help: plugin.help,
    logo: logo === null ? null : `${getVisualizationPluginStaticPath(name)}/${logo}`,
    tags: plugin.tags,
    title: null,
    target: 'galaxy_main',
    params: plugin.params,
    embeddable: plugin.embeddable,
    entry_point: { type: 'script', file: null, attr: { ...plugin.entry } },
    settings: objects(plugin.settings),
    specs: plugin.specs,
    tracks: objects(plugin.tracks),
    tests: objects(plugin.tests),
    href: `/plugins/visualizations/${name}/show`,
  };
}

function isObject(value: JsonValue): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function objects(values: VisualizationPlugin['settings']): JsonObject[] | null {
  return values?.filter(isObject) ?? null;
}
