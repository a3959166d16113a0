/**
 * Returns the loopback address 127.BLOCK.subnet.host. The block is 0, unless `GALAXY_LOOPBACK_BLOCK` names another, as
 * it does in each test process (test/support/loopback-block.ts).
 */
export function getLoopbackAddress(subnet: number, host: number): string {
  return `127.${process.env.GALAXY_LOOPBACK_BLOCK ?? 0}.${subnet}.${host}`;
}
