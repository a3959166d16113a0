/**
 * Adapts a run specification for an interactive tool.
 *
 * The user may have a shell in the tool, so it is confined like a user-defined tool. It has no network, because other
 * containers on a shared network could reach its unauthenticated port.
 *
 * To stop the tool, the node creates a file in the run's folder, for which a wrapper script polls. This works before
 * the container has started, survives a node restart, and looks like a successful exit. Cancelling the run would
 * discard the outputs, and a signal is lost if the container is still starting.
 */

import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import type { ToolFailureRule } from '../../toolbox/tool.js';
import type { JobRunSpec } from '../run-spec.js';
import { entryPointStartPath } from './addresses.js';
import { interactiveToolErrors } from './errors.js';

const ANY_FAILURE: ToolFailureRule = { when: 'exit-code', from: 1, to: 255, level: 'fatal', description: '' };

export function getInteractiveToolStopFilePath(folder: string): string {
  return `${folder}/finish`;
}

/** Adapts the specification if the tool is interactive. `walltimeMs` applies unless the job has a shorter limit. */
export function adaptSpecForInteractiveTool(
  spec: JobRunSpec,
  tool: string,
  walltimeMs: number | undefined,
): JobRunSpec {
  const { work, job, folder, limits, batch } = spec;
  if (work.kind !== 'command' || work.command.entryPoints === undefined) return spec;
  if (batch !== undefined) throw interactiveToolErrors('batch', { tool, system: batch.system });
  const { command, place } = work;
  if (place?.kind !== 'container') throw new Error(`the interactive tool ${tool} has no container`);
  const paths = work.command.entryPoints.flatMap(({ url, variables }, index) =>
    variables.map((name) => [name, entryPointStartPath({ job, index }, url).replace(/\/+$/, '')] as const),
  );
  const own = `${folder}/interactive_script.sh`;
  const walltimes = [limits.walltimeMs, walltimeMs].filter((ms) => typeof ms === 'number');
  // Detect failure by exit code only: web servers log "error" to stderr for every missing page.
  const byExitCode = command.failureRules.filter(({ when }) => when === 'exit-code');
  return {
    ...spec,
    limits: { ...limits, walltimeMs: walltimes.length === 0 ? null : Math.min(...walltimes) },
    work: {
      ...work,
      place: { ...place, confined: true, network: false },
      command: {
        ...command,
        script: buildWrapperScript(own, getInteractiveToolStopFilePath(folder), limits.killGraceMs),
        configFiles: [...command.configFiles, { path: own, text: command.script }],
        environment: { ...command.environment, ...Object.fromEntries(paths) },
        failureRules: byExitCode.length > 0 ? byExitCode : [ANY_FAILURE],
      },
    },
  };
}

/**
 * Returns a script that runs the tool until the `finish` file appears. It then spares the command's shell, so that
 * later commands, such as copying a notebook to its output, still run. It signals all other processes only if its
 * parent is the container's PID 1, because only then do they all belong to the tool.
 */
function buildWrapperScript(script: string, finish: string, graceMs: number): string {
  return `#!/bin/sh
finish=${quoteForShell(finish)}
[ ! -e "$finish" ] || exit 0
/bin/sh ${quoteForShell(script)} &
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
