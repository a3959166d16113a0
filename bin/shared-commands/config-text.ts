/**
 * Formats the output of `config show`. Everything but the values is a YAML comment, so the output is a valid
 * configuration file.
 */
import {
  describeOption,
  type OptionSpecs,
  type OptionValueSource,
  toEnvironmentVariableName,
} from '../../protocol/runtime/config/config.js';
import type { EffectiveConfig } from '../../protocol/runtime/config/live-options.js';
import { redactUrlCredentials } from '../../protocol/runtime/logging/redaction.js';

export interface ConfigShowCommandData {
  specs: OptionSpecs;
  prefix: string;
  kind: string;
  isRunning: boolean;
  state: EffectiveConfig;
}

const ORIGINS: Record<Exclude<OptionValueSource, 'environment'>, string> = {
  default: 'default',
  file: 'from the file',
  flag: 'from a flag',
  'run time': 'set at run time',
};

export function formatConfigAsYaml(
  { specs, prefix, kind, isRunning, state }: ConfigShowCommandData,
  withOrigins: boolean,
): string {
  const lines: string[] = [];
  if (isRunning)
    lines.push(`# Values in effect in the running ${kind}. Configuration file: ${JSON.stringify(state.file)}`, '');
  if (state.problem !== null) lines.push(`# REFUSED: ${state.problem}`, '');
  for (const [name, spec] of Object.entries(specs)) {
    const known = state.options[name];
    // Skip options that the running process, which may be an older version, does not know.
    if (known === undefined) continue;
    const { value, origin, next, overruled } = known;
    const text = (one: unknown) => (spec.secret && one !== null ? '(set, not shown)' : jsonOf(one));
    lines.push(...describeOption(spec).map((line) => `# ${line}`));
    if (next !== undefined) {
      lines.push(`# DIFFERS: after a ${spec.live ? 'reload' : 'restart'} the value will be ${text(next.value)}`);
    }
    const from = origin === 'environment' ? `from ${toEnvironmentVariableName(prefix, name)}` : ORIGINS[origin];
    const note = isRunning || withOrigins ? `  # ${from}${overruled ? '; the file has another value' : ''}` : '';
    const isHidden = text(value) !== JSON.stringify(value);
    lines.push(`${isHidden ? '# ' : ''}${name}: ${text(value)}${note}`, '');
  }
  return lines.join('\n');
}

/** Returns option values by name, or with `withOrigins` the full state of each option. Secrets are always omitted. */
export function formatConfigAsJson({ specs, isRunning, state }: ConfigShowCommandData, withOrigins: boolean): object {
  const entries = Object.entries(state.options)
    .filter(([name]) => specs[name] !== undefined && !specs[name].secret)
    .map(([name, known]) => [name, withOrigins ? { ...known, live: specs[name]?.live === true } : known.value]);
  const options = JSON.parse(jsonOf(Object.fromEntries(entries))) as object;
  return withOrigins ? { running: isRunning, file: state.file, problem: state.problem, options } : options;
}

function jsonOf(value: unknown): string {
  return JSON.stringify(value, (_key, one: unknown) => (typeof one === 'string' ? redactUrlCredentials(one) : one));
}
