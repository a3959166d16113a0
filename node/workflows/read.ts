/** A workflow in whatever form it was given: Galaxy's own file or format 2, as a text, as JSON, or wrapped as clients wrap it. */
import { Lexer, Parser, parse } from 'yaml';
import { DOCUMENT_DEPTH_MAX, refuseDeep, refuseDeepText, tooDeep } from '../../protocol/runtime/json-bounds.js';
import type { WorkflowDefinition } from './definition.js';
import { workflowErrors } from './errors.js';
import { fromFormat2, isFormat2 } from './format2.js';
import { withoutShown } from './from-editor.js';
import { type FindWorkflow, readGa } from './ga.js';

const WHAT = 'The workflow';

/** Errors: `workflows/not-a-workflow`, `workflows/bad-step`, `json/too-deep`. */
export function readWorkflow(given: unknown, find?: FindWorkflow): WorkflowDefinition {
  if (typeof given === 'string') return readGiven(readText(given), find);
  const wrapped = (given as { yaml_content?: unknown } | null)?.yaml_content;
  return readGiven(typeof wrapped === 'string' ? readText(wrapped) : given, find);
}

function readGiven(given: unknown, find: FindWorkflow | undefined): WorkflowDefinition {
  // Anchors can make a flat text deep, or endless.
  refuseDeep(given, WHAT);
  return readGa(isFormat2(given) ? fromFormat2(given) : withoutShown(given), find);
}

function readText(text: string): unknown {
  if (text.trim() === '') throw workflowErrors('not-a-workflow', { reason: 'it is empty' });
  const isJson = /^\s*[{[]/.test(text);
  if (isJson) refuseDeepText(text, WHAT);
  else refuseDeepYaml(text);
  try {
    // Few anchors: a small text may not become a large workflow.
    return isJson ? JSON.parse(text) : parse(text, { maxAliasCount: 100 });
  } catch (cause) {
    const [line] = cause instanceof Error ? cause.message.split('\n') : [];
    throw workflowErrors('not-a-workflow', { reason: `it is neither JSON nor YAML (${line})` }, { cause });
  }
}

/** The library's first stage keeps a stack of its own. Its second calls itself for each level. */
function refuseDeepYaml(text: string): void {
  const parser = new Parser();
  for (const lexeme of new Lexer().lex(text)) {
    Array.from(parser.next(lexeme));
    // The document and the innermost value are on the stack too.
    if (parser.stack.length > DOCUMENT_DEPTH_MAX + 2) throw tooDeep(WHAT);
  }
}
