/** The control commands behind `galaxy-node bundle`. */
import { z } from 'zod';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import { nodeOrInstitutionNameSchema } from '../../protocol/trust/credential.js';
import type { ToolAndDataBundleService } from '../network/bundles/bundles.js';
import { toolOrDataBundleErrors } from '../network/bundles/errors.js';
import { nodeCliCommandErrors, parseControlCommandArguments } from './users.js';

const flag = z.boolean().default(false);
const names = z.array(z.string().min(1).max(1000)).max(1000).default([]);
const publishArgs = z.object({ names, all: flag, dryRun: flag });
const installArgs = z.object({
  names,
  all: flag,
  from: nodeOrInstitutionNameSchema.optional(),
  allowCode: flag,
  allowShadowing: flag,
  programs: flag,
});
const subscribeArgs = z.object({
  institution: nodeOrInstitutionNameSchema,
  budgetBytes: z.number().int().positive(),
  allowCode: flag,
  programs: flag,
});

function demand(isMet: boolean, reason: string): void {
  if (!isMet) throw nodeCliCommandErrors('bad-arguments', { reason });
}

function selection(given: string[], all: boolean): string[] | 'all' {
  demand(all === (given.length === 0), 'give either names or --all');
  return all ? 'all' : given;
}

/** Creates the handlers of the `bundle` commands. `current` returns undefined while the node is standalone. */
export function createBundleControlCommands(
  current: () => ToolAndDataBundleService | undefined,
): Record<string, ControlCommandHandler> {
  const bundles = () => {
    const found = current();
    if (found === undefined) throw toolOrDataBundleErrors('alone');
    return found;
  };
  return {
    'bundle-list': async (_args, _progress, signal) => bundles().list(signal),
    'bundle-publish': async (args, onProgress, signal) => {
      const { names, all, dryRun } = parseControlCommandArguments(publishArgs, args);
      return { bundles: await bundles().publish(selection(names, all), dryRun, { onProgress, signal }) };
    },
    'bundle-install': async (args, onProgress, signal) => {
      const { names, all, ...terms } = parseControlCommandArguments(installArgs, args);
      demand(!all || terms.from !== undefined, '--all needs --from');
      demand(!terms.programs || terms.allowCode, '--programs needs --allow-code');
      return { bundles: await bundles().install(selection(names, all), terms, { onProgress, signal }) };
    },
    'bundle-subscribe': async (args, onProgress, signal) => {
      const terms = parseControlCommandArguments(subscribeArgs, args);
      demand(!terms.programs || terms.allowCode, '--programs needs --allow-code');
      return bundles().subscribe(terms, { onProgress, signal });
    },
    'bundle-unsubscribe': async (args) => {
      const { institution } = parseControlCommandArguments(
        z.object({ institution: nodeOrInstitutionNameSchema }),
        args,
      );
      await bundles().unsubscribe(institution);
      return { institution };
    },
    'bundle-remove': async (args, _progress, signal) => ({
      bundles: await bundles().remove(parseControlCommandArguments(z.object({ names }), args).names, signal),
    }),
  };
}
