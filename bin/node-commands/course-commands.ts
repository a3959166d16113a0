/** `galaxy-node course …`: creates, lists, changes and ends the institution's courses. */
import type { Command } from 'commander';
import type { CourseDescription } from '../../node/accounts/courses/courses.js';
import type { CheckedCourse, ShownCourse } from '../../node/commands/courses.js';
import type { NodeOptions } from '../../node/options.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { collectRepeatedFlag, parsePositiveIntegerFlag } from '../cli/arguments.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

type CourseFlags = CommonCliFlags & {
  name?: string;
  role?: string;
  trainer?: string[];
  start?: string;
  end?: string;
  places?: number | false;
  grantAccess?: boolean;
  reuseHistory?: string[] | false;
  newLink?: boolean;
  remove?: string[];
};

const COURSE = "the course's name or id";
const END = "the last day, such as 2027-03-05, or a time such as 2027-03-05T17:00, in the node's time zone";
const collect = (text: string, all?: string[] | false) => collectRepeatedFlag(text, all || []);
const example = (line: string) => `\nExample:\n  $ galaxy-node course ${line}\n`;

export function addCourseCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const creation = 'create "RNA-seq 2027" --trainer ada@example.org --start 2027-03-01 --end 2027-03-05';
  const course = program
    .command('course')
    .description('Let participants join a role by a link, and trainers follow their jobs.')
    .addHelpText('after', example(creation));

  const run = <T extends object>(verb: string, flags: CommonCliFlags, args: object, text: (result: T) => string[]) =>
    runCommandAndExit(async () => {
      const result = (await sendControlCommand(optionsOf(flags).folder, `course-${verb}`, { ...args })) as T;
      printResult(flags, { ...result }, () => text(result));
      return 0;
    }, flags);

  addCourseFlags(addCommonFlags(course.command('create')))
    .description('Create a course, and print its join link.')
    .argument('<name>', 'the name that participants see')
    .requiredOption('--end <date>', END)
    .addHelpText('after', example(creation))
    .action((name: string, flags: CourseFlags) => run('create', flags, { ...toFields(flags), name }, formatCourse));

  addCommonFlags(course.command('list'))
    .description("List the institution's courses.")
    .addHelpText('after', example('list --json'))
    .action((flags: CommonCliFlags) => run('list', flags, {}, formatList));

  addCommonFlags(course.command('show'))
    .description("Show a course's links and, while it runs, its participants.")
    .argument('<course>', COURSE)
    .addHelpText('after', example('show "RNA-seq 2027"'))
    .action((name: string, flags: CommonCliFlags) => run('show', flags, { course: name }, formatShown));

  addCourseFlags(addCommonFlags(course.command('change')))
    .description('Change a course that has not ended. --trainer and --reuse-history replace their whole lists.')
    .argument('<course>', COURSE)
    .option('--name <name>', 'the name that participants see')
    .option('--end <date>', END)
    .option('--no-places', 'admit any number of participants')
    .option('--no-grant-access', 'let the role count only for job routing')
    .option('--no-reuse-history', 'list no history for reuse')
    .option('--new-link', 'replace the join link; participants stay')
    .option('--remove <user>', 'remove a participant; repeatable', collect)
    .addHelpText('after', example('change "RNA-seq 2027" --end 2027-03-12 --places 60'))
    .action((name: string, flags: CourseFlags) => {
      const more = { name: flags.name, new_link: flags.newLink, remove_participants: flags.remove };
      return run('change', flags, { ...toFields(flags), ...more, course: name }, formatCourse);
    });

  addCommonFlags(course.command('end'))
    .description("End a course now, and with it the participants' role and the trainers' view.")
    .argument('<course>', COURSE)
    .addHelpText('after', example('end "RNA-seq 2027"'))
    .action((name: string, flags: CommonCliFlags) => run('end', flags, { course: name }, formatCourse));
}

function addCourseFlags(command: Command): Command {
  return command
    .option('--trainer <user>', "a trainer's e-mail address or public name; repeatable", collect)
    .option('--role <name>', 'the role of participants, created if it is new (at first: training-NAME)')
    .option('--start <date>', 'the first day, or a time (at first: now)')
    .option('--places <number>', 'how many participants can join', parsePositiveIntegerFlag)
    .option(
      '--reuse-history <id>',
      "a published history whose results participants' jobs may reuse; repeatable",
      collect,
    )
    .option('--grant-access', "also give participants the role's data and file sources, not only its job routing");
}

function toFields({ role, trainer, start, end, places, grantAccess, reuseHistory }: CourseFlags) {
  return {
    role,
    trainers: trainer,
    start,
    end,
    places: places === false ? null : places,
    grants_access: grantAccess,
    reuse_histories: reuseHistory === false ? [] : reuseHistory,
  };
}

const formatPlaces = ({ participant_count: count, places }: CourseDescription) =>
  places === null ? String(count) : `${count} of ${places}`;
const formatTime = (time: string) =>
  new Date(time).toLocaleString('sv', { dateStyle: 'short', timeStyle: 'short' } as const);

function formatCourse(course: CheckedCourse): string[] {
  const { role, state } = course;
  const reach = course.grants_access
    ? "Anyone with the link gets the role's job routing, and can read the data and file sources that the role opens."
    : "Anyone with the link gets the role's job routing, but none of its data or file sources (see --grant-access).";
  const rows = [
    ['course', `${course.name} (${course.id}), ${state}`],
    ['dates', `${formatTime(course.start)} to ${formatTime(course.end)}, in this machine's time zone`],
    ['role', role.deleted ? `${role.name} (deleted, so participants do not have it)` : role.name],
    ['trainers', course.trainers.map(({ id, email }) => email ?? id).join(', ') || 'none'],
    ['participants', formatPlaces(course)],
    ...(course.reuse_histories?.length ? [['reused histories', course.reuse_histories.join(', ')]] : []),
  ];
  if (state === 'ended') return formatColumns(rows);
  return [
    ...formatColumns([...rows, ['join link', course.join_url], ["trainers' page", course.trainer_url]]),
    '',
    reach,
    ...(course.warnings ?? []).map((warning) => `Warning: ${warning}`),
  ];
}

function formatList({ courses }: { courses: CourseDescription[] }): string[] {
  if (courses.length === 0) return ['There are no courses. "galaxy-node course create" creates one.'];
  const rows = courses.map((one) => [
    ...[one.id, one.name, one.state, formatTime(one.start), formatTime(one.end)],
    ...[one.role.name, formatPlaces(one)],
  ]);
  return formatColumns([['id', 'name', 'state', 'start', 'end', 'role', 'participants'], ...rows]);
}

function formatShown(course: ShownCourse): string[] {
  const rows = (course.jobs?.participants ?? []).map(({ name, node, counts, not_shown }) => {
    const jobs = Object.entries(counts).map(([state, count]) => `${count} ${state}`);
    return [name, node ?? 'this node', not_shown ?? (jobs.join(', ') || 'none')];
  });
  const table = rows.length === 0 ? [] : ['', ...formatColumns([['participant', 'home', 'jobs'], ...rows])];
  return [...formatCourse(course), ...formatVerdicts(course), ...table];
}

function formatVerdicts({ reuse_verdicts: verdicts }: CheckedCourse): string[] {
  if (verdicts === undefined) return [];
  const rows = verdicts.map(({ history, hid, tool, version, reason }) =>
    [history, String(hid ?? ''), tool, version, reason ?? 'It can be reused.'].map(withoutControlCharacters),
  );
  return ['', ...formatColumns([['history', 'item', 'tool', 'version', 'verdict'], ...rows])];
}
