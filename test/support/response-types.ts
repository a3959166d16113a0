/**
 * Checks a node's responses against Galaxy's published types, by writing each as a typed literal and running the
 * TypeScript compiler. Extra fields are allowed: Galaxy's own responses have fields that its types omit and its client
 * reads.
 */
import { writeFileSync } from 'node:fs';
import ts from 'typescript';
import { type Endpoint, getGalaxyTypesPath } from './galaxy-endpoints.js';

export interface RecordedApiResponse {
  /** The endpoint, as written in Galaxy's types. */
  endpoint: Endpoint;
  /** The exact path that was requested. */
  asked: string;
  status: number;
  body: unknown;
}

export interface ResponseTypeMismatch {
  /** Method and path, such as `GET /api/histories`. */
  endpoint: string;
  asked: string;
  /** The compiler's diagnostic message. */
  message: string;
}

/** Number of array elements to check. Later ones have the same shape. */
const ELEMENTS_MAX = 30;

const HEAD = `import type { GalaxyApiPaths } from ${JSON.stringify(getGalaxyTypesPath())};
type Responses<P extends keyof GalaxyApiPaths, M extends string> =
  GalaxyApiPaths[P] extends Record<M, { responses: infer R }> ? R : never;
type Answer<P extends keyof GalaxyApiPaths, M extends string, S extends number> =
  Responses<P, M> extends Record<S, { content: infer C }>
    ? C extends { 'application/json': infer A } ? A : unknown
    : 'no such status in the types of this endpoint';
`;

/** Type-checks the responses and returns the mismatches. The generated source is left in `file` for inspection. */
export function findResponseTypeMismatches(
  responses: readonly RecordedApiResponse[],
  file: string,
): ResponseTypeMismatch[] {
  const lines = responses.map(({ endpoint: { method, path }, status, body }, index) => {
    const type = `Answer<${JSON.stringify(path)}, '${method.toLowerCase()}', ${status}>`;
    // Assign through a variable to avoid TypeScript's excess property check.
    return `const given${index} = ${literal(body)}; const answer${index}: ${type} = given${index};`;
  });
  writeFileSync(file, HEAD + lines.join('\n'));
  const program = ts.createProgram([file], {
    noEmit: true,
    strict: true,
    // Let an empty array match any element type.
    noImplicitAny: false,
    skipLibCheck: true,
    types: [],
    target: ts.ScriptTarget.ES2023,
    module: ts.ModuleKind.NodeNext,
    moduleResolution: ts.ModuleResolutionKind.NodeNext,
  });
  const source = program.getSourceFile(file);
  const found = [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)];
  return found.map(({ start, messageText }) => {
    const line = source?.getLineAndCharacterOfPosition(start ?? 0).line ?? 0;
    const recorded = responses[line - HEAD.split('\n').length + 1];
    const message = ts.flattenDiagnosticMessageText(messageText, '\n');
    if (!recorded) throw new Error(`${file}: line ${line + 1}: ${message}`);
    const { method, path } = recorded.endpoint;
    return { endpoint: `${method} ${path}`, asked: recorded.asked, message };
  });
}

/** Renders a value as a TypeScript literal. Only primitives get `as const`, because it would make arrays readonly. */
function literal(value: unknown): string {
  if (Array.isArray(value)) return `[${value.slice(0, ELEMENTS_MAX).map(literal).join(', ')}]`;
  if (value === null) return 'null';
  if (typeof value !== 'object') return `${JSON.stringify(value)} as const`;
  const fields = Object.entries(value).map(([name, one]) => `${JSON.stringify(name)}: ${literal(one)}`);
  return `{ ${fields.join(', ')} }`;
}
