/** The reasons why a job's result can never stand for another's. An outcome stores the code, and perhaps a name after it. */

const OBSTACLES = {
  'user-tool': 'the tool is user-defined',
  'side-effects': 'the tool is interactive or a data manager',
  credentials: 'the tool uses credentials',
  network: 'the tool may use the network',
  random: 'the tool may use the clock, or random numbers without a seed',
  program: "a program's version is unknown",
  'set-up': "the job's destination sets up its own programs",
  reference: 'the content of its reference data has not been identified',
  file: 'the command reads a file whose content is not compared',
  size: "the command or the tool's scripts are too long to inspect",
  unreadable: "the tool's files or programs could not be inspected",
} as const;

export type ReuseObstacle = keyof typeof OBSTACLES | `program ${string}`;

type ObstacleCode = keyof typeof OBSTACLES;

export const OBSTACLE_CODES = Object.keys(OBSTACLES) as ObstacleCode[];

/** An obstacle that only a later release knows counts as `unreadable`. */
export function getObstacleCode(obstacle: string): ObstacleCode {
  return OBSTACLE_CODES.find((code) => code === obstacle.split(' ')[0]) ?? 'unreadable';
}

/** Returns a clause. */
export function describeReuseObstacle(obstacle: string): string {
  const [code = '', name] = obstacle.split(' ');
  const text = Object.hasOwn(OBSTACLES, code) ? OBSTACLES[code as keyof typeof OBSTACLES] : 'its node has ruled it out';
  return name ? `${text} (${name})` : text;
}
