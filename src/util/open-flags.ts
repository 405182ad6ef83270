import { constants } from "node:fs";

/** The file may have been replaced since it was checked: never block on a FIFO or follow a symlink. */
const NO_FOLLOW =
  constants.O_NONBLOCK | constants.O_NOFOLLOW | constants.O_NOCTTY;

export const READ_NO_FOLLOW = constants.O_RDONLY | NO_FOLLOW;
export const WRITE_NO_FOLLOW = constants.O_WRONLY | NO_FOLLOW;
