/** Common interface of the programs that the transfer benchmark compares. */
import type { TransferFileSet } from './file-sets.js';

export interface TransferMeasurement {
  ms: number;
  /** CPU time (user and system) of sender and receiver during the transfer. */
  cpuSeconds: number;
  /** Peak memory of the largest process. */
  peakBytes: number;
  /** Folder with the received files, to compare with the originals. */
  received: string;
}

export interface TransferProgram {
  readonly name: string;
  /** Returns why the program cannot run on this machine, or undefined if it can. */
  unavailable(): Promise<string | undefined>;
  /** Untimed setup: imports the files into the sender's store, if the program has one. */
  prepare?(material: TransferFileSet, folder: string): Promise<void>;
  /** Transfers the files into an empty folder, and stops all its processes before returning. */
  run(material: TransferFileSet, folder: string): Promise<TransferMeasurement>;
}
