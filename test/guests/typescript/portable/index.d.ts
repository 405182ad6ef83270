export function detectPlatform(): Promise<unknown>;
export function isTimeZone(timeZone: string): boolean;
export function workingDirectory(): string;
export function loadTemplate(): string;
