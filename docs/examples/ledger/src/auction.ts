/** The application's logic: an auction in which the highest bidder pays 1 more than the second highest bid. */
export interface State {
  leader: string | null;
  /** The leader's bid, which other bidders do not see. */
  limit: number;
  price: number;
  bids: number;
  isClosed: boolean;
}

/** Take `bidder` from the login session, never from the body of a request. */
export type Command = { type: "bid"; bidder: string; limit: number } | { type: "close" };

export type Result = Pick<State, "leader" | "price" | "bids">;

export const initialState: State = { leader: null, limit: 0, price: 0, bids: 0, isClosed: false };

/** The caller gets the message of a refusal. The combiner treats any other error as a bug, and logs it. */
export class Refusal extends Error {}

/** Changes the state, or throws a `Refusal`. It must be synchronous. It can run several times, so it must have no other effects. */
export function apply(state: State, command: Command): Result {
  if (command.type === "close") state.isClosed = true;
  else bid(state, command.bidder, command.limit);
  return { leader: state.leader, price: state.price, bids: state.bids };
}

function bid(state: State, bidder: string, limit: number): void {
  // An error below discards this change too.
  state.bids++;
  if (state.isClosed) throw new Refusal("the auction is closed");
  if (!Number.isSafeInteger(limit) || limit <= state.price)
    throw new Refusal(`bid a whole number above ${state.price}`);
  if (bidder !== state.leader)
    state.price = limit === state.limit ? limit : Math.min(limit, state.limit) + 1;
  if (limit > state.limit) Object.assign(state, { leader: bidder, limit });
}
