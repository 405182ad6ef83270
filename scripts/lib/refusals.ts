/** Finds the refusals of a source file, and rewrites them so that each can be disabled. */
import ts from "typescript";

/** The condition of an `if` that decides whether a `throw` is reached. */
export interface Refusal {
  /** `<file>:<line>` */
  readonly id: string;
  readonly condition: string;
  readonly start: number;
  readonly end: number;
  /** True for `if (bad) throw`, and false for `if (good) return; throw`. */
  readonly throwsIf: boolean;
}

/** Such a condition refuses no input: it only lets the exception of a bug pass through a `catch`. */
const ERROR_CLASS_CHECK = /^(?:!\()?(?:cause|thrown) instanceof \w+\)?$/u;

export function findRefusals(file: string, text: string): Refusal[] {
  const source = ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true);
  const found: Refusal[] = [];
  function visit(node: ts.Node): void {
    if (
      ts.isIfStatement(node) &&
      !ERROR_CLASS_CHECK.test(node.expression.getText())
    ) {
      const throwsIf = ts.isThrowStatement(lastOf(node.thenStatement));
      if (throwsIf || skipsThrow(node)) {
        const { expression } = node;
        const { line } = source.getLineAndCharacterOfPosition(node.getStart());
        found.push({
          id: `${file}:${line + 1}`,
          condition: expression.getText().replaceAll(/\s+/gu, " "),
          start: expression.getStart(),
          end: expression.end,
          throwsIf,
        });
      }
    }
    node.forEachChild(visit);
  }
  visit(source);
  return found;
}

/**
 * Makes each refusal ask `isEnabled(id)` before it throws.
 * @param switchModule the path of the module that exports that function
 */
export function withSwitches(
  text: string,
  refusals: readonly Refusal[],
  switchModule: string,
): string {
  const rewritten = refusals.reduceRight(
    (rest, { id, start, end, throwsIf }) => {
      const asks = `${throwsIf ? "&& " : "|| !"}isRefusalEnabled("${id}")`;
      return `${rest.slice(0, start)}(${rest.slice(start, end)}) ${asks}${rest.slice(end)}`;
    },
    text,
  );
  return `import { isEnabled as isRefusalEnabled } from ${JSON.stringify(switchModule)};${rewritten}`;
}

function lastOf(statement: ts.Statement): ts.Statement {
  return ts.isBlock(statement)
    ? (statement.statements.at(-1) ?? statement)
    : statement;
}

function skipsThrow(node: ts.IfStatement): boolean {
  if (node.elseStatement !== undefined)
    return ts.isThrowStatement(lastOf(node.elseStatement));
  const exit = lastOf(node.thenStatement);
  if (!ts.isReturnStatement(exit) && !ts.isContinueStatement(exit))
    return false;
  if (!ts.isBlock(node.parent)) return false;
  const { statements } = node.parent;
  const next = statements
    .slice(statements.indexOf(node) + 1)
    .find((each) => !ts.isVariableStatement(each));
  return next !== undefined && ts.isThrowStatement(next);
}
