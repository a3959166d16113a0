/**
 * Runs each `sh` block of docs/start/tutorial.md in order, in one shell, as an unprivileged user. A `text` block is the
 * expected output of the block before it. The test uses the fixed addresses and ports of the tutorial.
 */
import { chownSync, readdirSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { afterAll, expect, onTestFinished } from 'vitest';
import { scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { matchesDocumentedOutput, parseTutorialSteps, TutorialShell, type TutorialStep } from '../support/tutorial.js';

const ROOT = resolve(import.meta.dirname, '../..');
const NOBODY = 65534;

const home = scratchFolder();
afterAll(home.remove);

const RESUMED_UPLOAD: TutorialStep = {
  commands: String.raw`
    tus() { curl -fsS -o /dev/null -D - -H "x-api-key: $KEY" -H 'tus-resumable: 1.0.0' "$@" | tr -d '\r'; }
    for base in $NETWORK https://127.0.0.11:8443; do
      place=$(tus -X POST -H 'upload-length: 4000000' $base/api/upload/resumable_upload/ | sed -n 's/^location: //Ip')
      [[ $place == /* ]] && place=$base$place
      [[ $place == $base/* ]] || echo "The upload is at $place."
      for offset in 0 2000000; do
        head -c 2000000 numbers.txt | tus -X PATCH -H "upload-offset: $offset" --data-binary @- \
          -H 'content-type: application/offset+octet-stream' $place > /dev/null
        tus -I $place | sed -n 's/^upload-offset: //Ip'
      done
      tus -X DELETE $place > /dev/null
    done`,
  shown: '2000000\n4000000\n2000000\n4000000\n',
};

/**
 * Returns a step that reads one event from the dashboard's endless feed, which works only if Caddy does not buffer it.
 */
const liveUpdates = (link: string): TutorialStep => ({
  commands: `
    key=$(curl -fsS -c cookies -H 'x-operator-key: none' -H 'content-type: application/json' \\
      -d '${JSON.stringify({ secret: link.trim().split('=')[1] })}' $NETWORK/operator/api/session | jq -r .key)
    grep -m 1 Melbourne < <(curl -sN -b cookies -H "x-operator-key: $key" $NETWORK/operator/api/feed)`,
  shown: 'data: …Melbourne…\n',
});

itWithPrograms(
  'bash',
  'caddy',
  'curl',
  'jq',
  'setpriv',
)('the commands of the tutorial print what it shows, and leave nothing behind', async () => {
  const isRoot = process.getuid?.() === 0;
  if (isRoot) chownSync(home.path, NOBODY, NOBODY);
  const shell = new TutorialShell({ cwd: ROOT, home: home.path, user: isRoot ? NOBODY : undefined });
  onTestFinished(() => shell.end());
  let printed = '';
  const play = async ({ commands, shown }: TutorialStep) => {
    printed = await shell.run(commands);
    expect(matchesDocumentedOutput(shown, printed), `${commands}\nprinted\n${printed}\ninstead of\n${shown}`).toBe(
      true,
    );
  };
  const steps = parseTutorialSteps(readFileSync(`${ROOT}/docs/start/tutorial.md`, 'utf8'));
  const playThrough = async (words: string) => {
    const last = steps.findIndex(({ commands }) => commands.includes(words));
    expect(last, `a block with "${words}"`).not.toBe(-1);
    for (const step of steps.splice(0, last + 1)) await play(step);
  };

  await playThrough('galaxy-coordinator dashboard');
  await play(liveUpdates(printed));
  await play(RESUMED_UPLOAD);
  for (const step of steps) await play(step);

  expect(readdirSync(home.path)).toEqual([]);
  expect(await shell.run('jobs -r')).toBe('');
});
