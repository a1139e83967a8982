export { quorumOf } from "../protocol/tally.ts";
