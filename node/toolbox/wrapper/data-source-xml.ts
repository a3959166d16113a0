/**
 * Parses `tool_type="data_source"` wrappers: the external site's URL, and how to translate the parameters that it
 * returns.
 */
import { invalidWrapperError } from '../errors.js';
import type { DataSourceParameterTranslation, DataSourceToolConfig, DataSourceToolParameter } from '../tool.js';
import { childElement, childElements, type XmlElement } from './wrapper-xml.js';

export function parseDataSourceToolXml(root: XmlElement): DataSourceToolConfig {
  const inputs = childElement(root, 'inputs');
  const url = inputs?.attributes.action ?? '';
  if (!/^https?:\/\/[^/\s]/i.test(url) || !URL.canParse(url)) {
    throw invalidWrapperError('a data source tool needs a URL in <inputs action="https://…">', inputs ?? root);
  }
  const parameters = childElements(inputs, 'param').map(({ attributes }): DataSourceToolParameter => {
    const { name = '', type, value = '' } = attributes;
    return { name, value, isAddress: type === 'baseurl' };
  });
  // Without a return address, the external site could not send the data back.
  if (!parameters.some(({ name }) => name === 'GALAXY_URL')) {
    parameters.push({ name: 'GALAXY_URL', value: '/tool_runner', isAddress: true });
  }
  const words = childElements(childElement(root, 'request_param_translation'), 'request_param').map(parseTranslation);
  return { url, parameters, words };
}

function parseTranslation(given: XmlElement): DataSourceParameterTranslation {
  const { galaxy_name: name, remote_name: from, missing = '' } = given.attributes;
  if (!name || !from) throw invalidWrapperError('a <request_param> needs galaxy_name and remote_name', given);
  const appended = childElement(given, 'append_param');
  const values = childElements(childElement(given, 'value_translation'), 'value').map(
    ({ attributes }): [string, string] => [attributes.remote_value ?? '', attributes.galaxy_value ?? ''],
  );
  return {
    name,
    from,
    missing,
    values,
    ...(appended
      ? {
          appended: {
            first: appended.attributes.first_separator ?? '',
            separator: appended.attributes.separator ?? ',',
            join: appended.attributes.join ?? '=',
            values: childElements(appended, 'value').map(({ attributes }): [string, string] => [
              attributes.name ?? '',
              attributes.missing ?? '',
            ]),
          },
        }
      : {}),
  };
}
