/**
 * `node inspect-main.js ASPECT PACKAGE`: imports from the package's `dist/`, and prints a `PublicInterfaceListing` as
 * JSON.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Command } from 'commander';
import type { PublicInterfaceListing } from './interface.js';

type Rows = [subject: string, names: string[]][];

const MODULE = /^(bin|coordinator|node|protocol)\/.*\.js$/;
/** Matches entry points. Importing one would run it, so only its path is listed. */
const ENTRY_POINT = /-main\.js$|^bin\/(demo|galaxy-\w+|build\/(deb|fetch-client|read-tools))\.js$/;

const [aspect, packageFolder = ''] = process.argv.slice(2);
const dist = join(packageFolder, 'dist');
const load = (path: string) => import(pathToFileURL(join(dist, path)).href);

async function listModules(): Promise<Rows> {
  const rows: Rows = [];
  for (const path of readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter((one) => MODULE.test(one))) {
    const exported = ENTRY_POINT.test(path) ? [] : Object.entries(await load(path));
    rows.push([path, exported.flatMap(([name, value]) => [name, ...listMembers(name, value)])]);
  }
  return rows;
}

/** Methods and accessors of a class, inherited ones included: `Class.static` and `Class#instance`. */
function listMembers(name: string, value: unknown): string[] {
  if (typeof value !== 'function' || value.prototype === undefined) return [];
  return [
    ...Object.getOwnPropertyNames(value).map((member) => `${name}.${member}`),
    ...Object.getOwnPropertyNames(value.prototype).map((member) => `${name}#${member}`),
    ...listMembers(name, Object.getPrototypeOf(value)),
  ];
}

async function listCommands(): Promise<Rows> {
  const visit = (command: Command, parents: string[]): Rows => {
    const path = [...parents, command.name()];
    const flags = command.options.flatMap(({ short, long, required, optional, argChoices = [] }) =>
      [short, long]
        .filter((flag) => flag !== undefined)
        .flatMap((flag) => [
          ...(required || optional ? [`${flag}=`] : []),
          ...(required ? [] : [flag]),
          ...argChoices.map((choice) => `${flag}=${choice}`),
        ]),
    );
    const positions = command.registeredArguments.map((_, index) => `$${index + 1}`);
    return [[path.join(' '), [...flags, ...positions]], ...command.commands.flatMap((child) => visit(child, path))];
  };
  const { createNodeProgram } = await load('bin/node-commands/program.js');
  const { createCoordinatorProgram } = await load('bin/coordinator-commands/program.js');
  return [...visit(createNodeProgram(), []), ...visit(createCoordinatorProgram(), [])];
}

async function listOptions(): Promise<Rows> {
  const { toEnvironmentVariableName } = await load('protocol/runtime/config/config.js');
  // Earlier releases have no retired options.
  const retired = await load('protocol/runtime/config/retired-options.js').catch(() => undefined);
  const listRetiredOptions = (specs: object): string[] => retired?.listRetiredOptions(specs) ?? [];
  const rows: Rows = [];
  for (const kind of ['node', 'coordinator']) {
    const module = await load(`${kind}/options.js`);
    const prefix = `GALAXY_${kind.toUpperCase()}_`;
    const specs = module[`${kind.toUpperCase()}_OPTIONS`];
    for (const option of [...Object.keys(specs), ...listRetiredOptions(specs)])
      rows.push([`galaxy-${kind} ${option}`, [toEnvironmentVariableName(prefix, option)]]);
  }
  return rows;
}

const list = { modules: listModules, commands: listCommands, options: listOptions }[String(aspect)];
if (list === undefined) throw new Error(`unknown aspect: ${aspect}`);
process.stdout.write(JSON.stringify(Object.fromEntries(await list()) satisfies PublicInterfaceListing));
