/** Lays out sources → rules → subject → rules → destinations. */
import { Graph, layout } from '@dagrejs/dagre';
import type { AccessEntry, AccessReview } from '../../api/types';
import type { Messages } from '../../i18n/en';
import { entryTexts, placeText, setLabel, setsOf } from '../../text/access';

export interface Box {
  title: string;
  text: string;
  /** A box leads to a rule or to another subject, unless it is the subject. */
  line?: number;
  subject?: string;
  x: number;
  y: number;
}

/** One source or destination under one rule. */
export interface Arc {
  isInbound: boolean;
  entry: AccessEntry;
  end: Pick<Box, 'title' | 'text' | 'subject'>;
}

export const SIZE = { width: 188, height: 48 };

export function arcsOf(t: Messages, review: AccessReview, isInbound: boolean): Arc[] {
  return (isInbound ? review.inbound : review.outbound).flatMap((entry) => {
    const place = isInbound ? entry.from : entry.access[0]!.to;
    return setsOf(isInbound ? entry.sources : entry.destinations, review.sets).map((set) => {
      const label = setLabel(t, set);
      const end =
        place.kind === 'node'
          ? { ...label, subject: label.title }
          : {
              title: placeText(t, place),
              text: t.policy.through(label.title),
              subject: place.addresses[0] ?? set.name,
            };
      return { isInbound, entry, end };
    });
  });
}

export function draw(
  t: Messages,
  { subject, nodes }: AccessReview,
  arcs: Arc[],
): { boxes: Box[]; paths: string[]; width: number; height: number } {
  const graph = new Graph().setGraph({ rankdir: 'LR', nodesep: 8, ranksep: 44, edgesep: 0, marginx: 4, marginy: 4 });
  const boxes = new Map<string, Box>();
  const add = (side: boolean | null, content: Omit<Box, 'x' | 'y'>): string => {
    const id = JSON.stringify([side, content]);
    boxes.set(id, { ...content, ...SIZE, x: 0, y: 0 });
    graph.setNode(id, boxes.get(id));
    return id;
  };
  const centre = add(null, { title: subject, text: '' });
  for (const { isInbound, entry, end } of arcs) {
    const { line } = entry;
    // A rule may concern only some machines of a group or tag.
    const own = (isInbound ? entry.destinations : entry.sources).count;
    const notes = [line > 0 && t.policy.line(line), own < nodes && `${own}/${nodes}`];
    const rule = add(isInbound, {
      title: entryTexts(t, entry).join('; '),
      text: notes.filter(Boolean).join(' · '),
      line,
    });
    const other = add(isInbound, end);
    graph.setEdge(isInbound ? other : centre, rule, {});
    graph.setEdge(rule, isInbound ? centre : other, {});
  }
  layout(graph);
  const paths = graph.edges().map(({ v, w }) => {
    const [from, to] = [boxes.get(v)!, boxes.get(w)!];
    const middle = (from.x + to.x) / 2;
    return `M${from.x + SIZE.width / 2} ${from.y}C${middle} ${from.y} ${middle - 8} ${to.y} ${to.x - SIZE.width / 2 - 6} ${to.y}h6m-6 -3l6 3l-6 3`;
  });
  // In reading order, for the keyboard.
  const sorted = [...boxes.values()].sort((a, b) => a.x - b.x || a.y - b.y);
  const { width, height } = graph.graph() as typeof SIZE;
  return { boxes: sorted, paths, width, height };
}
