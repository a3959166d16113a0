/**
 * Parses `tool_type="data_source"` wrappers: the external site's URL, and how to translate the parameters that it
 * returns.
 */
import { malformed } from '../errors.js';
import type { DataSource, SiteParameter, SiteWord } from '../tool.js';
import { element, elements, type XmlElement } from './wrapper-xml.js';

export function parseDataSource(root: XmlElement): DataSource {
  const inputs = element(root, 'inputs');
  const url = inputs?.attributes.action ?? '';
  if (!/^https?:\/\/[^/\s]/i.test(url) || !URL.canParse(url)) {
    throw malformed('a data source tool needs a URL in <inputs action="https://…">', inputs ?? root);
  }
  const parameters = elements(inputs, 'param').map(({ attributes }): SiteParameter => {
    const { name = '', type, value = '' } = attributes;
    return { name, value, isAddress: type === 'baseurl' };
  });
  const words = elements(element(root, 'request_param_translation'), 'request_param').map(parseTranslation);
  return { url, parameters, words };
}

function parseTranslation(given: XmlElement): SiteWord {
  const { galaxy_name: name, remote_name: from, missing = '' } = given.attributes;
  if (!name || !from) throw malformed('a <request_param> needs galaxy_name and remote_name', given);
  const appended = element(given, 'append_param');
  const values = elements(element(given, 'value_translation'), 'value').map(({ attributes }): [string, string] => [
    attributes.remote_value ?? '',
    attributes.galaxy_value ?? '',
  ]);
  return {
    ...{ name, from, missing, values },
    ...(appended
      ? {
          appended: {
            first: appended.attributes.first_separator ?? '',
            separator: appended.attributes.separator ?? ',',
            join: appended.attributes.join ?? '=',
            values: elements(appended, 'value').map(({ attributes }): [string, string] => [
              attributes.name ?? '',
              attributes.missing ?? '',
            ]),
          },
        }
      : {}),
  };
}
