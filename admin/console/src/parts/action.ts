/** An entry of a menu. */
export interface Action {
  label: string;
  run: () => unknown;
  kind?: 'main' | 'danger';
  /** It changes nothing, so it also works without a quorum. */
  isReadOnly?: boolean;
}
