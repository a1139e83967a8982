/** One proxied connection. A close travels through the lane like data, so a partition hides it from the other side. */
import { connect, type Socket } from "node:net";

import { Lane, type LaneRules, type Parcel } from "./proxy-lane.ts";

export interface LinkTerms {
  readonly target: { readonly port: number; readonly host: string };
  readonly up: LaneRules;
  readonly down: LaneRules;
  /** Sees each request as it arrives from the client. */
  readonly onRequest: (bytes: Buffer, link: Link) => void;
  /** Sees what arrives from the server; true swallows it and resets the client. */
  readonly intercepts: (bytes: Buffer, link: Link) => boolean;
}

export class Link {
  readonly up: Lane;
  readonly down: Lane;
  readonly #client: Socket;
  readonly #server: Socket;
  /** A forgotten connection stays open, and carries no more bytes. */
  isForgotten = false;

  constructor(client: Socket, terms: LinkTerms, onClosed: () => void) {
    this.#client = client.setNoDelay(true);
    this.#server = connect({ ...terms.target, noDelay: true, allowHalfOpen: true });
    // The server never gets a reset, which could overtake earlier bytes.
    this.up = new Lane(terms.up, (parcel) => deliver(this.#server, parcel, false));
    this.down = new Lane(terms.down, (parcel) => deliver(this.#client, parcel, true));
    client.on("data", (bytes: Buffer) => {
      if (this.isForgotten) return;
      terms.onRequest(bytes, this);
      this.up.put(bytes);
    });
    this.#server.on("data", (bytes: Buffer) => {
      if (this.isForgotten) return;
      if (terms.intercepts(bytes, this)) this.reset();
      else this.down.put(bytes);
    });
    carryEnd(client, this.up);
    carryEnd(this.#server, this.down);
    const check = (): void => {
      if (client.closed && this.#server.closed) onClosed();
    };
    client.on("close", check);
    this.#server.on("close", check);
  }

  /** The client sees a reset; what has reached the server is executed all the same. */
  reset(): void {
    this.up.clear();
    this.down.clear();
    this.#client.resetAndDestroy();
    this.#server.destroySoon();
  }

  unref(): void {
    this.#server.unref();
  }

  /** Discards bytes in flight. */
  destroy(): void {
    this.up.clear();
    this.down.clear();
    this.#client.destroy();
    this.#server.destroy();
  }
}

function carryEnd(from: Socket, lane: Lane): void {
  // The "close" event follows and handles it.
  from.on("error", () => {});
  from.on("end", () => lane.put("end"));
  from.on("close", () => lane.put("gone"));
}

function deliver(socket: Socket, parcel: Parcel, mayReset: boolean): void {
  if (socket.destroyed) return;
  if (parcel === "end") socket.end();
  else if (parcel === "gone" && mayReset && !socket.writableEnded) socket.resetAndDestroy();
  else if (parcel === "gone") socket.destroySoon();
  else if (socket.writable) socket.write(parcel);
}
