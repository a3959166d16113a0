/** What a job needs in order to render and run a command that names thousands of datasets or values. */

import type { JsonValue } from '../../../protocol/account/entry.js';
import { type CheetahInterpreterLimits, DEFAULT_CHEETAH_LIMITS } from '../cheetah/template.js';
import type { ExpandedJobParameters, JobOutputPlan, ToolParameterDataLookup } from '../tool.js';

/** Bounds the time and memory of a template that never ends. */
const ITEMS_MAX = 100_000;
/** From this length on, a command may exceed the usual stack of 8 MiB, or its quarter for a program's arguments. */
const LONG_COMMAND_CHARS = 128 * 1024;
/** Linux leaves at least 128 MiB below the stack of a running process. It allows 6 MiB of arguments at most. */
const STACK_KIB = { min: 24 * 1024, max: 120 * 1024 };

/** Returns the limits of a job's templates, which grow with its datasets, repeats and selected options. */
export function getJobTemplateLimits(
  job: ExpandedJobParameters,
  plan: JobOutputPlan,
  context: ToolParameterDataLookup,
): CheetahInterpreterLimits {
  let count = countListItems(job.state) + plan.outputs.length;
  for (const { kind, id } of Object.values(job.inputs).flat())
    if (kind === 'collection') count += context.collection(id)?.elements.length ?? 0;
  const items = Math.min(count, ITEMS_MAX);
  const { stepsMax, outputCharsMax, valueUnitsMax, builtUnitsMax, callDepthMax } = DEFAULT_CHEETAH_LIMITS;
  return {
    stepsMax: stepsMax + 300 * items,
    outputCharsMax: outputCharsMax + 1024 * items,
    valueUnitsMax: valueUnitsMax + 512 * items,
    builtUnitsMax: builtUnitsMax + 2000 * items,
    callDepthMax,
  };
}

function countListItems(value: JsonValue): number {
  if (typeof value !== 'object' || value === null) return 0;
  return Object.values(value).reduce<number>(
    (sum, one) => sum + countListItems(one),
    Array.isArray(value) ? value.length : 0,
  );
}

/**
 * Returns the line that enlarges the stack for a long command, or nothing. A shell recurses once for each `&&`, and the
 * space for a program's arguments is a quarter of the stack.
 */
export function buildStackEnlargement(command: string): string {
  if (command.length < LONG_COMMAND_CHARS) return '';
  const kib = Math.min(STACK_KIB.min + command.split('&&').length, STACK_KIB.max);
  return `[ "$(ulimit -s)" = unlimited ] || [ "$(ulimit -s)" -ge ${kib} ] || ulimit -S -s ${kib} 2>/dev/null || :\n`;
}
