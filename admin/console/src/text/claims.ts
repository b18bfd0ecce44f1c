/** The claim rules of a federated identity, as lines of `claim=pattern`. */

export function claimLines(rules: Record<string, string | undefined>): string[] {
  return Object.entries(rules).map(([claim, pattern]) => `${claim}=${pattern}`);
}

/** `wrong` is the first line that is not a rule or repeats a claim: dropping it would admit more tokens. */
export function parseClaims(text: string): { rules: Record<string, string>; wrong: string } {
  const rules = new Map<string, string>();
  for (const line of text.split('\n').filter((line) => line.trim() !== '')) {
    const [, claim, pattern] = /^\s*([^=]*[^=\s])\s*=\s*(.*\S)\s*$/.exec(line) ?? [];
    if (!claim || !pattern || rules.has(claim)) return { rules: {}, wrong: line };
    rules.set(claim, pattern);
  }
  return { rules: Object.fromEntries(rules), wrong: '' };
}
