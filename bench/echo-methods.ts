/** The echo server's method that returns the whole request. */
export const ECHO_WHOLE = "/bench.Echo/Whole";

/** The echo server's method that returns ten bytes. */
export const ECHO_SMALL = "/bench.Echo/Small";
