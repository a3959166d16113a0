/**
 * Turns an entry that uses `${user.preferences[…]}` into a template for users' own sources. An account's preferences are
 * replicated in plain text, whereas an own source has encrypted secrets and a checked host. Pure.
 */
import { SETTING_ROLES, type UserSourceType } from '../own/source-settings.js';
import { FileSourceTemplate, type TemplateDefinition } from '../own/template.js';
import { ConfEntryError, type ConfTextPart } from './conf-text.js';

/** Delimiters that no fixed text is likely to contain. */
const [START, END] = ['<~{', '}~>'];

/** @throws `ConfEntryError`, `user-sources/bad-template` */
export function buildPreferenceTemplate(
  { id, label, doc, writable }: { id: string; label: string; doc: string; writable: boolean },
  type: UserSourceType,
  settings: ReadonlyMap<string, readonly ConfTextPart[]>,
): FileSourceTemplate {
  const fields = new Map<string, { name: string; label: string; isSecret: boolean }>();
  const environment = new Map<string, string>();
  const toExpression = (key: string, part: Exclude<ConfTextPart, string>): string => {
    if ('user' in part) return `user.${part.user}`;
    if ('variable' in part) {
      environment.set(part.variable, part.value);
      return `environment.${part.variable}`;
    }
    const name = part.preference.replace(/^preferences\//, '').replace(/[^A-Za-z0-9]+/g, '_');
    const field = fields.get(name) ?? {
      name: `p_${name}`.slice(0, 100),
      label: part.preference.replace(/^.*[|/]/, '').replaceAll('_', ' '),
      isSecret: SETTING_ROLES[type][key] === 'secret',
    };
    fields.set(name, field);
    return `${field.isSecret ? 'secrets' : 'variables'}.${field.name}`;
  };
  const configuration: TemplateDefinition['configuration'] = {
    type,
    template_start: START,
    template_end: END,
    writable,
  };
  for (const [key, parts] of settings) {
    if (!Object.hasOwn(SETTING_ROLES[type], key))
      throw new ConfEntryError(`A source that users fill in cannot have "${key}".`, 'note');
    const texts = parts.map((part) => (typeof part === 'string' ? part : `${START} ${toExpression(key, part)} ${END}`));
    configuration[key] = texts.join('');
  }
  const select = (wantsSecrets: boolean) =>
    [...fields.values()].flatMap(({ isSecret, ...field }) => (isSecret === wantsSecrets ? field : []));
  const definition = {
    ...{ id: `conf-${id}`, version: 0, name: label, description: doc, hidden: false, configuration },
    variables: select(false).map((field) => ({ ...field, type: 'string' as const })),
    secrets: select(true).map((field) => ({ ...field, optional: true })),
  };
  return new FileSourceTemplate(definition, environment);
}
