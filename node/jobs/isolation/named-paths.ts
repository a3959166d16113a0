/** Finds the paths that an administrator's shell code and variables name. Pure. */
import { dirname, normalize } from 'node:path';

/** A path, unless it continues a variable as in `"$PREFIX"/bin`, or belongs to a URL. */
const PATH_WORD = /(?<![\w/.$})~*-]|\$\w+"|\}")\/[\w.+@-][^\s'",;:()|&<>`]*/g;
const QUOTED_PATH = /(?<=[\s=])(['"])(\/[^'"\n:$]* [^'"\n:$]*)\1/g;
const COMMENT = /(?:^|[ \t])#.*/gm;
/** The statements of a sourced script that say where programs are. Its other paths may be those of a server's secrets. */
const PROGRAM_STATEMENT = /(?:(?:PATH|LIBS?)=|(?:(?<!\S)\.|\bsource)[ \t]+)\S+/g;
const SOURCED = /(?:(?<!\S)\.|\bsource)[ \t]+['"]?(\/[^\s'";&|$]+)/g;
const KERNEL_FOLDER = /^\/(?:dev(?!\/shm\/)|proc|sys)(?:\/|$)/;

export function findNamedPaths(code: string): string[] {
  const text = code.replace(COMMENT, '');
  const quoted = Array.from(text.matchAll(QUOTED_PATH), ([, , path = '']) => path);
  const words = text.replace(QUOTED_PATH, '').match(PATH_WORD) ?? [];
  const paths = [...quoted, ...words].flatMap(getFixedPart).map((path) => normalize(path).replace(/(?<=.)\/$/, ''));
  return [...new Set(paths)].filter((path) => !KERNEL_FOLDER.test(path));
}

export function findSourcedFiles(code: string): string[] {
  return Array.from(code.replace(COMMENT, '').matchAll(SOURCED), ([, path = '']) => path);
}

/** Reduces a sourced script to the statements that locate programs. */
export function selectProgramStatements(script: string): string {
  return (script.replace(COMMENT, '').match(PROGRAM_STATEMENT) ?? []).join('\n');
}

/** Returns the folder before a variable or wildcard, unless that is as general as `/scratch` in `/scratch/$USER`. */
function getFixedPart(path: string): string[] {
  const end = path.search(/[$*?[{]/);
  if (end < 0) return [path];
  const folder = dirname(`${path.slice(0, end)}_`);
  return dirname(folder) === '/' ? [] : [folder];
}
