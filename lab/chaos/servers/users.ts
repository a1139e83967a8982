/** The ACL users of the manual (docs/operations.md, docs/servers.md#failover), as lines of a config file. They need Redis 6.2. */

export const PASSWORD = "secret";
/** Has the permissions that the manual lists for exclusive locks, and no others. */
export const RESTRICTED_USER = "holdfast";
/** Has every permission, for libraries that document no list. */
export const UNRESTRICTED_USER = "app";

/** Those on which waiters hear of releases. */
export const NOTICE_CHANNELS = "holdfast:wake:*";

export const SERVER_PERMISSIONS: string = [
  `~* &${NOTICE_CHANNELS}`,
  "+evalsha +eval +script|load +script|exists +info +time +get +mget +set +del +pttl",
  "+hget +hmget +hset +hdel +hlen +hscan +publish +subscribe +unsubscribe",
  "+client|setname +client|info +pubsub|channels +select",
].join(" ");

export const SENTINEL_PERMISSIONS: string = [
  "+sentinel|get-master-addr-by-name +sentinel|master +sentinel|sentinels +sentinel|myid",
  "+client|setname +subscribe &+switch-master &+promoted-slave",
].join(" ");

export function usersWith(permissions: string): string[] {
  return [
    `user ${RESTRICTED_USER} on >${PASSWORD} resetkeys resetchannels -@all ${permissions}`,
    `user ${UNRESTRICTED_USER} on >${PASSWORD} ~* &* +@all`,
  ];
}
