/** Builds code for `--require` that gives a process a machine of this size, whatever its real control groups allow. */
export function buildPretendedMachine(cores: number, memoryGib: number): string {
  return `{
  const [fs, os] = [require('node:fs'), require('node:os')];
  const { readFileSync } = fs;
  const limit = /^.sys.fs.cgroup.*(?:cpu[.](?:max|cfs_quota_us)|memory[.](?:max|high|limit_in_bytes|stat))$/;
  fs.readFileSync = (file, ...rest) => (limit.test(file) ? '' : readFileSync(file, ...rest));
  os.availableParallelism = () => ${cores};
  os.totalmem = () => ${memoryGib} * 2 ** 30;
  require('node:module').syncBuiltinESMExports();
}`;
}
