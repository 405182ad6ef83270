/**
 * A Cedar rule that permits an action on one entity.
 * @param resource such as `Kind::"core/ConfigMap"`
 * @param condition what follows the head, such as `when { … }`; without one it always applies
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
