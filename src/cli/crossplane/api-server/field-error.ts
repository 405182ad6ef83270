/** A reason for which the API server rejects an object. */
export interface FieldError {
  /** The paths of the invalid fields. An empty path stands for the whole object. */
  readonly fields: readonly string[];
  readonly message: string;
}

export function fieldError(field: string, problem: string): FieldError {
  return { fields: [field], message: `${field}: ${problem}` };
}

export function isAboutMissingField({ message }: FieldError): boolean {
  return /: (?:missing propert|expected the key)/u.test(message);
}
