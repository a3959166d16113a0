/** Why a packed file cannot be unpacked, in words for whom it belongs to. */
export class PackedDataError extends Error {
  static cutOff(packing: string, options?: ErrorOptions): PackedDataError {
    return new PackedDataError(
      `The ${packing} data is damaged: it ends too early, as after a download that was cut off. Download the file again and upload it whole.`,
      options,
    );
  }

  static damaged(packing: string, options?: ErrorOptions): PackedDataError {
    return new PackedDataError(
      `The ${packing} data is damaged. Download or pack the file again and upload it.`,
      options,
    );
  }
}
