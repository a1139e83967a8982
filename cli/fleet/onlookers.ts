/** The owners of commands that take no user's lock. Their connections show by name that they are no running application. */
import { clientName } from "../../src/node/client-name.ts";

export const READER = "cli-reader";
/** Takes test locks. */
export const DOCTOR = "doctor";

export function isApplication(connectionName: string): boolean {
  return (
    connectionName.startsWith(clientName("")) && ![READER, DOCTOR].map(clientName).includes(connectionName)
  );
}
