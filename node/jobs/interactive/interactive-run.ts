/**
 * What makes the run of an interactive tool another than that of any tool. Pure.
 *
 * Its user may have a shell in it, so it is confined as users' own tools are. It has no network: on a shared one every
 * other container would reach its port, which asks for no password.
 *
 * Its user ends it by a file in the run's folder, which a script around the tool looks for. That works whether or not the
 * container has started, outlasts the node, and to supervisor and collector it is a tool that ended well.
 * Rejected: cancelling the run, which keeps no outputs; a signal by the engine, which is lost on a container that starts.
 */

import type { FailureRule } from '../../toolbox/tool.js';
import type { RunSpec } from '../run-spec.js';
import { quoted } from '../runners/enclosed.js';
import { targetOf } from './addresses.js';
import { interactiveErrors } from './errors.js';

const ANY_FAILURE: FailureRule = { when: 'exit-code', from: 1, to: 255, level: 'fatal', description: '' };

export function finishFile(folder: string): string {
  return `${folder}/finish`;
}

/** The spec itself for any other tool. `walltimeMs`: of interactive tools; a shorter one of the job's stays. */
export function asInteractive(spec: RunSpec, tool: string, walltimeMs: number | undefined): RunSpec {
  const { work, job, folder, limits, batch } = spec;
  if (work.kind !== 'command' || work.command.entryPoints === undefined) return spec;
  if (batch !== undefined) throw interactiveErrors('batch', { tool, system: batch.system });
  const { command, place } = work;
  if (place?.kind !== 'container') throw new Error(`the interactive tool ${tool} has no container`);
  const paths = work.command.entryPoints.flatMap(({ url, variables }, index) =>
    variables.map((name) => [name, targetOf({ job, index }, url).replace(/\/+$/, '')] as const),
  );
  const own = `${folder}/interactive_script.sh`;
  const bounds = [limits.walltimeMs, walltimeMs].filter((ms) => typeof ms === 'number');
  // A server writes its log to standard error, and says "error" there of every page that it does not have.
  const byExitCode = command.failureRules.filter(({ when }) => when === 'exit-code');
  return {
    ...spec,
    limits: { ...limits, walltimeMs: bounds.length === 0 ? null : Math.min(...bounds) },
    work: {
      ...work,
      place: { ...place, confined: true, network: false },
      command: {
        ...command,
        script: untilFinished(own, finishFile(folder), limits.killGraceMs),
        configFiles: [...command.configFiles, { path: own, text: command.script }],
        environment: { ...command.environment, ...Object.fromEntries(paths) },
        failureRules: byExitCode.length > 0 ? byExitCode : [ANY_FAILURE],
      },
    },
  };
}

/**
 * At the end the shell of the command is spared, so that what follows the server in it (copying a notebook to its output)
 * still runs. Only below process 1 of a container are all other processes the tool's.
 */
function untilFinished(script: string, finish: string, graceMs: number): string {
  return `#!/bin/sh
finish=${quoted(finish)}
[ ! -e "$finish" ] || exit 0
/bin/sh ${quoted(script)} &
tool=$!
while [ ! -e "$finish" ]; do
  kill -0 "$tool" 2>/dev/null || { wait "$tool"; exit; }
  sleep 1
done
exec 2>/dev/null
if [ "$PPID" -eq 1 ]; then
  read -r program <"/proc/$tool/comm"
  for process in /proc/[0-9]*; do
    case \${process#/proc/}:$program in
      1:* | $$:* | "$tool":sh | "$tool":bash) ;;
      *) kill -TERM "\${process#/proc/}" ;;
    esac
  done
else
  kill -TERM "$tool"
fi
left=${Math.ceil(graceMs / 1000)}
while kill -0 "$tool" && [ $((left -= 1)) -ge 0 ]; do sleep 1; done
exit 0
`;
}
