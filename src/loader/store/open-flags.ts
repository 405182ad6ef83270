import { constants } from "node:fs";

/**
 * Open flags for reading a file that may have been replaced since it was checked: never block on a
 * FIFO, and never follow a symbolic link.
 */
export const READ_NO_FOLLOW =
  constants.O_RDONLY |
  constants.O_NONBLOCK |
  constants.O_NOFOLLOW |
  constants.O_NOCTTY;
