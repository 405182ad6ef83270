/**
 * A Cedar rule that permits an action on one entity.
 * @param resource such as `Kind::"core/ConfigMap"`
 * @param condition an optional clause such as `when { … }`
 */
export function permitRule(
  action: string,
  resource: string,
  condition?: string,
): string {
  const head = `permit (principal, action == Action::"${action}",
        resource == ${resource})`;
  return `${head}${condition === undefined ? "" : `\n${condition}`};\n`;
}
