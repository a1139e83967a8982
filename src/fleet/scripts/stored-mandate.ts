/**
 * Reads the record of a server's first mandate without the script (P5). What it reads can only postpone an admission.
 * Trusted: the kernel relies on this file to forward the record unchanged (spec/audit.md).
 */
import {
  mandateKey,
  type MandateRecord,
  parseMandate,
  type RecordRequest,
} from "../../redis/mandate/record.ts";
import type { Faulted } from "../../node/lock-node.ts";
import { type Connection, ConnectionEndedError } from "../../redis/connection.ts";
import { faultOf, unsent } from "../faults.ts";

interface RecordWriter {
  writeMandate(request: RecordRequest): Promise<MandateRecord | Faulted>;
}

export async function storedMandate(connection: Connection): Promise<MandateRecord | undefined> {
  const reply = await connection.call("MGET", mandateKey(connection.name));
  return parseMandate(Array.isArray(reply) ? reply[0] : undefined);
}

/**
 * A new Sentinel names the primary at epoch 0 until it hears of the others (L6). A client that reaches no other would renew the record,
 * and so quarantine the primary for every new process.
 */
export function writeUnlessPremature(
  connection: Connection,
  writer: RecordWriter,
  request: RecordRequest,
): Promise<MandateRecord | Faulted> {
  const authority = connection.server?.authority;
  if (request.epoch > 0 || authority?.kind !== "sentinel" || !authority.areAllNew)
    return writer.writeMandate(request);
  const { session } = connection;
  return storedMandate(connection).then((stored) => {
    // The mandate is for one session, and the next may reach another server.
    if (connection.session !== session) return faultOf(new ConnectionEndedError());
    if (stored === undefined || stored.epoch === 0) return writer.writeMandate(request);
    const detail = `the Sentinels that reply have just started, and may not have heard of epoch ${stored.epoch} yet`;
    return unsent("unreachable", detail);
  }, faultOf);
}
