/** Exports that only programs written against earlier releases use. No source file imports this one. */

import { type OptionSpecs, writeToConfig } from '../protocol/runtime/config/config.js';
import { type ProgramConfigSpec, parseOptionValue } from './cli/options.js';

/** Sets one option in the configuration file, creating the file if necessary. Returns the parsed value. */
export function writeOption<T extends OptionSpecs>(
  source: ProgramConfigSpec<T>,
  file: string,
  name: string,
  text: string,
): unknown {
  const value = parseOptionValue(source, name, text);
  writeToConfig(source.specs, file, name, value);
  return value;
}
