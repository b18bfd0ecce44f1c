import type { Messages } from '../i18n/en';

const [SECOND, MINUTE, HOUR, DAY] = [1_000, 60_000, 3_600_000, 86_400_000];

/** A span in its largest unit: `3 min`. */
export function span(t: Messages, milliseconds: number): string {
  const length = Math.abs(milliseconds);
  if (length < MINUTE) return t.time.seconds(Math.round(length / SECOND));
  if (length < HOUR) return t.time.minutes(Math.floor(length / MINUTE));
  if (length < 2 * DAY) return t.time.hours(Math.floor(length / HOUR));
  if (length < 60 * DAY) return t.time.days(Math.round(length / DAY));
  if (length < 2 * 365 * DAY) return t.time.months(Math.round(length / (30.44 * DAY)));
  return t.time.years(Math.round(length / (365.25 * DAY)));
}

/** `3 min ago`, `in 5 days`. */
export function relative(t: Messages, at: number, now: number): string {
  const ahead = at - now;
  if (Math.abs(ahead) < 10 * SECOND) return t.time.now;
  return ahead < 0 ? t.time.ago(span(t, ahead)) : t.time.in(span(t, ahead));
}

/** By language: making one costs more than drawing a row. */
const dateFormats: Record<string, Intl.DateTimeFormat> = {};

/** Date and time where the reader is. */
export function absolute(t: Messages, at: number): string {
  const format = (dateFormats[t.code] ??= new Intl.DateTimeFormat(t.code, {
    dateStyle: 'medium',
    timeStyle: 'medium',
  }));
  return format.format(at);
}

export function utc(at: number): string {
  return `${new Date(at).toISOString().slice(0, 19).replace('T', ' ')} UTC`;
}

export function bytes(count: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, count)) / 10));
  const value = count / 2 ** (10 * power);
  return `${value < 10 && power > 0 ? value.toFixed(1) : Math.round(value)} ${units[power]}`;
}

export function milliseconds(microseconds: number): string {
  const value = microseconds / 1_000;
  return `${value < 10 ? value.toFixed(1) : Math.round(value)} ms`;
}

export function throughput(bitsPerSecond: number): string {
  const value = bitsPerSecond / 1_000_000;
  return `${value < 10 ? value.toFixed(1) : Math.round(value)} Mbit/s`;
}

/** A value of the audit log, as text. */
export function valueText(value: unknown): string {
  if (value === null || value === undefined) return '–';
  if (Array.isArray(value)) return value.map(valueText).join(', ');
  return typeof value === 'string' ? value : JSON.stringify(value);
}
