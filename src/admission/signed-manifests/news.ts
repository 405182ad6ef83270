/** What is known already, so that it is said once until it is another. */
export interface News {
  isNew(about: string, text: string): boolean;
  forget(about: string): void;
}

export function createNews(): News {
  const said = new Map<string, string>();
  return {
    isNew(about, text) {
      if (said.get(about) === text) return false;
      said.set(about, text);
      return true;
    },
    forget: (about) => void said.delete(about),
  };
}
