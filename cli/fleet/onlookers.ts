/** The owners of commands that take no user's lock. Their connections show that they are no running application, by names that none would choose. */
import { clientName } from "../../src/node/client-name.ts";

export const READER = "holdfast-cli/reader";
/** Takes test locks. */
export const DOCTOR = "holdfast-cli/doctor";

export function isApplication(connectionName: string): boolean {
  return (
    connectionName.startsWith(clientName("")) && ![READER, DOCTOR].map(clientName).includes(connectionName)
  );
}
