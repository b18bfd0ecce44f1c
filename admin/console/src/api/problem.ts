import type { Problem as ApiProblem, SignedOut } from './types';

/** Only the message is certain: problems also come from proxies and from the console itself. */
type ProblemBody = Pick<ApiProblem, 'message'> & Partial<ApiProblem & SignedOut>;

/**
 * refused: the cluster answered no. unreachable: no member answered in time. unavailable: members answered that they
 * cannot do it now. signed-out: nobody takes the session.
 */
export type ProblemKind = 'refused' | 'unreachable' | 'unavailable' | 'signed-out';

/** Why something did not work, with what to do next where the server says so. */
export class Problem extends Error {
  readonly kind: ProblemKind;
  readonly status: number;
  /** `HSR-1002`. */
  readonly code: string;
  readonly why: string;
  readonly next: string;
  /** Of a missing session: where the login provider is asked, if there is one. */
  readonly providerUrl: string;
  /** How many times it was asked for; more than one: an earlier try may have been applied. */
  tries = 1;

  constructor(kind: ProblemKind, body: ProblemBody, status = 0) {
    super(body.message);
    this.name = 'Problem';
    this.kind = kind;
    this.status = status;
    this.code = body.hsr ?? '';
    this.why = body.why ?? '';
    this.next = body.next ?? '';
    this.providerUrl = body.providerUrl ?? '';
  }

  /** Reads an answer that says no: JSON with `message`, or plain text. */
  static of(status: number, text: string): Problem {
    const kind = status === 401 ? 'signed-out' : isAgain(status) ? 'unavailable' : 'refused';
    try {
      const body = JSON.parse(text) as Partial<ProblemBody> | null;
      if (body && typeof body.message === 'string') {
        return new Problem(kind, { ...body, message: body.message }, status);
      }
    } catch {
      // Proxies answer with pages of their own.
    }
    const plain = text.trim();
    const isPage = plain.startsWith('<') || plain === '';
    return new Problem(kind, { message: isPage ? `HTTP ${status}` : plain.slice(0, 500) }, status);
  }
}

/** Whether another member, or the same one a moment later, may answer better. */
export function isAgain(status: number): boolean {
  return status === 502 || status === 503 || status === 504;
}

/** Anything that was thrown, as a problem. */
export function asProblem(error: unknown): Problem {
  if (error instanceof Problem) return error;
  return new Problem('refused', { message: error instanceof Error ? error.message : String(error) });
}
