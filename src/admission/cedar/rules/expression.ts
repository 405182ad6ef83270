/** The parts of an expression in Cedar's JSON format that the checks of rules read or write. */
export interface Expression {
  readonly Var?: string;
  readonly Value?: unknown;
  readonly Set?: readonly Expression[];
  readonly "."?: { readonly left: Expression; readonly attr: string };
  readonly "!"?: { readonly arg: Expression };
  readonly "&&"?: Operands;
  readonly "||"?: Operands;
  readonly "=="?: Operands;
  readonly "!="?: Operands;
  readonly in?: Operands;
  readonly contains?: Operands;
  readonly containsAll?: Operands;
  readonly containsAny?: Operands;
  readonly like?: { readonly left: Expression; readonly pattern: Pattern };
  readonly "if-then-else"?: Readonly<
    Record<"if" | "then" | "else", Expression>
  >;
}

export type Operands = Readonly<Record<"left" | "right", Expression>>;

export type Pattern = readonly ("Wildcard" | { readonly Literal: string })[];
