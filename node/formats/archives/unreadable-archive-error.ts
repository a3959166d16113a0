/** The error for an archive or compressed file that cannot be read, with a message for the user. */
export class UnreadableArchiveError extends Error {
  static cutOff(format: string, options?: ErrorOptions): UnreadableArchiveError {
    return new UnreadableArchiveError(
      `The ${format} file is incomplete: it ends too early, possibly because a download was interrupted. Download the file again and upload the complete file.`,
      options,
    );
  }

  static damaged(format: string, options?: ErrorOptions): UnreadableArchiveError {
    return new UnreadableArchiveError(
      `The ${format} file is damaged. Download or compress it again, then upload it.`,
      options,
    );
  }
}
