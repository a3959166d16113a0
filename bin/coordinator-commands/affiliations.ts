/** `galaxy-coordinator affiliations`: lists the accounts whose e-mail domain suggests another institution. */
import type { Command } from 'commander';
import type { DoubtfulAffiliations } from '../../coordinator/app/affiliations.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { sendCoordinatorCommand } from './source.js';

export function addAffiliationsCommand(program: Command): void {
  addCommonFlags(program.command('affiliations'))
    .description('List the accounts whose e-mail domain another institution names in accounts.emailDomains.')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator affiliations\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const found = (await sendCoordinatorCommand(flags, 'affiliations', {})) as DoubtfulAffiliations;
        printResult(flags, found, () => formatAffiliations(found));
        return 0;
      }, flags),
    );
}

function formatAffiliations({ accounts, omitted }: DoubtfulAffiliations): string[] {
  if (accounts.length === 0) return ['No account has an e-mail domain that only another institution names.'];
  const rows = accounts.map(({ email, institution, suggested }) => [email, institution ?? '-', suggested.join(', ')]);
  return [
    ...formatColumns([['ADDRESS', 'INSTITUTION', 'DOMAIN NAMED BY'], ...rows]),
    ...(omitted > 0 ? [`The list omits ${pluralise(omitted, 'further account')}.`] : []),
    '',
    'An account keeps its institution. "Change your institution" in docs/users/guide.md says what its owner can do.',
  ];
}
