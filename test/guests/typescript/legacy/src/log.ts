/** What `log` of wit/world.wit is where there is no host, as in unit tests: lines on the standard error. */
export type LogLevel = "debug" | "info" | "warn" | "error";

export default function log(
  level: LogLevel,
  message: string,
  fields: [name: string, value: string][],
): void {
  const values = fields.map(([name, value]) => ` ${name}=${value}`);
  console.error(`${level}: ${message}${values.join("")}`);
}
