/** The owners of commands that take no user's lock. Their connections show that they are no running application, by names that none would choose. */
import { clientName, TEST_LOCK_OWNER } from "../../src/node/client-name.ts";

export const READER = "holdfast-cli/reader";

export function isApplication(connectionName: string): boolean {
  return (
    connectionName.startsWith(clientName("")) &&
    ![READER, TEST_LOCK_OWNER].map(clientName).includes(connectionName)
  );
}
