/** The geometry of the overview's chart. */
import type { OnlinePeriod } from '../api/types';

export interface Step {
  at: number;
  count: number;
}

/** The number of online machines from `from` to `to`. A period shows its lowest number, so that no outage is hidden. */
export function onlineSteps(periods: OnlinePeriod[], periodMs: number, from: number, to: number): Step[] {
  const steps = periods.flatMap(({ began, least, last }) => {
    const at = Date.parse(began);
    return [
      { at, count: least },
      // In the period that is running, the current number needs room too.
      { at: at + periodMs > to ? (at + to) / 2 : at + periodMs, count: last },
    ];
  });
  return steps
    .filter((step, index) => step.at !== steps[index + 1]?.at && (steps[index + 1]?.at ?? Infinity) > from)
    .map(({ at, count }) => ({ at: Math.min(Math.max(at, from), to), count }));
}
