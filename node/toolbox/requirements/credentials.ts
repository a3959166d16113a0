/** Parses and describes a wrapper's `<credentials>`: the outside services for which users supply their own values. */
import { unsupportedFeatureError } from '../errors.js';
import type { ToolWrapperWarning } from '../problem.js';
import { childElements, parseXmlBoolean, type XmlElement } from '../wrapper/wrapper-xml.js';

interface Labels {
  name: string;
  label: string;
  description: string;
  optional: boolean;
}

export interface CredentialField extends Labels {
  environmentVariable: string;
}

export interface CredentialService extends Labels {
  version: string;
  variables: CredentialField[];
  secrets: CredentialField[];
}

/** The values for one service, as a user or a wrapper's test gives them. */
export type CredentialValues = Record<'variables' | 'secrets', { name: string; value?: string | null | undefined }[]>;

const VARIABLE_NAME = /^[A-Za-z_]\w*$/;

export function parseCredentialServices(
  requirements: XmlElement | undefined,
  notes: ToolWrapperWarning[],
): CredentialService[] {
  return childElements(requirements, 'credentials').flatMap((element) => {
    const fields = (tag: string) =>
      childElements(element, tag).map((field) => ({
        ...parseLabels(field),
        environmentVariable: field.attributes.inject_as_env ?? '',
      }));
    const { version = '' } = element.attributes;
    const service = { ...parseLabels(element), version, variables: fields('variable'), secrets: fields('secret') };
    const hasValidFields = [...service.variables, ...service.secrets].every(
      ({ name, environmentVariable }) => name !== '' && VARIABLE_NAME.test(environmentVariable),
    );
    if (service.name !== '' && hasValidFields) return [service];
    const what = '<credentials> with a missing name or an invalid inject_as_env';
    if (!service.optional) throw unsupportedFeatureError(what, element);
    notes.push({ file: element.file, line: element.line, message: `the optional ${what} are ignored` });
    return [];
  });
}

function parseLabels({ attributes }: XmlElement): Labels {
  const { name = '', label = '', description = '' } = attributes;
  return { name, label, description, optional: parseXmlBoolean(attributes.optional, false) };
}

/** Returns the service in the form of Galaxy's `ServiceCredentialsDefinition`. */
export function serializeCredentialService(service: CredentialService) {
  const serializeField = ({ environmentVariable: _, ...labels }: CredentialField) => labels;
  return { ...service, variables: service.variables.map(serializeField), secrets: service.secrets.map(serializeField) };
}
